/* The bounds of what the gate holds, and allocations that fail. */
#include "cluster_mail.h"
#include "gated_node.h"
#include "metrics.h"

#define NIL "$-1\r\n"
#define MB ((size_t)1 << 20)
#define NAME_BYTES 32768

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);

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

/* Sends a command with a long argument that ends in the number, and lets it run. */
static void send_long(struct test_client *c, const char *before, unsigned number, const char *after)
{
    static char text[NAME_BYTES + 256];
    snprintf(text, sizeof(text), "%s%0*u%s\r\n", before, NAME_BYTES, number, after);
    push_text(c, text);
    do
        run_loops(2);
    while (test_is_waiting(c));
}

static bool is_postponed(const struct test_client *c)
{
    return session_input_pending(c->stream->stream.user);
}

/* Repeats the command until one is postponed. Returns how many have run. */
static unsigned send_until_postponed(struct test_client *c, const char *before, const char *after)
{
    unsigned count = 0;
    for (; count < 20 * MB / NAME_BYTES; count++) {
        send_long(c, before, 0, after);
        if (is_postponed(c))
            break;
    }
    assert_in_range((size_t)count * NAME_BYTES, 15 * MB, 16 * MB + NAME_BYTES);
    return count;
}

static unsigned to_cluster;

static void count_publication(struct mail *mail, void *receiver)
{
    to_cluster++;
    cluster_publication_free(container_from(mail, struct cluster_publication, mail));
}

/* Like commit(), while a postponed client keeps the node busy. */
static void commit_and_drain(void)
{
    char text[96];
    for (unsigned i = 0; i < 100; i++) {
        snprintf(text, sizeof(text), "REPLCONF ACK %llu SYNC %llu\r\n",
                 (unsigned long long)log_end(), (unsigned long long)INCARNATION);
        test_replies(replica, NULL);
        push_text(replica, text);
        run_loops(2);
        mailbox_run(&control, NULL, 1000);
    }
}

static struct test_client *subscribe(const char *request)
{
    struct test_client *subscriber = test_connect(node, 1);
    test_node_config(node, "client-output-buffer-limit", "pubsub 0 0 0");
    send_text(subscriber, request);
    test_replies(subscriber, NULL);
    return subscriber;
}

static size_t messages_received(struct test_client *subscriber)
{
    size_t len, count = 0;
    const char *text = test_replies(subscriber, &len), *end = text + len;
    for (; (text = memchr(text, '*', (size_t)(end - text))); text++)
        count++;
    return count;
}

/* ---- events and messages ---- */

static void test_events_postpone_writes(void **state)
{
    struct test_client *subscriber = subscribe("SUBSCRIBE __keyevent@0__:set\r\n");
    uint64_t dropped = metric_sum(METRIC_sync_messages_dropped);
    test_node_config(node, "notify-keyspace-events", "E$");
    unsigned count = send_until_postponed(client, "SET {a}", " 1");
    push_text(other, "GET b\r\n");
    run_loops(2);
    REPLIES(other, NIL);
    REPLIES(subscriber, "");
    commit_and_drain();
    assert_int_equal(messages_received(subscriber), count + 1);
    assert_int_equal(metric_sum(METRIC_sync_messages_dropped), dropped);
}

/* These queue behind a transaction's message, so that they do not overtake it. */
static void test_messages_postpone_publishers(void **state)
{
    static const char *const publishers[] = {
        "PUBLISH ch ",
        "SPUBLISH ch ",
        "EVAL_RO \"redis.call('SPUBLISH', KEYS[1], ARGV[1])\" 1 ch ",
    };
    test_node_shared(node)->cluster_publish = count_publication;
    for (size_t i = 0; i < count_of(publishers); i++) {
        to_cluster = 0;
        send_text(client, "MULTI\r\nSET a 1\r\nPUBLISH ch 1\r\nEXEC\r\n");
        unsigned count = send_until_postponed(other, publishers[i], "");
        commit_and_drain();
        assert_int_equal(to_cluster, count + 2);
    }
}

static void test_events_of_reads_postpone_reads(void **state)
{
    struct test_client *subscriber = subscribe("SUBSCRIBE __keyevent@0__:keymiss\r\n");
    uint64_t dropped = metric_sum(METRIC_sync_messages_dropped);
    unsigned count = 0;
    test_node_config(node, "notify-keyspace-events", "Em");
    TEST_SAYS(client, "SET a 1\r\n", "");
    do
        send_long(other, "GET {b}", 0, "");
    while (++count < 66 * MB / NAME_BYTES && *test_replies(other, NULL));
    assert_in_range(count * NAME_BYTES, 63 * MB, 65 * MB);
    commit_and_drain();
    REPLIES(other, NIL);
    assert_int_equal(messages_received(subscriber), count);
    assert_int_equal(metric_sum(METRIC_sync_messages_dropped), dropped);
}

/* ---- expired keys ---- */

static void test_reader_of_too_many_expired_keys_is_disconnected(void **state)
{
    send_long(client, "SET {a}", 0, " 1 PX 10");
    send_long(client, "SET {a}", 1, " 1 PX 10");
    commit();
    TEST_SAYS(client, "CLIENT PAUSE 100000 WRITE\r\n", OK OK OK);
    test_node_advance(node, 11);
    size_t count = 0;
    for (; !test_is_closed(other) && count < 20 * MB / NAME_BYTES; count++)
        send_long(other, "GET {a}", count % 2, "");
    assert_in_range(count * NAME_BYTES, 15 * MB, 16 * MB + 2 * NAME_BYTES);
    expect_abandoned(other);
    TEST_SAYS(client, "CLIENT UNPAUSE\r\n", OK);
    expect_held(client, "DBSIZE\r\n", ":0\r\n");
}

/* ---- failed allocations ---- */

/* Whichever allocation fails, the reader gets nothing early, and is then answered or closed. */
static void test_each_allocation_fails(void **state)
{
    static char set[24000];
    snprintf(set, sizeof(set), "SET a %020000d\r\n", 1);
    policy->replica_count = 0;
    test_node_shared(node)->cluster_publish = count_publication;
    for (unsigned n = 1, left = 0; left == 0; n++) {
        struct test_client *reader = test_connect(node, 0);
        send_text(client, "SET c 1 PX 1\r\nHSET d f 1\r\nHPEXPIRE d 1 FIELDS 1 f\r\n");
        test_node_advance(node, 2);
        uint64_t older = repl_log_take(log_of()); /* nothing after it can be committed */
        push_text(client, set);
        run_loops(2);
        push_text(reader,
                  "PING\r\nGET a\r\nGET c\r\nHGET d f\r\nEVAL \"redis.call('PUBLISH', 'ch', "
                  "1)\" 1 a\r\nPING\r\n");
        countdown = n;
        run_loops(20);
        left = countdown;
        countdown = 0;
        assert_true(n > 1 || left == 0);
        if (!reader->stream->aborted)
            assert_null(strchr(test_replies(reader, NULL), '$'));
        repl_log_submit_gap(log_of(), older, 0);
        run();
        if (!test_is_closed(reader))
            assert_non_null(strstr(test_replies(reader, NULL), "+PONG\r\n"));
        test_stream_reset(reader->stream);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        GATED_TEST(test_events_postpone_writes),
        GATED_TEST(test_messages_postpone_publishers),
        GATED_TEST(test_events_of_reads_postpone_reads),
        GATED_TEST(test_reader_of_too_many_expired_keys_is_disconnected),
        GATED_TEST(test_each_allocation_fails),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
