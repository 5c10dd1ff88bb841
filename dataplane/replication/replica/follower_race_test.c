/* A replica with a thread for each of four lcores applies a stream that writes its keys in turn.
 * The value of a key therefore tells a range of positions in the stream, and each observer checks
 * that what it sees is one prefix:
 *
 *   clients on three lcores   the positions of their reads never go back, and those of one command
 *                             agree and do not lie inside a transaction
 *   write barriers            all keys are exactly at the log's end; snapshots and promotions use
 *                             these barriers
 *   a reader of the log       gets the stream's bytes, as a chained replica does
 *   the link                  is lost or ended at random, and continues at the exact offset */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <sched.h>
#include "barrier.h"
#include "metrics.h"
#include "test_race.h"
#include "test_size.h"
#include "testing/test_primary.h"

#define LCORES 4
#define KEYS 120u
#define ROUNDS ((unsigned)test_size(600, 20000))
#define GROUP 4u /* the first three keys of a group change atomically */

static struct test_primary primary, *const p = &primary;
static size_t *ends; /* by position: the stream's length after so many writes */
static _Atomic(bool) over;

struct racer {
    unsigned lcore;
    struct rng rng;
    struct test_client *client;
    uint64_t least; /* position that the client has seen */
    unsigned reads;
    bool in_barrier;
    struct chain_reader log;
    size_t log_read;
};

/* ---- the stream ---- */

static void group_say(unsigned first, unsigned round)
{
    if (first % (2 * GROUP) == 0) {
        primary_say(p, "MSET k%u %u k%u %u k%u %u", first, round, first + 1, round, first + 2,
                    round);
    } else {
        primary_say(p, "MULTI");
        primary_say(p, "SET k%u %u", first, round);
        primary_say(p, "INCR k%u", first + 1);
        primary_say(p, "SET k%u %u", first + 2, round);
        primary_say(p, "EXEC");
    }
    size_t *end = &ends[(round - 1) * KEYS + first];
    end[3] = p->len;
    primary_say(p, "INCR k%u", first + 3);
    end[4] = p->len;
}

static void stream_make(void)
{
    char members[1500] = "";
    for (size_t i = 0, len = 0; i < 150; i++)
        len += (size_t)sprintf(members + len, " %zu", i);
    ends = calloc((size_t)ROUNDS * KEYS + 1, sizeof(*ends));
    for (unsigned round = 1; round <= ROUNDS; round++) {
        if (round % 8 == 0) /* it runs in time slices */
            primary_say(p, "SADD {k%u}set%s", round % KEYS, members);
        if (round % 50 == 0) /* it ends a batch */
            primary_say(p, "SUNIONSTORE union {k8}set {k16}set");
        for (unsigned first = 0; first < KEYS; first += GROUP)
            group_say(first, round);
    }
}

static uint64_t value_at(uint64_t position, unsigned key)
{
    return position / KEYS + (key < position % KEYS);
}

/* Checks all keys against an offset, while nothing writes. */
static void state_check(struct worker *w, uint64_t offset)
{
    uint64_t position = 0;
    for (uint64_t i = 1; i <= (uint64_t)ROUNDS * KEYS && ends[i] <= offset; i++)
        position = ends[i] != 0 ? i : position;
    for (unsigned k = 0; k < KEYS; k++) {
        char name[16], text[24] = "0";
        struct slice value;
        snprintf(name, sizeof(name), "k%u", k);
        const struct key key = key_of(slice_str(name));
        const struct entry *e = ks_get(w->ks, &key, 0);
        if (e && entry_string_inside(e, &value))
            snprintf(text, sizeof(text), "%.*s", (int)value.len, (const char *)value.data);
        CHECK(strtoull(text, NULL, 10) == value_at(position, k));
    }
}

/* A thread that waits for the others must not spin: there may be fewer CPUs than lcores. */
static void lcore_step(const struct racer *r)
{
    if (test_lcore_run(p->node, r->lcore))
        sched_yield();
}

/* ---- clients ---- */

/* Consumes the next bulk string or null, and narrows the range of positions [*from, *to). */
static void value_take(const char **reply, unsigned key, uint64_t *from, uint64_t *to)
{
    const char *bulk = strchr(*reply, '$');
    CHECK(bulk);
    uint64_t value = bulk[1] == '-' ? 0 : strtoull(strchr(bulk, '\n'), NULL, 10);
    unsigned last = key % GROUP == 3 ? key : key / GROUP * GROUP + 2;
    uint64_t next = value * KEYS + last + 1; /* the position after the key's next write */
    if (value > 0 && next - KEYS > *from)
        *from = next - KEYS;
    *to = next < *to ? next : *to;
    *reply = bulk + 1;
}

/* A claim may make the link apply serially, so the observers take none before some batches have
 * run. */
static bool may_claim(void)
{
    return metric_sum(METRIC_apply_batches) >= 3;
}

static void client_read(struct racer *r)
{
    enum { PIPELINE, MGET, TRANSACTION, SCRIPT, LONG_MGET, KINDS };
    static const char *const forms[KINDS][2] = {
        [PIPELINE] = {"", ""},
        [MGET] = {"MGET", "\r\n"},
        [TRANSACTION] = {"MULTI\r\n", "EXEC\r\n"},
        [SCRIPT] = {"EVAL_RO \"return redis.call('mget',unpack(ARGV))\" 0", "\r\n"},
        [LONG_MGET] = {"MGET", "\r\n"},
    };
    unsigned choice = (unsigned)(rng_next(&r->rng) % 24), keys[600];
    unsigned kind = choice < KINDS && may_claim() ? choice : choice % 2;
    unsigned count = kind == LONG_MGET ? 600 : 12;
    char request[8000];
    size_t len = (size_t)sprintf(request, "%s", forms[kind][0]);
    for (unsigned i = 0; i < count; i++) {
        keys[i] = (unsigned)(rng_next(&r->rng) % KEYS);
        bool gets = kind == PIPELINE || kind == TRANSACTION;
        len += (size_t)sprintf(request + len, gets ? "GET k%u\r\n" : " k%u", keys[i]);
    }
    strcpy(request + len, forms[kind][1]);
    test_push(r->client, request);
    const struct session *s = r->client->stream->stream.user;
    do
        lcore_step(r);
    while (s->flags & (SESSION_READABLE | SESSION_PARKED));
    char *replies = test_await(r->client);
    const char *at = replies;
    uint64_t to = UINT64_MAX;
    for (unsigned i = 0; i < count; i++) {
        to = kind == PIPELINE ? UINT64_MAX : to;
        value_take(&at, keys[i], &r->least, &to);
        CHECK(r->least < to);
    }
    free(replies);
    r->reads++;
}

static void barrier_check(void *arg, uint64_t log_end)
{
    struct racer *r = arg;
    state_check(test_worker(p->node, r->lcore), log_end);
    r->in_barrier = false;
}

static void log_follow(struct racer *r)
{
    struct slice bytes;
    while ((bytes = chain_reader_peek(&r->log)).len > 0) {
        CHECK(r->log_read + bytes.len <= p->len);
        CHECK(memcmp(bytes.data, p->bytes + r->log_read, bytes.len) == 0);
        r->log_read += bytes.len;
        chain_reader_skip(&r->log, bytes.len);
    }
}

static void reader_run(struct racer *r)
{
    while (!atomic_load(&over) || r->in_barrier) {
        client_read(r);
        if (r->lcore == 0)
            log_follow(r);
        if (r->lcore == 1 && !r->in_barrier && r->reads % 8 == 0 && may_claim() &&
            !atomic_load(&over)) {
            r->in_barrier = true;
            write_barrier(test_worker(p->node, r->lcore), barrier_check, r);
        }
    }
}

/* ---- the link ---- */

static void link_interrupt(struct racer *r)
{
    if (rng_next(&r->rng) % 2)
        test_stream_reset(p->tcp);
    primary_ask_end(p);
    while (!p->released) {
        lcore_step(r);
        primary_poll(p);
    }
    CHECK(!p->link.lost && p->link.applied == primary_applied(p));
    r->in_barrier = true; /* as for a promotion; it also keeps the clients' claims away */
    write_barrier(p->worker, barrier_check, r);
    while (r->in_barrier)
        lcore_step(r);
    primary_connect(p);
}

static void link_run(struct racer *r)
{
    uint64_t batches = metric_sum(METRIC_apply_batches);
    while (primary_applied(p) < p->len) {
        if (p->sent < primary_applied(p) + 200000)
            primary_send(p, rng_next(&r->rng) % 100000);
        lcore_step(r);
        if (metric_sum(METRIC_apply_batches) >= batches + 3) { /* one has just started */
            link_interrupt(r);
            batches = metric_sum(METRIC_apply_batches);
        }
    }
    atomic_store(&over, true);
}

static void racer_run(void *arg)
{
    struct racer *r = arg;
    if (r->lcore == LCORES - 1)
        link_run(r);
    else
        reader_run(r);
}

static void test_every_observer_sees_a_prefix(void **state)
{
    struct racer racers[LCORES];
    primary_init(p, LCORES);
    stream_make();
    for (unsigned i = 0; i < LCORES; i++) {
        racers[i] = (struct racer){.lcore = i, .client = test_connect(p->node, i)};
        rng_seed(&racers[i].rng, 1 + i);
    }
    assert_true(repl_log_open(test_node_shared(p->node)->repl_log, &racers[0].log, 0));
    test_race(p->node, LCORES, racer_run, racers, sizeof(racers[0]));
    log_follow(&racers[0]);
    assert_int_equal(racers[0].log_read, p->len);
    chain_reader_close(&racers[0].log);
    state_check(p->worker, p->len);
    assert_true(may_claim());
    primary_fini(p);
    free(ends);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_every_observer_sees_a_prefix)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
