/* How readers see an expired key while another lcore holds its slot lock. */
#include "ks_test.h"

/* The lock holder may use a time at which the key had not expired, and write other keys based on
 * it. A reader must wait for the holder before it reports the key as expired. */
static void test_expired_read_waits_for_the_lock_holder(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct key keys[] = {test_key("a"), test_key("b")};
    const struct entry *found[2];
    for (int many = 0; many < 2; many++) {
        test_set(ks, keys[0], "1", ks->now_ms + 10);
        test_set(ks, keys[1], "2", EXPIRY_NONE);
        struct test_holder *h = test_holder_begin(ks->shared, keys[0].slot);
        assert_non_null(ks_get(ks, &keys[0], 0));
        assert_false(test_holder_is_done(h)); /* fails if the machine is too busy for this test */
        ks->now_ms += 20;
        if (many)
            ks_get_many(ks, keys, 2, found, 0);
        else
            found[0] = ks_get(ks, &keys[0], 0);
        assert_true(test_holder_is_done(h));
        assert_null(found[0]);
        test_holder_end(h);
    }
    assert_non_null(found[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_expired_read_waits_for_the_lock_holder, ks_setup,
                                        ks_teardown),
    };
    return cmocka_run_group_tests_name("expired", tests, NULL, NULL);
}
