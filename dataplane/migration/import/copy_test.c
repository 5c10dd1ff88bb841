/* Every state that commands can reach can be copied in each way. Random commands with extreme
 * arguments build small and large values of every type. Each copy must then answer the
 * introspection commands as the original does. An AOF consists of a snapshot and the replication
 * stream, so it is covered by those two.
 *
 * There is only one test node at a time, so the source records its output for later nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>
#include "cluster_view.h"
#include "export.h"
#include "follower.h"
#include "import.h"
#include "import_mail.h"
#include "replica_mail.h"
#include "snapshot.h"
#include "test_log.h"
#include "test_size.h"

#define KEYS 96
#define KEY "{b}%u"
#define SLOT 3300
#define STEPS_MAX 5000000
#define START_MS 4000000000000 /* later than the real clock, which the loader thread uses */
#define ID "0123456789abcdef0123456789abcdef01234567"
#define LONG_BYTES 34000 /* a value with such a word is migrated as commands */

/* ---- random commands ---- */

#define I64_MAX "9223372036854775807"
#define U64_MAX "18446744073709551615"
#define LIST(...) ((const char *const[]){__VA_ARGS__, NULL})

/* In a command, "%x" stands for one of words['x'], "%K" for the key and "%L" for a long word. */
static const char *const *const words[128] = {
    ['i'] = LIST("0-0", "0-1", "1", "2", "2-1", "3", "4", "5", "6", "7", "8", "9", "%I"),
    ['I'] = LIST("5-" U64_MAX, I64_MAX, U64_MAX "-0", U64_MAX "-" U64_MAX),
    ['n'] = LIST("0", "1", "2", "3", "5", "8", "9223372036854775806", I64_MAX),
    ['g'] = LIST("g", "g", "h", "\"\""),
    ['c'] = LIST("c", "d", "\"\""),
    ['r'] = LIST("KEEPREF", "DELREF", "ACKED"),
    ['m'] = LIST("a", "b", "1", "-0", "007", "\"\"", "-9223372036854775808", "\"\\x00\\xff\""),
    ['v'] = LIST("%m", "%m", "%m", "%m", "%m", "%m", "%m", "%m", "%m", "%m", "%m", "%L"),
    ['s'] = LIST("0", "1", "inf", "-inf", "5e-324", "-2.2250738585072014e-308", "0.1", "1e17",
                 "1.7976931348623157e308", "4611686018427387904", "9007199254740993"),
    ['t'] = LIST("4000000000300", "4000000900000", "70368744177663", "281474976710655", I64_MAX),
};

static const char *const stream_commands[] = {
    "XADD %K %i %m %m", "XADD %K 2-* f v\r\nXADD %K 5-* f v g w\r\nXADD %K 7-* f v",
    "XADD %K MAXLEN %n %i f v", "XDEL %K %i %i", "XDELEX %K %r IDS 1 %i", "XTRIM %K MAXLEN %n",
    "XTRIM %K MINID %i %r", "XTRIM %K MAXLEN 0\r\nXSETID %K %i", "XSETID %K %i",
    "XSETID %K 9 ENTRIESADDED %n", "XSETID %K %i ENTRIESADDED %n MAXDELETEDID %i",
    "XGROUP CREATE %K %g %i MKSTREAM ENTRIESREAD %n", "XGROUP CREATE %K %g 0 MKSTREAM",
    "XGROUP SETID %K %g %i ENTRIESREAD %n", "XGROUP CREATECONSUMER %K %g %c",
    "XGROUP DELCONSUMER %K %g %c", "XREADGROUP GROUP %g %c COUNT 2 STREAMS %K >",
    "XREADGROUP GROUP %g %c STREAMS %K >", "XREADGROUP GROUP %g %c NOACK COUNT 1 STREAMS %K >",
    "XREADGROUP GROUP %g %c STREAMS %K 0", "XCLAIM %K %g %c 0 %i %i FORCE TIME %n RETRYCOUNT %n",
    "XCLAIM %K %g %c 0 %i IDLE %n LASTID %i", "XAUTOCLAIM %K %g %c 0 %i COUNT 1", "XACK %K %g %i",
    /* The commands of extended streams. */
    "XNACK %K %g FATAL IDS 1 %i FORCE", "XNACK %K %g SILENT IDS 2 %i %i",
    "XADD %K IDMP p%c i%n * f v", "XCFGSET %K IDMP-MAXSIZE %n", NULL};
#define EXTENDED_COMMANDS 4

#define FILL(call) "EVAL \"for i = 1, 1500 do redis.call(" call ") end\" 1 %K"
#define TTL_COMMANDS "PEXPIREAT %K %t", "PERSIST %K"

static const struct kind {
    const char *large; /* makes the value large */
    const char *const *commands;
    const char *query; /* shows what the digest omits */
    unsigned unused;   /* commands at the end of the list */
} kinds[] = {
#define STREAM "XGROUP CREATE %K %L 0 MKSTREAM", stream_commands, "XINFO STREAM %K FULL COUNT 0"
    {STREAM, EXTENDED_COMMANDS},
    {STREAM, EXTENDED_COMMANDS},
    {STREAM, 0},
    {FILL("'HSET', KEYS[1], i, string.rep('v', 60)"),
     LIST("HSET %K %m %v", "HSET %K %v %m", "HDEL %K %m", "HPEXPIREAT %K %t FIELDS 2 %m %m",
          "HSETEX %K PXAT %t FIELDS 1 %m %v", "HPERSIST %K FIELDS 1 %m", "HINCRBY %K %m %n",
          "HINCRBYFLOAT %K %m %s", TTL_COMMANDS),
     "HPEXPIRETIME %K FIELDS 8 a b 1 -0 007 \"\" -9223372036854775808 \"\\x00\\xff\"", 0},
    /* As in Redis, only a sorted set that is too large for a listpack keeps the score -0. */
    {FILL("'ZADD', KEYS[1], i % 2 == 0 and '-0' or -i, i"),
     LIST("ZADD %K %s %v", "ZINCRBY %K %s %m", "ZREM %K %m", "GEOADD %K 180 -85 %m", TTL_COMMANDS),
     "ZRANGE %K 0 -1 WITHSCORES", 0},
    {FILL("'SADD', KEYS[1], i"), LIST("SADD %K %n", "SADD %K %v", "SREM %K %m", TTL_COMMANDS),
     "SCARD %K", 0},
    {FILL("'RPUSH', KEYS[1], string.rep('v', i % 120)"),
     LIST("LPUSH %K %v", "RPUSH %K %n %m", "LSET %K %n %v", "LINSERT %K AFTER %m %v",
          "LREM %K 0 %m", "LPOP %K", TTL_COMMANDS),
     "LLEN %K", 0},
    {"SETRANGE %K 300000 x",
     LIST("APPEND %K %v", "SET %K %v PXAT %t", "SETBIT %K 70 0", "INCRBY %K %n",
          "INCRBYFLOAT %K %s", "PFADD %K %m", "PFCOUNT %K", "GETDEL %K", TTL_COMMANDS),
     "STRLEN %K", 0},
};

static struct fixture {
    struct test_node *node;
    struct test_client *client;
    struct mailbox control;
    struct rng rng;
    uint64_t seed;
    int64_t now_ms;
    char *want[KEYS];
    unsigned differences;
    struct chain_reader payload;
    struct test_stream *link;
    struct primary_link primary;
    struct import_event event;
    bool done, released;
} f;

static const struct kind *kind_of(unsigned key)
{
    return &kinds[key % count_of(kinds)];
}

static const char *pick(const char *const *list, unsigned unused)
{
    size_t count = 0;
    while (list[count])
        count++;
    return list[rng_below(&f.rng, count - unused)];
}

static void expand(FILE *out, const char *text, unsigned key)
{
    for (; *text; text++) {
        if (text[0] != '%' || text[1] == ' ')
            fputc(*text, out);
        else if (*++text == 'K')
            fprintf(out, KEY, key);
        else if (*text == 'L')
            fprintf(out, "x%0*d", LONG_BYTES, 0);
        else
            expand(out, pick(words[(int)*text], 0), key);
    }
}

/* Sends the commands, and returns their replies. */
static struct slice call(const char *pattern, unsigned key)
{
    char *text;
    size_t len;
    FILE *out = open_memstream(&text, &len);
    expand(out, pattern, key);
    fputs("\r\n", out);
    fclose(out);
    test_send(f.client, text, len);
    free(text);
    const char *replies = test_replies(f.client, &len);
    return slice_from(replies, len);
}

static void values_build(void)
{
    for (unsigned key = 0; key < KEYS; key++) {
        const struct kind *kind = kind_of(key);
        if (key >= KEYS / 2)
            assert_int_not_equal(call(kind->large, key).data[0], '-');
        for (uint64_t left = rng_below(&f.rng, kind->commands == stream_commands ? 80 : 20);
             left > 0; left--)
            call(pick(kind->commands, kind->unused), key);
        test_node_advance(f.node, 1);
    }
    /* Some keys and fields expire, and are still stored. */
    test_node_clock_set(f.node, 1000);
    f.now_ms = test_worker(f.node, 0)->now_ms;
}

/* ---- comparing ---- */

/* Fields of XINFO that depend on the layout or on the node's own clock and counters. */
static const char *const local_fields[] = {
    "radix-tree-keys", "radix-tree-nodes", "seen-time", "active-time",
    "iids-added",      "iids-duplicates",  NULL};

/* Returns the replies about a key as one line of text, which the caller frees. */
static char *describe(unsigned key)
{
    const char *const queries[] = {kind_of(key)->query, "PEXPIRETIME %K", "DEBUG DIGEST-VALUE %K"};
    char *text;
    size_t len;
    FILE *out = open_memstream(&text, &len);
    for (size_t i = 0; i < count_of(queries); i++) {
        struct slice in = call(queries[i], key);
        bool skips = false;
        for (const uint8_t *end; (end = memmem(in.data, in.len, "\r\n", 2));) {
            struct slice line = slice_from(in.data, (size_t)(end - in.data));
            in = slice_from(end + 2, in.len - line.len - 2);
            if (!skips)
                fprintf(out, "%.*s ", line.len < 40 ? (int)line.len : 40, (const char *)line.data);
            skips = false;
            for (const char *const *name = local_fields; *name; name++)
                skips |= slice_equal(line, slice_str(*name));
        }
    }
    fclose(out);
    return text;
}

static void keys_compare(const char *way)
{
    for (unsigned key = 0; key < KEYS; key++) {
        char *got = describe(key);
        size_t at = 0;
        while (got[at] && got[at] == f.want[key][at])
            at++;
        if (got[at] != f.want[key][at]) {
            at = at > 100 ? at - 100 : 0;
            fprintf(stderr, "Seed %llu, %s, key %u:\n  original %.200s\n  copy     %.200s\n",
                    (unsigned long long)f.seed, way, key, f.want[key] + at, got + at);
            f.differences++;
        }
        free(got);
    }
}

static void refused(const char *way, const char *why)
{
    fprintf(stderr, "Seed %llu, %s: %s\n", (unsigned long long)f.seed, way, why);
    f.differences++;
}

/* ---- nodes ---- */

static void node_open(int64_t now_ms)
{
    f.node = test_node_new(1);
    test_node_clock_set(f.node, now_ms - test_worker(f.node, 0)->now_ms);
    test_node_config(f.node, "enable-debug-command", "yes");
    test_node_config(f.node, "repl-diskless-load", "swapdb");
    test_node_config(f.node, "stream-node-max-entries", f.seed % 2 ? "3" : "100");
    test_node_shared(f.node)->control = &f.control;
    f.client = test_connect(f.node, 0);
}

static void step(void)
{
    test_lcore_run(f.node, 0);
    exports_run(test_worker(f.node, 0), 1000);
    mailbox_run(&f.control, NULL, 64);
}

static void await(const bool *flag)
{
    for (unsigned i = 0; !*flag; i++) {
        assert_true(i < STEPS_MAX);
        step();
    }
}

static struct slice bytes_take(struct outbuf *out)
{
    uint8_t *bytes = malloc(out->len + 1);
    struct slice taken = slice_from(bytes, outbuf_take(out, bytes, out->len));
    outbuf_clear(out);
    return taken;
}

/* ---- the source ---- */

/* Runs until f.done is set, and returns f.payload as a primary sends it. */
static struct slice payload_record(void)
{
    struct outbuf out = {0};
    outbuf_append(&out, "$EOF:" ID "\r\n", strlen("$EOF:" ID "\r\n"));
    f.done = false;
    for (unsigned i = 0; !f.done || test_worker(f.node, 0)->exports; i++) {
        assert_true(i < STEPS_MAX);
        step();
        for (struct slice s; f.payload.block && (s = chain_reader_peek(&f.payload)).len > 0;) {
            outbuf_append(&out, s.data, s.len);
            chain_reader_skip(&f.payload, s.len);
        }
    }
    chain_reader_close(&f.payload);
    outbuf_append(&out, ID, strlen(ID));
    return bytes_take(&out);
}

static void on_cut(void *snapshot, uint64_t log_end)
{
    assert_true(chain_reader_open(&f.payload, snapshot_bytes(*(struct snapshot **)snapshot), 0));
}

static void on_snapshot_end(void *snapshot, bool ok)
{
    f.done = true;
}

static struct slice snapshot_record(void)
{
    static struct snapshot *snapshot;
    const struct snapshot_options options = {
        .repl_id = ID, .on_cut = on_cut, .on_end = on_snapshot_end, .arg = &snapshot};
    snapshot = snapshot_start(test_worker(f.node, 0), &options);
    assert_non_null(snapshot);
    return payload_record();
}

static void on_news(struct mail *mail, void *control)
{
    struct snapshot_news *news = (struct snapshot_news *)mail;
    if (news->stage == SNAPSHOT_CUT)
        f.payload = news->payload;
    if (news->stage == SNAPSHOT_COMPLETE)
        chain_reader_close(&news->log);
    f.done = news->stage != SNAPSHOT_CUT;
    free(news);
}

static struct slice resync_record(void)
{
    export_resync_order(test_worker(f.node, 0), ID, on_news);
    return payload_record();
}

static void on_export_event(struct export_job *job, const struct export_event *event, void *control)
{
    if (event->kind == EXPORT_FAILED)
        fail_msg("Seed %llu, migration: %s", (unsigned long long)f.seed, event->text);
    if (event->kind == EXPORT_CONNECTED)
        export_order(job, EXPORT_SNAPSHOT);
    f.done |= event->kind == EXPORT_SNAPSHOT_SENT;
    f.released |= event->kind == EXPORT_RELEASED;
}

static struct stream *link_connect(struct worker *w, const uint8_t address[16], uint16_t port,
                                   const struct stream_user_ops *user_ops, void *user)
{
    f.link->stream.user_ops = user_ops;
    f.link->stream.user = user;
    return &f.link->stream;
}

static struct slice migration_record(void)
{
    struct outbuf out = {0};
    struct export_job *job = export_job_new();
    job->control = &f.control;
    job->control_run = on_export_event;
    job->extended = true;
    job->slots[SLOT / 64] = UINT64_C(1) << (SLOT % 64);
    f.link = test_stream_new("10.0.0.2:6379");
    f.done = f.released = false;
    test_worker(f.node, 0)->connect_replication = link_connect;
    export_start(test_worker(f.node, 0), job);
    step();
    f.link->stream.user_ops->connected(&f.link->stream);
    for (unsigned i = 0; !f.done; i++) {
        assert_true(i < STEPS_MAX);
        step();
        outbuf_splice(&out, &f.link->stream.out);
    }
    export_order(job, EXPORT_END);
    await(&f.released);
    export_job_free(job);
    test_stream_free(f.link);
    return bytes_take(&out);
}

/* Copies the keys to databases 1 and 2. */
static void commands_copy(void)
{
    for (unsigned key = 0; key < KEYS; key++) {
        call("COPY %K %K DB 1", key);
        struct slice reply = call("EVAL \"local ttl = redis.call('PEXPIRETIME', KEYS[1]) "
                                  "if ttl == -2 then return 0 end "
                                  "local payload = redis.call('DUMP', KEYS[1]) "
                                  "redis.call('SELECT', 2) "
                                  "return redis.call('RESTORE', KEYS[1], 0, payload)\" 1 %K",
                                  key);
        if (reply.data[0] == '-')
            refused("RESTORE", (const char *)reply.data);
        /* Lua's numbers cannot hold every expiry time. */
        char command[80];
        long long expiry_ms = atoll((const char *)call("PEXPIRETIME %K", key).data + 1);
        snprintf(command, sizeof(command), "SELECT 2\r\nPEXPIREAT %%K %lld\r\nSELECT 0", expiry_ms);
        if (expiry_ms > 0)
            call(command, key);
    }
}

/* ---- the receivers, which free the bytes ---- */

static void on_link_mail(struct mail *mail, void *control)
{
    f.done |= mail == &f.primary.gone || mail == &f.primary.synced;
    f.released |= mail == &f.primary.released;
}

/* full: the bytes are a payload, and not a stream. */
static void replica_check(const char *way, struct slice bytes, bool full)
{
    struct test_stream *tcp = test_stream_new("10.0.0.1:6379");
    node_open(f.now_ms);
    struct worker *w = test_worker(f.node, 0);
    ks_follow(w->ks->shared, true);
    atomic_store(&w->node->follows, true);
    f.done = f.released = false;
    f.primary = (struct primary_link){.control = &f.control,
                                      .full = full,
                                      .direct = full,
                                      .synced.run = on_link_mail,
                                      .gone.run = on_link_mail,
                                      .released.run = on_link_mail};
    follower_take(&f.primary, w, &tcp->stream, bytes);
    while (!f.done && (full || repl_log_end(w->node->repl_log) != bytes.len)) {
        step();
        if (full)
            usleep(100); /* for the loader thread */
    }
    mail_post(&w->mailbox, &f.primary.end);
    await(&f.released);
    /* Only a primary deletes expired keys and fields, as the original has done. */
    ks_follow(w->ks->shared, false);
    atomic_store(&w->node->follows, false);
    if (f.primary.why[0])
        refused(way, f.primary.why);
    else
        keys_compare(way);
    test_node_free(f.node);
    test_stream_free(tcp);
    free((void *)bytes.data);
}

static void on_import_event(struct mail *mail, void *control)
{
    struct import_event *event = container_from(mail, struct import_event, mail);
    memcpy(&f.event, event, sizeof(f.event));
    free(event);
}

static void import_order(enum import_order_kind kind)
{
    step();
    import_order_post(&f.event.link, kind, "test");
    for (unsigned i = 0; i < 100; i++)
        step();
}

static void target_check(struct slice bytes)
{
    enum { SOURCE = 2 };
    struct cluster_shared shared = {0};
    struct outbuf out = {0};
    char *text;
    struct cluster_view *view = cluster_view_alloc(SOURCE + 1, 0, 0, &text);
    view->version = 1;
    view->ok = view->primary = true;
    view->self_primary = CLUSTER_VIEW_SELF;
    view->slots[SLOT] = SOURCE;
    atomic_store(&shared.view, view);
    atomic_store(&shared.lease_until_us, UINT64_MAX);
    node_open(f.now_ms);
    test_node_config(f.node, "proto-max-bulk-len", "1mb");
    test_node_shared(f.node)->cluster = &shared;
    test_node_shared(f.node)->cluster_import = on_import_event;
    struct test_log *log = test_log_new(f.node);
    struct test_client *source = test_connect(f.node, 0);
    TEST_SEND(source,
              "CLUSTER SYNCSLOTS ESTABLISH SOURCE " ID " NAME " ID " SLOTSRANGE 3300 3300\r\n");
    import_order(IMPORT_ACCEPT);
    test_send(source, bytes.data, bytes.len);
    step();
    struct slice logged = test_log_bytes(log);
    outbuf_append(&out, logged.data, logged.len);
    bool good = f.event.kind == IMPORT_MESSAGE;
    if (!good)
        refused("migration", f.event.text);
    import_order(good ? IMPORT_SUCCEED : IMPORT_FAIL);
    view->slots[SLOT] = CLUSTER_VIEW_SELF;
    if (good)
        keys_compare("migration");
    test_log_free(log);
    test_node_free(f.node);
    free(view);
    free((void *)bytes.data);
    if (good)
        replica_check("replica of a migration's target", bytes_take(&out), false);
    outbuf_clear(&out);
}

/* ---- tests ---- */

static void copies_check(uint64_t seed, void (*build)(void))
{
    struct outbuf out = {0};
    f = (struct fixture){.seed = seed};
    rng_seed(&f.rng, seed);
    assert_true(mailbox_init(&f.control));
    node_open(START_MS);
    struct test_log *log = test_log_new(f.node);
    build();
    struct slice logged = test_log_bytes(log);
    outbuf_append(&out, logged.data, logged.len);
    test_log_free(log);
    struct slice snapshot = snapshot_record(), resync = resync_record();
    struct slice migration = migration_record();
    commands_copy();
    for (unsigned key = 0; key < KEYS; key++)
        f.want[key] = describe(key);
    call("SELECT 1", 0);
    keys_compare("COPY");
    call("SELECT 2", 0);
    keys_compare("DUMP and RESTORE");
    test_node_free(f.node);

    replica_check("replication stream", bytes_take(&out), false);
    replica_check("snapshot", snapshot, true);
    replica_check("resync by slot", resync, true);
    target_check(migration);
    for (unsigned key = 0; key < KEYS; key++)
        free(f.want[key]);
    mailbox_fini(&f.control);
    assert_int_equal(f.differences, 0);
}

static void test_random_states(void **state)
{
    const char *text = getenv("SLOTWIRE_SEED");
    uint64_t first = text && *text ? strtoull(text, NULL, 10) : 1;
    for (uint64_t seed = first; seed < first + test_size(6, 200); seed++)
        copies_check(seed, values_build);
}

static void streams_build(void)
{
    static const char *const histories[] = {
        /* More entries and pending entries than were ever added. */
        "XTRIM %K MAXLEN 1\r\nXSETID %K 3 ENTRIESADDED 1",
        /* Pending entries above the last ID, and above a live entry. */
        "XTRIM %K MAXLEN 0\r\nXSETID %K 0\r\nXADD %K 1 f v",
        /* A group that would have read more than was added. */
        "XGROUP SETID %K g 1 ENTRIESREAD 3\r\nXREADGROUP GROUP g c STREAMS %K >",
        /* Counters that would overflow. */
        "XSETID %K 3 ENTRIESADDED " I64_MAX "\r\nXGROUP SETID %K g 3 ENTRIESREAD " I64_MAX
        "\r\nXADD %K 4 f v\r\nXREADGROUP GROUP g c STREAMS %K >",
    };
    for (unsigned i = 0; i < count_of(histories); i++) {
        unsigned key = i * (unsigned)count_of(kinds);
        call(kind_of(key)->large, key);
        call("XADD %K 1 f v\r\nXADD %K 2 f v\r\nXADD %K 3 f v\r\nXGROUP CREATE %K g 0\r\n"
             "XREADGROUP GROUP g c STREAMS %K >",
             key);
        assert_null(strstr((const char *)call(histories[i], key).data, "-ERR"));
    }
    f.now_ms = START_MS;
}

static void test_known_streams(void **state)
{
    copies_check(1, streams_build);
}

/* The target's proto-max-bulk-len is lower. */
static void long_element_build(void)
{
    call("EVAL \"redis.call('RPUSH', KEYS[1], string.rep('x', 2e6))\" 1 %K", 6);
    f.now_ms = START_MS;
}

static void test_long_element(void **state)
{
    copies_check(1, long_element_build);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_known_streams),
        cmocka_unit_test(test_long_element),
        cmocka_unit_test(test_random_states),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
