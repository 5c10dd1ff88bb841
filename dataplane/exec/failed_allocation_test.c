/* Long commands, undone scripts, blocked clients and write barriers when the n-th allocation fails,
 * for every n: the node survives, and each client gets an answer or is closed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>
#include "barrier.h"
#include "script_memo.h"
#include "test_log.h"

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *memory, size_t size);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *memory, size_t size);

static thread_local unsigned countdown; /* the allocation that takes it to 0 fails */

static bool fails(void)
{
    return countdown > 0 && --countdown == 0;
}

void *__wrap_malloc(size_t size)
{
    return fails() ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t count, size_t size)
{
    return fails() ? NULL : __real_calloc(count, size);
}

void *__wrap_realloc(void *memory, size_t size)
{
    return fails() ? NULL : __real_realloc(memory, size);
}

static struct test_node *node;
static struct test_log *written;
static struct test_client *client, *other;

static int setup(void **state)
{
    node = test_node_new(2);
    written = test_log_new(node);
    script_memo_install(test_worker(node, 0));
    client = test_connect(node, 0);
    other = test_connect(node, 1);
    return 0;
}

static int teardown(void **state)
{
    test_log_free(written);
    test_node_free(node);
    return 0;
}

static const char *ask(struct test_client *c, const char *text)
{
    test_send(c, text, strlen(text));
    return test_replies(c, NULL);
}

static void push(struct test_client *c, const char *text)
{
    test_stream_push(c->stream, text, strlen(text));
}

/* The client is neither stuck nor inside a transaction. One that was closed is replaced. */
static void expect_usable(struct test_client **c)
{
    if (test_is_closed(*c))
        *c = test_connect(node, (*c)->lcore);
    test_replies(*c, NULL);
    TEST_SAYS(*c, "PING\r\n", "+PONG\r\n");
}

/* Calls begin(), lets the node work with one failing allocation, and calls check(), until the node
 * needs fewer allocations than that. */
static void fail_each(void (*begin)(void), void (*check)(void))
{
    for (unsigned n = 1, left = 0; left == 0; n++) {
        begin();
        countdown = n;
        test_node_run(node);
        left = countdown;
        countdown = 0;
        assert_true(n > 1 || left == 0);
        check();
        expect_usable(&client);
        expect_usable(&other);
    }
}

static void fill_list(const char *key)
{
    char text[4096];
    size_t len = (size_t)snprintf(text, sizeof(text), "DEL %s\r\nRPUSH %s", key, key);
    for (unsigned i = 0; i < 600; i++)
        len += (size_t)snprintf(text + len, sizeof(text) - len, " e%u", i);
    snprintf(text + len, sizeof(text) - len, "\r\n");
    assert_non_null(strstr(ask(other, text), ":600\r\n"));
}

/* ---- a script that outgrows its locks, empties a large value, is undone and starts again ---- */

static void script_begin(void)
{
    static unsigned version;
    char text[512];
    snprintf(text, sizeof(text),
             "FUNCTION LOAD REPLACE \"#!lua name=lib\\n-- %u\\n"
             "redis.register_function('f', function(keys, args) "
             "if memo(#args > 0) or #args == 0 then return 1 end "
             "for _ = 1, 20000 do end redis.call('LTRIM', keys[1], 1, 0) "
             "redis.call('EXISTS', 'undeclared') end)\"\r\nFCALL f 1 k\r\n",
             version++);
    assert_string_equal(ask(client, text), "$3\r\nlib\r\n:1\r\n");
    ask(client, "DEL k\r\n");
    ask(client, "EVAL \"for i = 1, 5 do redis.call('RPUSH', 'k', ('x'):rep(1000)) end\" 0\r\n");
    push(client, "FCALL f 1 k reach\r\n");
}

/* A script that has failed may have written; one that has succeeded was undone. */
static void script_check(void)
{
    if (strcmp(test_replies(client, NULL), ":1\r\n") == 0)
        TEST_SAYS(other, "LLEN k\r\n", ":5\r\n");
}

static void a_script_is_undone(void **state)
{
    fail_each(script_begin, script_check);
}

/* ---- a long transaction ---- */

static void transaction_begin(void)
{
    TEST_SAYS(client, "MULTI\r\nFLUSHALL\r\nSET k 1\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    push(client, "EXEC\r\n");
}

static void transaction_check(void)
{
    assert_true(test_is_closed(client) || test_replies(client, NULL)[0] != '\0');
}

static void exec_ends_its_transaction(void **state)
{
    fail_each(transaction_begin, transaction_check);
}

/* ---- a blocked client that is handed over and runs in time slices ---- */

static void blocked_begin(void)
{
    ask(other, "DEL queue\r\n");
    fill_list("filled");
    push(client, "BLMPOP 1 2 elsewhere queue LEFT COUNT 600\r\n");
    push(other, "RENAME filled queue\r\n");
}

/* The client may stay blocked only if the list does not exist. */
static void blocked_check(void)
{
    expect_usable(&other);
    if (!test_is_closed(client) && test_is_waiting(client))
        TEST_SAYS(other, "EXISTS queue\r\n", ":0\r\n");
    test_node_advance(node, 2000);
    test_node_run(node);
}

static void a_blocked_client_is_served(void **state)
{
    fail_each(blocked_begin, blocked_check);
}

/* ---- a write barrier ---- */

static void count_barrier(void *count, uint64_t log_end)
{
    ++*(unsigned *)count;
}

static void a_write_barrier_is_reached(void **state)
{
    unsigned reached = 0, n = 0;
    for (unsigned left = 0; left == 0;) {
        countdown = ++n;
        write_barrier(test_worker(node, 0), count_barrier, &reached);
        left = countdown;
        countdown = 0;
        test_node_run(node);
        assert_int_equal(reached, n);
    }
    assert_true(n > 1);
}

static void growth_begin(void)
{
    char text[4096];
    ask(client, "DEL k\r\nRPUSH k a b\r\n");
    /* The first element needs a larger entry, and the second a quicklist. */
    snprintf(text, sizeof(text), "RPUSH k x%0100d\r\nLINSERT k AFTER b x%03000d\r\n", 0, 0);
    push(client, text);
}

static void growth_check(void)
{
    char length[16];
    const char *replies = test_replies(client, NULL);
    int added = (replies[0] == ':') + (strstr(replies, "\n:") != NULL);
    snprintf(length, sizeof(length), ":%d\r\n", 2 + added);
    if (!test_is_closed(client))
        assert_string_equal(ask(other, "LLEN k\r\n"), length);
    TEST_SAYS(other, "LRANGE k 0 1\r\n", "*2\r\n$1\r\na\r\n$1\r\nb\r\n");
}

static void an_embedded_list_grows_or_stays(void **state)
{
    fail_each(growth_begin, growth_check);
}

/* ---- a score update that splits a full leaf of a sorted set ---- */

static void update_begin(void)
{
    ask(client, "DEL k\r\nEVAL \"for i = 0, 199 do redis.call('ZADD', 'k', i, i) end\" 0\r\n");
    push(client, "ZINCRBY k 100.5 0\r\n");
}

static unsigned updates_refused;

static void update_check(void)
{
    bool refused = test_replies(client, NULL)[0] == '-';
    updates_refused += refused;
    if (!test_is_closed(client))
        assert_string_equal(ask(other, "ZRANK k 0\r\nZSCORE k 0\r\n"),
                            refused ? ":0\r\n$1\r\n0\r\n" : ":100\r\n$5\r\n100.5\r\n");
    TEST_SAYS(other, "ZCOUNT k 0 199\r\n", ":200\r\n");
}

static void a_member_moves_or_stays(void **state)
{
    fail_each(update_begin, update_check);
    assert_true(updates_refused >= 2); /* before and after the split */
}

int main(void)
{
#define WITH_NODE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        WITH_NODE(a_script_is_undone),         WITH_NODE(exec_ends_its_transaction),
        WITH_NODE(a_blocked_client_is_served), WITH_NODE(an_embedded_list_grows_or_stays),
        WITH_NODE(a_write_barrier_is_reached), WITH_NODE(a_member_moves_or_stays),
    };
    return cmocka_run_group_tests_name("failed_allocation", tests, NULL, NULL);
}
