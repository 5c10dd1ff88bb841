/* Output for many clients (session/clients/fanout.h): it is stored and counted once, clients that
 * do not read still reach their limits, and producers wait only for the transports. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "dispatch.h"
#include "fanout.h"
#include "metrics.h"
#include "rng.h"
#include "subscribe.h"
#include "test_node.h"

enum { LCORES = 2, CLIENTS = 100, KB = 1024, LIMIT = 4096 * KB, BURST = 400 * KB };

static struct test_node *node;
static struct test_client *sender, *clients[CLIENTS];
static char payload[BURST + 1];

static int setup(void **state)
{
    node = test_node_new(LCORES);
    sender = test_connect(node, 0);
    for (unsigned i = 0; i < CLIENTS; i++)
        clients[i] = test_connect(node, i % LCORES);
    test_node_config(node, "maxmemory-clients", "4mb");
    memset(payload, 'm', BURST);
    metrics_reset();
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

static void say(struct test_client *c, const char *text)
{
    test_send(c, text, strlen(text));
    (void)test_replies(c, NULL);
}

static void all_say(const char *text)
{
    for (unsigned i = 0; i < CLIENTS; i++)
        say(clients[i], text);
    for (unsigned i = 0; i < CLIENTS; i++)
        (void)test_replies(clients[i], NULL);
}

/* Returns a bulk string of len bytes that begins with the number. Valid until the next call. */
static const char *bulk(unsigned number, size_t len)
{
    static char text[BURST + 32];
    sprintf(text, "$%zu\r\n%06u%.*s\r\n", len, number, (int)len - 6, payload);
    return text;
}

static void push(const char *text)
{
    test_stream_push(sender->stream, text, strlen(text));
}

static void publish_push(char channel, unsigned number, size_t len)
{
    char head[] = "*3\r\n$7\r\nPUBLISH\r\n$1\r\n?\r\n";
    *strchr(head, '?') = channel;
    push(head);
    push(bulk(number, len));
}

static size_t chunk_bytes(void)
{
    return fanouts_mem_bytes(test_worker(node, 0)) + fanouts_mem_bytes(test_worker(node, 1));
}

static size_t queued(const struct test_client *c)
{
    return c->stream->stream.out.len;
}

static void expect_numbered(struct test_client *c, unsigned count, size_t len)
{
    const char *at = test_replies(c, NULL);
    for (unsigned n = 0; n < count; n++) {
        char number[16];
        sprintf(number, "%06um", n);
        while (*at && strncmp(at, number, 7) != 0)
            at++;
        assert_true(*at && memcmp(at + 6, payload, len - 6) == 0 && at[len] != 'm');
        at += len;
    }
}

/* Every client has the count numbered strings in order, and copies would have exceeded the limit.
 */
static void expect_shared(unsigned count, size_t len)
{
    size_t memory = chunk_bytes(), copies = 0;
    assert_int_equal(metric_sum(METRIC_clients_evicted), 0);
    for (unsigned i = 0; i < CLIENTS; i++) {
        memory += clients[i]->stream->stream.out.mem_bytes;
        copies += queued(clients[i]);
        expect_numbered(clients[i], count, len);
    }
    assert_true(copies > 2 * LIMIT && memory < LIMIT);
    assert_int_equal(chunk_bytes(), 0);
}

static void every_source_shares_its_output(void **state)
{
    static const struct {
        const char *listen, *before, *after;
    } sources[] = {
        {"SUBSCRIBE x\r\n", "*3\r\n$7\r\nPUBLISH\r\n$1\r\nx\r\n", ""},
        {"HELLO 3\r\nPSUBSCRIBE ?\r\n", "*3\r\n$7\r\nPUBLISH\r\n$1\r\nx\r\n", ""},
        {"SSUBSCRIBE x\r\n", "*3\r\n$8\r\nSPUBLISH\r\n$1\r\nx\r\n", ""},
        {"SUBSCRIBE __keyevent@0__:set\r\n", "*3\r\n$3\r\nSET\r\n", "$1\r\nv\r\n"},
        {"MONITOR\r\n", "*2\r\n$4\r\nECHO\r\n", ""},
        {"HELLO 3\r\nCLIENT TRACKING ON BCAST\r\n", "*3\r\n$3\r\nSET\r\n", "$1\r\nv\r\n"},
    };
    static const size_t lens[] = {40, 700, 5000, 60 * KB};
    test_node_config(node, "notify-keyspace-events", "E$");
    for (size_t i = 0; i < count_of(sources); i++) {
        all_say("RESET\r\n");
        all_say(sources[i].listen);
        for (size_t j = 0; j < count_of(lens); j++) {
            unsigned count = (unsigned)(BURST / 4 / lens[j]) + 1;
            for (unsigned n = 0; n < count; n++) {
                push(sources[i].before);
                push(bulk(n, lens[j]));
                push(sources[i].after);
            }
            test_node_run(node);
            (void)test_replies(sender, NULL);
            expect_shared(count, lens[j]);
        }
    }
}

/* Clients have different channels, and read at different times. */
static void mixed_output_arrives_intact(void **state)
{
    enum { READERS = 7, CHANNELS = 3, MESSAGES = 3000 };
    static const size_t lens[] = {6, 40, 40, 40, 900, 1100, 9000};
    struct outbuf expected[READERS] = {0};
    struct rng rng;
    rng_seed(&rng, 1);
    test_node_config(node, "maxmemory-clients", "0");
    for (unsigned i = 0; i < READERS * CHANNELS; i++) {
        char text[32];
        sprintf(text, "SUBSCRIBE %c\r\n", 'a' + i % CHANNELS);
        if ((i / CHANNELS + 1) >> i % CHANNELS & 1)
            say(clients[i / CHANNELS], text);
    }
    for (unsigned n = 0, channel = 0; n < MESSAGES; n++) {
        if (rng_below(&rng, 4) == 0)
            channel = (unsigned)rng_below(&rng, CHANNELS);
        size_t len = lens[rng_below(&rng, count_of(lens))];
        publish_push((char)('a' + channel), n, len);
        test_node_run(node);
        for (unsigned i = 0; i < READERS; i++) {
            char head[32];
            if ((i + 1) >> channel & 1) {
                sprintf(head, "*3\r\n$7\r\nmessage\r\n$1\r\n%c\r\n", 'a' + channel);
                outbuf_append(&expected[i], head, strlen(head));
                outbuf_append(&expected[i], bulk(n, len), strlen(bulk(n, len)));
            }
            if (rng_below(&rng, 50) != 0 && n + 1 < MESSAGES)
                continue;
            size_t got_len;
            const char *got = test_replies(clients[i], &got_len);
            uint8_t *want = malloc(expected[i].len + 1);
            assert_int_equal(got_len, outbuf_take(&expected[i], want, SIZE_MAX));
            assert_memory_equal(got, want, got_len);
            free(want);
        }
    }
    assert_int_equal(chunk_bytes(), 0);
}

static void shared_output_counts_for_each_output_limit(void **state)
{
    test_node_config(node, "client-output-buffer-limit", "pubsub 100kb 0 0");
    all_say("SUBSCRIBE x\r\n");
    for (unsigned n = 0; n < 21; n++) {
        assert_false(test_is_closed(clients[1]));
        publish_push('x', n, 5000);
        test_node_run(node);
        (void)test_replies(clients[0], NULL);
    }
    for (unsigned i = 0; i < CLIENTS; i++)
        assert_int_equal(test_is_closed(clients[i]), i > 0);
    assert_int_equal(chunk_bytes(), 0);
}

/* The readers are always a burst behind, which would exceed the limit if they had copies. */
static void only_the_clients_that_hold_the_memory_are_evicted(void **state)
{
    enum { STALLED = 6 };
    all_say("SUBSCRIBE x\r\n");
    for (unsigned n = 0; n < 200; n++) {
        publish_push('x', n, 30 * KB);
        test_node_run(node);
        assert_true(chunk_bytes() <= LIMIT);
        for (unsigned i = STALLED; i < CLIENTS && n % 8 == 7; i++)
            (void)test_replies(clients[i], NULL);
    }
    assert_true(test_is_closed(clients[0]) || test_is_closed(clients[1]));
    for (unsigned i = STALLED; i < CLIENTS; i++)
        assert_false(test_is_closed(clients[i]));
}

static void output_that_only_an_exempt_client_holds_does_not_count(void **state)
{
    say(clients[0], "CLIENT NO-EVICT ON\r\nSUBSCRIBE x\r\n");
    say(clients[2], "SUBSCRIBE x\r\n");
    for (unsigned n = 0; n < 2 * LIMIT / BURST; n++) {
        publish_push('x', n, BURST);
        test_node_run(node);
        (void)test_replies(clients[2], NULL);
    }
    assert_true(chunk_bytes() > LIMIT);
    assert_int_equal(metric_sum(METRIC_clients_evicted), 0);
}

/* Runs lcore 0 with a transport that sends 8 KB to one client per iteration, until the clients have
 * nothing left. Returns the longest queue. */
static size_t run_with_slow_transport(void)
{
    size_t longest = 0;
    for (unsigned turn = 0, idle = 0; idle < CLIENTS; turn = (turn + 2) % CLIENTS) {
        bool busy = test_lcore_run(node, 0), behind = false;
        struct outbuf *out = &clients[turn]->stream->stream.out;
        size_t sent = out->len < 8 * KB ? out->len : 8 * KB;
        longest = out->len > longest ? out->len : longest;
        outbuf_drop(out, sent);
        metric_add(net_output_bytes, sent);
        for (unsigned i = 0; i < CLIENTS; i += 2)
            behind |= queued(clients[i]) > 0;
        if (behind)
            fanouts_note_behind(test_worker(node, 0));
        idle = busy || behind ? 0 : idle + 1;
    }
    return longest;
}

static void producers_wait_for_the_transport(void **state)
{
    for (unsigned i = 0; i < CLIENTS; i += 2)
        say(clients[i], "HELLO 3\r\nSUBSCRIBE x y\r\nCLIENT TRACKING ON BCAST PREFIX 0\r\n");
    static const size_t lens[] = {200, 5000};
    for (size_t i = 0; i < count_of(lens); i++) {
        uint64_t before = metric_sum(METRIC_net_output_bytes);
        for (unsigned n = 0; n < BURST / lens[i]; n++)
            publish_push(n % 2 ? 'x' : 'y', n, lens[i]);
        assert_in_range(run_with_slow_transport(), lens[i], 3 * FANOUT_LONG_QUEUE_BYTES);
        for (unsigned n = 0; n < BURST / lens[i]; n++) {
            push("*3\r\n$3\r\nSET\r\n");
            push(bulk(n, lens[i]));
            push("$1\r\nv\r\n");
        }
        assert_in_range(run_with_slow_transport(), lens[i], 3 * FANOUT_LONG_QUEUE_BYTES);
        uint64_t payload_bytes = BURST / lens[i] * lens[i]; /* half of the clients get it twice */
        assert_true(metric_sum(METRIC_net_output_bytes) - before > CLIENTS * payload_bytes);
    }
}

/* Runs lcore 0 while its transport sends nothing. */
static void run_behind(unsigned iterations)
{
    for (unsigned i = 0; i < iterations; i++) {
        fanouts_note_behind(test_worker(node, 0));
        (void)test_lcore_run(node, 0);
    }
}

static void a_stuck_transport_does_not_stop_deliveries(void **state)
{
    say(clients[0], "SUBSCRIBE x\r\n");
    for (unsigned n = 0; n < 20; n++)
        publish_push('x', n, 5000);
    run_behind(200);
    assert_true(queued(clients[0]) > 20 * 5000);
}

static bool bus_message_is_taken(void)
{
    const struct publication pub = {.channel = slice_str("x"), .message = slice_str(payload)};
    struct worker *w = test_worker(node, 1);
    w->lag.horizon_us = w->now_us;
    return publish_from_cluster(w, &pub, w->now_us);
}

/* The bus drops a message that finds no room in time. */
static void a_full_lcore_makes_room_without_its_transport(void **state)
{
    test_node_config(node, "maxmemory-clients", "0");
    for (unsigned i = 0; i < CLIENTS; i += 2)
        say(clients[i], "SUBSCRIBE x\r\n");
    unsigned taken = 0;
    while (bus_message_is_taken())
        taken++;
    for (unsigned n = 0; n < 3; n++) {
        run_behind(CLIENTS);
        assert_true(bus_message_is_taken());
    }
    assert_in_range(queued(clients[0]), BURST, taken / 2 * BURST); /* the rest is still paced */
}

static void replication_does_not_wait_for_the_transport(void **state)
{
    enum { MESSAGES = 20 };
    for (unsigned i = 0; i < CLIENTS; i += 2)
        say(clients[i], "SUBSCRIBE x\r\n");
    struct session *primary = sender->stream->stream.user;
    primary->flags |= SESSION_PRIMARY;
    for (unsigned n = 0; n < MESSAGES; n++) {
        const char *text = strchr(bulk(n, 10 * KB), '\n') + 1;
        const struct slice argv[] = {slice_str("PUBLISH"), slice_str("x"),
                                     slice_from(text, 10 * KB)};
        command_execute(primary, argv, count_of(argv), NULL);
        assert_false(test_is_waiting(sender));
        run_behind(1);
    }
    test_node_run(node);
    expect_numbered(clients[0], MESSAGES, 10 * KB);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(every_source_shares_its_output),
        TEST(mixed_output_arrives_intact),
        TEST(shared_output_counts_for_each_output_limit),
        TEST(only_the_clients_that_hold_the_memory_are_evicted),
        TEST(output_that_only_an_exempt_client_holds_does_not_count),
        TEST(producers_wait_for_the_transport),
        TEST(a_stuck_transport_does_not_stop_deliveries),
        TEST(a_full_lcore_makes_room_without_its_transport),
        TEST(replication_does_not_wait_for_the_transport),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
