/* The commands that change arrays. */
#include "families.h"
#include "json_update.h"
#include "propagate.h"

#define NOT_AN_ARRAY JSON_NO_PATH " or not an array"

static int64_t length_of(const struct json_draft *d)
{
    return (int64_t)json_length(json_draft_value(d));
}

struct insertion {
    bool appends;
    int64_t index;
    struct json *values;
    size_t count, depth;
    size_t bytes; /* of the values and the commas between them */
};

static bool insert_edit(struct json_change *change, struct json_draft *d)
{
    const struct insertion *in = change->arg;
    struct json_work *w = &change->j->work;
    int64_t length = length_of(d);
    int64_t index = in->appends ? length : in->index < 0 ? length + in->index : in->index;
    if (index < 0 || index > length)
        return json_fail(w, "ERR index out of bounds");
    if (!json_depth_fits(change, 1 + in->depth))
        return json_fail(w, JSON_TOO_DEEP);
    if (!json_growth_check(change, in->bytes) ||
        !json_changed_length(change, (size_t)length + in->count))
        return false;
    for (size_t i = 0; i < in->count; i++)
        if (!json_spend(w, 300) || !json_draft_insert(w, d, (size_t)index + i, in->values[i]))
            return false;
    return true;
}

static bool insert(struct json_call *j)
{
    static const struct json_operation at_end = {JSON_IS_ARRAY, .edit = insert_edit};
    static const struct json_operation at_index = {JSON_IS_ARRAY, ORDER_INNER_FIRST,
                                                   .edit = insert_edit};
    struct insertion in = {.appends = j->call->command->handler == cmd_json_arrappend};
    uint32_t first = in.appends ? 3 : 4;
    in.count = j->call->argc - first;
    if (in.count == 0)
        return json_wrong_arity(j);
    in.values = json_scratch(&j->work, in.count * sizeof(*in.values));
    if (!in.values || (!in.appends && !json_arg_integer(j, 3, &in.index)))
        return false;
    for (uint32_t i = 0; i < in.count; i++) {
        struct json_parsed parsed;
        if (!json_arg_value(j, first + i, JSON_AS_GIVEN, &parsed))
            return false;
        in.values[i] = parsed.value;
        in.bytes += json_text_bytes(parsed.value) + (i > 0);
        in.depth = parsed.depth > in.depth ? parsed.depth : in.depth;
    }
    struct json_update u = json_update_of(j, in.appends ? &at_end : &at_index, &in);
    u.adds_elements = true;
    u.change.atomic_growth = in.count == 1 ? in.bytes + 1 : 0;
    u.no_match = NOT_AN_ARRAY;
    return json_update_run(&u);
}

void cmd_json_arrappend(struct call *c)
{
    json_call_run(c, insert);
}

void cmd_json_arrinsert(struct call *c)
{
    json_call_run(c, insert);
}

struct pop {
    int64_t index;
    enum json_format format;
};

static bool pop_edit(struct json_change *change, struct json_draft *d)
{
    const struct pop *pop = change->arg;
    int64_t length = length_of(d);
    if (length == 0)
        return true;
    size_t index = (size_t)json_index_clamp(pop->index, length);
    struct json element = json_item(json_draft_value(d), index);
    return json_reply_expect(change->j, element, pop->format) && json_changed(change, element) &&
           json_draft_remove(&change->j->work, d, index, 1);
}

static bool arrpop(struct json_call *j)
{
    static const struct json_operation operation = {JSON_IS_ARRAY, ORDER_INNER_FIRST,
                                                    .edit = pop_edit};
    const struct call *c = j->call;
    struct pop pop = {.format = FORMAT_STRINGS};
    uint32_t path_at = 2;
    if (c->argc > 3 && slice_equal_word(c->argv[2], "format")) {
        if (!json_format_parse(j, c->argv[3], FORMAT_STRING, &pop.format))
            return false;
        if (c->reply->protocol == 2 && !call_is_applied(c))
            return json_fail(&j->work, "ERR FORMAT argument is not supported on RESP2");
        json_effects_enable(j);
        path_at = 4;
    }
    /* RedisJSON ignores an index that is not a number. */
    if (path_at + 1 >= c->argc || !parse_i64(c->argv[path_at + 1], &pop.index))
        pop.index = -1;
    struct slice index = SAY_I64(pop.index);
    struct json_update u = json_update_of(j, &operation, &pop);
    u.change.effect = (struct json_words){c->argv[0], &index, 1};
    u.change.atomic_growth = 1;
    u.path = json_arg_path(j, path_at);
    u.no_match = NOT_AN_ARRAY;
    u.format = pop.format;
    if (pop.format != FORMAT_STRINGS && json_path_is_legacy(u.path))
        return json_fail(&j->work, "Legacy paths are supported only with FORMAT STRINGS");
    return json_update_run(&u);
}

void cmd_json_arrpop(struct call *c)
{
    json_call_run(c, arrpop);
}

/* Logs the resolved range, because valkey-json does not count negative bounds from the end. */
static bool trim_log(const struct json_change *change, int64_t start, int64_t end)
{
    struct json_call *j = change->j;
    struct json first, last;
    if (!j->logs_effects || start == end)
        return json_effect_set(j, change->key, change->match->place, JSON_LITERAL("[]"));
    if (!json_result_integer(j, start, &first) || !json_result_integer(j, end - 1, &last))
        return false;
    struct slice range[] = {json_text(first), json_text(last)};
    return json_effect_add(j, change->key, change->match->place,
                           (struct json_words){j->call->argv[0], range, 2});
}

static bool trim_edit(struct json_change *change, struct json_draft *d)
{
    const int64_t *range = change->arg;
    struct json_work *w = &change->j->work;
    int64_t length = length_of(d);
    int64_t start = json_index_clamp(range[0], length),
            end = json_index_clamp(range[1], length) + 1;
    if (length == 0 || range[0] >= length || start >= end)
        start = end = 0;
    return trim_log(change, start, end) && json_changed_length(change, (size_t)(end - start)) &&
           json_draft_remove(w, d, (size_t)end, (size_t)(length - end)) &&
           json_draft_remove(w, d, 0, (size_t)start);
}

static bool arrtrim(struct json_call *j)
{
    static const struct json_operation operation = {JSON_IS_ARRAY, ORDER_INNER_FIRST,
                                                    .edit = trim_edit};
    int64_t range[2];
    if (!json_arg_integer(j, 3, &range[0]) || !json_arg_integer(j, 4, &range[1]))
        return false;
    struct json_update u = json_update_of(j, &operation, range);
    u.change.effect = (struct json_words){0};
    if (range[0] < 0 || range[1] < 0)
        json_effects_enable(j);
    if (j->work.as_valkey && range[1] < 0)
        range[0] = INT64_MAX;
    else if (j->work.as_valkey && range[0] < 0)
        range[0] = 0;
    u.no_match = NOT_AN_ARRAY;
    return json_update_run(&u);
}

void cmd_json_arrtrim(struct call *c)
{
    json_call_run(c, arrtrim);
}
