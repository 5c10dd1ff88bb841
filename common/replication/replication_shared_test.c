#include "replication_shared.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <cmocka.h>

static void place_set(struct repl_replica *r, const struct repl_replica_info *card,
                      enum repl_replica_state state, uint64_t offset, uint64_t heard_s)
{
    atomic_store(&r->state, state);
    atomic_store(&r->loaded, true);
    atomic_store(&r->ack_offset, offset);
    atomic_store(&r->ack_us, heard_s * 1000000);
    atomic_store(&r->card, card);
}

static void test_counts(void **state)
{
    static const struct repl_replica_info card = {.host = "10.0.0.2", .port = 6379};
    struct repl_shared *shared = calloc(1, sizeof(*shared));
    assert_int_equal(repl_replicas_count(shared), 0);
    assert_int_equal(repl_replicas_acked(shared, 0), 0);
    atomic_store(&shared->places, REPL_REPLICAS_MAX);
    place_set(&shared->replicas[0], &card, REPL_REPLICA_ONLINE, 100, 50);
    place_set(&shared->replicas[3], &card, REPL_REPLICA_ONLINE, 99, 39);
    place_set(&shared->replicas[REPL_REPLICAS_MAX - 1], &card, REPL_REPLICA_PAYLOAD, 500, 50);
    assert_int_equal(repl_replicas_count(shared), 3);
    assert_int_equal(repl_replicas_acked(shared, 99), 2);
    assert_int_equal(repl_replicas_acked(shared, 100), 1);
    assert_int_equal(repl_replicas_acked(shared, 101), 0);
    assert_int_equal(repl_replicas_good(shared, 50 * 1000000, 10), 1);
    assert_int_equal(repl_replicas_good(shared, 50 * 1000000, 11), 2);
    assert_int_equal(repl_replicas_good(shared, 10 * 1000000, 0), 2); /* heard a moment from now */
    atomic_store(&shared->replicas[3].doubted, true);
    assert_int_equal(repl_replicas_good(shared, 50 * 1000000, 11), 1);
    assert_int_equal(repl_replicas_acked(shared, 99), 1);
    free(shared);
}

/* Writes from before the first replica are at offset 0, which is also a new replica's offset. */
static void test_a_loading_replica_confirms_nothing(void **state)
{
    static const struct repl_replica_info card = {.host = "10.0.0.2", .port = 6379};
    struct repl_shared *shared = calloc(1, sizeof(*shared));
    atomic_store(&shared->places, 1);
    place_set(&shared->replicas[0], &card, REPL_REPLICA_ONLINE, 0, 0);
    for (unsigned loaded = 0; loaded < 2; loaded++) {
        atomic_store(&shared->replicas[0].loaded, loaded);
        assert_int_equal(repl_replicas_acked(shared, 0), loaded);
        assert_int_equal(repl_replicas_stored(shared, 0), 0);
        assert_int_equal(repl_replicas_good(shared, 0, 10), loaded);
        assert_int_equal(repl_replicas_behind(shared, 0), !loaded);
    }
    free(shared);
}

static void test_view(void **state)
{
    static const struct repl_view view = {.version = 1, .role = REPL_ROLE_REPLICA};
    struct repl_shared *shared = calloc(1, sizeof(*shared));
    assert_null(repl_view_get(shared));
    assert_false(repl_is_replica(shared));
    assert_null(repl_view_publish(shared, &view));
    assert_true(repl_is_replica(shared));
    assert_ptr_equal(repl_view_publish(shared, NULL), &view);
    free(shared);
}

static void test_lag_is_unknown_before_the_resync(void **state)
{
    struct repl_view view = {.role = REPL_ROLE_REPLICA, .copied = true};
    struct repl_shared *shared = calloc(1, sizeof(*shared));
    assert_int_equal(repl_lag_ms(shared, 9000), 0);
    (void)repl_view_publish(shared, &view);
    assert_int_equal(repl_lag_ms(shared, 9000), REPL_LAG_UNKNOWN);
    atomic_store(&shared->incoming.fresh_us, 2000);
    assert_int_equal(repl_lag_ms(shared, 9000), 7);
    view.copied = false; /* the time is that of the previous primary */
    assert_int_equal(repl_lag_ms(shared, 9000), REPL_LAG_UNKNOWN);
    free(shared);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_counts),
        cmocka_unit_test(test_a_loading_replica_confirms_nothing),
        cmocka_unit_test(test_view),
        cmocka_unit_test(test_lag_is_unknown_before_the_resync),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
