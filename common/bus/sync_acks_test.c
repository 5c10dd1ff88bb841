#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include "sync_acks.h"

static uint64_t offset_of(const struct sync_acks *t, uint64_t tenure, uint64_t incarnation)
{
    uint64_t offset = UINT64_MAX;
    (void)sync_acks_get(t, tenure, incarnation, &offset);
    return offset;
}

static void test_tenures_and_epochs(void **state)
{
    static struct sync_acks t;
    struct sync_policy policy = {.tenure = 1, .replica_count = 2, .replicas = {5, 6}};
    uint64_t offset;
    sync_acks_put(&t, &policy, (struct sync_ack){5, 100, 1});
    assert_int_equal(sync_acks_commit(&t, &policy, 1, &offset), SYNC_COMMIT_NONE);
    sync_acks_put(&t, &policy, (struct sync_ack){6, 200, 1});
    sync_acks_put(&t, &policy, (struct sync_ack){5, 50, 1});
    assert_int_equal(sync_acks_commit(&t, &policy, 1, &offset), SYNC_COMMIT_KNOWN);
    assert_int_equal(offset, 100);
    assert_int_equal(sync_acks_commit(&t, &policy, 2, &offset), SYNC_COMMIT_NONE);

    policy.tenure = 2;
    assert_int_equal(sync_acks_commit(&t, &policy, 1, &offset), SYNC_COMMIT_NONE);
    sync_acks_put(&t, &policy, (struct sync_ack){5, 50, 1});
    assert_int_equal(offset_of(&t, 2, 5), 50);
    assert_int_equal(offset_of(&t, 1, 5), UINT64_MAX);

    sync_acks_follow_log(&t, 2);
    sync_acks_put(&t, &policy, (struct sync_ack){5, 60, 1});
    assert_int_equal(offset_of(&t, 2, 5), UINT64_MAX);
}

static void test_full_table_keeps_the_members(void **state)
{
    static struct sync_acks t;
    const struct sync_policy policy = {.tenure = 1, .replica_count = 1, .replicas = {1}};
    for (uint64_t incarnation = 1; incarnation <= 3 * SYNC_ACKS_MAX; incarnation++)
        sync_acks_put(&t, &policy, (struct sync_ack){incarnation, 1000 - incarnation, 0});
    assert_int_equal(offset_of(&t, 1, 1), 999);
    assert_int_equal(offset_of(&t, 1, 2), UINT64_MAX);
    assert_int_equal(offset_of(&t, 1, 3 * SYNC_ACKS_MAX), 1000 - 3 * SYNC_ACKS_MAX);
}

#define RACE_PUTS 20000
#define RACE_INCARNATIONS (2 * SYNC_ACKS_MAX)

static struct sync_acks raced;

/* Each incarnation acknowledges its own number, while entries are replaced all the time. */
static void *put_all(void *arg)
{
    const struct sync_policy policy = {.tenure = 1};
    for (uint64_t i = 0; i < RACE_PUTS; i++) {
        uint64_t incarnation = 1 + i % RACE_INCARNATIONS;
        sync_acks_put(&raced, &policy, (struct sync_ack){incarnation, incarnation, 0});
    }
    return NULL;
}

static void test_readers_see_whole_entries(void **state)
{
    pthread_t writers[2];
    unsigned torn = 0;
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&writers[i], NULL, put_all, NULL), 0);
    for (uint64_t i = 0; i < RACE_PUTS; i++) {
        uint64_t incarnation = 1 + i % RACE_INCARNATIONS;
        uint64_t offset = offset_of(&raced, 1, incarnation);
        torn += offset != incarnation && offset != UINT64_MAX;
    }
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(pthread_join(writers[i], NULL), 0);
    assert_int_equal(torn, 0);
    assert_int_equal(atomic_load(&raced.sequence), 2 * 2 * RACE_PUTS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_tenures_and_epochs),
        cmocka_unit_test(test_full_table_keeps_the_members),
        cmocka_unit_test(test_readers_see_whole_entries),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
