#include <pthread.h>
#include "test_users.h"
#include "users_change.h"

#define START_US UINT64_C(5000000)
#define THREADS 4
#define ROUNDS 5000

static struct quota *quota_of(uint64_t requests, uint64_t connections)
{
    struct quota_limits limits = {{[QUOTA_REQUESTS] = requests, [QUOTA_CONNECTIONS] = connections}};
    return quota_for(&limits, NULL);
}

/* Greedy lcores share the rate equally, and write the clock about once per QUOTA_CREDIT_US. */
static void rate_check(uint64_t rate, unsigned lcores)
{
    enum { RUN_US = 2000000 };
    struct quota *quota = quota_of(rate, 0);
    struct quota_credit credits[64];
    uint64_t writes = 0, due = rate * (RUN_US + QUOTA_BURST_US) / 1000000;
    for (unsigned i = 0; i < lcores; i++)
        credits[i] = quota_credit_open(quota, QUOTA_REQUESTS);
    for (uint64_t now_us = START_US; now_us <= START_US + RUN_US; now_us += 500) {
        for (unsigned i = 0; i < lcores; i++) {
            while (credits[i].ready_us <= now_us) {
                uint64_t before = quota->spent_until_ns[QUOTA_REQUESTS];
                quota_credit_spend(&credits[i], 1, now_us);
                writes += before != quota->spent_until_ns[QUOTA_REQUESTS];
            }
        }
    }
    for (unsigned i = 0; i < lcores; i++) {
        assert_true(credits[i].used >= due / lcores * 9 / 10);
        quota_credit_close(&credits[i]);
    }
    assert_in_range(quota->usage->used[QUOTA_REQUESTS], due - due / 100, due + lcores + 1);
    assert_true(writes <= (RUN_US + QUOTA_BURST_US) / QUOTA_CREDIT_US + lcores);
    quota_put(quota);
}

static void test_rates(void **state)
{
    static const uint64_t rates[] = {1, 70, 999, 1000, 123456};
    for (size_t i = 0; i < count_of(rates); i++) {
        for (unsigned lcores = 1; lcores <= 64; lcores *= 4)
            rate_check(rates[i], lcores);
    }
}

static void test_a_wait_ends_within_a_day(void **state)
{
    struct quota *quota = quota_of(1, 0);
    struct quota_credit credit = quota_credit_open(quota, QUOTA_REQUESTS);
    for (int i = 0; i < 3; i++)
        quota_credit_spend(&credit, UINT64_C(1) << 50, START_US);
    assert_int_equal(credit.ready_us, START_US + UINT64_C(86400000000));
    quota_put(quota);
}

static _Atomic(unsigned) connected, admitted;

static void *short_connections(void *quota)
{
    for (int i = 0; i < ROUNDS; i++) {
        struct quota_credit credit = quota_credit_open(quota_get(quota), QUOTA_REQUESTS);
        quota_credit_spend(&credit, 1, START_US);
        quota_credit_close(&credit);
        quota_put(quota);
        if (!quota_connect(quota, true))
            continue;
        CHECK(++connected <= 2);
        admitted++;
        connected--;
        quota_disconnect(quota);
    }
    return NULL;
}

static void test_threads_lose_no_update(void **state)
{
    struct quota *quota = quota_of(1000000, 2);
    pthread_t threads[THREADS];
    for (int i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, short_connections, quota), 0);
    for (int i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    assert_int_equal(quota_credit_open(quota, QUOTA_REQUESTS).ready_us,
                     START_US - QUOTA_BURST_US + THREADS * ROUNDS);
    assert_int_equal(quota->usage->used[QUOTA_REQUESTS], THREADS * ROUNDS);
    assert_int_equal(quota->usage->used[QUOTA_CONNECTIONS], 0);
    assert_int_equal(quota->usage->hits[QUOTA_CONNECTIONS] + admitted, THREADS * ROUNDS);
    quota_put(quota);
}

/* Returns the user's new rules, or NULL if the rule is rejected. */
static const struct rules *change(const char *rule)
{
    char err[USERS_ERROR_SIZE];
    struct slice name = slice_str("app"), word = slice_str(rule);
    return users_change(name, &word, 1, false, err) ? users_find(users_get(), name)->rules : NULL;
}

static void test_rules(void **state)
{
    static const char *const invalid[] = {"max-",
                                          "max-connections",
                                          "max-connections=",
                                          "max-connections=-1",
                                          "max-connections=1kb",
                                          "max-keys=1",
                                          "(max-connections=1)",
                                          "max-bytes-per-second=1025gb",
                                          "max-requests-per-second=1.5"};
    for (size_t i = 0; i < count_of(invalid); i++)
        assert_null(change(invalid[i]));
    struct quota *first = quota_get(change("MAX-Connections=3")->quota);
    assert_ptr_equal(change("on")->quota, first);
    const struct rules *rules = change("max-bytes-per-second=2kb");
    assert_string_equal(rules->text,
                        "on sanitize-payload max-bytes-per-second=2048 max-connections=3 "
                        "resetchannels -@all");
    assert_ptr_not_equal(rules->quota, first);
    assert_ptr_equal(rules->quota->usage, first->usage);
    quota_put(first);
    assert_string_equal(change("resetlimits")->text, "on sanitize-payload resetchannels -@all");
    assert_non_null(change("max-requests-per-second=1")->quota);
    assert_null(change("max-requests-per-second=0")->quota);
    assert_non_null(change("max-connections=1")->quota);
    assert_null(change("reset")->quota);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rates),
        cmocka_unit_test(test_a_wait_ends_within_a_day),
        cmocka_unit_test(test_threads_lose_no_update),
        cmocka_unit_test(test_rules),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
