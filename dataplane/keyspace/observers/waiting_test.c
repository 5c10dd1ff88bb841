/* Who waits for a key: order, types, what wakes them. */
#include "ks_test.h"
#include "observers.h"

static struct ks *ks_of(void **state)
{
    return ((struct ks_fixture *)*state)->ks;
}

static void add(struct ks *ks, struct key key, enum obj_type type, struct ks_wait *w)
{
    ks_lock(ks, key.slot);
    assert_true(ks_wait_add(ks, &key, type, w));
    ks_unlock(ks, key.slot);
}

static void leave(struct ks *ks, struct key key, struct ks_wait *w)
{
    ks_lock(ks, key.slot);
    ks_wait_remove(ks, key.slot, w);
    ks_unlock(ks, key.slot);
}

static struct ks_wait *first(struct ks *ks, struct key key, enum obj_type type)
{
    ks_lock(ks, key.slot);
    struct ks_wait *w = ks_wait_first(ks, &key, type);
    ks_unlock(ks, key.slot);
    return w;
}

static void test_order(void **state)
{
    struct ks *ks = ks_of(state);
    struct ks_wait w[4] = {0};
    struct key key = test_key("k");
    for (unsigned i = 0; i < 4; i++)
        add(ks, key, OBJ_LIST, &w[i]);
    assert_ptr_equal(first(ks, key, OBJ_LIST), &w[0]);
    assert_null(first(ks, key, OBJ_ZSET));
    assert_null(first(ks, test_key("other"), OBJ_LIST));
    leave(ks, key, &w[1]);
    assert_ptr_equal(w[0].next, &w[2]);
    leave(ks, key, &w[0]);
    assert_ptr_equal(first(ks, key, OBJ_LIST), &w[2]);
    assert_true(w[2].sequence < w[3].sequence);
    leave(ks, key, &w[3]);
    leave(ks, key, &w[2]);
    leave(ks, key, &w[2]); /* once more is nothing */
    assert_null(first(ks, key, OBJ_LIST));
    assert_false(wait_any(ks->shared, key.slot));
    assert_int_equal(atomic_load(&ks->shared->watch_count), 0);
}

/* Many keys of one slot: the table grows and goes. */
static void test_many_keys(void **state)
{
    enum { KEYS = 300 };
    struct ks *ks = ks_of(state);
    static struct ks_wait w[KEYS];
    for (unsigned i = 0; i < KEYS; i++)
        add(ks, test_key_in(7, "k%u", i), i % 2 ? OBJ_LIST : OBJ_ZSET, &w[i]);
    for (unsigned i = 0; i < KEYS; i++)
        assert_ptr_equal(first(ks, test_key_in(7, "k%u", i), i % 2 ? OBJ_LIST : OBJ_ZSET), &w[i]);
    for (unsigned i = 0; i < KEYS; i++)
        leave(ks, test_key_in(7, "k%u", i), &w[i]);
    assert_false(wait_any(ks->shared, 7));
}

/* Behind SWAPDB one lcore moves its clients, then another one: in a time that allows for many, and
 * they stand in their order. */
static void test_a_long_queue_moves(void **state)
{
    enum { WAITS = 1 << 20 };
    struct ks *ks = ks_of(state);
    struct ks_wait *w = calloc(WAITS, sizeof(*w));
    struct key before = test_key("k"), behind = before;
    assert_non_null(w);
    for (unsigned i = 0; i < WAITS; i++)
        add(ks, before, OBJ_LIST, &w[i]);
    ks_swap(ks->shared, 0, 1);
    assert_true(key_move(&behind, ks->databases[0]));
    for (unsigned i = 0; i < WAITS; i++) {
        unsigned at = i < WAITS / 2 ? 2 * i + 1 : 2 * i - WAITS;
        assert_int_equal(ks_wait_move(ks, before.slot, &behind, OBJ_LIST, &w[at]), i == 0);
    }
    assert_false(wait_any(ks->shared, before.slot));
    assert_ptr_equal(first(ks, behind, OBJ_LIST), &w[0]);
    for (unsigned i = 0; i < WAITS; i++) {
        assert_ptr_equal(w[i].next, i + 1 < WAITS ? &w[i + 1] : NULL);
        leave(ks, behind, &w[i]);
    }
    assert_int_equal(atomic_load(&ks->shared->watch_count), 0);
    free(w);
}

static unsigned told[OBJ_TYPES];

static void on_ready(void *arg, const struct key *key, enum obj_type type)
{
    told[type]++;
}

static unsigned told_of(enum obj_type type)
{
    unsigned count = told[type];
    memset(told, 0, sizeof(told));
    return count;
}

static void put_toy(struct ks *ks, struct key key, enum obj_type type)
{
    ks_lock(ks, key.slot);
    struct entry *e = ks_entry_object(ks, &key, type, ENC_LISTPACK, toy_new(1), EXPIRY_NONE);
    assert_non_null(e);
    ks_put(ks, &key, e);
    ks_unlock(ks, key.slot);
}

static void test_what_is_told(void **state)
{
    struct ks *ks = ks_of(state);
    struct ks_wait w = {0}, other = {0};
    struct key key = test_key("k");
    ks->on_ready = on_ready;
    add(ks, key, OBJ_LIST, &w);
    add(ks, test_key("other"), OBJ_LIST, &other);
    test_set(ks, key, "v", EXPIRY_NONE);
    assert_int_equal(told_of(OBJ_LIST), 0);
    put_toy(ks, key, OBJ_LIST); /* takes another's place */
    assert_int_equal(told_of(OBJ_LIST), 1);
    put_toy(ks, key, OBJ_LIST); /* the same: nothing new */
    assert_int_equal(told_of(OBJ_LIST), 0);
    test_set(ks, key, "v", EXPIRY_NONE); /* it is gone */
    assert_int_equal(told_of(OBJ_LIST), 1);
    assert_true(test_del(ks, key));
    assert_int_equal(told_of(OBJ_LIST), 0);
    put_toy(ks, key, OBJ_LIST);
    assert_int_equal(told_of(OBJ_LIST), 1);
    assert_true(test_del(ks, key));
    assert_int_equal(told_of(OBJ_LIST), 1);
    put_toy(ks, key, OBJ_LIST);
    (void)told_of(OBJ_LIST);
    ks_flush_all(ks);
    assert_int_equal(told_of(OBJ_LIST), 1);
    leave(ks, key, &w);
    leave(ks, test_key("other"), &other);
    put_toy(ks, key, OBJ_LIST);
    assert_int_equal(told_of(OBJ_LIST), 0);
    ks->on_ready = NULL;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_order, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_many_keys, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_a_long_queue_moves, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_what_is_told, ks_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
