/* What commands leave in the replication log. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include "check.h"
#include "command.h"
#include "metrics.h"
#include "propagate.h"
#include "test_log.h"

/* So many of the next large allocations get nothing. */
static unsigned large_fail;
/* Unless 0, the entry of a key with a name of this length cannot be allocated. */
static size_t failing_key_len;

static bool is_failing_entry(size_t size)
{
    return failing_key_len > 0 && size >= failing_key_len && size < failing_key_len + 400;
}

/* Entries come from mallocx(), except in builds without jemalloc. */
__attribute__((weak)) void *__real_mallocx(size_t size, int flags);
void *__wrap_mallocx(size_t size, int flags);
void *__wrap_mallocx(size_t size, int flags)
{
    return is_failing_entry(size) ? NULL : __real_mallocx(size, flags);
}

void *__real_malloc(size_t size);
void *__wrap_malloc(size_t size);
void *__wrap_malloc(size_t size)
{
    if (is_failing_entry(size))
        return NULL;
    if (size < 65536 || large_fail == 0)
        return __real_malloc(size);
    large_fail--;
    return NULL;
}

struct fixture {
    struct test_node *node;
    struct test_log *log;
    struct test_client *c, *d;
};

static int setup_lcores(void **state, unsigned lcores)
{
    static struct fixture f;
    f.node = test_node_new(lcores);
    f.log = test_log_new(f.node);
    f.c = test_connect(f.node, 0);
    f.d = test_connect(f.node, lcores - 1);
    TEST_SAYS(f.c, "SET first 1\r\n", "+OK\r\n");
    assert_string_equal(test_log_take(f.log), "SELECT 0\nSET first 1\n");
    *state = &f;
    return 0;
}

static int setup(void **state)
{
    return setup_lcores(state, 2);
}

static int setup_one_lcore(void **state)
{
    return setup_lcores(state, 1);
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    test_log_free(f->log);
    test_node_free(f->node);
    return 0;
}

/* Sends a command (its reply does not matter) and checks what is propagated. */
#define LOGS(client, text, want)                          \
    do {                                                  \
        TEST_SEND(client, text);                          \
        assert_string_equal(test_log_take(f->log), want); \
    } while (0)

/* A replica stops at a write that fails, so it gets only the part that succeeded. */
static void test_pfadd_that_meets_corruption(void **state)
{
    struct fixture *f = *state;
    /* The sparse encoding now covers only the first 8,192 registers: that of i, not of g. */
    TEST_SAYS(f->c, "PFADD k\r\nSETRANGE k 16 _\r\n", ":1\r\n:18\r\n");
    test_log_take(f->log);
    TEST_SAYS(f->c, "PFADD k i g\r\n", "-INVALIDOBJ Corrupted HLL object detected\r\n");
    assert_string_equal(test_log_take(f->log), "PFADD k i\n");
}

/* No version of Redis may add an entry for a duplicate, or reject the command. */
static void test_duplicate_xadd(void **state)
{
    struct fixture *f = *state;
    TEST_SEND(f->c, "XADD s IDMP p i * f v\r\n");
    test_log_take(f->log);
    LOGS(f->c, "XADD s IDMP p i * f v\r\n", "XDEL s 0-0\n");
}

static void test_xcfgset_with_the_initial_limits(void **state)
{
    struct fixture *f = *state;
    test_node_config(f->node, "stream-idmp-maxsize", "7");
    LOGS(f->c, "XADD s 1-0 f v\r\n", "XADD s 1-0 f v\n");
    LOGS(f->c, "XCFGSET s IDMP-MAXSIZE 100\r\n", "XCFGSET s IDMP-DURATION 100 IDMP-MAXSIZE 100\n");
    LOGS(f->c, "XCFGSET s IDMP-MAXSIZE 100\r\n", "");
}

/* The last argument is long, so that no buffer for the whole command has the size of the entry. */
static void test_stream_that_cannot_be_stored(void **state)
{
    struct fixture *f = *state;
    static const char *const words[][3] = {
        {"XADD", "* f", ""}, {"XADD", "IDMPAUTO p * f", ""}, {"XGROUP CREATE", "", "0 MKSTREAM"}};
    char request[6000];
    for (size_t i = 0; i < count_of(words); i++) {
        int len = snprintf(request, sizeof(request), "%s %05000d %s %0500d %s\r\n", words[i][0], 1,
                           words[i][1], 1, words[i][2]);
        failing_key_len = 5000;
        test_send(f->c, request, (size_t)len);
        failing_key_len = 0;
        const char *reply = test_replies(f->c, NULL);
        assert_memory_equal(reply, "-OOM", 4);
        assert_string_equal(strchr(reply, '\n'), "\n");
        assert_int_equal(test_log_bytes(f->log).len, 0);
    }
}

/* The lengths have one to four digits, and the records cross several blocks of the log. */
static void test_every_argument_length(void **state)
{
    struct fixture *f = *state;
    char request[1200];
    for (int len = 0; len <= 1100; len++) {
        int size = snprintf(request, sizeof(request),
                            "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%*s\r\n", len, len, "");
        test_send(f->c, request, (size_t)size);
        struct slice logged = test_log_bytes(f->log);
        assert_int_equal(logged.len, size);
        assert_memory_equal(logged.data, request, logged.len);
    }
}

static void set_log(struct worker *w, uint16_t database, const char *value)
{
    const struct slice argv[] = {slice_str("SET"), slice_str("k"), slice_str(value)};
    assert_true(repl_begin(w, false));
    repl_runs(w, database);
    ks_lock(w->ks, key_slot(argv[1]));
    repl_on_change(w);
    ks_unlock(w->ks, key_slot(argv[1]));
    repl_ran(w, argv, count_of(argv));
    repl_end(w);
}

/* A write barrier does not wait for commands such as INFO, which open a unit too. If that unit
 * stayed open, no later write of its lcore would be committed to the log. */
static void test_log_switched_off_during_a_command(void **state)
{
    struct fixture *f = *state;
    struct worker *w = test_worker(f->node, 0);
    assert_true(repl_begin(w, false));
    repl_log_switch(w->node->repl_log, false);
    call_log_end(&(struct call){.worker = w});
    assert_false(w->repl->unit.open);
}

static void test_a_bundle_that_outgrows_its_block(void **state)
{
    struct fixture *f = *state;
    struct worker *w = test_worker(f->node, 0);
    uint64_t restarts = repl_log_restarts(w->node->repl_log);
    repl_burst_begin(w);
    for (unsigned i = 0; i < 5000; i++)
        set_log(w, 0, "v");
    repl_burst_end(w);
    test_node_run(f->node);
    assert_int_equal(test_log_bytes(f->log).len, 5000 * 27);
    assert_int_equal(repl_log_restarts(w->node->repl_log), restarts);
}

#define INCR_N "*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n"
#define INCR_E "*2\r\n$4\r\nINCR\r\n$1\r\ne\r\n"
#define HINCRBYFLOAT "*4\r\n$12\r\nHINCRBYFLOAT\r\n$1\r\nh\r\n$1\r\nf\r\n$1\r\n1\r\n"

/* The bundle also takes the deletion of an expired key, and a transaction. */
static void test_a_burst_shares_a_bundle(void **state)
{
    struct fixture *f = *state;
    struct repl_log *l = test_node_shared(f->node)->repl_log;
    TEST_SAYS(f->c, "SET e 1 PX 5\r\n", "+OK\r\n");
    TEST_SAYS(f->c, "HSET h f 1\r\nHPEXPIREAT h 4000000000000 FIELDS 1 f\r\n",
              ":1\r\n*1\r\n:1\r\n");
    test_log_take(f->log);
    test_node_clock_set(f->node, 10);
    uint64_t before = repl_log_taken(l);
    LOGS(f->c, INCR_N INCR_E HINCRBYFLOAT INCR_N,
         "INCR n\nDEL e\nINCR e\nMULTI\nHSET h f 2\nHPEXPIREAT h 4000000000000 FIELDS 1 f\nEXEC\n"
         "INCR n\n");
    assert_int_equal(repl_log_taken(l), before + 1);
    assert_int_equal(repl_client_offset(f->c->stream->stream.user), repl_log_end(l));
}

static void test_a_bundle_ends_at_raw_bytes_but_not_at_a_select(void **state)
{
    struct fixture *f = *state;
    struct worker *w = test_worker(f->node, 0);
    struct repl_log *l = w->node->repl_log;
    uint64_t before = repl_log_taken(l);
    repl_burst_begin(w);
    set_log(w, 0, "1");
    set_log(w, 0, "2");
    repl_log_append(l, slice_str("*1\r\n$4\r\nPING\r\n"), REPL_SAME_DATABASE);
    set_log(w, 0, "3");
    set_log(w, 5, "4");
    set_log(w, 5, "5");
    repl_burst_end(w);
    test_node_run(f->node);
    assert_int_equal(repl_log_taken(l), before + 3);
    assert_string_equal(test_log_take(f->log),
                        "SET k 1\nSET k 2\nPING\nSET k 3\nSELECT 5\nSET k 4\nSET k 5\n");
}

/* Some of the values do not fit in the rest of the bundle's block. */
static void test_bundles_across_blocks(void **state)
{
    struct fixture *f = *state;
    struct worker *w = test_worker(f->node, 0);
    static char value[30000], expected[4 << 20];
    size_t len = 0;
    repl_burst_begin(w);
    for (unsigned i = 0; i < 600; i++) {
        size_t bytes = i % 7 == 6 ? i * 7919 % sizeof(value) : i;
        memset(value, 'a' + (int)(i % 26), bytes);
        value[bytes] = '\0';
        set_log(w, 0, value);
        len += (size_t)snprintf(expected + len, sizeof(expected) - len,
                                "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%zu\r\n%s\r\n", bytes, value);
    }
    repl_burst_end(w);
    test_node_run(f->node);
    struct slice logged = test_log_bytes(f->log);
    assert_int_equal(logged.len, len);
    assert_memory_equal(logged.data, expected, len);
}

/* A block that waited for a lost record would keep all later blocks, and finally stop all writes.
 */
static void test_a_lost_record_does_not_keep_its_block(void **state)
{
    struct fixture *f = *state;
    struct worker *w = test_worker(f->node, 0);
    assert_true(repl_begin(w, false));
    repl_always(w);
    repl_ran(w, (struct slice[]){SAY("PING")}, 1);
    w->repl->unit.lost = true; /* as after a handler has run out of memory */
    repl_end(w);
    test_node_run(f->node);
    for (unsigned i = 0; i < 5000; i++) {
        set_log(w, 0, "v");
        repl_feed_run(w);
    }
    assert_int_equal(w->repl->blocks.full_bytes, 0);
}

static void test_as_it_came(void **state)
{
    struct fixture *f = *state;
    LOGS(f->c, "set k v\r\n", "set k v\n");
    LOGS(f->d, "RPUSH l a b\r\n", "RPUSH l a b\n");
    LOGS(f->c, "GET k\r\nLLEN l\r\nSET k x NX\r\nDEL none\r\nSADD l x\r\n", "");
    LOGS(f->c, "DEL k l\r\n", "DEL k l\n");
}

/* What replicas of Redis 7.0 do not know is said in words that they do. */
static void test_conditions(void **state)
{
    struct fixture *f = *state;
    LOGS(f->c, "SET k a\r\nSET k b IFEQ a\r\n", "SET k a\nSET k b\n");
    LOGS(f->c, "SET k get IFEQ b GET\r\nSET k c IFNE c KEEPTTL\r\n",
         "SET k get\nSET k c KEEPTTL\n");
    LOGS(f->c, "SET k d PX 100 IFEQ c\r\n", "SET k d PXAT 1700000000100\n");
    LOGS(f->c, "SET k e IFEQ x\r\nDELIFEQ k x\r\nDELEX k IFEQ x\r\n", "");
    LOGS(f->c, "DELIFEQ k d\r\nDELEX k\r\n", "DEL k\n");
    LOGS(f->c, "MSETEX 1 k v\r\nDELEX k IFNE x\r\n", "SET k v\nDEL k\n");
    LOGS(f->c, "MSETEX 2 k v l w PX 100\r\n",
         "MULTI\nSET k v PXAT 1700000000100\nSET l w PXAT 1700000000100\nEXEC\n");
    LOGS(f->c, "MSET a abc b AB\r\nBITOP DIFF1 d b a\r\n", "MSET a abc b AB\nSET d   c\n");
    LOGS(f->c, "BITOP ONE d no\r\nBITOP OR d a b\r\n", "DEL d\nBITOP OR d a b\n");
    LOGS(f->c, "MSETEX 2 k v m w NX\r\nMSETEX 1 k x KEEPTTL\r\n", "SET k x KEEPTTL\n");
}

/* Others know them by their own names. */
static void test_renamed(void **state)
{
    struct fixture *f = *state;
    assert_null(command_rename(slice_str("SET"), slice_str("put")));
    assert_null(command_rename(slice_str("EXEC"), slice_str("go")));
    LOGS(f->c, "PUT k v\r\nSET k w\r\n", "set k v\n");
    LOGS(f->c, "MULTI\r\nput k 1\r\nINCR k\r\nGO\r\n", "MULTI\nset k 1\nINCR k\nEXEC\n");
    for (int i = 0; i < 2; i++) /* one that is known runs in another way */
        LOGS(f->c, "EVAL \"return redis.call('put', KEYS[1], 'x')\" 1 k\r\n", "set k x\n");
    LOGS(f->c, "EVAL \"return redis.call('set', KEYS[1], 'y')\" 1 k\r\n", "");
}

static void test_exec(void **state)
{
    struct fixture *f = *state;
    LOGS(f->c, "MULTI\r\nSET a 1\r\nGET a\r\nINCR a\r\nEXEC\r\n", "MULTI\nSET a 1\nINCR a\nEXEC\n");
    LOGS(f->c, "MULTI\r\nSET a 1\r\nGET a\r\nEXEC\r\n", "SET a 1\n");
    LOGS(f->c, "MULTI\r\nGET a\r\nEXEC\r\n", "");
}

static void test_select(void **state)
{
    struct fixture *f = *state;
    repl_log_select(test_node_shared(f->node)->repl_log);
    LOGS(f->c, "MULTI\r\nSET a 1\r\nINCR a\r\nEXEC\r\nINCR a\r\n",
         "SELECT 0\nMULTI\nSET a 1\nINCR a\nEXEC\nINCR a\n");
    repl_log_append(test_node_shared(f->node)->repl_log, slice_str("*1\r\n$4\r\nPING\r\n"),
                    REPL_SAME_DATABASE);
    LOGS(f->c, "INCR a\r\n", "PING\nINCR a\n");
}

static void test_expired(void **state)
{
    struct fixture *f = *state;
    LOGS(f->c, "SET a 1 PXAT 1700000000100\r\n", "SET a 1 PXAT 1700000000100\n");
    LOGS(f->c, "SET b 1 PXAT 1700000000100\r\n", "SET b 1 PXAT 1700000000100\n");
    test_node_advance(f->node, 200);
    LOGS(f->d, "GET a\r\n", "DEL a\n");
    test_node_config(f->node, "lazyfree-lazy-expire", "yes");
    LOGS(f->d, "MULTI\r\nSET a 1\r\nSTRLEN b\r\nEXEC\r\n", "MULTI\nSET a 1\nUNLINK b\nEXEC\n");
}

/* Nothing expires while writes are paused. But a write that runs nevertheless does not find the
 * key, nor may replicas. */
static void test_expired_in_a_pause(void **state)
{
    struct fixture *f = *state;
    LOGS(f->c, "SET a 5 PXAT 1700000000100\r\n", "SET a 5 PXAT 1700000000100\n");
    LOGS(f->c, "SADD b x\r\nPEXPIREAT b 1700000000100\r\n",
         "SADD b x\nPEXPIREAT b 1700000000100\n");
    test_node_advance(f->node, 200);
    LOGS(f->c, "MULTI\r\nCLIENT PAUSE 1000 WRITE\r\nGET a\r\nSCARD b\r\nEXEC\r\n", "");
    LOGS(f->c, "GET a\r\nSCARD b\r\nCLIENT UNPAUSE\r\n", "");
    LOGS(f->c, "MULTI\r\nCLIENT PAUSE 1000 WRITE\r\nINCR a\r\nSUNIONSTORE c b none\r\nEXEC\r\n",
         "DEL b\nDEL a\nINCR a\n"); /* a source goes before the transaction begins */
}

/* By nobody's command. */
static void test_expired_and_evicted(void **state)
{
    struct fixture *f = *state;
    struct ks *ks = test_worker(f->node, 1)->ks;
    LOGS(f->c, "SET a 1 PXAT 1700000000100\r\n", "SET a 1 PXAT 1700000000100\n");
    test_node_advance(f->node, 200);
    while (ks_expire_cycle(ks, 1000) == 0)
        continue;
    repl_feed_run(test_worker(f->node, 1));
    assert_string_equal(test_log_take(f->log), "DEL a\n");
    test_node_config(f->node, "lazyfree-lazy-eviction", "yes");
    test_node_config(f->node, "maxmemory-policy", "allkeys-random");
    test_node_config(f->node, "maxmemory", "1");
    test_node_run(f->node);
    assert_string_equal(test_log_take(f->log), "UNLINK first\n");
}

static void test_blocked(void **state)
{
    struct fixture *f = *state;
    LOGS(f->d, "BLMOVE a b LEFT RIGHT 0\r\n", "");
    LOGS(f->c, "MULTI\r\nRPUSH a 1\r\nRPUSH a 2\r\nEXEC\r\n",
         "MULTI\nRPUSH a 1\nRPUSH a 2\nEXEC\nLMOVE a b LEFT RIGHT\n");
}

/* One that has waited reads like one that has not. */
static void test_waited(void **state)
{
    struct fixture *f = *state;
    TEST_SEND(f->d, "BLMPOP 0 2 l none LEFT COUNT 5\r\n");
    LOGS(f->c, "RPUSH l a b\r\n", "RPUSH l a b\nLPOP l 2\n");
    TEST_SEND(f->d, "BZPOPMAX z 0\r\n");
    LOGS(f->c, "ZADD z 1 a\r\n", "ZADD z 1 a\nZPOPMAX z\n");
    TEST_SEND(f->c, "XGROUP CREATE x g $ MKSTREAM\r\n");
    test_log_take(f->log);
    TEST_SEND(f->d, "XREADGROUP GROUP g me BLOCK 0 STREAMS x >\r\n");
    LOGS(f->c, "XADD x * a 1\r\n",
         "XGROUP CREATECONSUMER x g me\nXADD x 1700000000000-0 a 1\nMULTI\n"
         "XCLAIM x g me 0 1700000000000-0 TIME 1700000000000 RETRYCOUNT 1 FORCE JUSTID LASTID "
         "1700000000000-0\nXGROUP SETID x g 1700000000000-0 ENTRIESREAD 1\nEXEC\n");
}

/* Nothing that is pending tells of them. */
static void test_consumers_that_got_nothing(void **state)
{
    struct fixture *f = *state;
    LOGS(f->c, "XGROUP CREATE x g $ MKSTREAM\r\n", "XGROUP CREATE x g $ MKSTREAM\n");
    LOGS(f->c, "XREADGROUP GROUP g me STREAMS x 0\r\n", "XGROUP CREATECONSUMER x g me\n");
    LOGS(f->c, "XREADGROUP GROUP g me STREAMS x 0\r\n", "");
    LOGS(f->c, "XREADGROUP GROUP g you NOACK STREAMS x 0\r\n", "XGROUP CREATECONSUMER x g you\n");
}

static void test_history_reads(void **state)
{
    struct fixture *f = *state;
    TEST_SEND(f->c, "XGROUP CREATE x g $ MKSTREAM\r\nXADD x 1 a 1\r\nXADD x 2 a 1\r\n"
                    "XREADGROUP GROUP g me STREAMS x >\r\nXDEL x 2\r\n");
    test_log_take(f->log);
    LOGS(f->c, "XREADGROUP GROUP g me STREAMS x 0\r\n",
         "XCLAIM x g me 0 1-0 TIME 1700000000000 RETRYCOUNT 2 FORCE JUSTID LASTID 2-0\n");
}

/* The entry that wakes the reader is deleted before it is served. */
static void test_consumer_of_an_empty_delivery(void **state)
{
    struct fixture *f = *state;
    TEST_SEND(f->c, "XGROUP CREATE x g $ MKSTREAM\r\n");
    TEST_SEND(f->d, "XREADGROUP GROUP g me BLOCK 0 STREAMS x >\r\n");
    TEST_SEND(f->c, "MULTI\r\nXADD x 1 a 1\r\nXDEL x 1\r\nEXEC\r\n");
    test_replies(f->c, NULL);
    TEST_SEND(f->c, "XINFO CONSUMERS x g\r\n");
    assert_non_null(strstr(test_replies(f->c, NULL), "me"));
    assert_non_null(strstr(test_log_take(f->log), "XGROUP CREATECONSUMER x g me\n"));
}

static void test_times_are_absolute(void **state)
{
    struct fixture *f = *state;
    LOGS(f->c, "SET k v EX 10\r\n", "SET k v PXAT 1700000010000\n");
    LOGS(f->c, "EXPIRE k 20 GT\r\n", "PEXPIREAT k 1700000020000 GT\n");
    LOGS(f->c, "GETEX k PX 5\r\n", "PEXPIREAT k 1700000000005\n");
    LOGS(f->c, "EXPIRE k -1\r\n", "DEL k\n");
    LOGS(f->c, "DUMP none\r\nSETEX k 1 v\r\n", "SET k v PXAT 1700000001000\n");
}

/* What was drawn, not that something is to be drawn. */
static void test_drawn(void **state)
{
    struct fixture *f = *state;
    LOGS(f->c, "SADD s a\r\nSPOP s\r\n", "SADD s a\nSREM s a\n");
    LOGS(f->c, "SADD s a a a b\r\nSPOP s 5\r\n", "SADD s a a a b\nDEL s\n");
    TEST_SEND(f->c, "SADD s a b c d e f g h\r\n");
    test_log_take(f->log);
    TEST_SEND(f->c, "SPOP s 2\r\n");
    const char *log = test_log_take(f->log);
    assert_int_equal(strncmp(log, "MULTI\nSREM s ", 13), 0);
    assert_int_equal(strlen(log), strlen("MULTI\nSREM s a\nSREM s b\nEXEC\n"));
}

/* More than an lcore does in one go. */
static void test_in_pieces(void **state)
{
    struct fixture *f = *state;
    char text[32768];
    size_t len = (size_t)snprintf(text, sizeof(text), "SADD s");
    for (unsigned i = 0; i < 3000; i++)
        len += (size_t)snprintf(text + len, sizeof(text) - len, " m%u", i);
    snprintf(text + len, sizeof(text) - len, "\r\n");
    test_send(f->c, text, len + 2);
    snprintf(text + len, sizeof(text) - len, "\n");
    assert_string_equal(test_log_take(f->log), text);
    LOGS(f->c, "MULTI\r\nSUNIONSTORE t s\r\nDEL s\r\nEXEC\r\n",
         "MULTI\nSUNIONSTORE t s\nDEL s\nEXEC\n");
}

/* A value that is copied and merged in parts, while others write. */
static void test_large(void **state)
{
    struct fixture *f = *state;
    enum { SIZE = 3 << 20 };
    char *text = malloc(SIZE + 128), *want = malloc(SIZE + 128);
    CHECK(text && want);
    size_t head = (size_t)sprintf(text, "*5\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n", SIZE);
    for (unsigned i = 0; i < SIZE; i++)
        text[head + i] = (char)('a' + i % 23);
    strcpy(text + head + SIZE, "\r\n$2\r\nEX\r\n$2\r\n10\r\n");
    test_node_job_budget(f->node, 0);
    test_send_pieces(f->c, text, strlen(text) - 1, 65536);
    test_stream_push(f->c->stream, "\n", 1);
    test_lcore_run(f->node, 0);
    TEST_SEND(f->d, "INCR n\r\n");
    sprintf(want, "INCR n\nSET k %.*s PXAT 1700000010000\n", SIZE, text + head);
    assert_true(strcmp(test_log_take(f->log), want) == 0);
    free(text);
    free(want);
}

static void test_backlog(void **state)
{
    struct fixture *f = *state;
    struct repl_log *l = test_node_shared(f->node)->repl_log;
    struct chain_reader r;
    uint64_t start = repl_log_end(l);
    test_node_config(f->node, "repl-backlog-size", "100kb");
    for (unsigned i = 0; i < 10000; i++)
        TEST_SEND(f->c, "SET k 0123456789\r\n");
    uint64_t end = repl_log_end(l);
    assert_int_equal(end - start,
                     10000 * strlen("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$10\r\n0123456789\r\n"));
    assert_true(end - repl_log_start(l) >= 100 * 1024 && end - repl_log_start(l) < 250 * 1024);
    assert_false(repl_log_open(l, &r, start));
    assert_false(repl_log_open(l, &r, end + 1));
    assert_true(repl_log_open(l, &r, end));
    chain_reader_close(&r);
}

/* ---- no memory ---- */

static void log_is_new(struct fixture *f, struct repl_log *l, uint64_t missing, uint64_t lost)
{
    struct chain_reader r;
    assert_int_equal(metric_sum(METRIC_replication_log_lost), lost);
    assert_int_equal(repl_log_start(l), missing + 1);
    assert_false(repl_log_open(l, &r, missing));
    test_log_free(f->log);
    f->log = test_log_new(f->node);
}

/* More than there ever is. The log goes on behind a gap that nobody can have. */
static void test_no_memory_for_a_record(void **state)
{
    struct fixture *f = *state;
    struct repl_log *l = test_node_shared(f->node)->repl_log;
    const struct slice argv[] = {slice_str("DEL"), slice_from((const uint8_t *)"", 1ull << 50)};
    uint64_t lost = metric_sum(METRIC_replication_log_lost), end = repl_log_end(l);
    struct chain_reader before, behind;
    assert_true(repl_log_open(l, &before, end));
    repl_record(test_worker(f->node, 0), 0, argv, 2);
    TEST_SEND(f->d, "INCR n\r\n");
    assert_false(repl_log_feeds(l, &before));
    assert_int_equal(chain_reader_peek(&before).len, 0);
    assert_true(repl_log_open(l, &behind, end + 1));
    assert_true(repl_log_feeds(l, &behind));
    assert_int_equal(memcmp(chain_reader_peek(&behind).data, "*2\r\n$6\r\nSELECT\r\n", 16), 0);
    chain_reader_close(&before);
    chain_reader_close(&behind);
    log_is_new(f, l, end, lost + 1);
}

/* A replica's offsets are its primary's: the gap is as long as what is missing. */
static void test_no_memory_for_what_a_replica_passes_on(void **state)
{
    struct fixture *f = *state;
    struct repl_log *l = test_node_shared(f->node)->repl_log;
    uint64_t lost = metric_sum(METRIC_replication_log_lost), end = repl_log_end(l);
    static const uint8_t raw[70000];
    large_fail = 2; /* the copy into the log, and then that into a record */
    repl_log_append(l, slice_from(raw, sizeof(raw)), REPL_SAME_DATABASE);
    assert_int_equal(repl_log_end(l), end + sizeof(raw));
    log_is_new(f, l, end + sizeof(raw) - 1, lost + 1);
}

/* The log itself cannot grow. If it cannot begin anew either, it waits. */
static void test_no_memory_for_the_log(void **state)
{
    struct fixture *f = *state;
    uint64_t lost = metric_sum(METRIC_replication_log_lost);
    for (unsigned fails = 2; fails > 0; fails--) {
        large_fail = fails;
        for (unsigned i = 0; i < 3000; i++)
            TEST_SEND(f->c, "SET k 0123456789\r\n");
        assert_int_equal(large_fail, 0);
        assert_int_equal(metric_sum(METRIC_replication_log_lost), fails == 2 ? lost : lost + 1);
    }
    test_log_free(f->log);
    f->log = test_log_new(f->node);
    LOGS(f->c, "INCR n\r\n", "SELECT 0\nINCR n\n");
}

static void test_client_offset(void **state)
{
    struct fixture *f = *state;
    struct repl_log *l = test_node_shared(f->node)->repl_log;
    const struct session *c = f->c->stream->stream.user, *d = f->d->stream->stream.user;
    uint64_t before = repl_log_end(l);
    assert_int_equal(repl_client_offset(c), before);
    assert_int_equal(repl_client_offset(d), 0);
    TEST_SEND(f->d, "INCR x\r\n");
    assert_int_equal(repl_client_offset(c), before);
    assert_int_equal(repl_client_offset(d), repl_log_end(l));
}

/* The old value is gone once a long new one is in the log. */
static void test_long_old_value(void **state)
{
    struct fixture *f = *state;
    enum { LEN = 8 << 20 };
    char *value = malloc(LEN);
    size_t len;
    CHECK(value);
    for (int i = 0; i < 2; i++) {
        char head[64];
        int head_len =
            snprintf(head, sizeof(head), "*%d\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n", 3 + i, LEN);
        memset(value, 'a' + i, LEN);
        test_send(f->c, head, (size_t)head_len);
        test_send(f->c, value, LEN);
        test_send(f->c, "\r\n$3\r\nGET\r\n", i ? 11 : 2);
        if (i == 0)
            assert_string_equal(test_replies(f->c, NULL), "+OK\r\n");
    }
    const char *old = test_replies(f->c, &len);
    assert_int_equal(len, LEN + sizeof("$8388608\r\n\r\n") - 1);
    memset(value, 'a', LEN);
    assert_true(memcmp(strchr(old, '\n') + 1, value, LEN) == 0);
    free(value);
}

/* The same with a long name, which is logged with the new time. */
static void test_long_name(void **state)
{
    struct fixture *f = *state;
    enum { NAME = 40 << 20, LEN = 8 << 20 };
    char *text = malloc(NAME + LEN + 128), *value = malloc(LEN);
    size_t len;
    CHECK(text && value);
    test_node_job_budget(f->node, 0);
    memset(value, 'v', LEN);
    size_t at = (size_t)sprintf(text, "*3\r\n$3\r\nSET\r\n$%d\r\n", NAME);
    memset(text + at, 'k', NAME);
    at += NAME;
    at += (size_t)sprintf(text + at, "\r\n$%d\r\n", LEN);
    memcpy(text + at, value, LEN);
    memcpy(text + at + LEN, "\r\n", 2);
    test_send(f->c, text, at + LEN + 2);
    assert_string_equal(test_replies(f->c, NULL), "+OK\r\n");
    at = (size_t)sprintf(text, "*4\r\n$5\r\nGETEX\r\n$%d\r\n", NAME);
    memset(text + at, 'k', NAME);
    at += NAME;
    at += (size_t)sprintf(text + at, "\r\n$2\r\nEX\r\n$2\r\n10\r\n");
    test_send(f->c, text, at);
    const char *got = test_replies(f->c, &len);
    assert_int_equal(len, LEN + sizeof("$8388608\r\n\r\n") - 1);
    assert_true(memcmp(strchr(got, '\n') + 1, value, LEN) == 0);
    free(value);
    free(text);
}

/* Redis 8 and Valkey would reject these numbers, or interpret them differently. */
static void test_numbers_are_decimal(void **state)
{
    static const char *const cases[][2] = {
        {"ZADD z 1 0x1 0x10 b\r\n", "ZADD z 1 0x1 16 b\n"},
        {"ZINCRBY z 0x1.8 b\r\n", "ZINCRBY z 1.5 b\n"},
        {"ZUNIONSTORE u 1 z WEIGHTS 0x2\r\n", "MULTI\nDEL u\nZADD u 2 0x1 35 b\nEXEC\n"},
        {"ZRANGESTORE u z \" 1\" 2 BYSCORE\r\n", "ZRANGESTORE u z 0 0\n"},
        {"ZRANGESTORE u z 1 2 BYSCORE LIMIT -1 1\r\n", "ZRANGESTORE u z 1 0\n"},
        {"ZADD u 1 a\r\n", "ZADD u 1 a\n"},
        {"GEORADIUS z 0x1 1 1 m STORE u\r\n", "DEL u\n"},
        {"RPUSH l 0x10\r\nSORT l STORE u\r\n", "RPUSH l 0x10\nMULTI\nDEL u\nRPUSH u 0x10\nEXEC\n"},
        {"ZREMRANGEBYSCORE z (0x1 +inf\r\n", "ZREMRANGEBYRANK z 1 1\n"},
    };
    struct fixture *f = *state;
    for (size_t i = 0; i < count_of(cases); i++) {
        test_send(f->c, cases[i][0], strlen(cases[i][0]));
        assert_string_equal(test_log_take(f->log), cases[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_numbers_are_decimal, setup, teardown),
        cmocka_unit_test_setup_teardown(test_as_it_came, setup, teardown),
        cmocka_unit_test_setup_teardown(test_log_switched_off_during_a_command, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_bundle_that_outgrows_its_block, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_burst_shares_a_bundle, setup_one_lcore, teardown),
        cmocka_unit_test_setup_teardown(test_a_bundle_ends_at_raw_bytes_but_not_at_a_select,
                                        setup_one_lcore, teardown),
        cmocka_unit_test_setup_teardown(test_bundles_across_blocks, setup_one_lcore, teardown),
        cmocka_unit_test_setup_teardown(test_a_lost_record_does_not_keep_its_block, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_every_argument_length, setup, teardown),
        cmocka_unit_test_setup_teardown(test_pfadd_that_meets_corruption, setup, teardown),
        cmocka_unit_test_setup_teardown(test_duplicate_xadd, setup, teardown),
        cmocka_unit_test_setup_teardown(test_xcfgset_with_the_initial_limits, setup, teardown),
        cmocka_unit_test_setup_teardown(test_stream_that_cannot_be_stored, setup, teardown),
        cmocka_unit_test_setup_teardown(test_conditions, setup, teardown),
        cmocka_unit_test_setup_teardown(test_renamed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_exec, setup, teardown),
        cmocka_unit_test_setup_teardown(test_select, setup, teardown),
        cmocka_unit_test_setup_teardown(test_expired, setup, teardown),
        cmocka_unit_test_setup_teardown(test_expired_in_a_pause, setup, teardown),
        cmocka_unit_test_setup_teardown(test_expired_and_evicted, setup, teardown),
        cmocka_unit_test_setup_teardown(test_blocked, setup, teardown),
        cmocka_unit_test_setup_teardown(test_waited, setup, teardown),
        cmocka_unit_test_setup_teardown(test_consumers_that_got_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_history_reads, setup, teardown),
        cmocka_unit_test_setup_teardown(test_consumer_of_an_empty_delivery, setup, teardown),
        cmocka_unit_test_setup_teardown(test_times_are_absolute, setup, teardown),
        cmocka_unit_test_setup_teardown(test_drawn, setup, teardown),
        cmocka_unit_test_setup_teardown(test_in_pieces, setup, teardown),
        cmocka_unit_test_setup_teardown(test_large, setup, teardown),
        cmocka_unit_test_setup_teardown(test_long_old_value, setup, teardown),
        cmocka_unit_test_setup_teardown(test_long_name, setup, teardown),
        cmocka_unit_test_setup_teardown(test_backlog, setup, teardown),
        cmocka_unit_test_setup_teardown(test_no_memory_for_a_record, setup, teardown),
        cmocka_unit_test_setup_teardown(test_no_memory_for_what_a_replica_passes_on, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_no_memory_for_the_log, setup, teardown),
        cmocka_unit_test_setup_teardown(test_client_offset, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
