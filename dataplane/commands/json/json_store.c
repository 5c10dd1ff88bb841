#include "json_store.h"

bool json_size_check(struct json_call *j, size_t old_bytes, size_t new_bytes)
{
    return new_bytes <= old_bytes || new_bytes <= json_call_size_max(j) ||
           json_fail(&j->work, JSON_TOO_LARGE);
}

static void document_drop(struct json_call *j, struct json_document *d)
{
    if (d)
        json_node_drop(&j->work.garbage, d->root);
    free(d);
}

bool json_store_prepare(struct json_call *j, const struct aggregate *a, struct json v,
                        struct json_store *s)
{
    *s = (struct json_store){.value = v};
    size_t old_bytes = a->object ? json_text_bytes(json_document_value(a->object)) : 0;
    if (j->work.error || !json_size_check(j, old_bytes, json_text_bytes(v)))
        return false;
    bool embeds = !json_is_tree(v) && v.len <= EMBEDDED_BYTES_MAX;
    if (embeds && is_embedded(a->object) && v.len <= embedded_room(a->object))
        return true;
    int64_t expiry_ms = a->object ? entry_expiry_ms(a->entry) : EXPIRY_NONE;
    if (embeds) {
        struct embedding value = {OBJ_JSON, ENC_RAW, JSON_FORM, .block = json_text(v)};
        s->entry = ks_entry_embedded(j->call->ks, a->key, &value, expiry_ms);
    } else if ((s->document = json_document_new(v))) {
        if (a->object && !is_embedded(a->object))
            return true;
        s->entry = ks_entry_object(j->call->ks, a->key, OBJ_JSON, ENC_RAW, s->document, expiry_ms);
    }
    if (!s->entry)
        json_store_cancel(j, s);
    return s->entry || json_fail(&j->work, JSON_NO_MEMORY);
}

void json_store_commit(struct json_call *j, struct aggregate *a, struct json_store *s)
{
    j->settled = true;
    if (s->entry) {
        ks_put(j->call->ks, a->key, s->entry);
        return;
    }
    if (s->document) {
        struct json_document *live = a->object, old = *live;
        *live = *s->document;
        *s->document = old;
        document_drop(j, s->document);
    } else {
        memcpy(a->object, s->value.text, s->value.len);
        embedded_set(a->object, JSON_FORM, s->value.len);
    }
    aggregate_close(j->call, a, true);
}

void json_store_cancel(struct json_call *j, struct json_store *s)
{
    if (s->entry)
        ks_entry_discard(j->call->ks, s->entry);
    document_drop(j, s->document);
    *s = (struct json_store){0};
}

bool json_store(struct json_call *j, struct aggregate *a, struct json v)
{
    struct json_store s;
    if (!json_store_prepare(j, a, v, &s))
        return false;
    json_store_commit(j, a, &s);
    return true;
}

bool json_store_emptied(struct json_call *j, struct aggregate *a, struct json empty,
                        struct json *root)
{
    return a->object || !call_is_applied(j->call) ||
           (json_store(j, a, empty) && json_call_find(j, a->key, a, root));
}
