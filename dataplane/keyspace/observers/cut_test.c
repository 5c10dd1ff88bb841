/* A cut is walked while its keyspace goes on: what comes out is exactly what was there at the cut,
 * each key once, whatever was written, deleted, expired or flushed meanwhile. */
#include "cut.h"
#include "cut_set.h"
#include "ks_test.h"

#define KEYS 4000

#define LARGE 2000 /* the same, accounted with more than CUT_KEEP_BYTES_MAX */
#define SOLE_SLOT 77

/* What a key holds: a version, which a string spells out and a toy has in its count. */
struct model {
    int now[KEYS], at_cut[KEYS]; /* 0: absent */
    int seen[KEYS];
    struct ks *ks;
    struct rng rng;
    uint16_t slots; /* how many slots keys are spread over */
    bool replaces;  /* instead of FLUSHALL */
};

static struct key key_number(const struct model *m, int i)
{
    return test_key_in((uint16_t)(SOLE_SLOT + i % m->slots), "key:%d", i);
}

static void see(struct model *m, const struct entry *e)
{
    char name[32], value[32];
    struct slice key = entry_key(e);
    snprintf(name, sizeof(name), "%.*s", (int)key.len, (const char *)key.data);
    const char *colon = strchr(name, ':');
    assert_non_null(colon);
    int i = atoi(colon + 1);
    assert_int_equal(m->seen[i], 0);
    if (entry_type(e) == OBJ_STRING) {
        struct slice text = entry_string(e);
        snprintf(value, sizeof(value), "%.*s", (int)text.len, (const char *)text.data);
        m->seen[i] = atoi(value);
    } else {
        m->seen[i] = (int)((const struct toy *)entry_object(e))->count;
    }
    assert_int_equal(m->seen[i], m->at_cut[i]);
}

static void on_keep(void *arg, unsigned lcore, uint16_t slot, const struct entry *e)
{
    assert_true(entry_type(e) == OBJ_STRING ||
                ((const struct toy *)entry_object(e))->count * 16 <= CUT_KEEP_BYTES_MAX);
    see(arg, e);
}

static void on_keep_large(void *arg, unsigned lcore, uint16_t slot, const struct entry *e)
{
    assert_int_not_equal(entry_type(e), OBJ_STRING);
    see(arg, e);
}

static const struct ks_cut_ops ops = {.keep = on_keep, .keep_large = on_keep_large};

/* ---- writers ---- */

static void put(struct model *m, int i)
{
    struct ks *ks = m->ks;
    struct key key = key_number(m, i);
    int version = 1 + (int)rng_below(&m->rng, LARGE);
    if (rng_below(&m->rng, 2)) {
        char text[16];
        snprintf(text, sizeof(text), "%d", version);
        test_set(ks, key, text, EXPIRY_NONE);
    } else {
        struct entry *e = ks_entry_object(ks, &key, OBJ_SET, ENC_HASHTABLE,
                                          toy_new((size_t)version), EXPIRY_NONE);
        ks_lock(ks, key.slot);
        ks_put(ks, &key, e);
        ks_unlock(ks, key.slot);
    }
    m->now[i] = version;
}

/* As a command that changes an aggregate in place, or takes it along under another expiry. */
static void change(struct model *m, int i)
{
    struct ks *ks = m->ks;
    struct key key = key_number(m, i);
    ks_lock(ks, key.slot);
    struct entry *e = ks_find(ks, &key, 0);
    if (e && entry_type(e) != OBJ_STRING) {
        ks_cut_keep(ks, &key);
        struct toy *toy = entry_object(e);
        int64_t before = (int64_t)toy->count;
        toy->count = 1 + rng_below(&m->rng, LARGE);
        m->now[i] = (int)toy->count;
        ks_changed(ks, &key, ENC_HASHTABLE, ((int64_t)toy->count - before) * 16);
        if (rng_below(&m->rng, 2))
            assert_true(ks_set_expiry(ks, &key, ks->now_ms + 1000000));
    }
    ks_unlock(ks, key.slot);
}

static void step(struct model *m)
{
    int i = (int)rng_below(&m->rng, KEYS);
    switch (rng_below(&m->rng, 4)) {
    case 0:
        test_del(m->ks, key_number(m, i));
        m->now[i] = 0;
        break;
    case 1:
        change(m, i);
        break;
    default:
        put(m, i);
    }
}

/* ---- the walk ---- */

/* As a replica that has loaded its primary's data. */
static void replace_all(struct model *m)
{
    struct ks *aside = ks_new(keyspace_new(toy_ops, 16), 3, 7);
    struct keyspace *from = aside->shared;
    aside->now_ms = m->ks->now_ms;
    for (int i = 0; i < KEYS; i++) {
        struct key key = test_key("new:%d", i);
        struct entry *e = ks_entry_string(aside, &key, slice_str("0"), EXPIRY_NONE);
        assert_int_equal(ks_fill(aside, KS_DATABASE_0, &e, 1), 1);
    }
    ks_free(aside);
    ks_lock_many(m->ks, NULL, 0, true);
    ks_replace_all(m->ks, from);
    ks_unlock_many(m->ks);
    keyspace_free(from);
}

static void walk(struct model *m, unsigned steps_between, int flush_at)
{
    struct ks_cut *cut = ks_cut_new(m->ks->shared, &ops, m);
    assert_non_null(cut);
    memcpy(m->at_cut, m->now, sizeof(m->now));
    memset(m->seen, 0, sizeof(m->seen));
    ks_cut_begin(m->ks->shared, cut);
    int pieces = 0;
    for (uint32_t slot = 0; slot < SLOTS;) {
        struct cut_piece piece;
        bool used = slot + 20 >= SOLE_SLOT && slot < (uint32_t)SOLE_SLOT + m->slots;
        for (unsigned n = 0; used && n < steps_between; n++)
            step(m);
        if (pieces++ == flush_at) {
            if (m->replaces)
                replace_all(m);
            else
                ks_flush_all(m->ks);
            memset(m->now, 0, sizeof(m->now));
        }
        enum cut_walked walked = ks_cut_walk(m->ks, cut, (uint16_t)slot, &piece);
        for (unsigned i = 0; i < piece.string_count; i++)
            see(m, piece.strings[i]);
        slot += walked == CUT_SLOT_DONE;
        if (used && pieces % 2048 == 0)
            test_drain(m->ks);
    }
    assert_false(ks_cut_failed(cut));
    ks_cut_end(m->ks->shared, cut);
    ks_cut_free(m->ks, cut);
    assert_memory_equal(m->seen, m->at_cut, sizeof(m->seen));
}

static void run(void **state, uint16_t slots, unsigned steps_between, int flush_at)
{
    struct ks_fixture *f = *state;
    struct model *m = calloc(1, sizeof(*m));
    m->ks = f->ks;
    m->slots = slots;
    rng_seed(&m->rng, slots + steps_between);
    ks_flush_all(f->ks);
    for (int round = 0; round < 5; round++) {
        for (int i = 0; i < 2 * KEYS; i++)
            step(m);
        test_drain(f->ks);
        walk(m, steps_between, flush_at);
    }
    test_drain(f->ks);
    free(m);
}

static void test_nothing_happens_meanwhile(void **state)
{
    run(state, 3, 0, -1);
}

static void test_writers_go_on(void **state)
{
    run(state, 1, 20, -1);
    run(state, 500, 1, -1);
}

/* While the first of its slots are walked, and before. */
static void test_all_is_flushed(void **state)
{
    run(state, 2, 2, SOLE_SLOT + 20);
    run(state, 300, 1, 5);
}

static void test_another_takes_its_place(void **state)
{
    struct ks_fixture *f = *state;
    struct model *m = calloc(1, sizeof(*m));
    m->ks = f->ks;
    m->slots = 300;
    m->replaces = true;
    rng_seed(&m->rng, 9);
    for (int i = 0; i < KEYS; i++)
        put(m, i);
    walk(m, 1, SOLE_SLOT + 100);
    test_drain(f->ks);
    free(m);
}

/* Flushed before, though nobody has looked at its slots since. */
static void test_flushed_before_the_cut(void **state)
{
    struct ks_fixture *f = *state;
    struct model *m = calloc(1, sizeof(*m));
    m->ks = f->ks;
    m->slots = 300;
    rng_seed(&m->rng, 9);
    for (int i = 0; i < KEYS; i++)
        put(m, i);
    ks_flush_all(f->ks);
    memset(m->now, 0, sizeof(m->now));
    put(m, 1);
    walk(m, 1, -1);
    test_drain(f->ks);
    free(m);
}

static void test_a_cut_is_given_up(void **state)
{
    struct ks_fixture *f = *state;
    struct model *m = calloc(1, sizeof(*m));
    m->ks = f->ks;
    m->slots = 3;
    rng_seed(&m->rng, 1);
    for (int i = 0; i < KEYS; i++)
        put(m, i);
    struct ks_cut *cut = ks_cut_new(m->ks->shared, &ops, m);
    memcpy(m->at_cut, m->now, sizeof(m->now));
    ks_cut_begin(f->k, cut);
    for (int i = 0; i < 100; i++)
        step(m);
    ks_flush_all(f->ks);
    for (int i = 0; i < KEYS; i++)
        put(m, i);
    ks_cut_end(f->k, cut);
    assert_false(ks_cut_lives(f->ks));
    ks_cut_free(f->ks, cut);
    test_drain(f->ks);
    free(m);
}

static void test_set_of_hashes(void **state)
{
    struct cut_set *set = NULL;
    struct rng rng;
    assert_false(cut_set_has(set, 0));
    for (int pass = 0; pass < 2; pass++) {
        rng_seed(&rng, 5);
        for (int i = 0; i < 10000; i++) {
            uint64_t hash = i == 17 ? 0 : rng_next(&rng) << 40;
            assert_true(pass == 1 || cut_set_add(&set, hash));
            assert_true(cut_set_has(set, hash));
            assert_false(cut_set_has(set, hash + 1));
        }
    }
    cut_set_free(set);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup, ks_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_nothing_happens_meanwhile),
        TEST(test_writers_go_on),
        TEST(test_all_is_flushed),
        TEST(test_another_takes_its_place),
        TEST(test_flushed_before_the_cut),
        TEST(test_a_cut_is_given_up),
        TEST(test_set_of_hashes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
