/* Loads the payload of a full resync from memory, on a node without a network. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "dual_channel.h"
#include "follower.h"
#include "repl_log.h"
#include "replicas_worker.h"
#include "test_node.h"

#define MARK "0123456789012345678901234567890123456789"
#define HEAD "$EOF:" MARK "\r\nREDIS0009\xfa\016repl-stream-db\0010\xfe\000\000\001k\001v"
#define TAIL(offset) "\xfa\013repl-offset\003" offset "\xff\0\0\0\0\0\0\0\0" MARK
#define ANNOUNCED 200
#define FEED(stream, text) feed(stream, text, sizeof(text) - 1)
/* The loader and the spill run on threads of their own. */
#define RUN_UNTIL(condition) \
    while (!(condition))     \
    run()

static struct test_node *node;
static struct test_client *client;
static struct test_stream *tcp, *rdb;
static struct primary_link resync;
static struct mailbox control;
static unsigned synced, gone, released;

static void on_mail(struct mail *mail, void *arg)
{
    synced += mail == &resync.synced;
    gone += mail == &resync.gone;
    released += mail == &resync.released;
}

static void run(void)
{
    test_node_run(node);
    (void)mailbox_run(&control, NULL, 64);
    usleep(100);
}

static void feed(struct test_stream *stream, const char *text, size_t len)
{
    test_stream_push(stream, text, len);
    run();
}

static uint64_t applied(void)
{
    return repl_log_end(test_node_shared(node)->repl_log);
}

static void link_init(bool direct)
{
    tcp = test_stream_new("10.0.0.1:6379");
    resync = (struct primary_link){.control = &control,
                                   .offset = ANNOUNCED,
                                   .full = true,
                                   .direct = direct,
                                   .synced.run = on_mail,
                                   .gone.run = on_mail,
                                   .released.run = on_mail};
    synced = gone = released = 0;
}

static void begin(bool direct)
{
    link_init(direct);
    follower_take(&resync, test_worker(node, 0), &tcp->stream, slice_str(""));
}

static void end(void)
{
    mail_post(&test_worker(node, 0)->mailbox, &resync.end);
    RUN_UNTIL(released > 0);
    test_stream_free(tcp);
    if (rdb)
        test_stream_free(rdb);
    rdb = NULL;
}

static int setup(void **state)
{
    node = test_node_new(2);
    client = test_connect(node, 1);
    assert_true(mailbox_init(&control));
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    mailbox_fini(&control);
    return 0;
}

static void expect_synced_at(uint64_t offset)
{
    RUN_UNTIL(synced + gone > 0);
    assert_int_equal(gone, 0);
    assert_int_equal(resync.offset, offset);
    assert_int_equal(applied(), offset);
    TEST_SAYS(client, "GET k\r\n", "$1\r\nv\r\n");
}

static void test_only_a_direct_payload_can_end_at_a_later_offset(void **state)
{
    test_node_config(node, "repl-diskless-load", "swapdb");
    begin(true);
    FEED(tcp, HEAD TAIL("300"));
    expect_synced_at(300);
    end();
    begin(true);
    FEED(tcp, HEAD TAIL("100"));
    expect_synced_at(ANNOUNCED);
    end();
    begin(false);
    FEED(tcp, HEAD TAIL("300"));
    expect_synced_at(ANNOUNCED);
    end();
}

/* REPLICAOF, for example, is accepted during the transfer, as it is with a file. */
static void test_a_direct_load_refuses_clients_after_the_transfer(void **state)
{
    struct load_progress *load = &test_node_shared(node)->load;
    for (unsigned damaged = 2; damaged-- > 0;) {
        begin(true);
        FEED(tcp, HEAD);
        assert_int_equal(load_state_get(load), LOAD_NONE);
        if (damaged)
            test_stream_push(tcp, MARK, strlen(MARK));
        else
            test_stream_push(tcp, TAIL("200"), sizeof(TAIL("200")) - 1);
        (void)follower_run(test_worker(node, 0));
        assert_int_equal(load_state_get(load), LOAD_ALL);
        RUN_UNTIL(synced + gone > 0);
        end();
        TEST_SAYS(client, "DBSIZE\r\n", damaged ? ":0\r\n" : ":1\r\n");
    }
}

/* ---- dual-channel sync ---- */

#define INCR "*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n"
#define INCR_BYTES (sizeof(INCR) - 1)
#define MANY_INCRS 100000 /* 2 MB */

/* The control thread has received the first bytes of each channel. */
static void dual_begin(void)
{
    struct worker *w = test_worker(node, 0);
    link_init(false);
    resync.dual = true;
    rdb = test_stream_new("10.0.0.1:6379");
    dual_channel_take_rdb(&resync, w, &rdb->stream, slice_from(HEAD, sizeof(HEAD) - 1));
    dual_channel_take_main(&resync, w, &tcp->stream, slice_str(INCR));
    run();
}

static uint64_t buffered(void)
{
    return atomic_load(&test_node_shared(node)->repl.incoming.buffered);
}

static void push_many_incrs(void)
{
    char block[1000 * INCR_BYTES];
    for (size_t at = 0; at < sizeof(block); at += INCR_BYTES)
        memcpy(block + at, INCR, INCR_BYTES);
    for (unsigned i = 0; i < MANY_INCRS / 1000; i++)
        test_stream_push(tcp, block, sizeof(block));
}

static void finish_many_incrs(void)
{
    FEED(rdb, TAIL("200"));
    RUN_UNTIL(applied() == ANNOUNCED + (1 + MANY_INCRS) * INCR_BYTES || gone > 0);
    FEED(tcp, INCR);
    RUN_UNTIL(applied() == ANNOUNCED + (2 + MANY_INCRS) * INCR_BYTES || gone > 0);
    TEST_SAYS(client, "MGET k n\r\n", "*2\r\n$1\r\nv\r\n$6\r\n100002\r\n");
    assert_int_equal(buffered(), 0);
    char *sent = test_stream_take(tcp, NULL);
    assert_non_null(strstr(sent, "ACK\r\n$3\r\n200\r\n"));
    free(sent);
    end();
}

static void test_the_stream_is_buffered_on_disk(void **state)
{
    _Atomic(uint64_t) *spilled = &test_node_shared(node)->replicas->spilled_bytes;
    test_node_config(node, "client-output-buffer-limit", "replica 1mb 0 0");
    dual_begin();
    /* More than the spill keeps in memory. */
    char *newlines = memset(malloc(1 << 20), '\n', 1 << 20);
    for (unsigned i = 0; i < 8; i++)
        test_stream_push(tcp, newlines, 1 << 20);
    free(newlines);
    RUN_UNTIL(buffered() == INCR_BYTES + (8 << 20));
    assert_true(atomic_load(spilled) > 0);
    end();
    assert_int_equal(buffered(), 0);
    RUN_UNTIL(atomic_load(spilled) == 0);

    dual_begin();
    push_many_incrs();
    RUN_UNTIL(buffered() == (1 + MANY_INCRS) * INCR_BYTES);
    finish_many_incrs();
}

static void test_a_full_buffer_stops_reading(void **state)
{
    test_node_config(node, "client-output-buffer-limit", "replica 1mb 0 0");
    test_node_config(node, "repl-spill-limit", "0");
    dual_begin();
    push_many_incrs();
    for (unsigned i = 0; i < 10; i++)
        run();
    assert_in_range(buffered(), 1 << 20, (1 << 20) + 65536);
    finish_many_incrs();
}

static void test_the_old_data_survives_the_loss_of_a_channel(void **state)
{
    static const char *const modes[] = {"disabled", "swapdb"};
    TEST_SAYS(client, "SET old 1\r\n", "+OK\r\n");
    for (unsigned i = 0; i < 8; i++) {
        test_node_config(node, "repl-diskless-load", modes[i & 1]);
        dual_begin();
        (i & 2 ? test_stream_reset : test_stream_eof)(i & 4 ? rdb : tcp);
        RUN_UNTIL(gone > 0);
        assert_non_null(strstr(resync.why, i & 4 ? "RDB channel" : "main channel"));
        assert_false(resync.lost);
        end();
        TEST_SAYS(client, "EXISTS old k n\r\n", ":1\r\n");
    }
}

static void test_the_buffer_outlives_the_main_channel(void **state)
{
    dual_begin();
    FEED(tcp, INCR);
    test_stream_push(rdb, TAIL("200"), sizeof(TAIL("200")) - 1);
    test_stream_eof(rdb);
    (void)follower_run(test_worker(node, 0));
    test_stream_reset(tcp);
    RUN_UNTIL(gone > 0);
    assert_int_equal(synced, 1);
    end();
    assert_int_equal(applied(), ANNOUNCED + 2 * INCR_BYTES);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_only_a_direct_payload_can_end_at_a_later_offset),
        TEST(test_a_direct_load_refuses_clients_after_the_transfer),
        TEST(test_the_stream_is_buffered_on_disk),
        TEST(test_a_full_buffer_stops_reading),
        TEST(test_the_old_data_survives_the_loss_of_a_channel),
        TEST(test_the_buffer_outlives_the_main_channel),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
