#include "json_change.h"
#include "json_store.h"
#include "propagate.h"

bool json_change_select(struct json_change *change, struct json root, const struct json_path *path)
{
    struct json_work *w = &change->j->work;
    change->root = root;
    change->is_definite = path->is_definite;
    if (!json_select(w, root, path->steps, SELECT_PLACES, &change->matches))
        return false;
    struct json_match **link = &change->edits;
    for (struct json_match *m = change->matches.first; m && json_spend(w, 20); m = m->next) {
        if (json_kind(m->value) & change->operation->kinds) {
            *link = m;
            link = &m->next_edit;
        } else {
            m->value = JSON_NONE;
        }
    }
    *link = NULL;
    change->edits =
        json_order_apply(change->j, change->edits, change->operation->order, path->may_repeat);
    return !w->error;
}

bool json_changed(struct json_change *change, struct json result)
{
    if (result.text && !json_keep(&change->j->work, &result))
        return false;
    change->changed++;
    change->match->value = result;
    return !change->effect.name.data ||
           json_effect_add(change->j, change->key, change->match->place, change->effect);
}

bool json_depth_fits(const struct json_change *change, size_t depth)
{
    struct json_work *w = &change->j->work;
    bool source_skips = !w->as_valkey && !(w->quirks & JSON_ANY_DEPTH);
    return json_place_depth(change->match->place) + depth < JSON_DEPTH_MAX ||
           (!source_skips && json_fail(w, JSON_TOO_DEEP));
}

bool json_growth_check(const struct json_change *change, size_t bytes)
{
    struct json_call *j = change->j;
    size_t total = j->document_bytes;
    if (change->match != change->edits)
        return true;
    for (struct json_match *m = change->edits; m && json_spend(&j->work, 10); m = m->next_edit)
        total += bytes;
    return !j->work.error && json_size_check(j, j->document_bytes, total);
}

static bool operation_edit(struct json_work *w, struct json_draft *d, void *arg)
{
    struct json_change *change = arg;
    if (!json_spend(w, 100 + (d->tree ? 1000 : d->len / 2)))
        return false;
    /* An earlier edit may have replaced the match. */
    if (!(json_kind(json_draft_value(d)) & change->operation->kinds))
        return true;
    return change->operation->edit(change, d) && !w->error;
}

bool json_assign_edit(struct json_work *w, struct json_draft *d, void *value)
{
    json_draft_assign(w, d, *(const struct json *)value);
    return true;
}

static bool match_edit(struct json_change *change, struct json_draft *d, struct json_editor editor)
{
    struct json_key keys[JSON_DEPTH_MAX];
    const struct json_place *place = change->match->place;
    for (const struct json_place *p = place; p; p = p->parent)
        keys[p->depth - 1] = p->key;
    size_t depth = json_place_depth(place) - change->operation->deletes;
    return json_draft_edit(&change->j->work, d, keys, depth, editor);
}

static void match_begin(struct json_change *change, struct json_match *m)
{
    change->match = m;
    m->value = JSON_NONE;
}

bool json_change_draft(struct json_change *change, struct json_draft *d)
{
    size_t old_bytes = json_text_bytes(json_draft_value(d));
    struct json_effect *mark = json_effects_begin(change->j);
    for (struct json_match *m = change->edits; m; m = m->next_edit) {
        match_begin(change, m);
        if (!match_edit(change, d, (struct json_editor){operation_edit, change}) ||
            !json_size_check(change->j, old_bytes, json_text_bytes(json_draft_value(d))))
            return false;
    }
    json_draft_shrink(&change->j->work, d);
    return json_effects_end(change->j, mark, change->key, json_draft_value(d));
}

/* ---- ways to commit ---- */

/* For an atomic editor. The draft borrows the document's reference, so nothing may yield. */
static bool tree_edit_in_place(struct json_change *change, struct aggregate *a,
                               struct json_editor editor)
{
    struct json_work *w = &change->j->work;
    struct json_document *document = a->object;
    struct json_draft d;
    d.tree = document->root;
    auto pause = w->pause;
    w->pause = NULL;
    bool done = match_edit(change, &d, editor);
    w->pause = pause;
    document->root = d.tree;
    aggregate_close(change->j->call, a, done && change->changed > 0);
    return done;
}

/* Replaces a flat value within the document. */
static bool flat_replace(struct json_change *change, struct aggregate *a, struct json old,
                         struct json v)
{
    struct json_call *j = change->j;
    struct json root = json_document_value(a->object);
    struct json_editor editor = {json_assign_edit, &v};
    size_t old_bytes = json_text_bytes(root), bytes = old_bytes - old.len + json_text_bytes(v);
    if (!json_size_check(j, old_bytes, bytes))
        return false;
    if (json_is_tree(root) && bytes > JSON_FLAT_BYTES / 2)
        return tree_edit_in_place(change, a, editor);
    if (is_embedded(a->object) && bytes <= embedded_room(a->object) &&
        bytes <= EMBEDDED_BYTES_MAX) {
        size_t offset = (size_t)(old.text - root.text), after = root.len - offset - old.len;
        uint8_t *text = a->object;
        if (bytes != old_bytes)
            memmove(text + bytes - after, old.text + old.len, after);
        json_read(v, 0, text + offset, bytes);
        embedded_set(text, JSON_FORM, bytes);
        return aggregate_close(j->call, a, true);
    }
    struct json_draft d;
    json_draft_init(&d, root);
    bool done = match_edit(change, &d, editor);
    if (done)
        json_draft_shrink(&j->work, &d);
    done = done && json_store(j, a, json_draft_value(&d));
    json_draft_drop(&j->work, &d);
    return done;
}

static bool flat_match_commit(struct json_change *change, struct aggregate *a)
{
    struct json old = change->edits->value;
    struct json_draft d;
    json_draft_init(&d, old);
    match_begin(change, change->edits);
    bool done = operation_edit(&change->j->work, &d, change) &&
                (change->changed == 0 || flat_replace(change, a, old, json_draft_value(&d)));
    json_draft_drop(&change->j->work, &d);
    return done;
}

static bool draft_commit(struct json_change *change, struct aggregate *a, bool *emptied)
{
    struct json_draft d;
    json_draft_init(&d, json_document_value(a->object));
    bool done = json_change_draft(change, &d);
    if (done && change->changed > 0) {
        struct json v = json_draft_value(&d);
        *emptied = change->operation->deletes && json_text_bytes(v) == 2;
        if (*emptied &&
            (change->j->work.as_valkey || change->j->work.quirks & JSON_KEEPS_EMPTIED)) {
            *emptied = false;
            done = json_effects_replace(change->j, NULL, change->key, v);
        }
        done = done && (*emptied || json_store(change->j, a, v));
    }
    json_draft_drop(&change->j->work, &d);
    return done;
}

/* Only a definite path is edited in place. The places of other paths borrow their names from nodes
 * that such an edit may free. */
static bool edits_commit(struct json_change *change, struct aggregate *a, bool *emptied)
{
    struct json_match *m = change->edits;
    if (!change->is_definite || change->operation->deletes)
        return draft_commit(change, a, emptied);
    if (!json_is_tree(m->value))
        return flat_match_commit(change, a);
    size_t bytes = json_text_bytes(json_document_value(a->object));
    if (change->atomic_growth == 0 || bytes <= JSON_FLAT_BYTES ||
        bytes + change->atomic_growth > json_call_size_max(change->j))
        return draft_commit(change, a, emptied);
    match_begin(change, m);
    return tree_edit_in_place(change, a, (struct json_editor){operation_edit, change});
}

bool json_change_commit(struct json_change *change, struct aggregate *a)
{
    struct json_call *j = change->j;
    bool emptied = false;
    if (change->edits && !edits_commit(change, a, &emptied))
        return false;
    j->settled = true;
    if (emptied) {
        json_key_delete(j);
    } else if (change->changed > 0) {
        const char *event = change->operation->deletes ? "json.del" : j->call->command->name;
        call_notify(j->call, NOTIFY_MODULE, event, change->key);
        json_effects_log(j);
    }
    return true;
}

void json_key_delete(struct json_call *j)
{
    struct call *c = j->call;
    j->settled = true;
    ks_delete(c->ks, c->keys);
    call_notify(c, NOTIFY_MODULE, "json.del", c->keys);
    /* valkey-json and RedisJSON 2 would keep an emptied document. */
    call_says(c, SAY("JSON.DEL"), c->argv[1], SAY("$"));
}
