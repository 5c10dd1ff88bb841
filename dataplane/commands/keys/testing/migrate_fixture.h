/* Fixture for the tests of MIGRATE: a node with two clients, and in-memory streams in place of the
 * target nodes. Included once, by the test itself. */
#pragma once
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "check.h"
#include "test_log.h"
#include "test_resolver.h"

#define TARGETS_MAX 80

/* The connections that the node has opened to targets, in order. */
static struct {
    struct test_stream *streams[TARGETS_MAX];
    unsigned count;
    bool unreachable;
    uint8_t address[16];
    uint16_t port;
} targets;

static struct test_node *node;
static struct test_client *client, *other;

static inline struct stream *connect_to_target(struct worker *w, const uint8_t address[16],
                                               uint16_t port,
                                               const struct stream_user_ops *user_ops, void *user)
{
    if (targets.unreachable)
        return NULL;
    CHECK(targets.count < TARGETS_MAX);
    struct test_stream *t = test_stream_new("target");
    t->stream.user_ops = user_ops;
    t->stream.user = user;
    targets.streams[targets.count++] = t;
    memcpy(targets.address, address, 16);
    targets.port = port;
    return &t->stream;
}

static inline int setup(void **state)
{
    memset(&targets, 0, sizeof(targets));
    test_resolver_begin();
    node = test_node_new(2);
    test_worker(node, 0)->connect = connect_to_target;
    client = test_connect(node, 0);
    other = test_connect(node, 0);
    return 0;
}

static inline int teardown(void **state)
{
    test_node_free(node);
    for (unsigned i = 0; i < targets.count; i++) {
        assert_true(targets.streams[i]->closed || targets.streams[i]->aborted);
        test_stream_free(targets.streams[i]);
    }
    return 0;
}

#define SAYS(text, want) TEST_SAYS(client, text "\r\n", want)
#define SEND(text) TEST_SEND(client, text "\r\n")
#define OK "+OK\r\n"
#define NIL "$-1\r\n"
#define SELECT_0 "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"

static inline struct test_stream *target(unsigned i)
{
    assert_true(i < targets.count);
    return targets.streams[i];
}

static inline void accept_it(unsigned i)
{
    struct stream *s = &target(i)->stream;
    s->user_ops->connected(s);
    test_node_run(node);
}

static inline void answer(unsigned i, const char *text)
{
    test_stream_push(target(i), text, strlen(text));
    test_node_run(node);
}

static inline void assert_client_waits(void)
{
    size_t len;
    test_replies(client, &len);
    assert_int_equal(len, 0);
}

static inline void assert_replied(const char *want)
{
    assert_string_equal(test_replies(client, NULL), want);
}

/* Asserts that target i received head, then payload_len bytes, then tail. */
static inline void assert_sent(unsigned i, const char *head, size_t payload_len, const char *tail)
{
    size_t len;
    char *sent = test_stream_take(target(i), &len);
    assert_int_equal(len, strlen(head) + payload_len + strlen(tail));
    assert_memory_equal(sent, head, strlen(head));
    assert_memory_equal(sent + strlen(head) + payload_len, tail, strlen(tail));
    free(sent);
    test_node_run(node);
}

#define HELLO_LEN (1 + 1 + 5 + 10) /* length of the DUMP payload of "hello" */

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
