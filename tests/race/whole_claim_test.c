/* A read under a claim of the whole keyspace must wait for a write that locked its slot before the
 * claim was granted. Otherwise the reader keeps an entry that the write retires, and uses it after
 * a yield has ended its grace period. Also runs under ThreadSanitizer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>
#include <pthread.h>
#include <semaphore.h>
#include "check.h"
#include "disturb.h"
#include "qsbr.h"
#include "test_node.h"

#define KEYS 600         /* more than a claim names one by one */
#define WRITE_US 100000u /* long enough for a reader that does not wait to finish first */

struct slow_write {
    struct ks *ks;
    sem_t locked;
};

/* SET k new, by an lcore that loses its CPU after it has taken the lock. */
static void *slow_write_main(void *arg)
{
    struct slow_write *w = arg;
    struct key key = key_of(slice_str("k"));
    qsbr_register();
    bool claimed = ks_lock(w->ks, key.slot);
    CHECK(!claimed);
    sem_post(&w->locked);
    disturb_sleep_us(WRITE_US);
    struct entry *e = ks_entry_string(w->ks, &key, slice_str("new"), EXPIRY_NONE);
    CHECK(e);
    ks_put(w->ks, &key, e);
    ks_unlock(w->ks, key.slot);
    qsbr_unregister();
    return NULL;
}

/* Runs only the client's lcore. */
static void execute(struct test_client *c, const char *request)
{
    test_stream_push(c->stream, request, strlen(request));
    do {
        test_lcore_run(c->node, c->lcore);
    } while (test_is_waiting(c));
}

static const char *ask(struct test_client *c, const char *request)
{
    execute(c, request);
    return test_replies(c, NULL);
}

/* The request must get the same reply during the write as after it, and another one before. */
static void expect_waits(const char *request)
{
    static char before[16 * KEYS], during[16 * KEYS];
    struct test_node *n = test_node_new(2);
    struct test_client *c = test_connect(n, 0);
    struct slow_write write = {.ks = test_worker(n, 1)->ks};
    pthread_t writer;
    test_node_config(n, "enable-debug-command", "yes");
    assert_string_equal(ask(c, "SET k old\r\n"), "+OK\r\n");
    snprintf(before, sizeof(before), "%s", ask(c, request));

    sem_init(&write.locked, 0, 0);
    assert_int_equal(pthread_create(&writer, NULL, slow_write_main, &write), 0);
    while (sem_wait(&write.locked) != 0) {
    }
    execute(c, request);
    pthread_join(writer, NULL);
    sem_destroy(&write.locked);
    snprintf(during, sizeof(during), "%s", test_replies(c, NULL));

    assert_string_not_equal(during, before);
    assert_string_equal(during, ask(c, request));
    test_node_free(n);
}

static void test_mget_of_many_keys(void **state)
{
    char request[2 * KEYS + 8] = "MGET";
    for (unsigned i = 0; i < KEYS; i++)
        strcat(request, " k");
    expect_waits(strcat(request, "\r\n"));
}

static void test_debug_digest(void **state)
{
    expect_waits("DEBUG DIGEST\r\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_mget_of_many_keys),
        cmocka_unit_test(test_debug_digest),
    };
    return cmocka_run_group_tests_name("whole_claim", tests, NULL, NULL);
}
