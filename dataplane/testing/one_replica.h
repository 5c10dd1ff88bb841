/* The fixture for replica tests: a node with two lcores, with a client on one and a replica on the
 * other. The test acts as the control thread. Include it once, from the test file. */
#pragma once
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <cmocka.h>
#include "check.h"
#include "replica_link.h"
#include "test_log.h"
#include "test_node.h"

#define REPLID "0123456789abcdef0123456789abcdef01234567"
#define OK "+OK\r\n"
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

static struct test_node *node;
static struct test_log *written;
static struct test_client *replica, *client;
static struct mailbox control;
static struct replica_seat *seat; /* the sender of the last request */
static unsigned asked, taken, gone;

static void control_seat_run(struct replica_seat *s, struct seat_mail *mail, void *receiver)
{
    asked += mail == &s->ask;
    taken += mail == &s->taken;
    gone += mail == &s->gone;
    if (mail == &s->ask)
        seat = s;
    if (mail == &s->gone)
        seat_mail_post_lcore(&s->released);
}

static void run(void)
{
    test_node_run(node);
    mailbox_run(&control, NULL, 100);
    test_node_run(node);
}

static int setup(void **state)
{
    node = test_node_new(2);
    written = test_log_new(node);
    assert_true(mailbox_init(&control));
    test_node_shared(node)->control = &control;
    test_node_shared(node)->replica_seat_run = control_seat_run;
    replica = test_connect(node, 0);
    client = test_connect(node, 1);
    asked = taken = gone = 0;
    return 0;
}

static int teardown(void **state)
{
    test_node_disconnect(node);
    run();
    test_log_free(written);
    test_node_free(node);
    mailbox_fini(&control);
    return 0;
}

static struct repl_log *log_of(void)
{
    return test_node_shared(node)->repl_log;
}

/* Answers the replica's request as the control thread would, and assigns it place 0. */
static void answer(enum replica_answer answered, uint64_t from)
{
    static const struct repl_replica_info card = {.host = "10.0.0.9", .port = 7000};
    struct repl_shared *shared = &test_node_shared(node)->repl;
    seat->answered = answered;
    seat->place = 0;
    seat->from = from;
    snprintf(seat->replid, sizeof(seat->replid), REPLID);
    atomic_store(&shared->replicas[0].card, &card);
    atomic_store(&shared->places, 1);
    assert_true(repl_log_open(log_of(), &seat->log, from));
    seat_mail_post_lcore(&seat->answer);
    run();
}

static void ask(const char *text)
{
    test_send(replica, text, strlen(text));
    run();
}

/* ---- optional helpers ---- */

static inline struct byte_chain *payload_new(void)
{
    struct byte_chain *chain = byte_chain_new(0, 64);
    assert_true(byte_chain_append(chain, "REDIS", 5));
    assert_true(chain_reader_open(&seat->payload, chain, 0));
    return chain;
}

static inline void payload_complete(struct byte_chain *chain)
{
    assert_true(byte_chain_append(chain, "0010", 4));
    seat->payload_end = byte_chain_end(chain);
    seat_mail_post_lcore(&seat->complete);
    byte_chain_free(chain);
    run();
}

/* Advances the clock by one second and runs the replica cron. */
static inline void cron(void)
{
    test_node_advance(node, 1000);
    replica_links_cron(test_worker(node, 0));
    run();
}

static inline void role_show(const struct repl_view *view)
{
    (void)repl_view_publish(&test_node_shared(node)->repl, view);
    run();
}
