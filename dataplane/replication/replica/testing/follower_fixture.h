/* The fixture for tests that feed a replica the exact bytes of a primary's stream: a node without a
 * network, its link on the first lcore, and a client on the second. Include it once, from the test
 * file. */
#pragma once
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "follower.h"
#include "repl_log.h"
#include "test_node.h"

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
#define SET_A_B "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\nb\r\n" /* 27 bytes */

static struct test_node *node;
static struct test_client *client;
static struct test_stream *tcp;
static struct primary_link link;
static struct mailbox control;
static unsigned synced, gone, released;

static inline void on_synced(struct mail *mail, void *arg)
{
    synced++;
}

static inline void on_gone(struct mail *mail, void *arg)
{
    gone++;
}

static inline void on_released(struct mail *mail, void *arg)
{
    released++;
}

static inline uint64_t applied(void)
{
    return repl_log_end(test_node_shared(node)->repl_log);
}

static inline void run(void)
{
    test_node_run(node);
    (void)mailbox_run(&control, NULL, 64);
}

/* Hands the connection to the lcore; `unused` holds the bytes received after the handshake. */
static inline void begin_as(bool full, const char *unused)
{
    tcp = test_stream_new("10.0.0.1:6379");
    link = (struct primary_link){.control = &control,
                                 .offset = applied(),
                                 .full = full,
                                 .synced.run = on_synced,
                                 .gone.run = on_gone,
                                 .released.run = on_released};
    synced = gone = released = 0;
    follower_take(&link, test_worker(node, 0), &tcp->stream, slice_str(unused));
    run();
}

static inline void begin(const char *unused)
{
    begin_as(false, unused);
}

static inline void end(void)
{
    mail_post(&test_worker(node, 0)->mailbox, &link.end);
    run();
    assert_int_equal(released, 1);
    assert_null(test_worker(node, 0)->follower);
    test_stream_free(tcp);
    tcp = NULL;
}

static inline void feed_len(const char *text, size_t len)
{
    test_stream_push(tcp, text, len);
    run();
}

static inline void feed(const char *text)
{
    feed_len(text, strlen(text));
}

static inline void expect_sent(const char *expected)
{
    char *text = test_stream_take(tcp, NULL);
    assert_string_equal(text, expected);
    free(text);
}

static inline int setup(void **state)
{
    node = test_node_new(2);
    client = test_connect(node, 1);
    assert_true(mailbox_init(&control));
    return 0;
}

static inline int teardown(void **state)
{
    if (tcp)
        end();
    test_node_free(node);
    mailbox_fini(&control);
    return 0;
}

/* Asserts that `text` stops replication for this reason, and is not applied. */
static inline void stops(const char *text, const char *why)
{
    uint64_t before = applied();
    begin(SET_A_B);
    feed(text);

    assert_int_equal(gone, 1);
    assert_true(link.stuck);
    assert_string_equal(link.why, why);
    assert_true(tcp->aborted);
    end();
    assert_int_equal(applied() - before, 27);
}
