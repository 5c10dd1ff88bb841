/* Scripts that access an undeclared key after writing. The rollback must leave no trace, and no
 * side effect may be delivered twice. */
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "hash.h"
#include "list.h"
#include "qsbr.h"
#include "rng.h"
#include "set.h"
#include "script_memo.h"
#include "test_log.h"
#include "xstream.h"
#include "zset.h"

struct fixture {
    struct test_node *node;
    struct test_client *c, *other, *listener;
    const char *prepare; /* sent before each run of undo_all(); may be NULL */
};

static int setup(void **state)
{
    static struct fixture f;
    f.node = test_node_new(2);
    f.c = test_connect(f.node, 0);
    f.other = test_connect(f.node, 1);
    f.listener = test_connect(f.node, 1);
    f.prepare = NULL;
    script_memo_install(test_worker(f.node, 0));
    *state = &f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    test_node_free(f->node);
    return 0;
}

#define REACH " if ARGV[1] then redis.call('EXISTS', ARGV[1]) end return 'done'"

static void run(struct fixture *f, const char *script, const char *arguments)
{
    char text[4096];
    snprintf(text, sizeof(text), "EVAL \"%s" REACH "\" 1 %s\r\n", script, arguments);
    test_send(f->c, text, strlen(text));
    assert_string_equal(test_replies(f->c, NULL), "$4\r\ndone\r\n");
}

/* Runs the script once with declared keys only, so that it is known as clean. The second run
 * changes k and then accesses an undeclared key. */
static void run_undone(struct fixture *f, const char *script)
{
    run(f, script, "before");
    test_replies(f->listener, NULL);
    run(f, script, "k undeclared");
}

static unsigned count(const char *text, const char *what)
{
    unsigned found = 0;
    for (const char *at = text; (at = strstr(at, what)); at += strlen(what))
        found++;
    return found;
}

static void events_are_published_once(void **state)
{
    struct fixture *f = *state;
    test_node_config(f->node, "notify-keyspace-events", "KEAn");
    TEST_SEND(f->listener, "PSUBSCRIBE __keyevent@0__:*\r\n");
    run_undone(f, "redis.call('RPUSH', KEYS[1], 1) redis.call('DEL', KEYS[1])");
    const char *received = test_replies(f->listener, NULL);
    assert_int_equal(count(received, ":new\r\n"), 1);
    assert_int_equal(count(received, ":rpush\r\n"), 1);
    assert_int_equal(count(received, ":del\r\n"), 1);
    assert_int_equal(count(received, "$1\r\nk\r\n"), 3);
}

static void messages_are_published_once(void **state)
{
    struct fixture *f = *state;
    TEST_SEND(f->listener, "SUBSCRIBE news\r\nSSUBSCRIBE shard\r\n");
    run_undone(f, "redis.call('SET', KEYS[1], redis.call('PUBLISH', 'news', 'a'))"
                  "redis.call('SPUBLISH', 'shard', 'b')");
    const char *received = test_replies(f->listener, NULL);
    assert_int_equal(count(received, "$1\r\na\r\n"), 1);
    assert_int_equal(count(received, "$1\r\nb\r\n"), 1);
    TEST_SAYS(f->c, "GET k\r\n", "$1\r\n1\r\n");
}

/* A run that commits delivers its messages at its end, in order. */
static void messages_come_in_order(void **state)
{
    struct fixture *f = *state;
    test_node_config(f->node, "notify-keyspace-events", "EA");
    TEST_SEND(f->listener, "PSUBSCRIBE *\r\n");
    for (int i = 0; i < 2; i++) {
        test_replies(f->listener, NULL);
        TEST_SAYS(f->c,
                  "EVAL \"redis.call('SET', KEYS[1], 1) redis.call('PUBLISH', 'c', 'm') "
                  "redis.call('DEL', KEYS[1]) return 1\" 1 k\r\n",
                  ":1\r\n");
        const char *received = test_replies(f->listener, NULL);
        const char *set = strstr(received, ":set\r\n"), *del = strstr(received, ":del\r\n");
        const char *message = strstr(received, "$1\r\nm\r\n");
        assert_true(set && set < message && message < del);
    }
}

static void a_blocked_client_is_served_once(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->other, "BLPOP k 0\r\n", "");
    run_undone(f, "redis.call('RPUSH', KEYS[1], 1)");
    assert_string_equal(test_replies(f->other, NULL), "*2\r\n$1\r\nk\r\n$1\r\n1\r\n");
    TEST_SAYS(f->c, "EXISTS k\r\n", ":0\r\n");
}

static void undone_writes_serve_no_blocked_client(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->other, "BLPOP k 0\r\n", "");
    /* The restarted run pops the element that it pushes, so BLPOP must stay blocked. */
    TEST_SAYS(f->c, "SET undeclared 1\r\n", "+OK\r\n");
    run_undone(f, "redis.call('RPUSH', KEYS[1], 1) redis.call('LPOP', KEYS[1])");
    assert_string_equal(test_replies(f->other, NULL), "");
    TEST_SAYS(f->c, "RPUSH k 2\r\n", ":1\r\n");
    assert_string_equal(test_replies(f->other, NULL), "*2\r\n$1\r\nk\r\n$1\r\n2\r\n");
}

/* PFCOUNT also changes the key: it caches its result in the value. */
static void watch_sees_committed_changes(void **state)
{
    static const char *const changes[] = {
        "redis.call('PFCOUNT', KEYS[1])",
        "redis.call('SET', KEYS[1], 'v')",
    };
    struct fixture *f = *state;
    TEST_SAYS(f->other, "PFADD k a b\r\n", ":1\r\n");
    for (unsigned i = 0; i < 2; i++) {
        TEST_SAYS(f->other, "WATCH k\r\n", "+OK\r\n");
        run(f, changes[i], "before");
        run(f, changes[i], "k");
        TEST_SAYS(f->other, "MULTI\r\nPING\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*-1\r\n");
    }
}

static void monitor_shows_it_once(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->listener, "MONITOR\r\n", "+OK\r\n");
    run_undone(f, "redis.call('INCR', KEYS[1])");
    const char *shown = test_replies(f->listener, NULL);
    assert_int_equal(count(shown, "\"INCR\" \"k\""), 1);
    assert_int_equal(count(shown, "\"EVAL\""), 1);
    assert_true(strstr(shown, "\"EVAL\"") < strstr(shown, "\"INCR\""));
}

#define INCR_BOTH                                                     \
    "EVAL \"redis.call('INCR', KEYS[1]) redis.call('INCR', KEYS[2]) " \
    "if ARGV[1] then redis.call('GET', ARGV[1]) end return 1\""

/* The DEL of a key that expired during a rolled-back run must reach replicas: the restarted run
 * does not delete it again. */
static void expired_keys_are_gone_for_replicas(void **state)
{
    struct fixture *f = *state;
    struct test_log *log = test_log_new(f->node);
    test_node_config(f->node, "notify-keyspace-events", "Ex");
    TEST_SEND(f->listener, "SUBSCRIBE __keyevent@0__:expired\r\n");
    TEST_SAYS(f->c, INCR_BOTH " 2 a b\r\n", ":1\r\n");
    TEST_SAYS(f->c, "SET k 5 PX 10\r\n", "+OK\r\n");
    test_log_take(log);
    test_replies(f->listener, NULL);
    test_node_advance(f->node, 20);
    TEST_SAYS(f->c, INCR_BOTH " 2 a k u\r\n", ":1\r\n");
    assert_string_equal(test_log_take(log), "DEL k\nMULTI\nINCR a\nINCR k\nEXEC\n");
    assert_int_equal(count(test_replies(f->listener, NULL), "$1\r\nk\r\n"), 1);
    test_log_free(log);
}

/* The second call of each script starts under its key's lock, accesses an undeclared key and is
 * rolled back. */
static void read_only_scripts_are_undone_with_the_log_on(void **state)
{
#define READS "redis.call('HGETALL', KEYS[1]) redis.call('EXISTS', ARGV[1]) return 1"
    static const char *const calls[] = {"EVAL_RO \"" READS "\"", "FCALL_RO f", "FCALL g",
                                        "EVAL \"#!lua flags=no-writes\\n" READS "\""};
    struct fixture *f = *state;
    struct test_log *log = test_log_new(f->node);
    TEST_SAYS(
        f->c,
        "FUNCTION LOAD \"#!lua name=lib\\nlocal function reads(KEYS, ARGV) " READS " end "
        "redis.register_function{function_name='f', callback=reads, flags={'no-writes'}} "
        "redis.register_function{function_name='g', callback=reads, flags={'no-writes'}}\"\r\n"
        "HSET h a 1\r\n",
        "$3\r\nlib\r\n:1\r\n");
    test_log_take(log);
    for (size_t i = 0; i < 2 * count_of(calls); i++) {
        char text[256];
        snprintf(text, sizeof(text), "%s 1 h %s\r\n", calls[i / 2], i % 2 ? "undeclared" : "h");
        test_send(f->c, text, strlen(text));
        assert_string_equal(test_replies(f->c, NULL), ":1\r\n");
    }
    assert_string_equal(test_log_take(log), "");
    test_log_free(log);
}

/* A lost record would force a full resync of every replica. */
static void set_repl_in_a_read_only_script_loses_no_record(void **state)
{
    struct fixture *f = *state;
    struct test_log *log = test_log_new(f->node);
    struct repl_log *shared = test_node_shared(f->node)->repl_log;
    TEST_SAYS(f->c, "EVAL_RO \"redis.set_repl(redis.REPL_NONE) return redis.call('PING')\" 0\r\n",
              "+PONG\r\n");
    assert_int_equal(repl_log_end(shared), 0);
    test_log_free(log);
}

/* PFCOUNT stores its result in the value, so replicas must run it too. */
static void a_cached_count_reaches_replicas(void **state)
{
    struct fixture *f = *state;
    struct test_log *log = test_log_new(f->node);
    TEST_SAYS(f->c, "PFADD k a b\r\n", ":1\r\n");
    test_log_take(log);
    run_undone(f, "redis.call('PFCOUNT', KEYS[1])");
    assert_string_equal(test_log_take(log), "PFCOUNT k\n");
    test_log_free(log);
}

/* The rollback restores expired fields, so replicas must not have deleted them yet. */
static void expired_fields_are_deleted_once(void **state)
{
    struct fixture *f = *state;
    struct test_log *log = test_log_new(f->node);
    TEST_SAYS(f->c, "HSET k a 1 b 2\r\nHPEXPIRE k 10 FIELDS 1 a\r\n", ":2\r\n*1\r\n:1\r\n");
    run(f, "redis.call('HSET', KEYS[1], 'c', 3)", "before");
    test_log_take(log);
    test_node_advance(f->node, 20);
    run(f, "redis.call('HSET', KEYS[1], 'c', 3)", "k undeclared");
    assert_string_equal(test_log_take(log), "HDEL k a\nHSET k c 3\n");
    test_log_free(log);
}

/* ---- values of all types after a rollback ---- */

/* The arguments are commands separated by ';'. '@' is the key, and 'long' makes the run yield. The
 * restarted run does nothing, so the value must equal the one before the rolled-back run. */
#define FUNCTION_TEXT                                                      \
    "#!lua name=lib\n-- %u\n"                                              \
    "redis.register_function('f', function(keys, args) "                   \
    "if #args == 0 then return 'clean' end "                               \
    "if memo(nil) then return 'undone' end memo(true) "                    \
    "local words = {} for _, word in ipairs(args) do if word == ';' then " \
    "if words[1] == 'long' then for _ = 1, 50000 do end else "             \
    "redis.pcall(unpack(words)) end words = {} else "                      \
    "words[#words + 1] = word == '@' and keys[1] or word end end "         \
    "redis.call('EXISTS', 'undeclared') return 'done' end)"

static const char *request(struct fixture *f, const char *text)
{
    test_send(f->c, text, strlen(text));
    return test_replies(f->c, NULL);
}

static void reload(struct fixture *f)
{
    static unsigned version;
    char function[1024], text[1200];
    snprintf(function, sizeof(function), FUNCTION_TEXT, version++);
    snprintf(text, sizeof(text),
             "*4\r\n$8\r\nFUNCTION\r\n$4\r\nLOAD\r\n$7\r\nREPLACE\r\n$%zu\r\n%s\r\n",
             strlen(function), function);
    assert_string_equal(request(f, text), "$3\r\nlib\r\n");
    TEST_SAYS(f->c, "FCALL f 1 k\r\n", "$5\r\nclean\r\n");
}

/* Returns everything observable about the value, as a string that the caller frees. */
static char *describe(struct fixture *f, bool stream)
{
    char *all =
        strdup(request(f, "DEBUG DIGEST-VALUE k\r\nPEXPIRETIME k\r\nTYPE k\r\nOBJECT ENCODING k\r\n"
                          "EXISTS to\r\nHPEXPIRETIME k FIELDS 3 f1 f7 f399\r\n"));
    const char *more = stream ? request(f, "XINFO STREAM k FULL COUNT 0\r\n") : "";
    all = realloc(all, strlen(all) + strlen(more) + 1);
    return strcat(all, more);
}

static void validate(struct fixture *f)
{
    struct ks *ks = test_worker(f->node, 0)->ks;
    struct key key = key_of(slice_str("k"));
    ks_lock(ks, key.slot);
    struct entry *e = ks_find(ks, &key, 0);
    assert_non_null(e);
    void *object = entry_type(e) == OBJ_STRING ? NULL : entry_object(e);
    if (entry_type(e) == OBJ_HASH)
        hash_validate(object);
    else if (entry_type(e) == OBJ_SET)
        set_validate(object);
    else if (entry_type(e) == OBJ_ZSET)
        zset_validate(object);
    else if (entry_type(e) == OBJ_STREAM)
        xstream_validate(object);
    else if (entry_type(e) == OBJ_LIST)
        list_validate(object);
    ks_validate_slot(ks, key.slot);
    ks_unlock(ks, key.slot);
}

#define ELEMENTS 400

static void fill(struct fixture *f, const char *command)
{
    char text[128];
    request(f, "DEL k\r\n");
    for (unsigned i = 0; i < ELEMENTS; i++) {
        snprintf(text, sizeof(text), command, i, i);
        strcat(text, "\r\n");
        assert_int_not_equal(request(f, text)[0], '-');
    }
}

/* Each command may have one %d, which is replaced by the number of an element that may exist. */
static void undo_all(struct fixture *f, const char *make, const char *const *commands)
{
    char text[4096];
    bool stream = strncmp(make, "XADD", 4) == 0;
    unsigned count = 0;
    struct rng rng;
    rng_seed(&rng, 7);
    while (commands[count])
        count++;
    test_node_config(f->node, "enable-debug-command", "yes");
    fill(f, make);
    for (unsigned round = 0; round < 60; round++) {
        char *before = describe(f, stream);
        reload(f);
        if (f->prepare)
            request(f, f->prepare);
        if (stream) /* so that a delivery changes the times */
            test_node_advance(f->node, 1);
        size_t len = (size_t)snprintf(text, sizeof(text), "FCALL f 2 k to");
        /* First each command alone, then random sequences. */
        for (uint64_t i = round < count ? 1 : 1 + rng_below(&rng, 30); i > 0; i--) {
            const char *command = commands[round < count ? round : rng_below(&rng, count)];
            text[len++] = ' ';
            len += (size_t)snprintf(text + len, sizeof(text) - len, command,
                                    (int)rng_below(&rng, ELEMENTS + 20));
            len += (size_t)snprintf(text + len, sizeof(text) - len, " ;");
        }
        snprintf(text + len, sizeof(text) - len, "\r\n");
        const char *reply = request(f, text);
        if (strcmp(reply, "$6\r\nundone\r\n") != 0)
            fail_msg("%s%s", text, reply);
        char *after = describe(f, stream);
        if (strcmp(before, after) != 0)
            fail_msg("%s%s\n%s", text, before, after);
        validate(f);
        free(before);
        free(after);
    }
}

static const char *const string_commands[] = {"SET @ other",
                                              "SETRANGE @ %d x",
                                              "SETRANGE @ 5000 x",
                                              "APPEND @ more",
                                              "SETBIT @ %d 1",
                                              "BITFIELD @ INCRBY u8 #%d 3",
                                              "INCRBY @ %d",
                                              "INCRBYFLOAT @ 0.5",
                                              "GETSET @ %d",
                                              "GETDEL @",
                                              "GETEX @ PERSIST",
                                              "PEXPIRE @ %d9",
                                              "EXPIRE @ -1",
                                              "PERSIST @",
                                              "PFADD @ %d",
                                              "RENAME @ @",
                                              "HSET @ f %d",
                                              "long",
                                              NULL};

static void numbers_have_their_values_again(void **state)
{
    undo_all(*state, "SET k %u PX 1%u000", string_commands);
}

static void strings_have_their_values_again(void **state)
{
    undo_all(*state, "SET k value-%u", string_commands);
    undo_all(*state, "SETRANGE k 1%u value-%u", string_commands);
}

static void large_strings_have_their_values_again(void **state)
{
    undo_all(*state, "SETRANGE k 5%u0 value-%u", string_commands);
}

static void edits_in_place_are_undone(void **state)
{
    /* One of the edits spans two chunks. */
    static const char *const commands[] = {
        "APPEND @ more%d",
        "SETBIT @ %d 1",
        "SETBIT @ 9%d000 1",
        "SETRANGE @ 14319 ab%d",
        "BITFIELD @ INCRBY u8 #%d 3 INCRBY u16 0 1 INCRBY u8 4 1 SET i64 9 -1",
        "PEXPIRE @ %d9",
        "COPY @ to",
        "RENAME @ to",
        "long",
        NULL};
    struct fixture *f = *state;
    f->prepare = "SETRANGE k 50000 ab\r\n"; /* opens the string */
    undo_all(f, "SETRANGE k 50000 ab", commands);
    TEST_SAYS(f->c, "SETBIT k 9999999 0\r\nBITCOUNT k\r\n", ":0\r\n:6\r\n");
    f->prepare = NULL;
    reload(f);
    char text[4096] = "FCALL f 1 k";
    for (unsigned i = 0; i < 100; i++) /* more than the log holds */
        sprintf(text + strlen(text), " SETBIT @ %u 1 ;", i * 99999);
    assert_string_equal(request(f, strcat(text, "\r\nBITCOUNT k\r\n")), "$6\r\nundone\r\n:6\r\n");
}

static void filters_have_their_bits_again(void **state)
{
    static const char *const commands[] = {"BF.ADD @ new%d",
                                           "BF.MADD @ a b c d e %d",
                                           "COPY @ to",
                                           "BF.INSERT @ ITEMS x%d",
                                           "BF.LOADCHUNK @ 9 abcd",
                                           "RENAME @ to",
                                           "long",
                                           NULL};
    undo_all(*state, "BF.INSERT k CAPACITY 403 ERROR 1e-20 ITEMS %u", commands); /* nearly full */
}

static void small_values_have_their_elements_again(void **state)
{
    static const char *const hash[] = {"HSET @ f%d other", "HDEL @ f0", "DEL @",
                                       "SET @ %d",         "long",      NULL};
    static const char *const set[] = {"SADD @ %d", "SADD @ m%d", "SREM @ 0",
                                      "SPOP @",    "long",       NULL};
    undo_all(*state, "HSET k f0 value", hash);
    undo_all(*state, "SADD k 0", set);
}

/* The first list is embedded and copied. The second has an undo log, and is embedded when it
 * becomes small. */
static void lists_are_restored_across_the_limit_of_embedding(void **state)
{
    static const char *const list[] = {"RPUSH @ x%0100d", "LTRIM @ 0 3",   "LPOP @ %d", "LPUSH @ a",
                                       "RPOP @",          "LSET @ -1 x%d", "long",      NULL};
    undo_all(*state, "RPUSH k %u", list);
    undo_all(*state, "RPUSH k element-%09u", list);
}

static void compressed_lists_are_restored(void **state)
{
    static const char *const list[] = {"LREM @ -%d a-text-that-compresses",
                                       "LTRIM @ %d -50",
                                       "LSET @ 100 x%d",
                                       "LINSERT @ AFTER e%d x",
                                       "LPUSH @ x%0100d",
                                       "long",
                                       NULL};
    struct fixture *f = *state;
    test_node_config(f->node, "list-max-listpack-size", "16");
    test_node_config(f->node, "list-compress-depth", "1");
    undo_all(f, "RPUSH k e%u a-text-that-compresses", list);
}

/* An entry that a run replaced under locks may be reclaimed once the run yields, long before it
 * ends. */
static void old_values_are_kept_while_others_run(void **state)
{
    static const char call[] = "FCALL f 1 k SET @ new ; long ;\r\n";
    struct fixture *f = *state;
    struct ks *ks = test_worker(f->node, 0)->ks;
    reload(f);
    TEST_SAYS(f->c, "SET k old\r\n", "+OK\r\n");
    test_node_job_budget(f->node, 0);
    test_stream_push(f->c->stream, call, sizeof(call) - 1);
    test_lcore_run(f->node, 0);
    assert_true(test_is_waiting(f->c));
    while (ks_reclaim(ks, true, UINT32_MAX) != KS_RECLAIM_DONE) {
        qsbr_offline();
        sched_yield();
        qsbr_online();
    }
    assert_true(test_is_waiting(f->c));
    test_node_run(f->node);
    assert_string_equal(test_replies(f->c, NULL), "$6\r\nundone\r\n");
    TEST_SAYS(f->c, "GET k\r\n", "$3\r\nold\r\n");
}

static void hashes_have_their_fields_again(void **state)
{
    static const char *const commands[] = {"HSET @ f%d other",
                                           "HSET @ a 1 f%d 2",
                                           "HDEL @ f%d f7",
                                           "HINCRBY @ f%d 5",
                                           "HSETNX @ f%d 1",
                                           "HMSET @ f%d 1",
                                           "PEXPIRE @ %d7",
                                           "HPEXPIRE @ 9999 FIELDS 1 f%d",
                                           "long",
                                           NULL};
    undo_all(*state, "HSET k f%u some-longer-value-%u", commands);
}

static void sets_have_their_members_again(void **state)
{
    static const char *const commands[] = {"SADD @ new%d", "SREM @ m%d m3", "SPOP @", "SADD @ m%d",
                                           "EXPIRE @ %d7", "long",          NULL};
    undo_all(*state, "SADD k m%u", commands);
}

static void sorted_sets_have_their_members_again(void **state)
{
    static const char *const commands[] = {"ZADD @ 5 m%d",
                                           "ZADD @ 7 new%d",
                                           "ZINCRBY @ 3 m%d",
                                           "ZREM @ m%d m4",
                                           "ZPOPMIN @ 3",
                                           "ZPOPMAX @",
                                           "ZREMRANGEBYSCORE @ 0 %d",
                                           "ZREMRANGEBYRANK @ %d -1",
                                           "PERSIST @",
                                           "ZREMRANGEBYRANK @ 0 -1",
                                           "long",
                                           NULL};
    undo_all(*state, "ZADD k %u m%u", commands);
}

static void lists_have_their_elements_again(void **state)
{
    static const char *const commands[] = {"LPUSH @ new%d",
                                           "RPUSH @ new%d x",
                                           "LPOP @",
                                           "RPOP @ 3",
                                           "LREM @ 0 element-%d",
                                           "LSET @ 5 y%d",
                                           "LSET @ -7 z",
                                           "LTRIM @ 3 -%d",
                                           "LTRIM @ 0 %d",
                                           "RPOPLPUSH @ @",
                                           "LMOVE @ @ LEFT RIGHT",
                                           "LINSERT @ BEFORE element-%d b",
                                           "LINSERT @ AFTER element-%d a",
                                           "long",
                                           NULL};
    undo_all(*state, "RPUSH k element-%u", commands);
}

static void streams_have_their_entries_again(void **state)
{
    static const char *const commands[] = {"XADD @ * f %d",
                                           "XADD @ MAXLEN 100 * f %d",
                                           "XADD @ MAXLEN ~ 100 * f %d",
                                           "XDEL @ %d-1 5-1",
                                           "XTRIM @ MINID %d",
                                           "XTRIM @ MAXLEN 0",
                                           "long",
                                           NULL};
    undo_all(*state, "XADD k %u-1 field value-%u", commands);
}

static void groups_have_their_state_again(void **state)
{
    static const char *const commands[] = {"XREADGROUP GROUP g c%d COUNT 3 STREAMS @ >",
                                           "XREADGROUP GROUP g c COUNT 3 STREAMS @ %d",
                                           "XREADGROUP GROUP new c COUNT 2 STREAMS @ >",
                                           "XACK @ g %d-1 5-1",
                                           "XCLAIM @ g d 0 %d-1 5-1 FORCE",
                                           "XAUTOCLAIM @ g c 0 %d COUNT 4",
                                           "XNACK @ g FAIL IDS 2 %d-1 5-1",
                                           "XACKDEL @ g DELREF IDS 1 %d-1",
                                           "XTRIM @ MINID %d DELREF",
                                           "XGROUP CREATE @ new %d",
                                           "XGROUP SETID @ g %d",
                                           "XSETID @ 9999%d ENTRIESADDED 500",
                                           "XADD @ * f %d",
                                           "long",
                                           NULL};
    undo_all(*state, "XADD k %u-1 f %u\r\nXGROUP CREATE k g 0\r\nXREADGROUP GROUP g c STREAMS k >",
             commands);
}

static void fields_have_their_ttls_again(void **state)
{
    static const char *const commands[] = {"HSET @ f%d other",
                                           "HSET @ f1 %070d",
                                           "HDEL @ f%d f7",
                                           "HINCRBY @ f%d 5",
                                           "HPERSIST @ FIELDS 2 f1 f%d",
                                           "HEXPIRE @ 1%d FIELDS 2 f7 f399",
                                           "HSETEX @ EX 5 FIELDS 1 f%d 1",
                                           "HEXPIRE @ 0 FIELDS 1 f399",
                                           "long",
                                           NULL};
    struct fixture *f = *state;
    for (int compact = 0; compact < 2; compact++) {
        test_node_config(f->node, "hash-max-listpack-entries", compact ? "512" : "8");
        undo_all(f, "HSETEX k EX 9%u FIELDS 1 f%u 1", commands);
    }
}

static void a_log_follows_a_renamed_value(void **state)
{
    static const char *const commands[] = {
        "RENAME @ to",    "RENAME to @",   "SREM @ m%d", "SREM to m%d",
        "SADD to new%d",  "SPOP to 2",     "DEL to",     "SUNIONSTORE @ to",
        "SMOVE @ to m%d", "EXPIRE to 1%d", "long",       NULL};
    undo_all(*state, "SADD k m%u", commands);
}

/* Returns the number of STRLEN calls so far. */
static unsigned strlens(struct fixture *f)
{
    TEST_SEND(f->other, "INFO commandstats\r\n");
    const char *at = strstr(test_replies(f->other, NULL), "cmdstat_strlen:calls=");
    return at ? (unsigned)strtoul(at + strlen("cmdstat_strlen:calls="), NULL, 10) : 0;
}

/* A large value is never copied, so a script that runs only once has used an undo log. */
static void large_values_need_no_restart(void **state)
{
    static const char zset[] = "ZADD k %u m%u", set[] = "SADD k member-%u",
                      stream[] = "XADD k %u-1 f %u\r\nXGROUP CREATE k g 0";
    static const struct {
        const char *make, *command;
        unsigned runs;
    } cases[] = {
        {zset, "DEL k", 1},
        {zset, "RENAME k l", 1},
        {zset, "SET k 1", 1},
        {zset, "EXPIREAT k 4000000000", 1},
        {zset, "EXPIRE k 0", 1},
        {zset, "ZUNIONSTORE k 1 l", 1},
        {set, "SPOP k 2", 1},
        {set, "SPOP k 399", 2},
        {"HSETEX k EX 9%u FIELDS 1 f%u 1", "HINCRBY k f1 1", 1},
        {stream, "XREADGROUP GROUP g c COUNT 1 STREAMS k >", 1},
        {stream, "XGROUP DESTROY k g", 2},
    };
    struct fixture *f = *state;
    for (unsigned i = 0; i <= count_of(cases); i++) {
        char text[256];
        snprintf(text, sizeof(text),
                 "EVAL \"redis.call('STRLEN', KEYS[3]) redis.call(unpack(ARGV)) return 1\" 3 k l s "
                 "%s\r\n",
                 cases[i % count_of(cases)].command); /* the very first run needs no undo log */
        fill(f, cases[i % count_of(cases)].make);
        unsigned before = strlens(f);
        assert_string_equal(request(f, text), ":1\r\n");
        assert_int_equal(strlens(f) - before, cases[i % count_of(cases)].runs);
    }
}

/* So many keys have an index. Only an undeclared key restarts the script. */
static void many_declared_keys_are_found(void **state)
{
    static const char *const others[] = {"k0", "k0", "{k99}x", "undeclared"};
    struct fixture *f = *state;
    for (unsigned i = 0; i < count_of(others); i++) {
        char text[1024];
        size_t len = (size_t)snprintf(
            text, sizeof(text),
            "EVAL \"redis.call('STRLEN', KEYS[1]) local n = 0 for i = 0, 199 do "
            "n = n + redis.call('INCR', KEYS[i * 7 %% 100 + 1]) end redis.call('GET', "
            "ARGV[1]) return n\" 100");
        for (unsigned k = 0; k < 100; k++)
            len += (size_t)snprintf(text + len, sizeof(text) - len, " k%u", k);
        snprintf(text + len, sizeof(text) - len, " %s\r\n", others[i]);
        unsigned before = strlens(f);
        assert_int_equal(strtol(request(f, text) + 1, NULL, 10), 100 * (4 * i + 3));
        if (i != 2) /* a run under a claim on its keys restarts for that one, too */
            assert_int_equal(strlens(f) - before, i == 3 ? 2 : 1);
    }
}

/* A key takes the first declared key's slot only if it has the same hash tag. */
static void similar_keys_get_their_own_slots(void **state)
{
    static const char *const names[] = {"{a}1", "{a}2", "{ab}", "{a",     "{}1",
                                        "{}2",  "}{a}", "}{b}", "{}{a}1", "{}{a}2"};
    for (unsigned i = 0; i < count_of(names) * count_of(names); i++) {
        char text[128];
        const char *name = names[i % count_of(names)];
        snprintf(text, sizeof(text),
                 "EVAL \"return redis.call('INCR', ARGV[1])\" 1 %s %s\r\nDEL %s\r\n",
                 names[i / count_of(names)], name, name);
        assert_string_equal(request(*state, text), ":1\r\n:1\r\n");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(events_are_published_once, setup, teardown),
        cmocka_unit_test_setup_teardown(messages_are_published_once, setup, teardown),
        cmocka_unit_test_setup_teardown(messages_come_in_order, setup, teardown),
        cmocka_unit_test_setup_teardown(a_blocked_client_is_served_once, setup, teardown),
        cmocka_unit_test_setup_teardown(undone_writes_serve_no_blocked_client, setup, teardown),
        cmocka_unit_test_setup_teardown(watch_sees_committed_changes, setup, teardown),
        cmocka_unit_test_setup_teardown(monitor_shows_it_once, setup, teardown),
        cmocka_unit_test_setup_teardown(expired_keys_are_gone_for_replicas, setup, teardown),
        cmocka_unit_test_setup_teardown(set_repl_in_a_read_only_script_loses_no_record, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_cached_count_reaches_replicas, setup, teardown),
        cmocka_unit_test_setup_teardown(expired_fields_are_deleted_once, setup, teardown),
        cmocka_unit_test_setup_teardown(read_only_scripts_are_undone_with_the_log_on, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(numbers_have_their_values_again, setup, teardown),
        cmocka_unit_test_setup_teardown(strings_have_their_values_again, setup, teardown),
        cmocka_unit_test_setup_teardown(large_strings_have_their_values_again, setup, teardown),
        cmocka_unit_test_setup_teardown(edits_in_place_are_undone, setup, teardown),
        cmocka_unit_test_setup_teardown(filters_have_their_bits_again, setup, teardown),
        cmocka_unit_test_setup_teardown(small_values_have_their_elements_again, setup, teardown),
        cmocka_unit_test_setup_teardown(lists_are_restored_across_the_limit_of_embedding, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(compressed_lists_are_restored, setup, teardown),
        cmocka_unit_test_setup_teardown(old_values_are_kept_while_others_run, setup, teardown),
        cmocka_unit_test_setup_teardown(hashes_have_their_fields_again, setup, teardown),
        cmocka_unit_test_setup_teardown(sets_have_their_members_again, setup, teardown),
        cmocka_unit_test_setup_teardown(sorted_sets_have_their_members_again, setup, teardown),
        cmocka_unit_test_setup_teardown(lists_have_their_elements_again, setup, teardown),
        cmocka_unit_test_setup_teardown(streams_have_their_entries_again, setup, teardown),
        cmocka_unit_test_setup_teardown(groups_have_their_state_again, setup, teardown),
        cmocka_unit_test_setup_teardown(fields_have_their_ttls_again, setup, teardown),
        cmocka_unit_test_setup_teardown(a_log_follows_a_renamed_value, setup, teardown),
        cmocka_unit_test_setup_teardown(large_values_need_no_restart, setup, teardown),
        cmocka_unit_test_setup_teardown(similar_keys_get_their_own_slots, setup, teardown),
        cmocka_unit_test_setup_teardown(many_declared_keys_are_found, setup, teardown),
    };
    return cmocka_run_group_tests_name("script_undo", tests, NULL, NULL);
}
