/* FLUSHALL and FLUSHDB concurrent with writes. A write that precedes the flush in the keyspace must
 * precede it in the replication log, so a node that replays the log has the same keys after each
 * round. Also runs under ThreadSanitizer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>
#include <pthread.h>
#include "disturb.h"
#include "qsbr.h"
#include "rng.h"
#include "test_log.h"

#define LCORES 2
#define WRITES 24

static unsigned rounds = 300; /* argv[1] */

struct writer {
    pthread_t thread;
    struct test_node *node;
    struct test_client *client;
    const char *flush; /* sent in the middle of the writes, or NULL */
    unsigned lcore, round;
    struct rng rng;
    struct disturb disturb;
    pthread_barrier_t *start;
    atomic_uint *finished;
};

/* No key is written twice, so a lost or surviving write changes the digest. */
static void burst_push(const struct writer *r)
{
    char text[128];
    for (unsigned i = 0; i < WRITES; i++) {
        unsigned number = (r->round * LCORES + r->lcore) * WRITES + i;
        int len = snprintf(text, sizeof(text), "MSET a%u 1 b%u 1 c%u 1 d%u 1\r\n%s", number, number,
                           number, number, i == WRITES / 2 && r->flush ? r->flush : "");
        test_stream_push(r->client->stream, text, (size_t)len);
    }
}

static void *writer_main(void *arg)
{
    struct writer *r = arg;
    size_t len;
    qsbr_register();
    disturb_pin(r->lcore);
    burst_push(r);
    qsbr_offline();
    pthread_barrier_wait(r->start);
    qsbr_online();
    disturb_begin(&r->disturb);
    disturb_soon(&r->disturb, &r->rng, 60);
    do {
        test_lcore_run(r->node, r->lcore);
    } while (test_is_waiting(r->client));
    disturb_end(&r->disturb);
    atomic_fetch_add(r->finished, 1);
    while (atomic_load(r->finished) < LCORES)
        test_lcore_run(r->node, r->lcore);
    free(test_stream_take(r->client->stream, &len));
    qsbr_unregister();
    return NULL;
}

static void write_concurrently(struct writer *writers)
{
    atomic_uint finished = 0;
    pthread_barrier_t start;
    pthread_barrier_init(&start, NULL, LCORES);
    qsbr_offline();
    for (unsigned i = 0; i < LCORES; i++) {
        writers[i].start = &start;
        writers[i].finished = &finished;
        assert_int_equal(pthread_create(&writers[i].thread, NULL, writer_main, &writers[i]), 0);
    }
    for (unsigned i = 0; i < LCORES; i++)
        pthread_join(writers[i].thread, NULL);
    qsbr_online();
    pthread_barrier_destroy(&start);
}

static void digest_take(struct test_client *c, char digest[64])
{
    TEST_SEND(c, "DEBUG DIGEST\r\n");
    snprintf(digest, 64, "%s", test_replies(c, NULL));
}

/* A round's replication stream, and the keyspace digest after it. */
struct round_log {
    uint8_t *bytes;
    size_t len;
    char digest[64];
};

static void race(const char *flush, struct round_log *logs)
{
    struct test_node *n = test_node_new(LCORES);
    struct test_client *admin = test_connect(n, 0);
    struct test_log *log = test_log_new(n);
    struct writer writers[LCORES];
    for (unsigned i = 0; i < LCORES; i++) {
        writers[i] = (struct writer){.node = n, .lcore = i, .client = test_connect(n, i)};
        rng_seed(&writers[i].rng, 5 + i);
        rng_seed(&writers[i].disturb.rng, 7 + i);
        writers[i].disturb.ks = test_worker(n, i)->ks;
    }
    writers[0].flush = flush;
    test_node_config(n, "enable-debug-command", "yes");
    for (unsigned round = 0; round < rounds; round++) {
        for (unsigned i = 0; i < LCORES; i++)
            writers[i].round = round;
        write_concurrently(writers);
        test_node_run(n);
        digest_take(admin, logs[round].digest);
        struct slice bytes = test_log_bytes(log);
        logs[round].bytes = malloc(bytes.len);
        assert_non_null(logs[round].bytes);
        memcpy(logs[round].bytes, bytes.data, bytes.len);
        logs[round].len = bytes.len;
    }
    test_log_free(log);
    test_node_free(n);
}

static void run_rounds(const char *flush)
{
    struct round_log *logs = calloc(rounds, sizeof(*logs));
    assert_non_null(logs);
    race(flush, logs);
    struct test_node *n = test_node_new(1);
    struct test_client *c = test_connect(n, 0);
    test_node_config(n, "enable-debug-command", "yes");
    unsigned different = 0;
    for (unsigned round = 0; round < rounds; round++) {
        char digest[64];
        test_send_pieces(c, logs[round].bytes, logs[round].len, 16384);
        test_replies(c, NULL);
        digest_take(c, digest);
        different += strcmp(digest, logs[round].digest) != 0;
        free(logs[round].bytes);
    }
    test_node_free(n);
    free(logs);
    assert_int_equal(different, 0);
}

static void test_flushall(void **state)
{
    run_rounds("FLUSHALL\r\n");
}

static void test_flushdb(void **state)
{
    run_rounds("FLUSHDB\r\n");
}

int main(int argc, char **argv)
{
    if (argc > 1)
        rounds = (unsigned)atoi(argv[1]);
    disturb_init();
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_flushall),
        cmocka_unit_test(test_flushdb),
    };
    return cmocka_run_group_tests_name("flush", tests, NULL, NULL);
}
