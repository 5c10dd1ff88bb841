/* The common course of updates, and the commands that apply to several kinds: JSON.DEL, JSON.CLEAR.
 */
#include "json_update.h"
#include "families.h"
#include "json_store.h"
#include "json_strict.h"

struct json_update json_update_of(struct json_call *j, const struct json_operation *operation,
                                  void *arg)
{
    const struct call *c = j->call;
    uint32_t count = c->argc > 3 ? c->argc - 3 : 0;
    return (struct json_update){
        .change = {j, c->keys, operation, arg,
                   .effect = {c->argv[0], c->argv + c->argc - count, count}},
        .path = json_arg_path(j, 2),
        .format = FORMAT_EXPAND};
}

bool json_update_apply(struct json_update *u)
{
    struct json_change *change = &u->change;
    struct json_call *j = change->j;
    struct aggregate a;
    struct json root;
    struct json_path path;
    if (!json_call_find(j, change->key, &a, &root))
        return false;
    if (u->adds_elements && json_path_is_root(u->path) &&
        !json_store_emptied(j, &a, JSON_LITERAL("[]"), &root))
        return false;
    if (!root.text)
        return change->operation->deletes || json_fail(&j->work, JSON_NO_KEY);
    if (!json_path_compile(&j->work, u->path, &path))
        return false;
    if (!path.steps && change->operation->deletes) {
        change->changed = 1;
        json_key_delete(j);
        return true;
    }
    json_effects_enable_for(j, &path);
    /* The versions of RedisJSON order and omit such matches differently. */
    if (change->operation->deletes ? !path.is_definite
                                   : path.descends && change->operation->order != ORDER_AS_MATCHED)
        json_effects_enable(j);
    if (!json_change_select(change, root, &path))
        return false;
    if (path.is_legacy && u->no_match && !change->edits)
        return json_fail(&j->work, u->no_match);
    return json_change_commit(change, &a);
}

bool json_update_run(struct json_update *u)
{
    struct json_change *change = &u->change;
    if (!json_update_apply(u))
        return false;
    if (u->no_match && json_path_is_legacy(u->path))
        json_reply_value(change->j, change->match->value, u->format, NULL);
    else if (u->format == FORMAT_STRING)
        json_reply_text(change->j, &(struct json_result){.matches = change->matches}, NULL);
    else
        json_reply_matches(change->j, &change->matches, u->format, NULL);
    return true;
}

bool json_changed_length(struct json_change *change, size_t length)
{
    char text[NUMBER_TEXT_SIZE];
    return json_changed(change, json_flat(slice_from(text, format_u64(text, length))));
}

/* Replies with the number of edits. */
static bool counted_run(struct json_call *j, const struct json_operation *operation)
{
    struct json_update u = json_update_of(j, operation, NULL);
    u.change.effect.count = 0;
    if (!json_update_apply(&u))
        return false;
    reply_i64(j->call->reply, (int64_t)u.change.changed);
    return true;
}

static bool del_edit(struct json_change *change, struct json_draft *parent)
{
    struct json_work *w = &change->j->work;
    struct json_key key = change->match->place->key;
    size_t position;
    if (!json_child(w, json_draft_value(parent), key, &position).text)
        return true;
    return json_changed(change, JSON_NONE) &&
           (key.name.text ? json_draft_unset(w, parent, position)
                          : json_draft_remove(w, parent, position, 1));
}

static bool del(struct json_call *j)
{
    static const struct json_operation operation = {JSON_IS_ANY, ORDER_OUTER_ONLY, del_edit,
                                                    .deletes = true};
    return counted_run(j, &operation);
}

void cmd_json_del(struct call *c)
{
    json_call_run(c, del);
}

static bool clear_edit(struct json_change *change, struct json_draft *d)
{
    struct json v = json_draft_value(d);
    enum json_kind kind = json_kind(v);
    if (kind & (JSON_IS_STRING | JSON_IS_BOOLEAN)) {
        struct json_call *j = change->j;
        v = kind == JSON_IS_STRING ? JSON_LITERAL("\"\"") : JSON_LITERAL("false");
        json_draft_assign(&j->work, d, v);
        return json_changed(change, JSON_NONE) &&
               json_effect_set(j, change->key, change->match->place, v);
    }
    if (kind == JSON_IS_NUMBER ? json_number_of(json_text(v)).real == 0 : json_text_bytes(v) == 2)
        return true;
    const char *cleared = kind == JSON_IS_NUMBER ? "0" : kind == JSON_IS_ARRAY ? "[]" : "{}";
    json_draft_assign(&change->j->work, d, json_flat(slice_str(cleared)));
    return json_changed(change, JSON_NONE);
}

static bool clear(struct json_call *j)
{
    struct json_operation operation = {JSON_IS_NUMBER | JSON_IS_CONTAINER, .edit = clear_edit};
    if (j->work.as_valkey)
        operation.kinds |= JSON_IS_STRING | JSON_IS_BOOLEAN;
    json_effects_enable(j);
    /* Before 8.6, RedisJSON ignores further paths. */
    bool is_strict = !j->work.unlimited || j->work.quirks & JSON_STRICT_ARGUMENTS;
    return j->call->argc > 3 && is_strict ? json_wrong_arity(j) : counted_run(j, &operation);
}

void cmd_json_clear(struct call *c)
{
    json_call_run(c, clear);
}
