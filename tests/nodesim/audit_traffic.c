#include "audit_traffic.h"
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "invariants.h"
#include "traffic.h"

#define KEYS 10
#define BATCH_WRITES 10
#define READS 40
#define DAY_MS 86400000
#define REPLY_TIMEOUT_NS (20 * SECONDS)

/* The arguments are commands that end with ';'. The undeclared key makes the node roll them back,
 * and the second run does nothing, so the replica shows what the primary must have. The comment
 * makes it a new function, which has not yet left its keys. image.c provides memo(). */
#define ROLLBACK_LIBRARY                                                             \
    "#!lua name=audit\nredis.register_function('undone', function(_, args) "         \
    "  if memo(#args > 0) or #args == 0 then return end local words = {} "           \
    "  for _, word in ipairs(args) do if word ~= ';' then words[#words + 1] = word " \
    "    else redis.pcall(unpack(words)) words = {} end end "                        \
    "  redis.call('EXISTS', 'undeclared') end) -- %u"

static struct random_source source;
static const struct command *like;
static unsigned database;
static char keys[KEYS][24];
static struct text pipeline;
static unsigned pipeline_count;

static uint64_t below(uint64_t limit)
{
    return rng_below(&source.rng, limit);
}

void audit_traffic_seed(uint64_t seed)
{
    rng_seed(&source.rng, seed);
    source.payload = TRAFFIC_PAYLOAD;
    source.lasting_ttls = true;
}

/* ---- pipelines ---- */

static void add(struct request *r)
{
    request_note("audit", r);
    request_finish(r, &pipeline);
    pipeline_count++;
}

#define addf(format, ...) (text_printf(&pipeline, format "\r\n", ##__VA_ARGS__), pipeline_count++)

static void pipeline_begin(void)
{
    pipeline.len = pipeline_count = 0;
    addf("SELECT %u", database);
}

static void pipeline_send(struct client *c, const struct server *n)
{
    if (client_connect(c, n->host))
        client_send(c, pipeline.data, pipeline.len);
}

static const redisReply *receive(struct client *c, const struct server *n)
{
    const redisReply *reply = client_receive(c, REPLY_TIMEOUT_NS);
    if (reply == NULL)
        fail("no service", "%s does not reply", n->name);
    invariants_reply_check(n->name, reply);
    return reply;
}

/* The first `required` commands must succeed. */
static void pipeline_run(const struct server *n, unsigned required)
{
    struct client c = {0};
    pipeline_send(&c, n);
    for (unsigned i = 0; i < pipeline_count; i++)
        if (!reply_is_good(receive(&c, n)) && i < required)
            fail("a command has failed", "%s: %s", n->name, c.reply->str);
    client_close(&c);
}

/* ---- writes ---- */

void audit_traffic_store(const struct server *n)
{
    static unsigned round;
    struct request r = {0};
    like = traffic_like_draw(&source.rng);
    database = below(4) == 0 ? (unsigned)below(3) : 0;
    source.edge_values = below(2);
    round++;
    pipeline_begin();
    addf("FLUSHALL %s", below(2) ? "ASYNC" : "SYNC");
    for (unsigned i = 0; i < KEYS; i++) {
        struct test_value value = traffic_value_draw(&source.rng, like, below(20) == 0);
        snprintf(keys[i], sizeof(keys[i]), "{%c}%u:", 'k' + i, round);
        test_value_add(&r, keys[i], &value, DAY_MS);
        add(&r);
        if (below(2))
            addf("PEXPIRE %s %u", keys[i], DAY_MS + i);
    }
    pipeline_run(n, pipeline_count);
}

static void keys_draw(void)
{
    for (unsigned i = 0; i < RANDOM_KEYS; i++)
        source.keys[i] = keys[below(KEYS)];
    source.now_ms = host_wall_ns(SPARE_HOST) / (int64_t)MS;
    source.many_options = below(3) == 0;
}

static const struct command *command_draw(uint32_t flag)
{
    uint64_t kind = below(16);
    /* Most commands of a group remove or replace, which would soon leave no elements. */
    bool adds = flag & CMD_WRITE && below(3) == 0;
    const uint32_t adding = CMD_DENYOOM | CMD_ONE_KEY;
    for (;;) {
        const struct command *cmd = traffic_command_draw(&source.rng);
        if (cmd->flags & flag && (!adds || (cmd->flags & adding) == adding || below(16) == 0) &&
            (kind == 0 || strcmp(cmd->group, kind < 3 ? "generic" : like->group) == 0))
            return cmd;
    }
}

/* Rolls back that command, or a few random ones if it is NULL. */
static void rollback_add(const struct command *cmd)
{
    static unsigned version;
    char library[sizeof(ROLLBACK_LIBRARY) + 10];
    struct request r = {0};
    snprintf(library, sizeof(library), ROLLBACK_LIBRARY, version++);
    const char *const load[] = {"FUNCTION", "LOAD", "REPLACE", library};
    bool one_key = cmd ? cmd->flags & CMD_ONE_KEY : below(2); /* which takes another kind of lock */
    const char *const call[] = {"FCALL",        "undone",       one_key ? "1" : "3",
                                source.keys[0], source.keys[1], source.keys[2]};
    for (size_t i = 0; i < count_of(load); i++)
        request_add(&r, load[i]);
    add(&r);
    addf("FCALL undone 1 %s", source.keys[0]);
    for (size_t i = 0; i < count_of(call) - 2 * one_key; i++)
        request_add(&r, call[i]);
    for (uint64_t left = cmd ? 1 : 1 + below(4); left > 0; left--) {
        random_command_add(&r, &source, cmd ? cmd : command_draw(CMD_WRITE));
        request_add(&r, ";");
    }
    add(&r);
}

/* The next write may then be in another database than both the first and the last of this batch. */
static void detour_add(bool returns)
{
    addf("SELECT %u", (unsigned)below(3));
    addf("INCR detours");
    if (returns)
        addf("SELECT %u", database);
}

void audit_traffic_write(const struct server *n, const char *first)
{
    struct request r = {0};
    bool atomic = below(6) == 0;
    pipeline_begin();
    if (first != NULL)
        addf("%s", first);
    unsigned required = pipeline_count;
    if (atomic)
        addf("MULTI");
    for (unsigned i = 0; i < BATCH_WRITES; i++) {
        const struct command *cmd = command_draw(CMD_WRITE | CMD_MAY_REPLICATE);
        keys_draw();
        if (!atomic && below(6) == 0)
            rollback_add(NULL);
        if (below(3) == 0)
            invariants_write_begin(&r, cmd, source.keys[0]);
        random_command_add(&r, &source, cmd);
        add(&r);
        if (below(8) == 0)
            detour_add(i < BATCH_WRITES - 1);
    }
    if (atomic)
        addf("EXEC");
    pipeline_run(n, required);
}

/* ---- every write command ---- */

/* Starts a pipeline that stores values for the command, under keys that nothing else uses. */
static void operands_add(const struct command *cmd)
{
    static unsigned serial;
    struct request r = {0};
    keys_draw();
    pipeline_begin();
    const char *tag = below(4) > 0 ? "{o}" : ""; /* a single slot has fast paths */
    for (unsigned i = 0; i < RANDOM_KEYS; i++) {
        snprintf(keys[i], sizeof(keys[i]), "%soperand%u:", tag, serial++);
        source.keys[i] = keys[i];
        struct test_value value = traffic_value_draw(&source.rng, cmd, false);
        if (i > 0 && (cmd->flags & CMD_ONE_KEY || below(3) == 0))
            continue;
        test_value_add(&r, keys[i], &value, DAY_MS);
        add(&r);
    }
}

/* The first key is missing until the command has blocked. */
static void blocked_run(const struct server *n, const struct command *cmd)
{
    struct request r = {0};
    struct client waiter = {0}, server = {0};
    operands_add(cmd);
    addf("RENAME %s awaited", keys[0]);
    pipeline_run(n, pipeline_count);
    client_call(&server, n->host, "SELECT %u", database);
    pipeline_begin();
    random_command_add(&r, &source, cmd);
    add(&r);
    pipeline_send(&waiter, n);
    sleep_ns(MS / 2);
    client_call(&server, n->host, "RENAME awaited %s", keys[0]);
    for (unsigned i = 0; i < pipeline_count; i++)
        receive(&waiter, n);
    client_close(&waiter);
    client_close(&server);
}

void audit_traffic_sweep(const struct server *n)
{
    struct request r = {0};
    for (const struct command *const *cmd = data_commands(); *cmd != NULL; cmd++) {
        if (!((*cmd)->flags & CMD_WRITE))
            continue;
        for (unsigned i = 0; i < 2 && (*cmd)->flags & CMD_BLOCKING; i++)
            blocked_run(n, *cmd);
        operands_add(*cmd);
        if (below(2)) {
            rollback_add(*cmd);
        } else {
            random_command_add(&r, &source, *cmd);
            add(&r);
        }
        pipeline_run(n, 1);
    }
}

/* ---- reads ---- */

static bool is_named(const struct command *cmd, const char *pattern)
{
    return fnmatch(pattern, cmd->full_name, FNM_EXTMATCH) == 0;
}

/* The other replies are random, or depend on the time or the encoding, as a lexicographic range
 * does if the scores differ. */
static bool is_comparable(const struct command *cmd)
{
    return !(cmd->flags & CMD_MAY_REPLICATE) &&
           !is_named(cmd,
                     "@(*rand*|*scan|*ttl|object?*|memory?*|*debug*|dump|sort_ro|xinfo?*|*lex*|"
                     "xpending)");
}

static int element_compare(const void *a, const void *b)
{
    return strcmp((*(redisReply *const *)a)->str, (*(redisReply *const *)b)->str);
}

static struct text answer(struct client *c, const struct server *n, const struct command *cmd)
{
    struct text text = {0};
    const redisReply *reply = receive(c, n);
    if (reply->elements > 0 && is_named(cmd, "@(hgetall|hkeys|hvals|smembers|sinter|sunion|sdiff)"))
        qsort(reply->element, reply->elements, sizeof(*reply->element), element_compare);
    reply_print(&text, reply);
    return text;
}

static void reads_compare(const struct server *n, const struct server *other)
{
    struct request r = {0};
    struct client clients[2] = {0};
    const struct command *commands[READS];
    const char *subjects[READS];
    pipeline_begin();
    for (unsigned i = 0; i < READS; i++) {
        do
            commands[i] = command_draw(CMD_READONLY);
        while (!is_comparable(commands[i]));
        keys_draw();
        subjects[i] = source.keys[0];
        do {
            r.words.len = r.count = 0;
            random_command_add(&r, &source, commands[i]);
        } while (strstr(r.words.data, "BYLEX") != NULL);
        add(&r);
    }
    for (unsigned i = 0; i < 2; i++) {
        pipeline_send(&clients[i], i == 0 ? n : other);
        receive(&clients[i], i == 0 ? n : other);
    }
    for (unsigned i = 0; i < READS; i++) {
        struct text a = answer(&clients[0], n, commands[i]);
        struct text b = answer(&clients[1], other, commands[i]);
        if (strcmp(a.data, b.data) != 0) {
            failure_subject(subjects[i]);
            fail("a read differs", "#%llu %s\n  %s: %.1000s\n  %s: %.1000s",
                 (unsigned long long)outcome->requests - READS + i, commands[i]->full_name, n->name,
                 a.data, other->name, b.data);
        }
        free(a.data);
        free(b.data);
    }
    client_close(&clients[0]);
    client_close(&clients[1]);
}

void audit_traffic_read(const struct server *n, const struct server *other)
{
    struct request r = {0};
    pipeline_begin();
    for (unsigned i = 0; i < KEYS; i++) {
        invariants_value_add(&r, keys[i], false);
        add(&r);
    }
    pipeline_run(n, pipeline_count);
    if (other != NULL)
        reads_compare(n, other);
}
