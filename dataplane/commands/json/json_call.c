#include "json_call.h"
#include "json/json_regex.h"
#include "log.h"
#include "module_keys.h"
#include "retire_steps.h"

#define LOG_INTERVAL_US 1000000
#define COST_PER_ELEMENT 100
#define FREE_BUDGET 256 /* nodes that a command frees itself */

/* The error of a command that restarts, and therefore has no reply. */
static const char SILENT[] = "";

bool json_call_expect(struct json_call *j, size_t cost)
{
    j->cost += cost;
    if (!j->settled && !j->work.error && call_is_long(j->call, j->cost / COST_PER_ELEMENT))
        json_fail(&j->work, SILENT);
    return !j->work.error;
}

bool json_call_count(struct json_call *j, size_t steps)
{
    size_t bytes = j->document_bytes + j->call->argv[3].len;
    j->steps += steps;
    return j->steps <= JSON_STEPS_BASE + JSON_STEPS_PER_BYTE * bytes || j->work.unlimited ||
           json_fail(&j->work, JSON_TOO_COMPLEX);
}

static void work_pause(struct json_work *w, size_t cost)
{
    struct json_call *j = (struct json_call *)w;
    int64_t built_bytes = json_node_balance_bytes - j->balance_base_bytes;
    if (json_call_expect(j, cost) && !j->settled && built_bytes > 0)
        json_nodes_reserve(w, (size_t)built_bytes);
    if (!call_pace(j->call, (uint32_t)(cost / COST_PER_ELEMENT)) && !j->settled)
        json_fail(w, "ERR the client has disconnected");
    j->balance_base_bytes = json_node_balance_bytes - built_bytes;
}

static size_t data_room_bytes(struct json_work *w)
{
    const struct call *c = ((struct json_call *)w)->call;
    uint64_t max = c->worker->config->maxmemory_bytes, used = ks_used_bytes(c->ks->shared);
    return max == 0 ? SIZE_MAX : max > used ? max - used : 0;
}

static bool garbage_free_some(void *document, uint32_t budget)
{
    return object_free_some(OBJ_JSON, document, budget);
}

static void garbage_retire(struct call *c, struct json_node *garbage)
{
    while (!json_garbage_free(&garbage, FREE_BUDGET)) {
        struct json_document *rest = call_is_time_sliced(c) ? NULL : malloc(sizeof(*rest));
        if (rest) {
            *rest = (struct json_document){.garbage = garbage};
            ks_retire_steps(c->ks, rest, garbage_free_some);
            return;
        }
        call_pace(c, FREE_BUDGET);
    }
}

static void rules_select(struct json_work *w, const struct call *c)
{
    w->as_valkey = ks_json_rules(c->ks->shared) != JSON_RULES_REDIS;
    if (!w->as_valkey)
        w->quirks = (uint16_t)json_quirks_of(ks_json_version(c->ks->shared));
}

/* The reply to an applied command is discarded, so the log gets the cause. */
static void error_report(struct call *c, const char *error)
{
    static thread_local uint64_t next_log_us;
    reply_error(c->reply, error == JSON_NO_MEMORY ? REPLY_OOM : error);
    if (call_is_applied(c) && c->worker->now_us >= next_log_us) {
        next_log_us = c->worker->now_us + LOG_INTERVAL_US;
        log_warning("Cannot apply the command '%s': %s", c->command->name, error);
    }
}

void json_call_run(struct call *c, bool (*body)(struct json_call *j))
{
    struct json_call j;
    json_work_init(&j.work);
    memset((uint8_t *)&j + sizeof(j.work), 0, sizeof(j) - sizeof(j.work));
    j.call = c;
    j.balance_base_bytes = json_node_balance_bytes;
    j.work.data_room_bytes = data_room_bytes;
    j.work.pause = work_pause;
    j.work.unlimited = call_is_applied(c);
    if (j.work.unlimited)
        rules_select(&j.work, c);
    if (!body(&j) && j.work.error != SILENT)
        error_report(c, j.work.error);
    j.settled = true;
    json_work_end(&j.work);
    if (j.work.garbage)
        garbage_retire(c, j.work.garbage);
    json_nodes_release(&j.work);
}

bool json_call_find(struct json_call *j, const struct key *key, struct aggregate *a,
                    struct json *root)
{
    *root = JSON_NONE;
    if (!aggregate_try_find(j->call, key, OBJ_JSON, a)) /* RedisJSON's text, with Redis's code */
        return json_fail(&j->work, "WRONGTYPE Existing key has wrong Redis type");
    if (a->object) {
        *root = json_document_value(a->object);
        if (!is_embedded(a->object)) /* dispatch has prefetched the entry */
            json_text_prefetch(json_text(*root));
        j->document_bytes += json_text_bytes(*root);
    }
    return true;
}

size_t json_call_size_max(const struct json_call *j)
{
    return j->work.unlimited ? SIZE_MAX : j->call->worker->config->json_max_document_bytes;
}

bool json_wrong_arity(struct json_call *j)
{
    return json_failf(&j->work, "ERR wrong number of arguments for '%s' command",
                      j->call->command->full_name);
}

struct slice json_arg_path(const struct json_call *j, uint32_t at)
{
    return at < j->call->argc ? j->call->argv[at] : slice_str(".");
}

bool json_arg_integer(struct json_call *j, uint32_t at, int64_t *value)
{
    return parse_i64(j->call->argv[at], value) || json_fail(&j->work, "Couldn't parse as integer");
}

bool json_arg_value(struct json_call *j, uint32_t at, enum json_precision precision,
                    struct json_parsed *parsed)
{
    struct slice text = j->call->argv[at];
    struct json_parse_options options = {JSON_DEPTH_MAX - !j->work.unlimited, json_call_size_max(j),
                                         precision};
    if (call_is_long(j->call, text.len / 32))
        return json_fail(&j->work, SILENT);
    return json_parse(&j->work, text, options, parsed);
}

bool json_path_try(struct json_call *j, struct slice text, struct json_path *path)
{
    if (!json_path_compile(&j->work, text, path) && path->is_invalid)
        j->work.error = NULL;
    return !j->work.error;
}

bool json_result_integer(struct json_call *j, int64_t integer, struct json *v)
{
    char text[NUMBER_TEXT_SIZE];
    struct json number = json_flat(slice_from(text, format_i64(text, integer)));
    bool kept = json_keep(&j->work, &number);
    *v = kept ? number : JSON_NONE;
    return kept;
}
