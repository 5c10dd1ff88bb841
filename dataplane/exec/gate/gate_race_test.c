/* Lcores write and read counters concurrently, while the first one also acts as a slow replica. No
 * reply may show a value that the replica has not acknowledged. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "gate.h"
#include "test_log.h"
#include "test_race.h"
#include "test_size.h"

#define LCORES 3
#define WRITES test_size(600, 3000) /* per writer */
#define INCARNATION 7

static struct cluster_shared shared;
static struct test_log *stream;
static _Atomic(unsigned) acknowledged[LCORES]; /* the value of each writer's key on the replica */
static _Atomic(unsigned) racing = LCORES - 1;

struct racer {
    struct test_node *node;
    struct test_client *writer, *reader;
    unsigned id;
    unsigned written, reads, early; /* early: replies that came before their acknowledgement */
    bool writes, reading;
};

static void replicate(struct test_node *node)
{
    struct repl_log *log = test_node_shared(node)->repl_log;
    struct sync_ack ack = {INCARNATION, repl_log_end(log), repl_log_epoch(log)};
    for (const char *at = test_log_take(stream); (at = strstr(at, "SET k")); at++)
        atomic_store(&acknowledged[at[5] - '0'], (unsigned)strtoul(at + 7, NULL, 10));
    sync_acks_put(&shared.sync_acks, &cluster_view_get(&shared)->sync, ack);
}

/* The first form uses the fast path, and a script is placed at its end. */
static void write_send(struct racer *r)
{
    char text[160];
    unsigned value = ++r->written;
    if (value % 3 == 0)
        snprintf(text, sizeof(text), "SET k%u %u\r\n", r->id, value);
    else if (value % 3 == 1)
        snprintf(text, sizeof(text), "SET k%u %u XX\r\n", r->id, value);
    else
        snprintf(text, sizeof(text),
                 "EVAL \"redis.call('SET', KEYS[1], ARGV[1]) for i = 1, ARGV[2] do end\" 1 k%u %u "
                 "%u\r\n",
                 r->id, value, value % 100 == 2 ? 100000u : 100u);
    test_push(r->writer, text);
    r->writes = true;
}

/* Returns false if there is no reply yet. *value is the last number in it. */
static bool reply_take(struct test_client *c, unsigned *value)
{
    size_t len;
    char *text = test_stream_take(c->stream, &len);
    const char *bulk = strrchr(text, '$');
    *value = bulk ? (unsigned)strtoul(strchr(bulk, '\n') + 1, NULL, 10) : 0;
    free(text);
    return len > 0;
}

static void reply_check(struct racer *r, const char *kind, unsigned writer, unsigned value)
{
    unsigned known = atomic_load(&acknowledged[writer]);
    if (value > known && r->early++ < 10)
        print_error("%s shows k%u = %u, but only %u is acknowledged\n", kind, writer, value, known);
}

static void race_step(struct racer *r, unsigned peer)
{
    char text[32];
    unsigned value;
    if (!r->writes)
        write_send(r);
    if (!r->reading) {
        snprintf(text, sizeof(text), r->reads % 2 ? "GET k%u\r\n" : "MGET k%u\r\n", peer);
        test_push(r->reader, text);
        r->reading = true;
    }
    test_lcore_run(r->node, r->id);
    if (reply_take(r->writer, &value)) {
        reply_check(r, "A write", r->id, r->written);
        r->writes = false;
    }
    if (reply_take(r->reader, &value)) {
        reply_check(r, r->reads % 2 ? "GET" : "MGET", peer, value);
        r->reading = false;
        r->reads++;
    }
}

static void race(void *arg)
{
    struct racer *r = arg;
    while (r->id == 0 && atomic_load(&racing) > 0) {
        test_lcore_run(r->node, 0);
        replicate(r->node);
    }
    if (r->id == 0)
        return;
    while (r->written < WRITES || r->writes)
        race_step(r, LCORES - r->id);
    atomic_fetch_sub(&racing, 1);
}

static void test_no_reply_precedes_its_acknowledgement(void **state)
{
    char *text;
    struct test_node *node = test_node_new(LCORES);
    struct cluster_view *view = cluster_view_alloc(2, 0, 0, &text);
    struct racer racers[LCORES];
    view->ok = view->primary = true;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        view->slots[slot] = CLUSTER_VIEW_SELF;
    shared = (struct cluster_shared){
        .view = view, .lease_until_us = UINT64_MAX, .sync_lease_until_us = UINT64_MAX};
    test_node_shared(node)->cluster = &shared;
    stream = test_log_new(node);
    for (unsigned i = 0; i < LCORES; i++)
        racers[i] = (struct racer){node, test_connect(node, i), test_connect(node, i), .id = i};
    TEST_SAYS(racers[0].writer, "SET k1 0\r\nSET k2 0\r\n", "+OK\r\n+OK\r\n");
    view->sync = (struct sync_policy){
        .holds = true, .tenure = 1, .replica_count = 1, .replicas = {INCARNATION}};
    test_race(node, LCORES, race, racers, sizeof(racers[0]));
    for (unsigned i = 1; i < LCORES; i++) {
        assert_int_equal(racers[i].early, 0);
        assert_true(racers[i].reads > 0);
        assert_int_equal(atomic_load(&acknowledged[i]), WRITES);
    }
    test_log_free(stream);
    test_node_free(node);
    free(view);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_reply_precedes_its_acknowledgement),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
