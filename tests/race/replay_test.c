/* Lcores change the same keys at once: what the replication log says, one command after the other,
 * gives another node the same data; and so does a snapshot of some moment with what the log says
 * behind it. Keys expire meanwhile, by the real clock. For the thread sanitizer too. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>
#include <pthread.h>
#include "clock.h"
#include "disturb.h"
#include "qsbr.h"
#include "rng.h"
#include "snapshot.h"
#include "test_load.h"
#include "test_log.h"
#include "test_size.h"

#define LCORES_MOST 16
#define BURST 8

static unsigned bursts; /* of each lcore; argv[1] */
static unsigned lcores; /* argv[2] */

static atomic_bool is_cut;

/* Taken by the first lcore on the way. */
struct picture {
    struct snapshot *snapshot;
    struct chain_reader reader;
    uint64_t log_end;
    bool complete;
};

struct racer {
    struct picture *picture; /* NULL: takes none */
    pthread_t thread;
    struct test_node *node;
    unsigned lcore;
    struct rng rng;
    struct disturb disturb;
    struct test_client *client, *waiter;
    atomic_uint *finished;
};

/* %d: a number; the keys are few. Those of the first rows are never overwritten, so that an order
 * that was wrong once shows in the end: every other command is one of them. */
#define LASTING 8
static const char *const commands[] = {
    "APPEND order0 %d%d\r\n",
    "APPEND order%d %d\r\n",
    "MULTI\r\nAPPEND order%d %d\r\nAPPEND order0 x\r\nEXEC\r\n",
    "RPUSH lasting%d %d\r\n",
    "SET t%d 10%d PX 1 NX\r\n",
    "BITOP XOR sum%1$d sum%1$d t%2$d\r\n",
    "EVAL \"redis.call('BITOP', 'XOR', KEYS[1], KEYS[1], KEYS[2]) redis.call('PTTL', KEYS[2]) "
    "return redis.call('EXISTS', KEYS[2])\" 2 sum%d t%d\r\n",
    "EVAL \"return redis.call('GET', 'undeclared')\" 0\r\n",
    "APPEND t%d %d\r\nPEXPIRE t0 1\r\n",
    "SET s%d %d\r\n",
    "SET s%d %d NX\r\n",
    "INCRBY n%d %d\r\n",
    "APPEND s%d %d\r\n",
    "SETRANGE s%d %d x\r\n",
    "GETDEL s%d\r\n",
    "RPUSH l%d %d b c d\r\n",
    "LPUSH l%d %d\r\n",
    "LPOP l%d %d\r\n",
    "RPOPLPUSH l0 l%d\r\n",
    "LTRIM l%d 0 %d\r\n",
    "SORT l%d ALPHA STORE l1\r\n",
    "SADD e%d %d x y z\r\n",
    "SREM e%d %d\r\n",
    "SPOP e%d %d\r\n",
    "XADD x%d MAXLEN ~ %d * a b\r\n",
    "SMOVE e0 e%d %d\r\n",
    "SUNIONSTORE e%d e0 e1\r\n",
    "HINCRBY h%d %d 3\r\n",
    "HSET h%d f %d g h\r\n",
    "ZADD z%d %d m\r\n",
    "ZINCRBY z%d %d n\r\n",
    "ZUNIONSTORE z%d 2 z0 e1\r\n",
    "RENAME s0 s%d\r\n",
    "RENAMENX l%d l2\r\n",
    "COPY s%d s3 REPLACE\r\n",
    "DEL s%d e%d n2\r\n",
    "MSET s0 %d s%d y n1 7\r\n",
    "MSETNX s0 %d s%d y\r\n",
    "PEXPIRE s%d %d\r\n",
    "BITOP XOR s%d s0 s1\r\n",
    "PFADD p%d %d\r\n",
    "MULTI\r\nINCR n%d\r\nRPUSH l%d a\r\nDEL e1\r\nEXEC\r\n",
    "MULTI\r\nSET s%d %d\r\nGET s1\r\nEXEC\r\n",
    "RPUSH q %d%d\r\n",
};

static void burst_push(struct racer *r)
{
    char text[256];
    for (unsigned i = 0; i < BURST; i++) {
        uint64_t kind = rng_below(&r->rng, rng_below(&r->rng, 2) ? LASTING : count_of(commands));
        int a = (int)rng_below(&r->rng, 4), b = (int)rng_below(&r->rng, 4);
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
        int len = snprintf(text, sizeof(text), commands[kind], a, b);
#pragma GCC diagnostic pop
        test_stream_push(r->client->stream, text, (size_t)len);
    }
}

static void on_cut(void *arg, uint64_t log_end)
{
    struct picture *p = arg;
    p->log_end = log_end;
    atomic_store(&is_cut, true);
    CHECK(chain_reader_open(&p->reader, snapshot_bytes(p->snapshot), 0));
}

static void on_end(void *arg, bool ok)
{
    ((struct picture *)arg)->complete = ok;
}

static void picture_take(struct racer *r)
{
    const struct snapshot_options options = {.on_cut = on_cut, .on_end = on_end, .arg = r->picture};
    r->picture->snapshot = snapshot_start(test_worker(r->node, r->lcore), &options);
    CHECK(r->picture->snapshot);
}

static void racer_step(struct racer *r)
{
    struct worker *w = test_worker(r->node, r->lcore);
    w->ks->now_ms = w->now_ms = clock_wall_refresh_ms();
    w->ks->follows_clock = true;
    test_lcore_run(r->node, r->lcore);
}

static void *racer_main(void *arg)
{
    struct racer *r = arg;
    static const char waits[] = "BLMOVE q l1 LEFT RIGHT 0\r\n";
    qsbr_register();
    disturb_pin(r->lcore);
    disturb_begin(&r->disturb);
    for (unsigned i = 0; i < bursts; i++) {
        /* While one lcore is descheduled, the others could otherwise finish before the cut. */
        while (i == bursts * 2 / 3 && !atomic_load(&is_cut))
            racer_step(r);
        burst_push(r);
        if (r->picture && i == bursts / 3)
            picture_take(r);
        disturb_soon(&r->disturb, &r->rng, 30);
        if (!test_is_waiting(r->waiter))
            test_stream_push(r->waiter->stream, waits, sizeof(waits) - 1);
        do {
            racer_step(r);
        } while (test_is_waiting(r->client));
        size_t len;
        free(test_stream_take(r->client->stream, &len));
        free(test_stream_take(r->waiter->stream, &len));
    }
    disturb_end(&r->disturb);
    atomic_fetch_add(r->finished, 1);
    while (atomic_load(r->finished) < lcores)
        racer_step(r);
    qsbr_unregister();
    return NULL;
}

/* At a time when every TTL has passed. */
static void digest_take(struct test_client *c, char digest[64])
{
    test_worker(c->node, 0)->ks->follows_clock = false;
    test_node_clock_set(c->node, INT64_C(1) << 42);
    test_node_config(c->node, "enable-debug-command", "yes");
    TEST_SEND(c, "DEBUG DIGEST\r\n");
    snprintf(digest, 64, "%s", test_replies(c, NULL));
}

static void race(struct test_node *n, struct picture *picture)
{
    struct racer racers[LCORES_MOST];
    atomic_uint finished = 0;
    for (unsigned i = 0; i < lcores; i++) {
        racers[i] = (struct racer){.node = n, .lcore = i, .finished = &finished};
        rng_seed(&racers[i].rng, 77 + i);
        rng_seed(&racers[i].disturb.rng, 99 + i);
        racers[i].disturb.ks = test_worker(n, i)->ks;
        racers[i].client = test_connect(n, i);
        racers[i].waiter = test_connect(n, i);
    }
    racers[0].picture = picture;
    for (unsigned i = 0; i < lcores; i++)
        assert_int_equal(pthread_create(&racers[i].thread, NULL, racer_main, &racers[i]), 0);
    for (unsigned i = 0; i < lcores; i++)
        pthread_join(racers[i].thread, NULL);
    test_node_run(n);
}

static uint8_t *copy(struct slice bytes)
{
    uint8_t *kept = malloc(bytes.len);
    assert_non_null(kept);
    memcpy(kept, bytes.data, bytes.len);
    return kept;
}

static void picture_load(struct picture *p, struct ks *ks)
{
    struct test_load t = {.ks = ks};
    struct rdb_load_options options = {.ks = ks, .limits = test_limits, .keep_expired = true};
    struct outbuf out;
    outbuf_init(&out);
    chain_reader_queue(&p->reader, &out, SIZE_MAX);
    size_t len = out.len;
    uint8_t *bytes = malloc(len);
    assert_non_null(bytes);
    assert_int_equal(outbuf_take(&out, bytes, len), len);
    rdb_load_init(&t.load, &options);
    assert_int_equal(test_load_bytes(&t, slice_from(bytes, len), 1 << 20), RDB_LOAD_DONE);
    assert_true(t.load.info.keys > 0);
    rdb_load_fini(&t.load);
    free(bytes);
}

/* Of a node that has the picture, if any, and is sent the log. */
static void expect_digest(const char *raced, struct picture *p, struct slice log)
{
    char replayed[64];
    struct test_node *n = test_node_new(1);
    struct test_client *c = test_connect(n, 0);
    if (p)
        picture_load(p, test_worker(n, 0)->ks);
    /* The new node's clock is far behind, so only the log deletes keys. */
    test_send_pieces(c, log.data, log.len, 16384);
    test_replies(c, NULL);
    digest_take(c, replayed);
    test_node_free(n);
    assert_string_equal(replayed, raced);
}

static void test_replayed(void **state)
{
    char raced[64];
    struct picture picture = {0};
    struct test_node *n = test_node_new(lcores);
    struct test_log *log = test_log_new(n);
    disturb_init();
    race(n, &picture);
    digest_take(test_connect(n, 0), raced);
    struct slice bytes = test_log_bytes(log);
    uint8_t *kept = copy(bytes);
    test_log_free(log);
    test_node_free(n);
    assert_true(picture.complete);
    assert_true(picture.log_end > 10 * bursts && bytes.len - picture.log_end > 10 * bursts);
    expect_digest(raced, NULL, slice_from(kept, bytes.len));
    expect_digest(raced, &picture, slice_from(kept + picture.log_end, bytes.len - picture.log_end));
    chain_reader_close(&picture.reader);
    free(kept);
}

int main(int argc, char **argv)
{
    bursts = argc > 1 ? (unsigned)atoi(argv[1]) : test_size(600, 1500);
    lcores = argc > 2 ? (unsigned)atoi(argv[2]) : 3;
    CHECK(lcores <= LCORES_MOST);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replayed),
    };
    return cmocka_run_group_tests_name("replay", tests, NULL, NULL);
}
