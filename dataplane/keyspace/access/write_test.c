/* Single commands: storing, encodings, expiry, accounting, watching. */
#include "ks_test.h"
#include "bigstr.h"
#include "clock.h"
#include "numbers.h"

static struct ks *ks_of(void **state)
{
    return ((struct ks_fixture *)*state)->ks;
}

static void put_new(struct ks *ks, struct key key, struct entry *e)
{
    assert_non_null(e);
    ks_lock(ks, key.slot);
    ks_put(ks, &key, e);
    ks_unlock(ks, key.slot);
}

static void assert_encoding(struct ks *ks, const char *value, enum obj_encoding enc)
{
    struct key key = test_key("enc");
    test_set(ks, key, value, EXPIRY_NONE);
    assert_int_equal(entry_encoding(ks_get(ks, &key, 0)), enc);
}

static void test_encodings(void **state)
{
    struct ks *ks = ks_of(state);
    assert_encoding(ks, "0", ENC_INT);
    assert_encoding(ks, "-9223372036854775808", ENC_INT);
    assert_encoding(ks, "9223372036854775808", ENC_EMBSTR);
    assert_encoding(ks, "01", ENC_EMBSTR);
    assert_encoding(ks, "", ENC_EMBSTR);
    assert_encoding(ks, "aaaaaaaaaabbbbbbbbbbccccccccccdddddddddd4444", ENC_EMBSTR);
    assert_encoding(ks, "aaaaaaaaaabbbbbbbbbbccccccccccdddddddddd45555", ENC_RAW);
    struct key key = test_key("enc");
    put_new(ks, key, ks_entry_string_raw(ks, &key, slice_str("12"), EXPIRY_NONE));
    assert_int_equal(entry_encoding(ks_get(ks, &key, 0)), ENC_RAW);
    put_new(ks, key, ks_entry_string_as(ks, &key, slice_str("12"), EXPIRY_NONE, ENC_EMBSTR));
    assert_int_equal(entry_encoding(ks_get(ks, &key, 0)), ENC_EMBSTR);
}

/* The smallest entries come from an allocation class that is aligned to 8 bytes only. */
static void test_smallest_entries(void **state)
{
    struct ks *ks = ks_of(state);
    for (int i = 0; i < 64; i++)
        test_set(ks, test_key("%c", ' ' + i), "1", EXPIRY_NONE);
    for (int i = 0; i < 64; i++) {
        struct key key = test_key("%c", ' ' + i);
        const struct entry *e = ks_get(ks, &key, 0);
        assert_non_null(e);
        assert_true(slice_equal(entry_key(e), key.name));
    }
}

/* Slots that were flushed keep their mark until they are detached: the cycle must end all the same.
 */
static void test_expiry_cycle_after_flush(void **state)
{
    struct ks *ks = ks_of(state);
    for (int i = 0; i < 300; i++)
        test_set(ks, test_key("volatile%d", i), "1", ks->now_ms + 100000);
    ks_flush_all(ks);
    assert_int_equal(ks_expire_cycle(ks, 64), 0);
    test_drain(ks);
    assert_int_equal(ks_expire_cycle(ks, 64), 0);
}

static void put_number(struct ks *ks, const struct key *key, int number)
{
    char text[16];
    snprintf(text, sizeof(text), "%d", number);
    ks_put(ks, key, ks_entry_string(ks, key, slice_str(text), EXPIRY_NONE));
}

static void assert_number(struct ks *ks, const struct key *key, int number)
{
    int64_t value = -1;
    struct entry *e = ks_find(ks, key, 0);
    assert_true(e && parse_i64(entry_string(e), &value));
    assert_int_equal(value, number);
}

/* A script comes back to its key, while others make the slot's index grow and shrink. */
static void test_found_again(void **state)
{
    struct ks *ks = ks_of(state);
    struct key key = test_key_in(7, "count");
    key.name = slice_str("count"); /* it stays */
    ks_lock_many(ks, &key.slot, 1, false);
    for (int i = 0; i < 6000; i++) {
        struct key other = test_key_in(7, "other%d", i % 3000);
        put_number(ks, &key, i);
        assert_number(ks, &key, i);
        if (i < 3000)
            put_number(ks, &other, i);
        else
            assert_true(ks_delete(ks, &other));
        assert_number(ks, &key, i);
    }
    assert_true(ks_delete(ks, &key));
    assert_null(ks_find(ks, &key, 0));
    put_number(ks, &key, 1);
    assert_number(ks, &key, 1);
    ks_unlock_many(ks);
    assert_true(test_is(ks, key, "1"));
    test_validate(ks, key.slot);
    assert_true(test_del(ks, key));
    ks_lock_many(ks, &key.slot, 1, false);
    assert_null(ks_find(ks, &key, 0));
    ks_unlock_many(ks);
}

static void test_large_strings(void **state)
{
    struct ks *ks = ks_of(state);
    static uint8_t bytes[ENTRY_EMBED_MAX + 1];
    struct key key = test_key("large");
    put_new(ks, key, ks_entry_string(ks, &key, slice_from(bytes, ENTRY_EMBED_MAX), EXPIRY_NONE));
    assert_null(entry_big(ks_get(ks, &key, 0)));
    put_new(ks, key, ks_entry_string(ks, &key, slice_from(bytes, sizeof(bytes)), EXPIRY_NONE));
    assert_non_null(entry_big(ks_get(ks, &key, 0)));
    assert_int_equal(entry_string_len(ks_get(ks, &key, 0)), sizeof(bytes));

    /* An expiry takes the value over, an append shares it; nothing is freed that is still used. */
    struct bigstr *big = entry_big(ks_get(ks, &key, 0));
    ks_lock(ks, key.slot);
    assert_true(ks_set_expiry(ks, &key, ks->now_ms + 1000));
    assert_ptr_equal(entry_big(ks_find(ks, &key, 0)), big);
    struct bigstr *longer = bigstr_write(big, sizeof(bytes), slice_str("tail"));
    ks_put(ks, &key, ks_entry_big(ks, &key, longer, EXPIRY_NONE));
    ks_unlock(ks, key.slot);
    test_drain(ks);
    assert_int_equal(entry_string_len(ks_get(ks, &key, 0)), sizeof(bytes) + 4);
    assert_true(test_del(ks, key));
    test_drain(ks);
    assert_int_equal(ks_used_bytes(ks->shared), 0);
}

static void test_discard(void **state)
{
    struct ks *ks = ks_of(state);
    static uint8_t bytes[50000];
    struct key key = test_key("never");
    ks_entry_discard(ks, ks_entry_string(ks, &key, slice_str("small"), EXPIRY_NONE));
    ks_entry_discard(ks, ks_entry_string(ks, &key, slice_from(bytes, sizeof(bytes)), 5));
    struct toy *toy = toy_new(3);
    ks_entry_discard(ks, ks_entry_object(ks, &key, OBJ_SET, ENC_INTSET, toy, EXPIRY_NONE));
    test_drain(ks); /* the leak checker sees the rest */
    assert_int_equal(ks->p->stock.promised, 0);
    assert_int_equal(ks_used_bytes(ks->shared), 0);
    assert_int_equal(toy->count, 3);
    free(toy);
    toys_alive--;
}

static void test_detach_moves_the_object(void **state)
{
    struct ks *ks = ks_of(state);
    struct key from = test_key_in(1, "from");
    struct key to = test_key_in(2, "to");
    struct toy *toy = toy_new(10);
    put_new(ks, from, ks_entry_object(ks, &from, OBJ_SET, ENC_INTSET, toy, EXPIRY_NONE));
    put_new(ks, to, ks_entry_object(ks, &to, OBJ_LIST, ENC_LISTPACK, toy_new(3), EXPIRY_NONE));
    const uint16_t slots[] = {2, 1};
    ks_lock_many(ks, slots, 2, false);
    struct entry *e = ks_entry_object(ks, &to, OBJ_SET, ENC_INTSET, toy, EXPIRY_NONE);
    assert_true(ks_detach(ks, &from));
    ks_put(ks, &to, e);
    ks_unlock_many(ks);
    test_drain(ks);
    assert_int_equal(toys_alive, 1);
    assert_null(ks_get(ks, &from, 0));
    assert_ptr_equal(entry_object(ks_get(ks, &to, 0)), toy);
    assert_true(test_del(ks, to));
    test_drain(ks);
    assert_int_equal(toys_alive, 0);
    assert_int_equal(ks_used_bytes(ks->shared), 0);
}

/* Whatever deltas a type reports, what was added for an object is taken away with it. */
static void test_object_accounting(void **state)
{
    struct ks *ks = ks_of(state);
    struct key key = test_key("object");
    put_new(ks, key, ks_entry_object(ks, &key, OBJ_HASH, ENC_LISTPACK, toy_new(0), EXPIRY_NONE));
    uint64_t before = ks_used_bytes(ks->shared);
    ks_lock(ks, key.slot);
    ks_changed(ks, &key, ENC_HASHTABLE, 100000);
    assert_int_equal(ks_used_bytes(ks->shared), before + 100000);
    assert_true(ks_set_expiry(ks, &key, ks->now_ms + 5));
    assert_int_equal(entry_encoding(ks_find(ks, &key, 0)), ENC_HASHTABLE);
    ks_changed(ks, &key, ENC_HASHTABLE, -300000);
    assert_true(ks_delete(ks, &key));
    ks_unlock(ks, key.slot);
    test_drain(ks);
    assert_int_equal(ks_used_bytes(ks->shared), 0);
    ks_account(ks, 500);
    ks_flush_all(ks);
    assert_int_equal(ks_used_bytes(ks->shared), 500);
    ks_account(ks, -500);
}

struct hook_log {
    int expired, evicted;
};

static void hook(void *arg, const struct key *key, int why)
{
    struct hook_log *log = arg;
    log->expired += why == KS_DELETE_EXPIRED;
    log->evicted += why == KS_DELETE_EVICTED;
}

static void test_expired_keys_on_access(void **state)
{
    struct ks *ks = ks_of(state);
    struct hook_log log = {0};
    ks->on_delete = hook;
    ks->hook_arg = &log;
    struct key key = test_key("volatile");
    test_set(ks, key, "v", ks->now_ms + 10);
    ks->now_ms += 10;
    assert_true(test_is(ks, key, "v")); /* still alive in its last millisecond */
    assert_int_equal(ks_expiring_count(ks->shared), 1);
    ks->now_ms += 1;
    assert_true(test_is(ks, key, NULL));
    assert_int_equal(log.expired, 1);
    assert_int_equal(ks_count(ks->shared), 0);
    assert_int_equal(ks_expiring_count(ks->shared), 0);

    test_set(ks, key, "v", ks->now_ms - 1);
    assert_false(test_del(ks, key)); /* logically absent */
    assert_int_equal(log.expired, 2);

    /* A replica hides it but waits for the primary's DEL. */
    ks->master = false;
    test_set(ks, key, "v", ks->now_ms - 1);
    assert_true(test_is(ks, key, NULL));
    ks_lock(ks, key.slot);
    assert_null(ks_find(ks, &key, 0));
    ks_unlock(ks, key.slot);
    assert_int_equal(log.expired, 2);
    assert_int_equal(ks_count(ks->shared), 1);
    ks->on_delete = NULL;
    ks->master = true;
}

/* What comes from the primary sees its keys as it does. */
static void test_applying(void **state)
{
    struct ks *ks = ks_of(state);
    struct key key = test_key("volatile");
    ks_follow(ks->shared, true);
    test_set(ks, key, "v", ks->now_ms - 1);
    assert_false(test_del(ks, key));
    assert_int_equal(ks_expire_cycle(ks, 1 << 20), 0);
    assert_int_equal(ks_count(ks->shared), 1);
    ks->applying = true;
    assert_true(test_is(ks, key, "v"));
    ks_lock(ks, key.slot);
    assert_non_null(ks_find(ks, &key, 0));
    ks_unlock(ks, key.slot);
    assert_true(test_del(ks, key));
    assert_int_equal(ks_count(ks->shared), 0);
    ks->applying = false;

    test_set(ks, key, "v", ks->now_ms - 1);
    ks_follow(ks->shared, false);
    assert_true(test_is(ks, key, NULL));
    assert_int_equal(ks_count(ks->shared), 0);
}

static void test_frozen_time(void **state)
{
    struct ks *ks = ks_of(state);
    struct key key = test_key("volatile");
    ks->follows_clock = true;
    int64_t begun_ms = clock_wall_refresh_ms();
    test_set(ks, key, "v", begun_ms);
    ks_lock_many(ks, &key.slot, 1, false);
    while (clock_wall_refresh_ms() == begun_ms)
        continue;
    assert_int_equal(ks_time_ms(ks), begun_ms);
    assert_non_null(ks_find(ks, &key, 0));
    ks_unlock_many(ks);
    (void)ks_time_ms(ks);
    assert_true(test_is(ks, key, NULL));
}

/* Another lcore has seen a key expired and may have changed others because of that: who reads both
 * sees neither the key nor the others as they were. */
static void test_several_keys_go_by_the_newest_time(void **state)
{
    struct ks *ks = ks_of(state);
    struct key keys[] = {test_key("expires"), test_key("stays")};
    const uint16_t slots[] = {keys[0].slot, keys[1].slot};
    const struct entry *found[2];
    ks->follows_clock = true;
    for (int locked = 0; locked < 2; locked++) {
        int64_t begun_ms = ks->now_ms = clock_wall_refresh_ms();
        test_set(ks, keys[0], "1", begun_ms);
        test_set(ks, keys[1], "2", EXPIRY_NONE);
        while (clock_wall_refresh_ms() == begun_ms)
            continue;
        if (locked)
            ks_lock_many(ks, slots, 2, false);
        ks_get_many(ks, keys, 2, found, 0);
        assert_null(found[0]);
        assert_non_null(found[1]);
        if (locked)
            ks_unlock_many(ks);
    }
}

/* Another lcore, whose time is newer, has given a key a second: it has no more left. */
static void test_time_left_goes_by_the_newest_time(void **state)
{
    struct ks *ks = ks_of(state);
    ks->follows_clock = true;
    int64_t begun_ms = ks->now_ms = clock_wall_refresh_ms(), there_ms;
    while ((there_ms = clock_wall_refresh_ms()) == begun_ms)
        continue;
    assert_true(ks_time_ms(ks) >= there_ms);
    ks_lock(ks, 0);
    int64_t frozen_ms = ks->now_ms;
    while (clock_wall_refresh_ms() == frozen_ms)
        continue;
    assert_int_equal(ks_time_ms(ks), frozen_ms);
    ks_unlock(ks, 0);
}

static void test_access_clocks(void **state)
{
    struct ks *ks = ks_of(state);
    test_config("maxmemory-policy", "allkeys-lru");
    struct key key = test_key("touched");
    test_set(ks, key, "v", EXPIRY_NONE);
    ks->now_ms += 50000;
    assert_int_equal(entry_idle_s(ks_get(ks, &key, KS_READ_NO_TOUCH), ks->now_ms), 50);
    ks_lock(ks, key.slot);
    assert_true(ks_set_expiry(ks, &key, ks->now_ms + 1000)); /* the clock is inherited */
    ks_unlock(ks, key.slot);
    assert_int_equal(entry_idle_s(ks_get(ks, &key, KS_READ_NO_TOUCH), ks->now_ms), 50);
    assert_int_equal(entry_idle_s(ks_get(ks, &key, 0), ks->now_ms), 0);

    test_config("maxmemory-policy", "allkeys-lfu");
    test_set(ks, key, "v", EXPIRY_NONE);
    for (unsigned i = 0; i < 200; i++)
        ks_get(ks, &key, 0);
    uint8_t frequency = entry_frequency(ks_get(ks, &key, KS_READ_NO_TOUCH), ks->now_ms);
    assert_true(frequency > 6);
    test_set(ks, key, "w", EXPIRY_NONE);
    assert_int_equal(entry_frequency(ks_get(ks, &key, KS_READ_NO_TOUCH), ks->now_ms), frequency);
}

static void test_statistics(void **state)
{
    struct ks *ks = ks_of(state);
    metrics_reset();
    struct key key = test_key("here");
    struct key none = test_key("not here");
    test_set(ks, key, "v", EXPIRY_NONE);
    ks_get(ks, &key, 0);
    ks_get(ks, &none, 0);
    ks_get(ks, &none, 0);
    ks_get(ks, &key, KS_READ_NO_STATS);
    assert_int_equal(metric_sum(METRIC_keyspace_hits), 1);
    assert_int_equal(metric_sum(METRIC_keyspace_misses), 2);
}

static void test_watch(void **state)
{
    struct ks *ks = ks_of(state);
    struct key key = test_key("watched");
    struct key other = test_key_in(key.slot, "other");
    _Atomic(bool) dirty = false;
    struct ks_watch w = {.name = (uint8_t *)"watched", .name_len = 7};
    ks_watch(ks, &key, &w, &dirty);
    test_set(ks, other, "x", EXPIRY_NONE);
    test_del(ks, other);
    assert_false(dirty);
    test_set(ks, key, "x", EXPIRY_NONE);
    assert_true(dirty);
    dirty = false;
    test_del(ks, key);
    assert_true(dirty);
    dirty = false;
    test_del(ks, key); /* nothing there: nothing changes */
    assert_false(dirty);
    ks_unwatch(ks, &w);
    test_set(ks, key, "y", EXPIRY_NONE);
    assert_false(dirty);
}

/* Whoever watches a key hears of what stays, not of what was taken back. */
static void test_watch_and_what_is_taken_back(void **state)
{
    struct ks *ks = ks_of(state);
    struct key key = test_key("watched");
    _Atomic(bool) dirty = false;
    struct ks_watch w = {.name = (uint8_t *)"watched", .name_len = 7};
    ks_watch(ks, &key, &w, &dirty);
    ks->withholds = true;
    test_set(ks, key, "x", EXPIRY_NONE);
    test_del(ks, key);
    ks_watch_settle(ks, &key, false);
    assert_false(dirty);
    ks_watch_settle(ks, &key, true);
    assert_false(dirty);
    test_set(ks, key, "x", EXPIRY_NONE);
    assert_false(dirty);
    ks_watch_settle(ks, &key, true);
    assert_true(dirty);
    ks->withholds = false;
    ks_unwatch(ks, &w);
}

/* A change looks only for those who watch its key, however many watch others in the slot. */
static void test_many_watches(void **state)
{
    enum { COUNT = 500 };
    struct ks *ks = ks_of(state);
    struct ks_watch w[COUNT] = {0};
    static char names[COUNT][16];
    struct key keys[COUNT];
    _Atomic(bool) dirty[COUNT] = {false};
    for (unsigned i = 0; i < COUNT; i++) {
        snprintf(names[i], sizeof(names[i]), "watched:%u", i);
        keys[i] = (struct key){
            .name = slice_str(names[i]), .hash = key_hash(slice_str(names[i])), .slot = 7};
        w[i].name = (uint8_t *)names[i];
        w[i].name_len = strlen(names[i]);
        ks_watch(ks, &keys[i], &w[i], &dirty[i]);
    }
    test_set(ks, keys[77], "x", EXPIRY_NONE);
    for (unsigned i = 0; i < COUNT; i++)
        assert_int_equal(dirty[i], i == 77);
    for (unsigned i = 0; i < COUNT; i++)
        ks_unwatch(ks, &w[i * 7 % COUNT]);
    assert_null(ks->shared->writes[7].watches);
}

/* In a time that allows for many. */
static void test_many_watch_one_key(void **state)
{
    enum { COUNT = 1 << 20 };
    struct ks *ks = ks_of(state);
    struct key key = test_key("watched"), behind = key;
    struct ks_watch *w = calloc(COUNT, sizeof(*w));
    _Atomic(bool) dirty[2] = {false, false};
    assert_non_null(w);
    for (unsigned i = 0; i < COUNT; i++) {
        w[i].name = (uint8_t *)"watched";
        w[i].name_len = 7;
        ks_watch(ks, &key, &w[i], &dirty[i == COUNT / 2]);
    }
    ks_unwatch(ks, &w[0]);
    test_set(ks, key, "x", EXPIRY_NONE);
    assert_true(dirty[0] && dirty[1]);
    ks_swap(ks->shared, 0, 1);
    assert_true(key_move(&behind, ks->databases[0]));
    for (unsigned i = 1; i < COUNT; i++)
        ks_watch_move(ks, &w[i], behind.slot);
    assert_null(ks->shared->writes[key.slot].watches);
    for (unsigned i = 1; i < COUNT; i++)
        ks_unwatch(ks, &w[i % 2 ? i : COUNT - i]);
    assert_null(ks->shared->writes[behind.slot].watches);
    free(w);
}

/* Clearing a flag shows whether a change visits its watch again. Only the first may be visited. */
static void test_dirty_watches_are_skipped(void **state)
{
    enum { COUNT = 8, ROUNDS = 500 };
    struct ks *ks = ks_of(state);
    struct key key = test_key("watched");
    struct ks_watch w[COUNT];
    _Atomic(bool) dirty[COUNT];
    struct rng rng;
    rng_seed(&rng, 1);
    for (unsigned round = 0; round < ROUNDS; round++) {
        uint64_t renewed = round == 0 ? UINT64_MAX : rng_below(&rng, 1 << COUNT);
        for (unsigned i = 0; i < COUNT; i++) {
            dirty[i] = false;
            if (!(renewed >> i & 1))
                continue;
            if (round > 0)
                ks_unwatch(ks, &w[i]);
            w[i] = (struct ks_watch){.name = (uint8_t *)"watched", .name_len = 7};
            ks_watch(ks, &key, &w[i], &dirty[i]);
        }
        test_set(ks, key, "x", EXPIRY_NONE);
        for (unsigned i = 0; i < COUNT; i++)
            assert_int_equal(dirty[i], (renewed >> i & 1) || !w[i].prev);
    }
    for (unsigned i = 0; i < COUNT; i++)
        ks_unwatch(ks, &w[i]);
}

static void test_watch_and_expiry(void **state)
{
    struct ks *ks = ks_of(state);
    struct key key = test_key("watched");
    _Atomic(bool) dirty = false;
    struct ks_watch w = {.name = (uint8_t *)"watched", .name_len = 7};
    /* Expires while it is watched: a change. */
    test_set(ks, key, "x", ks->now_ms + 10);
    ks_watch(ks, &key, &w, &dirty);
    ks->now_ms += 11;
    assert_true(test_is(ks, key, NULL));
    assert_true(dirty);
    ks_unwatch(ks, &w);
    /* Had expired before: its deletion is none, what comes after is one. */
    test_set(ks, key, "x", ks->now_ms - 1);
    dirty = false;
    ks_watch(ks, &key, &w, &dirty);
    assert_true(test_is(ks, key, NULL));
    assert_false(dirty);
    test_set(ks, key, "x", EXPIRY_NONE);
    assert_true(dirty);
    ks_unwatch(ks, &w);
}

/* Expired is as good as absent, on both sides of SWAPDB. */
static void test_watch_and_expiry_behind_swapdb(void **state)
{
    struct ks *ks = ks_of(state);
    struct key key = test_key("k"), behind = key;
    struct ks_watch w = {.name = (uint8_t *)"k", .name_len = 1};
    _Atomic(bool) dirty = false;
    key_move(&behind, ks->databases[1]);
    test_set(ks, key, "x", ks->now_ms + 10);
    ks_watch(ks, &key, &w, &dirty);
    ks->now_ms += 20; /* nobody has deleted it yet */
    ks_watch_move(ks, &w, behind.slot);
    assert_true(dirty);
    ks_unwatch(ks, &w);
    /* It was expired when it was watched, or absent, and so is the other. */
    for (unsigned absent = 0; absent < 2; absent++) {
        dirty = false;
        test_set(ks, absent ? behind : key, "x", ks->now_ms + 10);
        ks->now_ms += 20;
        ks_watch(ks, &key, &w, &dirty);
        ks_watch_move(ks, &w, behind.slot);
        ks_lock(ks, behind.slot);
        assert_null(ks_find(ks, &behind, 0));
        ks_unlock(ks, behind.slot);
        assert_false(dirty);
        test_set(ks, behind, "x", EXPIRY_NONE);
        assert_true(dirty);
        ks_unwatch(ks, &w);
        ks_lock(ks, behind.slot);
        ks_delete(ks, &behind);
        ks_unlock(ks, behind.slot);
    }
}

static void test_watch_and_flush(void **state)
{
    struct ks *ks = ks_of(state);
    struct key key = test_key("watched");
    struct key absent = test_key("absent");
    _Atomic(bool) dirty = false, dirty_absent = false;
    struct ks_watch w = {.name = (uint8_t *)"watched", .name_len = 7};
    struct ks_watch w_absent = {.name = (uint8_t *)"absent", .name_len = 6};
    test_set(ks, key, "x", EXPIRY_NONE);
    ks_watch(ks, &key, &w, &dirty);
    ks_watch(ks, &absent, &w_absent, &dirty_absent);
    ks_flush_all(ks);
    assert_true(dirty);
    assert_false(dirty_absent);
    ks_unwatch(ks, &w);
    ks_unwatch(ks, &w_absent);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_encodings, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_smallest_entries, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_expiry_cycle_after_flush, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_found_again, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_large_strings, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_discard, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_detach_moves_the_object, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_object_accounting, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_expired_keys_on_access, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_applying, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_frozen_time, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_time_left_goes_by_the_newest_time, ks_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(test_several_keys_go_by_the_newest_time, ks_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(test_access_clocks, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_statistics, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_watch, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_watch_and_what_is_taken_back, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_many_watches, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_many_watch_one_key, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_dirty_watches_are_skipped, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_watch_and_expiry, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_watch_and_expiry_behind_swapdb, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_watch_and_flush, ks_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
