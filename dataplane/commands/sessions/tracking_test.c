/* Client-side caching: which clients receive which invalidations, and in what order.
 * tests/conformance compares the command replies with Redis. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "cluster_view.h"
#include "follow_view.h"
#include "test_node.h"
#include "tracking_private.h"

#define HELLO3(c)                    \
    do {                             \
        TEST_SEND(c, "HELLO 3\r\n"); \
        (void)test_replies(c, NULL); \
    } while (0)
#define OLD(key) ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\n" key "\r\n"
#define ALL_OLD ">2\r\n$10\r\ninvalidate\r\n_\r\n"

enum { LCORES = 3 };

static struct test_node *node;
static struct test_client *near, *far, *other;

static int setup(void **state)
{
    node = test_node_new(LCORES);
    near = test_connect(node, 0);
    far = test_connect(node, 1);
    other = test_connect(node, 2);
    HELLO3(near);
    HELLO3(far);
    return 0;
}

static int teardown(void **state)
{
    test_node_disconnect(node);
    test_node_run(node); /* frees the clients' tracked keys */
    struct tracking_totals left = tracking_totals(test_node_shared(node));
    assert_int_equal(left.clients, 0);
    assert_int_equal(left.keys, 0);
    assert_int_equal(left.items, 0);
    assert_int_equal(left.prefixes, 0);
    test_node_free(node);
    return 0;
}

static void assert_totals(uint64_t clients, uint64_t keys, uint64_t items)
{
    struct tracking_totals now = tracking_totals(test_node_shared(node));
    assert_int_equal(now.clients, clients);
    assert_int_equal(now.keys, keys);
    assert_int_equal(now.items, items);
}

static void test_reads_are_remembered_once(void **state)
{
    TEST_SAYS(near, "CLIENT TRACKING on\r\n", "+OK\r\n");
    TEST_SAYS(far, "CLIENT TRACKING on\r\n", "+OK\r\n");
    TEST_SAYS(near, "GET k\r\nGET k\r\nEXISTS l m\r\n", "_\r\n_\r\n:0\r\n");
    TEST_SAYS(far, "GET k\r\n", "_\r\n");
    assert_totals(2, 3, 4);
    TEST_SAYS(other, "SET k 1\r\nSET k 2\r\nMSET l 1 m 1\r\n", "+OK\r\n+OK\r\n+OK\r\n");
    TEST_SAYS(near, "", OLD("k") OLD("l") OLD("m"));
    TEST_SAYS(far, "", OLD("k"));
    assert_totals(2, 0, 0);
    TEST_SAYS(near, "GET k\r\nCLIENT TRACKING off\r\n", "$1\r\n2\r\n+OK\r\n");
    TEST_SAYS(other, "DEL k\r\n", ":1\r\n");
    TEST_SAYS(near, "", "");
}

#define ENTRY(key, id) \
    "%1\r\n$1\r\n" key "\r\n*1\r\n*2\r\n$3\r\n" id "\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n"

/* A blocked read is tracked from the time it is served. The writer's lcore serves it or, if it also
 * waits for a key in another slot, its own lcore. */
static void test_blocked_reads_are_tracked(void **state)
{
    static const char *const reads[] = {"XREAD BLOCK 0 STREAMS x $\r\n",
                                        "XREAD BLOCK 0 STREAMS x y $ $\r\n"};
    TEST_SAYS(near, "CLIENT TRACKING on\r\n", "+OK\r\n");
    for (size_t i = 0; i < count_of(reads); i++) {
        test_send(near, reads[i], strlen(reads[i]));
        assert_string_equal(test_replies(near, NULL), "");
        TEST_SAYS(other, "XADD x 1-1 f v\r\n", "$3\r\n1-1\r\n");
        TEST_SAYS(near, "", OLD("x") ENTRY("x", "1-1"));
        TEST_SAYS(other, "XADD x 1-2 f v\r\n", "$3\r\n1-2\r\n");
        TEST_SAYS(near, "", OLD("x"));
        TEST_SAYS(other, "DEL x\r\n", ":1\r\n");
        TEST_SAYS(near, "", "");
    }
    TEST_SAYS(near, "CLIENT TRACKING off\r\n", "+OK\r\n");
    test_node_run(node);
    assert_totals(0, 0, 0);
}

/* The reply can contain other streams than the one that woke the client. */
static void test_all_streams_of_a_woken_read_are_tracked(void **state)
{
    TEST_SAYS(near, "CLIENT TRACKING on\r\nXREAD BLOCK 0 STREAMS x y $ $\r\n", "+OK\r\n");
    TEST_SEND(other, "MULTI\r\nXADD x 1-1 f v\r\nXADD y 2-1 f v\r\nEXEC\r\n");
    const char *reply = test_replies(near, NULL);
    assert_true(strstr(reply, "1-1") && strstr(reply, "2-1"));
    TEST_SEND(other, "XADD y 2-2 f v\r\nXADD x 1-2 f v\r\n");
    TEST_SAYS(near, "", OLD("y") OLD("x"));
}

/* The invalidation follows the reply, which may contain the old value. */
static void test_own_changes(void **state)
{
    TEST_SAYS(near, "CLIENT TRACKING on\r\n", "+OK\r\n");
    TEST_SAYS(near, "GET k\r\nSET k 1\r\nPING\r\n", "_\r\n+OK\r\n+PONG\r\n" OLD("k"));
    TEST_SAYS(
        near, "MULTI\r\nGET k\r\nSET k 2\r\nGET k\r\nEXEC\r\n",
        "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n$1\r\n1\r\n+OK\r\n$1\r\n2\r\n" OLD("k"));
    TEST_SAYS(near, "EVAL \"redis.call('get', KEYS[1])\" 1 k\r\n", "_\r\n");
    TEST_SAYS(other, "SET k 2\r\n", "+OK\r\n");
    TEST_SAYS(near, "", OLD("k"));
}

/* The transaction runs in time slices. Other clients receive invalidations meanwhile, its own
 * client only afterwards. */
static void test_own_changes_in_time_slices(void **state)
{
    enum { COMMANDS = 2000 };
    test_node_job_budget(node, 0);
    TEST_SAYS(near, "CLIENT TRACKING on\r\n", "+OK\r\n");
    TEST_SEND(near, "MULTI\r\nGET k\r\nSET k 1\r\n");
    for (unsigned i = 0; i < COMMANDS; i++)
        TEST_SEND(near, "INCR n\r\n");
    (void)test_replies(near, NULL);
    TEST_SEND(near, "EXEC\r\n");
    const char *replies = test_replies(near, NULL), head[] = "*2002\r\n_\r\n+OK\r\n:1\r\n";
    assert_memory_equal(replies, head, sizeof(head) - 1);
    const char tail[] = ":2000\r\n" OLD("k");
    assert_string_equal(replies + strlen(replies) - (sizeof(tail) - 1), tail);
}

/* LCS has already copied both values when one of them is deleted. */
static void test_change_during_a_read(void **state)
{
    enum { LENGTH = 4000 };
    static char text[2 * LENGTH + 64];
    char value[LENGTH + 1];
    memset(value, 'x', LENGTH);
    value[LENGTH] = '\0';
    int len = snprintf(text, sizeof(text), "MSET {k}1 %s {k}2 %s\r\n", value, value);
    test_send(other, text, (size_t)len);
    assert_string_equal(test_replies(other, NULL), "+OK\r\n");
    test_node_job_budget(node, 0);
    TEST_SAYS(near, "CLIENT TRACKING on\r\n", "+OK\r\n");
    test_stream_push(near->stream, "LCS {k}1 {k}2 LEN\r\n", 19);
    (void)test_lcore_run(node, 0);
    assert_true(test_is_waiting(near));
    test_stream_push(other->stream, "DEL {k}1\r\n", 10);
    (void)test_lcore_run(node, 2);
    TEST_SAYS(near, "", ":4000\r\n>2\r\n$10\r\ninvalidate\r\n*1\r\n$4\r\n{k}1\r\n");
}

static void test_noloop(void **state)
{
    TEST_SAYS(near, "CLIENT TRACKING on NOLOOP\r\n", "+OK\r\n");
    TEST_SAYS(far, "CLIENT TRACKING on\r\n", "+OK\r\n");
    TEST_SAYS(near, "GET k\r\nSET k 1\r\n", "_\r\n+OK\r\n");
    TEST_SAYS(far, "GET k\r\n", "$1\r\n1\r\n");
    TEST_SAYS(near, "SET k 2\r\n", "+OK\r\n");
    TEST_SAYS(far, "", OLD("k"));
    /* The client may have cached the value that it wrote. */
    TEST_SAYS(other, "SET k 3\r\nSET k 4\r\n", "+OK\r\n+OK\r\n");
    TEST_SAYS(near, "", OLD("k"));
    TEST_SAYS(near, "SET k 5\r\n", "+OK\r\n");
    assert_totals(2, 0, 0);
}

/* NOLOOP does not suppress changes that expiry or an unblocked client makes during the client's own
 * command. */
static void test_noloop_reports_other_changes(void **state)
{
    TEST_SAYS(near, "CLIENT TRACKING on NOLOOP\r\n", "+OK\r\n");
    TEST_SAYS(other, "SET k 1 PX 20\r\n", "+OK\r\n");
    TEST_SAYS(near, "GET k\r\n", "$1\r\n1\r\n");
    test_node_advance(node, 50);
    TEST_SAYS(near, "KEYS *\r\n", "*0\r\n" OLD("k"));
    TEST_SEND(other, "BLMOVE l m LEFT LEFT 0\r\n");
    TEST_SAYS(near, "LRANGE m 0 -1\r\nRPUSH l 1\r\n", "*0\r\n:1\r\n" OLD("m"));
    TEST_SAYS(other, "", "$1\r\n1\r\n");
    TEST_SAYS(near, "EXISTS l\r\nRPUSH l 1\r\n", ":0\r\n:1\r\n");
}

static void test_optin_and_optout(void **state)
{
    TEST_SAYS(near, "CLIENT TRACKING on OPTIN\r\n", "+OK\r\n");
    TEST_SAYS(near, "GET k\r\nCLIENT CACHING yes\r\nGET l\r\nGET m\r\n", "_\r\n+OK\r\n_\r\n_\r\n");
    assert_totals(1, 1, 1);
    TEST_SAYS(near, "CLIENT CACHING yes\r\nMULTI\r\nGET k\r\nGET m\r\nEXEC\r\nGET n\r\n",
              "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n_\r\n_\r\n_\r\n");
    assert_totals(1, 3, 3);
    TEST_SAYS(far, "CLIENT TRACKING on OPTOUT\r\n", "+OK\r\n");
    TEST_SAYS(far, "CLIENT CACHING no\r\nGET x\r\nGET y\r\n", "+OK\r\n_\r\n_\r\n");
    assert_totals(2, 4, 4);
}

static void test_flush(void **state)
{
    TEST_SAYS(near, "CLIENT TRACKING on\r\n", "+OK\r\n");
    TEST_SAYS(far, "CLIENT TRACKING on BCAST PREFIX x\r\n", "+OK\r\n");
    TEST_SAYS(near, "GET k\r\nFLUSHALL\r\n", "_\r\n+OK\r\n" ALL_OLD);
    TEST_SAYS(far, "", ALL_OLD);
    assert_totals(2, 0, 0);
    TEST_SAYS(near, "GET k\r\n", "_\r\n");
    TEST_SAYS(other, "SELECT 3\r\nFLUSHDB\r\n", "+OK\r\n+OK\r\n");
    TEST_SAYS(near, "", ALL_OLD);
    TEST_SAYS(near, "GET k\r\n", "_\r\n");
    TEST_SAYS(other, "SWAPDB 0 3\r\n", "+OK\r\n");
    TEST_SAYS(near, "", ALL_OLD);
}

static void test_broadcast(void **state)
{
    TEST_SAYS(near, "CLIENT TRACKING on BCAST PREFIX a PREFIX bb NOLOOP\r\n", "+OK\r\n");
    TEST_SAYS(far, "CLIENT TRACKING on BCAST\r\n", "+OK\r\n");
    TEST_SAYS(other, "MSET a 1 b 1 c 1\r\n", "+OK\r\n");
    TEST_SAYS(near, "", OLD("a"));
    TEST_SAYS(far, "", OLD("a") OLD("b") OLD("c"));
    TEST_SAYS(near, "SET a 2\r\n", "+OK\r\n");
    TEST_SAYS(far, "DEL b\r\n", OLD("a") ":1\r\n" OLD("b"));
    TEST_SAYS(near, "CLIENT TRACKING off\r\n", "+OK\r\n");
    TEST_SAYS(other, "SET a 3 PX 20\r\n", "+OK\r\n");
    TEST_SAYS(near, "", "");
    TEST_SAYS(far, "", OLD("a"));
    test_node_advance(node, 50);
    TEST_SAYS(other, "GET a\r\n", "$-1\r\n");
    TEST_SAYS(far, "", OLD("a"));
}

/* One command changes more keys than a batch holds, and one of them is longer than a batch. Each
 * client gets its keys in order, within far fewer iterations than one visit per key would take. */
static void test_broadcast_in_batches(void **state)
{
    enum { CLIENTS = 600, KEYS = 150, LONG_KEY = 70, ITERATIONS = 40, SIZE = 32768 };
    static struct test_client *clients[CLIENTS];
    static char command[SIZE], want[2][SIZE];
    char *at = command + sprintf(command, "MSET"), *ends[] = {want[0], want[1]};
    for (unsigned i = 0; i < KEYS; i++) {
        int digits = i == LONG_KEY ? INVALIDATION_TEXT_BYTES : 3;
        at += sprintf(at, " %c%0*u 1", "abc"[i % 3], digits, i);
        for (unsigned k = 0; k < (i % 3 == 2 ? 1u : 2u); k++)
            ends[k] += sprintf(ends[k], ">2\r\n$10\r\ninvalidate\r\n*1\r\n$%d\r\n%c%0*u\r\n",
                               digits + 1, "abc"[i % 3], digits, i);
    }
    at += sprintf(at, "\r\n");
    TEST_SAYS(far, "ACL SETUSER u on nopass +@all ~a* ~b*\r\nAUTH u x\r\n", "+OK\r\n+OK\r\n");
    TEST_SAYS(far, "CLIENT TRACKING on BCAST\r\n", "+OK\r\n");
    for (unsigned i = 0; i < CLIENTS; i++) {
        clients[i] = test_connect(node, 0);
        HELLO3(clients[i]);
        if (i % 2)
            TEST_SAYS(clients[i], "CLIENT TRACKING on BCAST PREFIX a PREFIX b\r\n", "+OK\r\n");
        else
            TEST_SAYS(clients[i], "CLIENT TRACKING on BCAST\r\n", "+OK\r\n");
    }
    test_stream_push(other->stream, command, (size_t)(at - command));
    for (unsigned i = 0; i < ITERATIONS; i++)
        (void)test_lcore_run(node, 2);
    (void)test_lcore_run(node, 0);
    const struct invalidations *q = &test_worker(node, 0)->tracking->queue;
    assert_false(LIST_EMPTY(&q->due));
    struct session *leaver = LIST_FIRST(&q->due)->session;
    tracking_end(leaver);
    for (unsigned i = 0; i < ITERATIONS; i++)
        (void)test_lcore_run(node, 0);
    assert_null(q->first);
    for (unsigned i = 0; i < CLIENTS; i++)
        assert_string_equal(test_replies(clients[i], NULL),
                            clients[i]->stream->stream.user == leaver ? "" : want[i % 2]);
    test_node_run(node);
    assert_string_equal(test_replies(far, NULL), want[1]);
}

/* The first reader is stored in the key, and may leave before the others. */
static void test_readers_of_one_lcore(void **state)
{
    const struct tracking *t = test_worker(node, 0)->tracking;
    struct test_client *second = test_connect(node, 0);
    HELLO3(second);
    TEST_SAYS(near, "CLIENT TRACKING on\r\nGET k\r\n", "+OK\r\n_\r\n");
    assert_int_equal(t->interests.count, 0);
    TEST_SAYS(second, "CLIENT TRACKING on NOLOOP\r\nGET k\r\n", "+OK\r\n_\r\n");
    TEST_SAYS(near, "CLIENT TRACKING off\r\n", "+OK\r\n");
    TEST_SAYS(second, "GET k\r\n", "_\r\n");
    assert_totals(1, 1, 1);
    TEST_SAYS(near, "CLIENT TRACKING on\r\nGET k\r\n", "+OK\r\n_\r\n");
    TEST_SAYS(second, "SET k 1\r\n", "+OK\r\n");
    TEST_SAYS(near, "SET k 2\r\n", OLD("k") "+OK\r\n");
    TEST_SAYS(second, "", OLD("k"));
    assert_totals(2, 0, 0);
}

/* Any subset of a key's readers may leave; the others are notified once. */
static void test_readers_leave_in_any_position(void **state)
{
    enum { READERS = 5 };
    struct test_client *readers[READERS];
    for (unsigned i = 0; i < READERS; i++) {
        readers[i] = test_connect(node, 0);
        HELLO3(readers[i]);
    }
    for (unsigned leavers = 0; leavers < 1u << READERS; leavers++) {
        for (unsigned i = 0; i < READERS; i++)
            TEST_SAYS(readers[i], "CLIENT TRACKING on\r\nGET k\r\n", "+OK\r\n_\r\n");
        for (unsigned i = 0; i < READERS; i++) {
            if (leavers >> i & 1)
                TEST_SAYS(readers[i], "CLIENT TRACKING off\r\n", "+OK\r\n");
            TEST_SAYS(readers[i], "GET k\r\n", "_\r\n");
        }
        TEST_SAYS(other, "SET k 1\r\nDEL k\r\n", "+OK\r\n:1\r\n");
        for (unsigned i = 0; i < READERS; i++)
            assert_string_equal(test_replies(readers[i], NULL), leavers >> i & 1 ? "" : OLD("k"));
    }
}

/* No change is missed, and no client learns a name that it has not read. */
static void test_colliding_fingerprints(void **state)
{
    struct key twin = key_of(slice_str("k"));
    twin.name = slice_str("t");
    TEST_SAYS(near, "CLIENT TRACKING on NOLOOP\r\nGET k\r\n", "+OK\r\n_\r\n");
    TEST_SAYS(far, "CLIENT TRACKING on\r\n", "+OK\r\n");
    tracking_read(near->stream->stream.user, &twin);
    tracking_read(far->stream->stream.user, &twin);
    TEST_SAYS(near, "SET k 1\r\n", "+OK\r\n");
    TEST_SAYS(far, "", OLD("t"));
    TEST_SAYS(other, "SET k 2\r\n", "+OK\r\n");
    TEST_SAYS(near, "", ALL_OLD);
    assert_totals(2, 0, 0);
}

/* A dropped key has not changed, so only its readers are notified. */
static void test_dropped_keys_keep_their_names(void **state)
{
    static const int lengths[] = {0, 1, 254, 255, 256, 900};
    char text[1000];
    struct test_client *listener = test_connect(node, 0);
    HELLO3(listener);
    TEST_SAYS(listener, "CLIENT TRACKING on BCAST\r\n", "+OK\r\n");
    TEST_SAYS(near, "CLIENT TRACKING on\r\n", "+OK\r\n");
    for (size_t i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
        int len = lengths[i];
        test_send(near, text, (size_t)snprintf(text, sizeof(text), "GET \"%.*d\"\r\n", len, 0));
        assert_true(ks_track_drop(test_worker(node, 1)->ks));
        tracking_changed(test_worker(node, 1), &(struct key){.name = slice_str("b")}, 0);
        test_node_run(node);
        assert_true(snprintf(text, sizeof(text),
                             "_\r\n>2\r\n$10\r\ninvalidate\r\n*1\r\n$%d\r\n%.*d\r\n", len, len,
                             0) < (int)sizeof(text));
        assert_string_equal(test_replies(near, NULL), text);
        TEST_SAYS(listener, "", OLD("b"));
    }
}

/* The shared table stores only the start of a long prefix. */
static void test_long_prefixes(void **state)
{
    char text[400], long_a[101], long_b[101];
    memset(long_a, 'p', 100);
    long_a[100] = 0;
    strcpy(long_b, long_a);
    long_b[99] = 'q';
    size_t len =
        (size_t)snprintf(text, sizeof(text), "CLIENT TRACKING on BCAST PREFIX %s\r\n", long_a);
    test_send(near, text, len);
    assert_string_equal(test_replies(near, NULL), "+OK\r\n");
    len = (size_t)snprintf(text, sizeof(text), "SET %s 1\r\nSET %s1 1\r\n", long_b, long_a);
    test_send(other, text, len);
    snprintf(text, sizeof(text), ">2\r\n$10\r\ninvalidate\r\n*1\r\n$101\r\n%s1\r\n", long_a);
    assert_string_equal(test_replies(near, NULL), text);
}

static uint64_t id_of(struct test_client *c)
{
    unsigned long long id = 0;
    TEST_SEND(c, "CLIENT ID\r\n");
    assert_int_equal(sscanf(test_replies(c, NULL), ":%llu", &id), 1);
    return id;
}

static void redirect(struct test_client *from, struct test_client *to, const char *want)
{
    char text[80];
    int len = snprintf(text, sizeof(text), "CLIENT TRACKING on REDIRECT %llu\r\n",
                       (unsigned long long)id_of(to));
    test_send(from, text, (size_t)len);
    assert_string_equal(test_replies(from, NULL), want);
}

static void test_redirect(void **state)
{
    redirect(near, other, "+OK\r\n");
    TEST_SEND(other, "SUBSCRIBE __redis__:invalidate\r\n");
    (void)test_replies(other, NULL);
    TEST_SAYS(near, "GET k\r\n", "_\r\n");
    TEST_SAYS(far, "SET k 1\r\n", "+OK\r\n");
    TEST_SAYS(other, "", "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n*1\r\n$1\r\nk\r\n");
    TEST_SAYS(far, "FLUSHALL\r\n", "+OK\r\n");
    TEST_SAYS(other, "", "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n$-1\r\n");
    TEST_SAYS(near, "GET k\r\n", "_\r\n");
    TEST_SEND(other, "QUIT\r\n");
    TEST_SAYS(far, "SET k 1\r\n", "+OK\r\n");
    char want[80];
    const char *got = test_replies(near, NULL);
    snprintf(want, sizeof(want), ">2\r\n$21\r\ntracking-redir-broken\r\n:%d\r\n", 3);
    assert_string_equal(got, want);
    TEST_SEND(near, "CLIENT INFO\r\n");
    assert_non_null(strstr(test_replies(near, NULL), " flags=tR "));
}

static void test_reset(void **state)
{
    TEST_SAYS(near, "CLIENT TRACKING on\r\nGET k\r\nRESET\r\n", "+OK\r\n_\r\n+RESET\r\n");
    TEST_SAYS(near, "CLIENT GETREDIR\r\n", ":-1\r\n");
    assert_totals(0, 0, 0);
}

/* Keys over the limit are evicted from the table, and their clients receive invalidations. */
static void test_table_is_bounded(void **state)
{
    enum { KEYS = 300, MOST = 100 };
    test_node_config(node, "tracking-table-max-keys", "100");
    TEST_SAYS(near, "CLIENT TRACKING on\r\n", "+OK\r\n");
    unsigned invalidations = 0;
    for (unsigned i = 0; i < KEYS; i++) {
        char text[32];
        test_send(near, text, (size_t)snprintf(text, sizeof(text), "GET k:%u\r\n", i));
        for (const char *at = test_replies(near, NULL); (at = strstr(at, "invalidate")); at++)
            invalidations++;
    }
    assert_int_equal(invalidations, KEYS - MOST);
    assert_totals(1, MOST, MOST);
}

/* Long key names count against the limit: each of these counts as four keys. */
static void test_long_names_are_bounded(void **state)
{
    enum { KEYS = 50, MOST = 20, LENGTH = 4096 };
    char name[LENGTH], text[LENGTH + 16];
    test_node_config(node, "tracking-table-max-keys", "20");
    TEST_SAYS(near, "CLIENT TRACKING on\r\n", "+OK\r\n");
    memset(name, 'n', LENGTH);
    for (unsigned i = 0; i < KEYS; i++) {
        int len = snprintf(text, sizeof(text), "GET %02u%.*s\r\n", i, LENGTH - 2, name);
        test_send(near, text, (size_t)len);
        (void)test_replies(near, NULL);
    }
    assert_totals(1, MOST / 4, MOST / 4);
    TEST_SAYS(near, "CLIENT TRACKING off\r\n", "+OK\r\n");
    int len =
        snprintf(text, sizeof(text), "CLIENT TRACKING on BCAST PREFIX %.*s\r\n", LENGTH - 32, name);
    test_send(near, text, (size_t)len);
    assert_string_equal(test_replies(near, NULL), "+OK\r\n");
}

static void test_lowered_limit_applies_without_a_read(void **state)
{
    enum { KEYS = 600, MOST = 10 };
    TEST_SAYS(near, "CLIENT TRACKING on\r\n", "+OK\r\n");
    for (unsigned i = 0; i < KEYS; i++) {
        char text[32];
        test_send(near, text, (size_t)snprintf(text, sizeof(text), "GET k:%u\r\n", i));
    }
    (void)test_replies(near, NULL);
    test_node_config(node, "tracking-table-max-keys", "10");
    test_node_run(node);
    test_node_run(node);
    unsigned invalidations = 0;
    for (const char *at = test_replies(near, NULL); (at = strstr(at, "invalidate")); at++)
        invalidations++;
    assert_int_equal(invalidations, KEYS - MOST);
    assert_totals(1, MOST, MOST);
}

/* Invalidations for a client in a long command are buffered up to a limit. Beyond it, the client
 * receives one flush message. */
static void test_deferred_invalidations_are_bounded(void **state)
{
    enum { KEYS = 5000 };
    test_node_config(node, "enable-debug-command", "yes");
    TEST_SAYS(near, "CLIENT TRACKING on BCAST\r\n", "+OK\r\n");
    test_stream_push(near->stream, "DEBUG SLEEP 1\r\n", 15);
    (void)test_lcore_run(node, 0);
    assert_true(test_is_waiting(near));
    for (unsigned i = 0; i < KEYS; i++) {
        char text[32];
        test_send(other, text, (size_t)snprintf(text, sizeof(text), "SET k:%u 1\r\n", i));
    }
    assert_string_equal(test_replies(near, NULL), "");
    test_node_advance(node, 2000);
    TEST_SAYS(near, "", "+OK\r\n" ALL_OLD);
}

static void test_eviction(void **state)
{
    TEST_SAYS(near, "CLIENT TRACKING on\r\n", "+OK\r\n");
    TEST_SAYS(other, "SET k 1\r\n", "+OK\r\n");
    TEST_SAYS(near, "GET k\r\n", "$1\r\n1\r\n");
    test_node_config(node, "maxmemory-policy", "allkeys-random");
    test_node_config(node, "maxmemory", "1");
    test_node_run(node);
    TEST_SAYS(near, "", OLD("k"));
}

/* Too many invalidations are in flight to an lcore, so it receives a flush instead. Keys that its
 * clients read immediately afterwards, while the old entries are still being freed, are tracked
 * normally. */
static void test_too_many_changes(void **state)
{
    enum { KEYS = 2000, MUCH = 1 << 30 };
    struct tracking *t = test_worker(node, 0)->tracking;
    TEST_SAYS(near, "CLIENT TRACKING on\r\nGET k\r\n", "+OK\r\n_\r\n");
    for (unsigned i = 0; i < KEYS; i++) {
        char text[32];
        test_send(near, text, (size_t)snprintf(text, sizeof(text), "GET k:%u\r\n", i));
    }
    (void)test_replies(near, NULL);
    atomic_fetch_add(&t->in_flight_bytes, MUCH);
    test_stream_push(other->stream, "SET k 1\r\n", 9);
    (void)test_lcore_run(node, 2);
    atomic_fetch_sub(&t->in_flight_bytes, MUCH);
    test_stream_push(near->stream, "GET k\r\n", 7);
    (void)test_lcore_run(node, 0);
    assert_true(tracking_totals(test_node_shared(node)).items > 1);
    TEST_SAYS(near, "", ALL_OLD "$1\r\n1\r\n");
    TEST_SAYS(other, "SET k 2\r\n", "+OK\r\n+OK\r\n");
    TEST_SAYS(near, "", OLD("k"));
}

/* Keys of a slot that moves away are invalidated, including those read by an lcore that has not yet
 * seen the move. */
static void test_slots_that_leave(void **state)
{
    enum { OTHER = 2, NODES = 3 };
    struct cluster_shared shared = {};
    char *text;
    struct cluster_view *view = cluster_view_alloc(NODES, 0, 0, &text);
    view->ok = view->primary = true;
    view->self_primary = CLUSTER_VIEW_SELF;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        view->slots[slot] = CLUSTER_VIEW_SELF;
    atomic_store(&shared.view, view);
    atomic_store(&shared.lease_until_us, UINT64_MAX);
    test_node_shared(node)->cluster = &shared;
    TEST_SAYS(far, "CLIENT TRACKING on\r\n", "+OK\r\n");
    view->version++;
    tracking_follow_view(test_worker(node, 0));
    test_stream_push(far->stream, "GET k\r\nGET l\r\n", 14);
    (void)test_lcore_run(node, 1);
    view->slots[key_slot(slice_str("k"))] = OTHER;
    test_node_run(node);
    TEST_SAYS(far, "", "_\r\n_\r\n" OLD("k"));
    assert_totals(1, 1, 1);
    test_node_disconnect(node);
    test_node_run(node);
    test_node_shared(node)->cluster = NULL;
    free(view);
}

/* Thousands of clients track one key. A few are notified per loop iteration. */
static void test_hot_key(void **state)
{
    enum { CLIENTS = 3000 };
    static struct test_client *clients[CLIENTS];
    for (unsigned i = 0; i < CLIENTS; i++) {
        clients[i] = test_connect(node, i % LCORES);
        HELLO3(clients[i]);
        TEST_SAYS(clients[i], "CLIENT TRACKING on\r\nGET k\r\n", "+OK\r\n_\r\n");
    }
    assert_totals(CLIENTS, 1, CLIENTS);
    TEST_SAYS(other, "SET k 1\r\n", "+OK\r\n");
    for (unsigned i = 0; i < CLIENTS; i++)
        TEST_SAYS(clients[i], "", OLD("k"));
    assert_totals(CLIENTS, 0, 0);
}

/* Writes the keys that are named by these letters. */
static void keys_write(unsigned database, const char *names)
{
    for (; *names; names++) {
        char line[64];
        int len = snprintf(line, sizeof(line), "SELECT %u\r\nSET %c 1\r\n", database, *names);
        test_send(other, line, (size_t)len);
        assert_string_equal(test_replies(other, NULL), "+OK\r\n+OK\r\n");
    }
}

#define SET_USER(rules) \
    TEST_SAYS(other, "ACL SETUSER u reset on nopass +@all " rules "\r\n", "+OK\r\n")

static void test_broadcast_names_only_readable_keys(void **state)
{
    SET_USER("db=0 ~a %R~[b] %W~c (db=1 ~d +get)");
    TEST_SAYS(near, "AUTH u x\r\nCLIENT TRACKING on BCAST\r\n", "+OK\r\n+OK\r\n");
    for (int swaps = 0; swaps < 2; swaps++) {
        for (unsigned database = 0; database < 3; database++)
            keys_write(database, "abcde");
        TEST_SAYS(near, "", OLD("a") OLD("b") OLD("d"));
        TEST_SAYS(other, "MULTI\r\nSET a 1\r\nSWAPDB 0 2\r\nEXEC\r\n",
                  "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n");
        TEST_SAYS(near, "", ALL_OLD);
    }
}

/* A key that has become forbidden is not named, and does not stay in the cache either. */
static void test_broadcast_follows_permissions(void **state)
{
    SET_USER("~a");
    TEST_SAYS(near, "CLIENT TRACKING on BCAST\r\nAUTH u x\r\n", "+OK\r\n+OK\r\n");
    keys_write(0, "abc");
    TEST_SAYS(near, "AUTH u x\r\n", OLD("a") ALL_OLD "+OK\r\n");
    SET_USER("~a >rotated -keys");
    keys_write(0, "abc");
    TEST_SAYS(near, "", OLD("a"));
    SET_USER("~a ~b");
    TEST_SAYS(near, "GET b\r\n", "$1\r\n1\r\n");
    SET_USER("~a");
    keys_write(0, "abc");
    TEST_SAYS(near, "", OLD("a") ALL_OLD);
    SET_USER("~a db=1");
    keys_write(0, "abc");
    TEST_SAYS(near, "AUTH default x\r\n", ALL_OLD "+OK\r\n");
    keys_write(0, "ab");
    TEST_SAYS(near, "", OLD("a") OLD("b"));
}

static void test_broadcast_checks_both_ends_of_a_redirect(void **state)
{
    const struct session *target = far->stream->stream.user;
    char line[80];
    int len = snprintf(line, sizeof(line), "AUTH u x\r\nCLIENT TRACKING on BCAST REDIRECT %llu\r\n",
                       (unsigned long long)target->id);
    SET_USER("~a ~b");
    test_send(near, line, (size_t)len);
    assert_string_equal(test_replies(near, NULL), "+OK\r\n+OK\r\n");
    keys_write(1, "abc");
    TEST_SAYS(far, "", OLD("a") OLD("b"));
    TEST_SAYS(far, "ACL SETUSER v on nopass db=1 ~a ~c\r\nAUTH v x\r\n", "+OK\r\n+OK\r\n");
    keys_write(1, "abc");
    TEST_SAYS(far, "", OLD("a") ALL_OLD);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_reads_are_remembered_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_blocked_reads_are_tracked, setup, teardown),
        cmocka_unit_test_setup_teardown(test_all_streams_of_a_woken_read_are_tracked, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_own_changes, setup, teardown),
        cmocka_unit_test_setup_teardown(test_own_changes_in_time_slices, setup, teardown),
        cmocka_unit_test_setup_teardown(test_change_during_a_read, setup, teardown),
        cmocka_unit_test_setup_teardown(test_noloop, setup, teardown),
        cmocka_unit_test_setup_teardown(test_noloop_reports_other_changes, setup, teardown),
        cmocka_unit_test_setup_teardown(test_optin_and_optout, setup, teardown),
        cmocka_unit_test_setup_teardown(test_flush, setup, teardown),
        cmocka_unit_test_setup_teardown(test_broadcast, setup, teardown),
        cmocka_unit_test_setup_teardown(test_broadcast_in_batches, setup, teardown),
        cmocka_unit_test_setup_teardown(test_readers_of_one_lcore, setup, teardown),
        cmocka_unit_test_setup_teardown(test_readers_leave_in_any_position, setup, teardown),
        cmocka_unit_test_setup_teardown(test_colliding_fingerprints, setup, teardown),
        cmocka_unit_test_setup_teardown(test_dropped_keys_keep_their_names, setup, teardown),
        cmocka_unit_test_setup_teardown(test_long_prefixes, setup, teardown),
        cmocka_unit_test_setup_teardown(test_redirect, setup, teardown),
        cmocka_unit_test_setup_teardown(test_reset, setup, teardown),
        cmocka_unit_test_setup_teardown(test_table_is_bounded, setup, teardown),
        cmocka_unit_test_setup_teardown(test_lowered_limit_applies_without_a_read, setup, teardown),
        cmocka_unit_test_setup_teardown(test_too_many_changes, setup, teardown),
        cmocka_unit_test_setup_teardown(test_long_names_are_bounded, setup, teardown),
        cmocka_unit_test_setup_teardown(test_deferred_invalidations_are_bounded, setup, teardown),
        cmocka_unit_test_setup_teardown(test_eviction, setup, teardown),
        cmocka_unit_test_setup_teardown(test_slots_that_leave, setup, teardown),
        cmocka_unit_test_setup_teardown(test_hot_key, setup, teardown),
        cmocka_unit_test_setup_teardown(test_broadcast_names_only_readable_keys, setup, teardown),
        cmocka_unit_test_setup_teardown(test_broadcast_follows_permissions, setup, teardown),
        cmocka_unit_test_setup_teardown(test_broadcast_checks_both_ends_of_a_redirect, setup,
                                        teardown),
    };
    return cmocka_run_group_tests_name("tracking", tests, NULL, NULL);
}
