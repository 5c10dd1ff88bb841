#include "random_command.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"

#define COMMANDS_MAX 512
#define HOUR_MS 3600000

static void request_add_bytes(struct request *r, struct slice word)
{
    text_printf(&r->words, "$%zu\r\n", word.len);
    text_append(&r->words, (const char *)word.data, word.len);
    text_append(&r->words, "\r\n", 2);
    r->count++;
}

void request_add(struct request *r, const char *word)
{
    request_add_bytes(r, slice_str(word));
}

static void request_add_number(struct request *r, int64_t number)
{
    char text[32];
    snprintf(text, sizeof(text), "%lld", (long long)number);
    request_add(r, text);
}

void request_finish(struct request *r, struct text *to)
{
    text_printf(to, "*%u\r\n", r->count);
    text_append(to, r->words.data, r->words.len);
    free(r->words.data);
    *r = (struct request){0};
}

/* ---- commands ---- */

static bool is_data_command(const struct command *cmd)
{
    return cmd->keys[0].begin != 0 && !(cmd->keys[0].flags & KEY_NOT_KEY) &&
           !(cmd->acl & (ACL_SCRIPTING | ACL_TRANSACTION)) && !(cmd->flags & CMD_PARKS);
}

const struct command *const *data_commands(void)
{
    static const struct command *list[COMMANDS_MAX];
    unsigned count = 0;
    for (unsigned i = 0; i < command_count(); i++) {
        const struct command *cmd = command_at(i);
        if (is_data_command(cmd))
            list[count++] = cmd;
        for (const struct command *sub = cmd->subcommands; sub && sub->name; sub++)
            if (is_data_command(sub))
                list[count++] = sub;
        CHECK(count < COMMANDS_MAX / 2 + COMMANDS_MAX / 4);
    }
    list[count] = NULL;
    return list;
}

struct draw {
    struct request *request;
    struct random_source *from;
    const struct command *command;
    unsigned repeats; /* of every repeated argument, so that counts and lists agree */
    unsigned keys;    /* used so far */
};

static uint64_t below(struct draw *d, uint64_t limit)
{
    return rng_below(&d->from->rng, limit);
}

/* Adds one of the words in choices, which are separated by spaces. */
static void choice_add(struct draw *d, const char *choices)
{
    unsigned count = 1;
    for (const char *at = choices; (at = strchr(at, ' ')); at++)
        count++;
    for (uint64_t skip = below(d, count); skip > 0; skip--)
        choices = strchr(choices, ' ') + 1;
    char word[256];
    bool names_keys = strncmp(choices, "k*", 2) == 0 && d->from->key_prefix;
    snprintf(word, sizeof(word), "%s%.*s", names_keys ? d->from->key_prefix : "",
             (int)strcspn(choices, " "), choices);
    request_add(d->request, word);
}

#define ELEMENTS               \
    "1 1 2 2 3 4 5 6 7 8 new " \
    "an-element-that-is-too-long-for-the-compact-encoding-of-any-data-type"
#define JSON_PATHS \
    "$ $.* $.* $.* $.a .a .n .s $.t $.o $.o.new $.o['2'] $.a[-1] $.a[1:4] $..n $.a[?(@.n<3)].*"
#define INTEGERS "0 1 1 1 2 3 5 -1 -3 150 9000"
#define DOUBLES "1 2 3 5 1.5"
#define STREAM_IDS "1-1 2-1 3-1 4-1 7-1 0 5000-1"

/* The first row that matches an argument applies. NULL matches anything. */
static const struct {
    const char *command, *group, *name, *type, *choices;
} syntax[] = {
    {"xreadgroup", NULL, "id", NULL, "> > 0"},
    {"xrange", NULL, NULL, NULL, "- + 3"},
    {"xpending", NULL, "start", NULL, "-"},
    {"xpending", NULL, "end", NULL, "+"},
    {"pfdebug", NULL, "subcommand", NULL, "GETREG TODENSE DECODE"},
    {"zrangestore", NULL, NULL, "string", "0 1 3 -1"},
    {"json.strappend", NULL, "json", NULL, "\"x\" \"\\n\\u00e9\""},
    {"json.set", NULL, "path", NULL, "$ $ . " JSON_PATHS},
    {"json.mset", NULL, "path", NULL, "$ $ $ $ $.n $.new $.a[*]"},
    {NULL, "json", "path", NULL, JSON_PATHS},
    {NULL, "json", "json", NULL,
     "1 null true \"x\" [0.1,2.5] {\"n\":null,\"o\":{\"2\":null,\"p\":[]}} "
     "{\"n\":2,\"t\":true,\"s\":\"\",\"a\":[1,{\"n\":3}],\"o\":{}}"},
    {"bf.loadchunk", NULL, "iterator", NULL, "4 7 8 4090"},
    {NULL, "bf", NULL, "double", "0.01 0.3 0.00001"},
    {NULL, "bf", "capacity", NULL, "1 2 150 9000"},
    {NULL, "bf", "expansion", NULL, "0 1 2"},
    {NULL, "stream", "group", NULL, "g g g other"},
    {NULL, "stream", "groupname", NULL, "g g g other"},
    {NULL, "stream", "min-idle-time", NULL, "0 0 2"},
    {NULL, "stream", "threshold", NULL, "0 3 100"},
    {NULL, "stream", "id", NULL, STREAM_IDS},
    {NULL, "stream", "last-id", NULL, STREAM_IDS},
    {NULL, "stream", "stream-id", NULL, STREAM_IDS},
    {NULL, NULL, "min", "string", "- - [2 0"},
    {NULL, NULL, "max", "string", "+ + [6 -1"},
    {NULL, NULL, "max", NULL, "3 6 +inf"},
    {NULL, NULL, "encoding", NULL, "u4 i8 i32"},
    {NULL, NULL, "bit", NULL, "0 1"},
    {NULL, NULL, "cursor", NULL, "0"},
    {NULL, NULL, "radius", NULL, "300 900000"},
    {NULL, NULL, "width", NULL, "300 900000"},
    {NULL, NULL, "height", NULL, "300 900000"},
    {NULL, NULL, "timeout", NULL, "0.002"},
    {NULL, NULL, "db", NULL, "0 1"},
    {NULL, NULL, "destination-db", NULL, "0 1"},
    {NULL, NULL, "ttl", NULL, "0 1 3"},
    {NULL, NULL, "milliseconds", NULL, "1 1 2 3 5 8 20 -1"},
    {NULL, NULL, "weight", NULL, "1 2"}, /* the sign of a zero score depends on the encoding */
    {NULL, NULL, NULL, "pattern", "k* k*->1 k*->2 nosort"},
    {NULL, NULL, NULL, "integer", INTEGERS},
    {NULL, NULL, NULL, "double", DOUBLES},
    {NULL, NULL, NULL, NULL, ELEMENTS},
};

static bool matches(const char *wanted, const char *actual)
{
    return !wanted || strcmp(wanted, actual) == 0;
}

/* Adds a TTL or an expiry time of 1 to 48 hours. Returns false if the argument is neither. */
static bool lasting_ttl_add(struct draw *d, const struct command_arg *arg)
{
    bool in_ms = strstr(arg->name, "milliseconds") || matches("ttl", arg->name);
    if (!matches("idmp-duration", arg->name) &&
        (matches("stream", d->command->group) || (!in_ms && !strstr(arg->name, "seconds"))))
        return false;
    int64_t ms = HOUR_MS + (int64_t)below(d, 47 * HOUR_MS);
    ms += matches("unix-time", arg->type) ? d->from->now_ms : 0;
    request_add_number(d->request, below(d, 12) == 0 ? 0 : in_ms ? ms : ms / 1000);
    return true;
}

/* Adds a value at a limit of listpacks, intsets or the RDB format, or one that a mid-sized test
 * value has. Returns false if the argument has no such values. */
static bool edge_add(struct draw *d, const char *choices)
{
    static const unsigned bits[] = {7, 12, 15, 23, 31, 32, 63};
    static const unsigned lengths[] = {1, 20, 44, 64, 64, 126, 128, 255, 4096, 16384};
    if (strcmp(choices, STREAM_IDS) == 0) {
        choice_add(d, "5-1 6-1 8-1 9-1 12-1 17-1 5000-2 5001-0 9000-70000");
    } else if (strcmp(choices, DOUBLES) == 0) {
        choice_add(d, "0 -1 -2.5 0.1 7 12 3.0000000000000004 16777217 1e17 inf -inf");
    } else if (strcmp(choices, INTEGERS) == 0) {
        choice_add(d, "4 7 8 12 20 -2 -8 -20 4095 14319 30000 114559");
    } else if (strcmp(choices, ELEMENTS) != 0) {
        return false;
    } else if (below(d, 3) == 0) {
        choice_add(d, "0 -1 007 -0 +1 1.0 90000000000 120000000000 170000000000");
    } else if (below(d, 2) == 0) {
        uint64_t number = (UINT64_C(1) << bits[below(d, count_of(bits))]) - below(d, 2);
        request_add_number(d->request, (int64_t)(below(d, 2) ? number : ~number));
    } else {
        char word[16385];
        size_t len = lengths[below(d, count_of(lengths))] - 1 + below(d, 3);
        for (size_t i = 0; i < len; i++)
            word[i] = (char)('a' + (i + i / 100) % 23);
        request_add_bytes(d->request, slice_from(word, len));
    }
    return true;
}

static void word_add(struct draw *d, const struct command_arg *arg)
{
    struct request *r = d->request;
    if (d->from->lasting_ttls && lasting_ttl_add(d, arg))
        return;
    if (matches("key", arg->type)) {
        unsigned next = d->keys++;
        request_add(r, d->from->keys[below(d, 8) ? next % RANDOM_KEYS : 0]);
    } else if (strncmp(arg->name, "num", 3) == 0) {
        request_add_number(r, d->repeats);
    } else if (matches("unix-time", arg->type)) {
        int64_t when_ms = d->from->now_ms - 2 + (int64_t)below(d, 12);
        request_add_number(r, strstr(arg->name, "milli") ? when_ms : when_ms / 1000 + 1);
    } else if (matches("serialized-value", arg->name)) {
        request_add_bytes(r, d->from->payload);
    } else {
        unsigned i = 0;
        while (!matches(syntax[i].command, d->command->name) ||
               !matches(syntax[i].group, d->command->group) ||
               !matches(syntax[i].name, arg->name) || !matches(syntax[i].type, arg->type))
            i++;
        if (!d->from->edge_values || below(d, 3) > 0 || !edge_add(d, syntax[i].choices))
            choice_add(d, syntax[i].choices);
    }
}

static void argument_add(struct draw *d, const struct command_arg *arg)
{
    unsigned children = 0;
    if (arg->flags & ARG_OPTIONAL && (below(d, 3) == 0) == d->from->many_options)
        return;
    while (arg->children && arg->children[children].name)
        children++;
    for (unsigned i = 0; i < (arg->flags & ARG_MULTIPLE ? d->repeats : 1); i++) {
        if (arg->token && (i == 0 || arg->flags & ARG_MULTIPLE_TOKEN))
            request_add(d->request, arg->token);
        if (matches("oneof", arg->type))
            argument_add(d, &arg->children[below(d, children)]);
        else if (matches("block", arg->type))
            for (unsigned k = 0; k < children; k++)
                argument_add(d, &arg->children[k]);
        else if (!matches("pure-token", arg->type))
            word_add(d, arg);
    }
}

void random_command_add(struct request *r, struct random_source *from, const struct command *cmd)
{
    struct draw d = {r, from, cmd, 1 + (unsigned)rng_below(&from->rng, RANDOM_KEYS), 0};
    size_t parent_len = strcspn(cmd->full_name, "|");
    if (cmd->full_name[parent_len])
        request_add_bytes(r, slice_from(cmd->full_name, parent_len));
    request_add(r, cmd->name);
    for (const struct command_arg *arg = cmd->args; arg && arg->name; arg++)
        argument_add(&d, arg);
}

/* ---- values ---- */

/* Each type in each encoding, and on both sides of the sizes at which a script copies a value, logs
 * its changes, or runs in time slices. */
const struct test_value test_values[] = {
    {"string", "absent", 0, 0},
    {"string", "string", 1, 0},
    {"string", "string", 30, 10},
    {"string", "string", 90, 100},
    {"hyperloglog", "hll", 8, 0},
    {"hyperloglog", "hll", 2500, 0},
    {"list", "list", 8, 0},
    {"list", "list", 120, 40},
    {"list", "list", 700, 60},
    {"set", "set", 8, 0},
    {"set", "set", 512, 0},
    {"set", "set", 120, 40},
    {"set", "set", 9, 5000},
    {"set", "set", 200, 20},
    {"set", "set", 700, 60},
    {"hash", "hash", 8, 0},
    {"hash", "hash", 120, 30},
    {"hash", "hash", 9, 5000},
    {"hash", "hash", 700, 30},
    {"hash", "timed", 8, 0},
    {"hash", "timed", 140, 70},
    {"hash", "timed", 700, 30},
    {"sorted-set", "zset", 8, 0},
    {"sorted-set", "zset", 120, 40},
    {"sorted-set", "zset", 9, 5000},
    {"sorted-set", "zset", 700, 30},
    {"geo", "geo", 8, 0},
    {"geo", "geo", 200, 20},
    {"stream", "stream", 8, 0},
    {"stream", "stream", 200, 30},
    {"stream", "stream", 700, 60},
    {"json", "json", 3, 0},
    {"json", "json", 30, 35},
    {"json", "json", 9, 5000},
    {"json", "json", 300, 60},
    {"bf", "absent", 0, 0},
    {"bf", "bloom", 3, 0}, /* element_bytes multiplies the capacity */
    {"bf", "bloom", 40, 0},
    {"bf", "bloom", 4, 40000},
};
const unsigned test_value_count = count_of(test_values);

const struct test_value *test_value_for(struct rng *rng, const struct command *cmd)
{
    const char *group = matches("bitmap", cmd->group) ? "string" : cmd->group;
    const struct test_value *value = NULL;
    for (unsigned tries = 0; tries < 100 && !(value && matches(group, value->group)); tries++)
        value = &test_values[rng_below(rng, test_value_count)];
    return value;
}

static const char store_script[] =
    "local key, kind, count, bytes = KEYS[1], ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3]) "
    "local call = redis.call call('DEL', key) "
    "if kind == 'json' then call('JSON.SET', key, '$', "
    "  '{\"n\":1,\"t\":true,\"a\":[],\"o\":{},\"s\":\"' .. ('s'):rep(bytes) .. '\"}') end "
    "for i = 1, count do "
    "  local e = i <= 8 and i or bytes == 0 and i .. '0000000000' or i .. ('x'):rep(bytes) "
    "  if kind == 'string' then call('APPEND', key, e) "
    "  elseif kind == 'hll' then call('PFADD', key, e .. count) "
    "  elseif kind == 'list' then call('RPUSH', key, e) "
    "  elseif kind == 'set' then call('SADD', key, e) "
    "  elseif kind == 'zset' then call('ZADD', key, i, e) "
    "  elseif kind == 'geo' then call('GEOADD', key, i % 9, i % 7, e) "
    "  elseif kind == 'stream' then call('XADD', key, i .. '-1', 'f', e) "
    "  elseif kind == 'json' then call('JSON.SET', key, '$.o[\"' .. i .. '\"]', cjson.encode(e)) "
    "    call('JSON.ARRAPPEND', key, '.a', '{\"n\":' .. i .. ',\"e\":\"' .. e .. '\"}') "
    "  elseif kind == 'bloom' then call('BF.INSERT', key, 'CAPACITY', 3 + 3 * bytes, 'ITEMS', i) "
    "  else call('HSET', key, e, e) end "
    "end "
    "if kind == 'string' and count == 1 then call('SET', key, 1) end "
    "if kind == 'timed' then call('HPEXPIRE', key, ARGV[4], 'FIELDS', 3, 1, 2, 3) end "
    "if kind == 'stream' then call('XGROUP', 'CREATE', key, 'g', 0) "
    "  call('XREADGROUP', 'GROUP', 'g', 1, 'COUNT', 4, 'STREAMS', key, '>') end "
    "return 1";

void test_value_add(struct request *r, const char *key, const struct test_value *value,
                    unsigned field_ttl_ms)
{
    const char *const words[] = {"EVAL", store_script, "1", key, value->kind};
    for (unsigned i = 0; i < count_of(words); i++)
        request_add(r, words[i]);
    request_add_number(r, value->elements);
    request_add_number(r, value->element_bytes);
    request_add_number(r, field_ttl_ms);
}
