/* Views are read while random commands change their values: each must encode to what the value
 * encoded to when the view was opened. The reader runs between the commands, or on its own thread.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include <pthread.h>
#include <sched.h>
#include "frozen.h"
#include "object_defrag.h"
#include "test_node.h"
#include "test_size.h"
#include "testing/rdb_checksum.h"

#define VIEWS 4
#define ELEMENTS 700 /* of a filled value; a step of a view reads about 120 */

struct reader {
    _Atomic(bool) open; /* hands the other fields to the reading thread, and back */
    struct frozen *view;
    struct rdb_encoder encoder;
    struct outbuf out;
    unsigned type;
    uint64_t checksum;
};

static struct {
    struct test_node *node;
    struct test_client *client;
    struct ks *ks;
    struct ks_defrag defrag;
    struct rng rng;
    struct reader readers[VIEWS];
    _Atomic(int64_t) account;
    _Atomic(unsigned) compared;
    _Atomic(bool) stop;
} f;

/* ---- commands ---- */

/* In a command, # stands for a random number, @ for the highest stream ID so far, and ~ for a long
 * string. */
struct family {
    const char *fill; /* Lua, for each i */
    const char *const *commands;
};

#define COMMANDS(...) ((const char *const[]){__VA_ARGS__, NULL})
/* The undeclared key makes the script roll back and run again. */
#define ROLLED_BACK(calls) "EVAL \"" calls " redis.call('GET', 'other#')\" 1 k"

static const struct family hashes = {
    "redis.call('HSET', 'k', i, i)",
    COMMANDS("HSET k # # # v#", "HSETNX k # x", "HDEL k # # # # # #", "HINCRBY k # 1", "HSET k # ~",
             "HINCRBYFLOAT k # 0.5", "HGETDEL k FIELDS 2 # #",
             "EVAL \"for i = 1, # do redis.call('HDEL', 'k', i) end\" 1 k",
             "EVAL \"for i = 1, # do redis.call('HSET', 'k', 'n#'..i, i) end\" 1 k",
             ROLLED_BACK("redis.call('HSET', 'k', #, 'x') redis.call('HDEL', 'k', #, #)"),
             ROLLED_BACK("redis.call('HPEXPIRE', 'k', 9000, 'FIELDS', 1, #)"))};

static const struct family timed_hashes = {
    "redis.call('HSET', 'k', i, i) if i % 3 > 0 then redis.call('HPEXPIRE', 'k', i, 'FIELDS', 1, "
    "i) "
    "end",
    COMMANDS("HSET k # #", "HDEL k # #", "HPEXPIRE k # FIELDS 3 # # #", "HPERSIST k FIELDS 2 # #",
             "HSETEX k PX 1# FIELDS 1 # v", "HSETEX k KEEPTTL FIELDS 1 # w", "HINCRBY k # 1",
             "HGETEX k PX 1# FIELDS 2 # #", "HPEXPIREAT k 1 FIELDS 1 #")};

static const struct family sets = {
    "redis.call('SADD', 'k', i)",
    COMMANDS("SADD k # m#", "SREM k # # # #", "SPOP k", "SPOP k 20", "SPOP k #", "SPOP k 640",
             "SADD k ~", "SMOVE k j #", "SMOVE j k #", "SUNIONSTORE k k j",
             "EVAL \"for i = 1, # do redis.call('SADD', 'k', 'n#'..i) end\" 1 k",
             ROLLED_BACK("redis.call('SADD', 'k', 'x#') redis.call('SREM', 'k', #, #)"))};

static const struct family zsets = {
    "redis.call('ZADD', 'k', i % 300, i)",
    COMMANDS("ZADD k # # # m#", "ZADD k XX GT # #", "ZINCRBY k # #", "ZINCRBY k -# #", "ZADD k # ~",
             "ZREM k # # #", "ZPOPMIN k 9", "ZPOPMAX k 9", "ZMPOP 1 k MAX", "BZPOPMIN k j 0.001",
             "ZREMRANGEBYRANK k # #", "ZREMRANGEBYSCORE k # #", "ZREMRANGEBYLEX k [# [#",
             "GEOADD k 13 52 #", "ZUNIONSTORE k 2 k j",
             ROLLED_BACK("redis.call('ZINCRBY', 'k', #, #) redis.call('ZPOPMAX', 'k', 30)"))};

static const struct family lists = {
    "redis.call('RPUSH', 'k', i)",
    COMMANDS("LPUSH k # #", "RPUSH k # # #", "RPUSH k ~", "LPOP k 7", "RPOP k 7", "LSET k # x#",
             "LSET k -# ~", "LINSERT k BEFORE # #", "LINSERT k AFTER # #", "LINSERT k AFTER # ~",
             "LREM k 0 #", "LREM k -1 #", "LTRIM k 9 -14", "LMOVE k k LEFT RIGHT", "RPOPLPUSH k j",
             "LMOVE j k LEFT LEFT", "LMPOP 1 k RIGHT COUNT 3",
             ROLLED_BACK("redis.call('LPOP', 'k', 9) redis.call('LTRIM', 'k', 0, -#)"))};

static const struct family streams = {
    "redis.call('XADD', 'k', 'IDMP', 'p'..i % 50, i, '*', 'f', i) if i == 1 then "
    "redis.call('DEL', 'k') redis.call('XGROUP', 'CREATE', 'k', 'g', 0, 'MKSTREAM') "
    "redis.call('XGROUP', 'CREATE', 'k', 'h', 0) end",
    COMMANDS("XADD k IDMP p# # * f v", "XADD k IDMPAUTO p1 * f #", "XCFGSET k IDMP-MAXSIZE 1#",
             "XREADGROUP GROUP g c# COUNT 9 STREAMS k >", "XTRIM k MAXLEN 6#")};

/* Leaves the first node without live entries, if it has two. */
#define EMPTY_FIRST_NODE                                                      \
    "local e = redis.call('XRANGE', 'k', '-', '+', 'COUNT', 2)[2] if e then " \
    "redis.call('XDEL', 'k', e[1]) redis.call('XTRIM', 'k', 'MINID', e[1]) end"

static const struct family groups = {
    "redis.call('XADD', 'k', i, 'f', i) redis.pcall('XGROUP', 'CREATE', 'k', 'g'..i % 3, 0) "
    "redis.call('XREADGROUP', 'GROUP', 'g'..i % 3, 'c'..i % 70, 'COUNT', 2, 'STREAMS', 'k', '>')",
    COMMANDS(
        "XADD k @ f v", "XADD k @ f ~", "XADD k MAXLEN 6# @ f v", "XDEL k # # #", "XTRIM k MINID #",
        "XTRIM k MAXLEN ~ #", "XTRIM k MAXLEN 5# DELREF", "XACK k g1 # # #",
        "XACKDEL k g2 DELREF IDS 2 # #", "XDELEX k ACKED IDS 1 #", "XSETID k @ ENTRIESADDED 9#0",
        "XREADGROUP GROUP g0 c# COUNT 5 STREAMS k >", "XREADGROUP GROUP g1 c1 STREAMS k 0",
        "XREADGROUP GROUP g2 c3 NOACK COUNT 1 STREAMS k >", "XGROUP SETID k g0 #",
        "XREADGROUP GROUP g2 c# COUNT 9 CLAIM 1 STREAMS k >", "XAUTOCLAIM k g1 c2 0 # COUNT 9",
        "XCLAIM k g0 c# 0 # # FORCE LASTID #", "XCLAIM k g2 c5 0 # # RETRYCOUNT #",
        "XNACK k g1 FAIL IDS 2 # #", "XNACK k g0 SILENT IDS 1 # FORCE", "XGROUP CREATE k g# 0",
        "XGROUP CREATECONSUMER k g1 c#", "XGROUP DELCONSUMER k g2 c#", "XGROUP DELCONSUMER k g1 c1",
        "XGROUP DESTROY k g2\r\nXGROUP CREATE k g2 #", "EVAL \"" EMPTY_FIRST_NODE "\" 1 k",
        ROLLED_BACK(EMPTY_FIRST_NODE),
        ROLLED_BACK("redis.call('XADD', 'k', @, 'f', 1) redis.call('XTRIM', 'k', 'MINID', #)"))};

static const char *const key_commands[] = {"DEL k",
                                           "UNLINK k",
                                           "SET k string\r\nDEL k",
                                           "RENAME k r\r\nRENAME r k",
                                           "MOVE k 1\r\nSWAPDB 0 1\r\nFLUSHDB",
                                           "MOVE k 1\r\nSWAPDB 0 1",
                                           "PEXPIRE k 5",
                                           "COPY k r REPLACE\r\nRENAME r k",
                                           "FLUSHALL"};

static void command_run(const char *pattern)
{
    enum { LONG_BYTES = 150000 }; /* which a view copies in several steps */
    static char text[LONG_BYTES + 1000];
    static unsigned id = ELEMENTS;
    char *to = text;
    for (const char *p = pattern; *p; p++) {
        if (*p == '#')
            to += sprintf(to, "%u", (unsigned)rng_below(&f.rng, ELEMENTS));
        else if (*p == '@')
            to += sprintf(to, "%u", ++id);
        else if (*p == '~' && !p[1] && rng_below(&f.rng, 8) == 0)
            to += sprintf(to, "%0*u", LONG_BYTES, ++id);
        else
            *to++ = *p;
    }
    if (to - text < LONG_BYTES) {
        test_send(f.client, text, (size_t)(to - text));
        TEST_SEND(f.client, "\r\n");
    } else { /* too long for an inline command */
        char head[32];
        unsigned words = 1;
        for (const char *p = text; p < to; p++)
            words += *p == ' ';
        test_stream_push(f.client->stream, head, (size_t)sprintf(head, "*%u\r\n", words));
        for (char *word = strtok(text, " "); word; word = strtok(NULL, " ")) {
            test_stream_push(f.client->stream, head,
                             (size_t)sprintf(head, "$%zu\r\n", strlen(word)));
            test_stream_push(f.client->stream, word, strlen(word));
            test_stream_push(f.client->stream, "\r\n", 2);
        }
        test_node_run(f.node);
    }
    const char *reply = test_replies(f.client, NULL);
    if (strstr(reply, "ERR unknown") || strstr(reply, "ERR syntax") || strstr(reply, "ERR wrong"))
        fail_msg("%s: %s", pattern, reply);
}

static const struct entry *entry_locked(void)
{
    struct key key = key_in(f.ks->databases[0], slice_str("k"));
    ks_lock(f.ks, key.slot);
    return ks_find(f.ks, &key, 0);
}

static void entry_unlock(void)
{
    ks_unlock(f.ks, key_in(f.ks->databases[0], slice_str("k")).slot);
}

static void write_one(const struct family *family)
{
    const struct entry *e = entry_locked();
    bool is_small = !e || object_count(entry_type(e), entry_object(e)) < ELEMENTS / 8;
    entry_unlock();
    size_t count = 0;
    while (family->commands[count])
        count++;
    if (is_small && rng_below(&f.rng, 4) == 0) {
        char script[512];
        snprintf(script, sizeof(script), "DEL k\r\nEVAL \"for i = 1, %s do %s end\" 1 k",
                 rng_below(&f.rng, 4) ? "700" : "100", family->fill);
        command_run(script);
    } else if (rng_below(&f.rng, 60) == 0) {
        command_run(key_commands[rng_below(&f.rng, count_of(key_commands))]);
    } else {
        command_run(family->commands[rng_below(&f.rng, count)]);
    }
    test_node_advance(f.node, 3);
    if (!ks_defrag_step(f.ks, &f.defrag))
        f.defrag = (struct ks_defrag){.ops = &object_defrag_ops, .mover.forced = true};
}

/* ---- readers ---- */

/* Consumes the bytes. */
static uint64_t checksum_of(struct outbuf *out, unsigned type)
{
    struct rdb_reader r;
    size_t len = out->len;
    uint8_t *bytes = malloc(len);
    CHECK(bytes && outbuf_take(out, bytes, len) == len);
    rdb_reader_init(&r, slice_from(bytes, len));
    uint64_t checksum = rdb_value_checksum(&r, type);
    CHECK(r.in.len == 0);
    free(bytes);
    outbuf_clear(out);
    return checksum;
}

static void reader_open(struct reader *r)
{
    const struct entry *e = entry_locked();
    if (e) {
        struct rdb_value live = rdb_value_of(e);
        live.dialect = rng_below(&f.rng, 3) ? RDB_FOR_REDIS : RDB_FOR_VALKEY;
        r->type = rdb_type_of(rdb_value_version(&live), rdb_value_type(&live));
        rdb_encoder_init(&r->encoder, &live);
        while (!rdb_encoder_step(&r->encoder, &(struct rdb_writer){.out = &r->out}, INT64_MAX))
            continue;
        r->checksum = checksum_of(&r->out, r->type);
        r->view = frozen_open(live.type, live.object, &f.account);
        struct rdb_value value = rdb_value_frozen(r->view);
        value.dialect = live.dialect;
        assert_int_equal(rdb_value_type(&value), rdb_value_type(&live));
        assert_int_equal(rdb_value_version(&value), rdb_value_version(&live));
        rdb_encoder_init(&r->encoder, &value);
        atomic_store_explicit(&r->open, true, memory_order_release);
    }
    entry_unlock();
}

static void reader_close(struct reader *r, struct ks *ks)
{
    rdb_encoder_fini(&r->encoder);
    outbuf_clear(&r->out);
    frozen_close(r->view, ks);
    atomic_store_explicit(&r->open, false, memory_order_release);
}

static bool is_open(const struct reader *r)
{
    return atomic_load_explicit(&r->open, memory_order_acquire);
}

/* Advances one of the readers, or abandons it. */
static void read_some(struct rng *rng, struct ks *ks)
{
    struct reader *r = &f.readers[rng_below(rng, VIEWS)];
    if (!is_open(r))
        return;
    if (rdb_encoder_step(&r->encoder, &(struct rdb_writer){.out = &r->out}, 12000)) {
        CHECK(!frozen_failed(r->view) && checksum_of(&r->out, r->type) == r->checksum);
        atomic_fetch_add(&f.compared, 1);
    } else if (rng_below(rng, 100) > 0) {
        return;
    }
    reader_close(r, ks);
}

static void *reader_run(void *arg)
{
    struct rng rng;
    rng_seed(&rng, 5);
    for (; !atomic_load(&f.stop); sched_yield())
        read_some(&rng, NULL);
    return NULL;
}

static void node_open(void)
{
    const char *seed = getenv("SLOTWIRE_SEED");
    rng_seed(&f.rng, seed && *seed ? strtoull(seed, NULL, 10) : 1);
    f.node = test_node_new(1);
    test_node_config(f.node, "list-max-listpack-size", "3");
    test_node_config(f.node, "list-compress-depth", "1");
    test_node_config(f.node, "stream-node-max-entries", "3");
    f.client = test_connect(f.node, 0);
    f.ks = test_worker(f.node, 0)->ks;
    f.defrag = (struct ks_defrag){.ops = &object_defrag_ops, .mover.forced = true};
}

static void run(const struct family *family, bool threaded)
{
    pthread_t thread;
    f.compared = 0;
    f.stop = false;
    node_open();
    if (threaded)
        assert_int_equal(pthread_create(&thread, NULL, reader_run, NULL), 0);
    while (f.compared < (threaded ? test_size(10, 200) : test_size(30, 600))) {
        struct reader *r = &f.readers[rng_below(&f.rng, VIEWS)];
        if (!is_open(r))
            reader_open(r);
        write_one(family);
        if (!threaded)
            read_some(&f.rng, f.ks);
    }
    f.stop = true;
    if (threaded)
        pthread_join(thread, NULL);
    for (unsigned i = 0; i < VIEWS; i++)
        if (is_open(&f.readers[i]))
            reader_close(&f.readers[i], f.ks);
    assert_int_equal(f.account, 0);
    test_node_free(f.node);
}

static const struct family *const families[] = {&hashes, &timed_hashes, &sets,  &zsets,
                                                &lists,  &streams,      &groups};

static void test_reads_between_commands(void **state)
{
    for (size_t i = 0; i < count_of(families); i++)
        run(families[i], false);
}

static void test_reads_on_another_thread(void **state)
{
    for (size_t i = 0; i < count_of(families); i++)
        run(families[i], true);
}

/* Elements that come and go leave nothing behind in a view that is never read. */
static void test_memory_does_not_grow_with_the_writes(void **state)
{
    static const struct {
        const struct family *family;
        const char *calls;
    } cases[] = {
        {&hashes, "redis.call('HSET', 'k', n, i, 1, i) redis.call('HDEL', 'k', n)"},
        {&timed_hashes, "redis.call('HSETEX', 'k', 'EX', 9, 'FIELDS', 1, n, i) "
                        "redis.call('HDEL', 'k', n)"},
        {&sets, "redis.call('SADD', 'k', n) redis.call('SREM', 'k', n)"},
        {&zsets, "redis.call('ZADD', 'k', -1, n) redis.call('ZPOPMIN', 'k')"},
        {&lists, "redis.call('RPUSH', 'k', n, n, n, n) redis.call('RPOP', 'k', 4)"},
        {&groups, "redis.call('XREADGROUP', 'GROUP', 'g0', n, 'COUNT', 1, 'STREAMS', 'k', '>') "
                  "redis.call('XADD', 'k', '*', 'f', n) "
                  "redis.call('XGROUP', 'DELCONSUMER', 'k', 'g0', n)"},
    };
    char script[512];
    node_open();
    for (size_t i = 0; i < count_of(cases); i++) {
        snprintf(script, sizeof(script), "DEL k\r\nEVAL \"for i = 1, 1200 do %s end\" 1 k",
                 cases[i].family->fill);
        command_run(script);
        reader_open(&f.readers[0]);
        snprintf(script, sizeof(script),
                 "EVAL \"for i = 1, 2000 do local n = 'new'..i %s end\" 1 k", cases[i].calls);
        command_run(script);
        assert_in_range(frozen_bytes(f.readers[0].view), 1, 4096);
        assert_int_equal(frozen_bytes(f.readers[0].view), f.account);
        command_run("DEL k");
        test_node_advance(f.node, 10);
        test_node_run(f.node);
        assert_true(f.account > 8192); /* the value itself */
        reader_close(&f.readers[0], f.ks);
    }
    test_node_free(f.node);
}

static void test_an_embedded_list_is_copied(void **state)
{
    struct reader *r = &f.readers[0];
    struct frozen_item item;
    node_open();
    command_run("RPUSH k a b");
    reader_open(r);
    command_run("LSET k 0 c");
    command_run("RPUSH k ~");
    assert_int_equal(frozen_info(r->view)->items, 1);
    assert_int_equal(frozen_next(r->view, &item), FROZEN_ITEM);
    assert_int_equal(listpack_count(item.name.data), 2);
    assert_int_equal(frozen_next(r->view, &item), FROZEN_END);
    assert_true(rdb_encoder_step(&r->encoder, &(struct rdb_writer){.out = &r->out}, INT64_MAX));
    assert_int_equal(checksum_of(&r->out, r->type), r->checksum);
    reader_close(r, f.ks);
    assert_int_equal(f.account, 0);
    test_node_free(f.node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_reads_between_commands),
        cmocka_unit_test(test_reads_on_another_thread),
        cmocka_unit_test(test_an_embedded_list_is_copied),
        cmocka_unit_test(test_memory_does_not_grow_with_the_writes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
