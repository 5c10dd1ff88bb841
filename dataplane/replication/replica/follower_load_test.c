/* Loads the payload of a full resync from memory, on a node without a network. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "follower.h"
#include "repl_log.h"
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
static struct test_stream *tcp;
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

static void test_a_direct_load_refuses_clients_until_it_ends(void **state)
{
    struct load_progress *load = &test_node_shared(node)->load;
    begin(true);
    FEED(tcp, HEAD);
    assert_int_equal(load_state_get(load), LOAD_ALL);
    test_stream_reset(tcp);
    end();
    TEST_SAYS(client, "GET k\r\n", "$-1\r\n");
    begin(true);
    FEED(tcp, HEAD);
    assert_int_equal(load_state_get(load), LOAD_ALL);
    FEED(tcp, TAIL("200"));
    expect_synced_at(ANNOUNCED);
    end();
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_only_a_direct_payload_can_end_at_a_later_offset),
        TEST(test_a_direct_load_refuses_clients_until_it_ends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
