/* The commands that report one fact about each match. They differ in how they treat a missing key,
 * and a legacy path that is missing or has the wrong type; the rows follow RedisJSON. */
#include "families.h"
#include "json_reply.h"

struct query {
    enum json_kind kinds;
    /* Replaces a match with its answer. NULL: the answer is the match itself. */
    bool (*answer)(struct json_call *j, const struct query *q, struct json *v);
    enum json_format format;
    /* Errors. NULL stands for a null reply. All but the first are for legacy paths. */
    const char *no_key, *legacy_no_key, *no_match, *wrong_kind;
    bool nests_in_resp3;
    bool is_memory; /* a subcommand, for which a missing key has size 0 */

    struct json wanted; /* the arguments of JSON.ARRINDEX */
    int64_t start, end;
};

static bool answers_find(struct json_call *j, const struct query *q, struct json root,
                         struct slice text, struct json_matches *matches)
{
    struct json_work *w = &j->work;
    struct json_path path;
    bool is_legacy = json_path_is_legacy(text);
    if (is_legacy && !q->no_match ? !json_path_try(j, text, &path)
                                  : !json_path_compile(w, text, &path))
        return false;
    if (!path.is_invalid &&
        !json_select(w, root, path.steps, is_legacy ? SELECT_FIRST : SELECT_VALUES, matches))
        return false;
    if (is_legacy && matches->count == 0 && q->no_match)
        return json_fail(w, q->no_match);
    for (struct json_match *m = matches->first; m && json_spend(w, 30 + m->value.len / 4);
         m = m->next) {
        if (!(json_kind(m->value) & q->kinds)) {
            if (is_legacy)
                return json_fail(w, q->wrong_kind);
            m->value = JSON_NONE;
        } else if (q->answer && !q->answer(j, q, &m->value)) {
            return false;
        }
        json_reply_expect(j, m->value, q->format);
    }
    return !w->error;
}

static bool query_run(struct json_call *j, const struct query *q)
{
    struct call *c = j->call;
    struct slice path = json_arg_path(j, q->is_memory ? 3 : 2);
    bool is_legacy = json_path_is_legacy(path);
    const char *no_key = is_legacy ? q->legacy_no_key : q->no_key;
    struct aggregate a;
    struct json root;
    struct json_matches matches = {0};
    if (!json_call_find(j, c->keys, &a, &root))
        return false;
    if (!root.text && no_key)
        return json_fail(&j->work, no_key);
    if (root.text && !answers_find(j, q, root, path, &matches))
        return false;
    j->settled = true;
    if (q->nests_in_resp3 && c->reply->protocol == 3)
        reply_array(c->reply, 1);
    if (!is_legacy && (root.text || q->is_memory))
        json_reply_matches(j, &matches, q->format, NULL);
    else if (matches.first)
        json_reply_value(j, matches.first->value, q->format, NULL);
    else if (q->is_memory)
        reply_i64(c->reply, 0);
    else
        reply_null(c->reply);
    return true;
}

#define QUERY_COMMAND(name, ...)                       \
    static bool name##_run(struct json_call *j)        \
    {                                                  \
        static const struct query row = {__VA_ARGS__}; \
        return query_run(j, &row);                     \
    }                                                  \
    void name(struct call *c)                          \
    {                                                  \
        json_call_run(c, name##_run);                  \
    }

static bool length_of(struct json_call *j, const struct query *q, struct json *v)
{
    return json_result_integer(j, (int64_t)json_length(*v), v);
}

static bool memory_of(struct json_call *j, const struct query *q, struct json *v)
{
    size_t bytes = json_is_tree(*v) ? json_slot_of(v->tree).mem_bytes : v->len;
    return json_result_integer(j, (int64_t)bytes, v);
}

static bool type_of(struct json_call *j, const struct query *q, struct json *v)
{
    static const char *const names[] = {"\"null\"",   "\"boolean\"", "\"number\"",
                                        "\"string\"", "\"array\"",   "\"object\""};
    bool is_integer = json_kind(*v) == JSON_IS_NUMBER && json_is_integral(*v);
    *v = json_flat(slice_str(is_integer ? "\"integer\"" : names[__builtin_ctz(json_kind(*v))]));
    return true;
}

QUERY_COMMAND(cmd_json_type, JSON_IS_ANY, type_of, FORMAT_EXPAND, .nests_in_resp3 = true)
QUERY_COMMAND(cmd_json_resp, JSON_IS_ANY, NULL, FORMAT_RESP, .no_match = JSON_NO_PATH)
QUERY_COMMAND(cmd_json_strlen, JSON_IS_STRING, length_of, FORMAT_EXPAND, .no_key = JSON_NO_KEY,
              .no_match = JSON_NO_PATH, .wrong_kind = JSON_EXPECTED "string")
QUERY_COMMAND(cmd_json_arrlen, JSON_IS_ARRAY, length_of, FORMAT_EXPAND, .no_key = JSON_NO_KEY,
              .no_match = JSON_NO_PATH, .wrong_kind = JSON_NO_PATH " or not an array")
QUERY_COMMAND(cmd_json_objlen, JSON_IS_OBJECT, length_of, FORMAT_EXPAND,
              .no_key = JSON_NO_PATH " or not an object", .wrong_kind = JSON_EXPECTED "object")
QUERY_COMMAND(cmd_json_objkeys, JSON_IS_OBJECT, NULL, FORMAT_NAMES, .no_key = JSON_NO_KEY,
              .wrong_kind = JSON_NO_PATH " or not an object")
QUERY_COMMAND(cmd_json_debug_memory, JSON_IS_ANY, memory_of, FORMAT_EXPAND,
              .no_match = JSON_NO_PATH, .is_memory = true)

void cmd_json_debug_help(struct call *c)
{
    reply_array(c->reply, 2);
    reply_bulk_str(c->reply, "MEMORY <key> [path] - reports memory usage");
    reply_bulk_str(c->reply, "HELP                - this message");
}

static bool index_of(struct json_call *j, const struct query *q, struct json *v)
{
    if (!json_call_count(j, json_text_bytes(*v) / 8))
        return false;
    int64_t length = (int64_t)json_length(*v);
    int64_t i = length > 0 ? json_index_clamp(q->start, length) : 0;
    int64_t end = q->end <= 0 ? length + q->end : q->end < length ? q->end : length;
    struct json_iter it = json_items(*v, (size_t)i);
    while (i < end && !j->work.error && !json_same(&j->work, json_next(&it), q->wanted, true))
        i++;
    return json_result_integer(j, i < end ? i : -1, v);
}

static bool arrindex(struct json_call *j)
{
    struct query q = {JSON_IS_ARRAY,
                      index_of,
                      FORMAT_EXPAND,
                      .no_key = JSON_NO_PATH,
                      .legacy_no_key = JSON_NO_PATH,
                      .no_match = JSON_NO_PATH,
                      .wrong_kind = JSON_EXPECTED "array"};
    struct json_parsed wanted;
    uint32_t argc = j->call->argc;
    if ((argc > 4 && !json_arg_integer(j, 4, &q.start)) ||
        (argc > 5 && !json_arg_integer(j, 5, &q.end)))
        return false;
    if (argc > 6)
        return json_wrong_arity(j);
    if (!json_arg_value(j, 3, JSON_AS_GIVEN, &wanted))
        return false;
    q.wanted = wanted.value;
    return query_run(j, &q);
}

void cmd_json_arrindex(struct call *c)
{
    json_call_run(c, arrindex);
}
