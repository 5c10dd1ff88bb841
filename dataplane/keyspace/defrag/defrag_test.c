/* Moves of the index and of strings. commands/server/defrag_test.c covers the aggregates. Also run
 * under ThreadSanitizer. */
#include "bigstr.h"
#include "bigstr_tree.h"
#include "claim.h"
#include "defrag.h"
#include "directory.h"
#include "ks_test.h"
#include "test_size.h"
#include <pthread.h>

#define SLOT 5
#define KEYS 2000

static const struct ks_defrag forced_pass = {.mover.forced = true};

static void pass_run(struct ks *ks, struct ks_defrag *d)
{
    while (ks_defrag_step(ks, d)) {
    }
}

static const struct entry *peek(struct ks *ks, struct key key)
{
    return ks_get(ks, &key, KS_READ_NO_TOUCH);
}

static void every_entry_and_bucket_moves(void **state)
{
    struct ks_fixture *f = *state;
    static const struct entry *before[KEYS];
    static const struct bucket *heads[KEYS], *holders[KEYS];
    struct place place = {0};
    for (unsigned i = 0; i < KEYS; i++)
        test_set(f->ks, test_key_in(SLOT, "k%u", i), "value", i % 2 ? INT64_MAX : EXPIRY_NONE);
    uint64_t root = slot_root(f->k, SLOT), used = ks_used_bytes(f->k), changes = ks_changes(f->k);
    for (unsigned i = 0; i < KEYS; i++) {
        struct key key = test_key_in(SLOT, "k%u", i);
        struct entry *e = index_find(root, key.hash, key.name, &place);
        entry_clock_set(e, i * 7919 & HEAD_CLOCK_MASK);
        before[i] = e, heads[i] = place.head, holders[i] = place.at;
    }
    struct ks_defrag d = forced_pass;
    pass_run(f->ks, &d);
    assert_int_not_equal(slot_root(f->k, SLOT), root);
    for (unsigned i = 0; i < KEYS; i++) { /* the old blocks are retired, and still readable */
        struct key key = test_key_in(SLOT, "k%u", i);
        const struct entry *e = index_find(slot_root(f->k, SLOT), key.hash, key.name, &place);
        assert_true(e && e != before[i] && place.head != heads[i] && place.at != holders[i]);
        assert_memory_equal(e, before[i], entry_alloc_bytes(e));
    }
    assert_int_equal(ks_used_bytes(f->k), used);
    assert_int_equal(ks_changes(f->k), changes);
    assert_true(ks_retired_bytes(f->k) > 0);
}

static void claimed_keys_stay(void **state)
{
    struct ks_fixture *f = *state;
    struct key claimed = test_key_in(SLOT, "claimed"), other = test_key_in(SLOT, "other");
    test_set(f->ks, claimed, "1", EXPIRY_NONE);
    test_set(f->ks, other, "2", EXPIRY_NONE);
    const struct entry *stays = peek(f->ks, claimed), *moves = peek(f->ks, other);
    struct claim *claim = claim_new(1);
    claim_add_key(claim, &claimed, false);
    assert_true(ks_claim(f->ks, claim, NULL, NULL));
    struct ks_defrag d = forced_pass;
    for (unsigned i = 0; i < 10; i++)
        assert_true(ks_defrag_step(f->ks, &d));
    assert_ptr_equal(peek(f->ks, claimed), stays);
    ks_claim_release(f->ks, claim);
    claim_free(claim);
    pass_run(f->ks, &d);
    assert_ptr_not_equal(peek(f->ks, claimed), stays);
    assert_ptr_not_equal(peek(f->ks, other), moves);
    stays = peek(f->ks, claimed);

    claim = claim_new(1);
    claim_add_all(claim, false);
    assert_true(ks_claim(f->ks, claim, NULL, NULL));
    d = forced_pass;
    for (unsigned i = 0; i < 10; i++)
        assert_true(ks_defrag_step(f->ks, &d));
    assert_ptr_equal(peek(f->ks, claimed), stays);
    ks_claim_release(f->ks, claim);
    claim_free(claim);
    pass_run(f->ks, &d);
    assert_ptr_not_equal(peek(f->ks, claimed), stays);
}

/* SETBIT without a change reads the entry without the lock, and then sets its encoding. */
static void a_moved_string_can_be_unshared(void **state)
{
    struct ks_fixture *f = *state;
    struct key moved = test_key_in(SLOT, "moved"), changed = test_key_in(SLOT, "changed");
    test_set(f->ks, moved, "text", EXPIRY_NONE);
    test_set(f->ks, changed, "text", EXPIRY_NONE);
    const struct entry *read[] = {peek(f->ks, moved), peek(f->ks, changed)};
    struct ks_defrag d = forced_pass;
    pass_run(f->ks, &d);
    test_set(f->ks, changed, "next", EXPIRY_NONE);
    ks_lock(f->ks, SLOT);
    ks_string_unshare(f->ks, &moved, read[0]);
    ks_string_unshare(f->ks, &changed, read[1]);
    ks_unlock(f->ks, SLOT);
    assert_int_equal(entry_encoding(peek(f->ks, moved)), ENC_RAW);
    assert_int_equal(entry_encoding(peek(f->ks, changed)), ENC_EMBSTR);
}

static void big_check(const struct bigstr *b, size_t len, uint8_t byte)
{
    CHECK(bigstr_len(b) == len);
    for (size_t at = 0; at < len;) {
        struct slice piece = bigstr_peek(b, at);
        CHECK(piece.data[0] == byte && piece.data[piece.len - 1] == byte);
        at += piece.len;
    }
}

static const struct part *chunk_at(const struct bigstr *b, size_t offset)
{
    const struct part *part = b->root;
    for (size_t span = span_of(b->height); span > BIGSTR_CHUNK; span /= FANOUT)
        part = ((const struct node *)part)->child[offset / (span / FANOUT) % FANOUT];
    return part;
}

static void a_reply_keeps_its_version_of_a_large_string(void **state)
{
    struct ks_fixture *f = *state;
    const size_t len = 70 * BIGSTR_CHUNK + 100;
    struct key key = test_key("big");
    uint8_t *memory = memset(malloc(len), 'x', len);
    struct lent *lent = lent_new(memory);
    struct bigstr *b = bigstr_new(slice_from(memory, 5000));
    assert_true(bigstr_write_lent(b, 5000, slice_from(memory + 5000, len - 5000), lent));
    lent_put(lent);
    struct entry *e = ks_entry_big(f->ks, &key, bigstr_get(b), EXPIRY_NONE);
    ks_lock(f->ks, key.slot);
    ks_put(f->ks, &key, e);
    ks_unlock(f->ks, key.slot);
    uint64_t used = ks_used_bytes(f->k);

    struct ks_defrag d = forced_pass;
    pass_run(f->ks, &d);
    test_drain(f->ks);
    const struct bigstr *moved = entry_big(peek(f->ks, key));
    assert_ptr_not_equal(bigstr_peek(moved, 0).data, bigstr_peek(b, 0).data);
    /* Its count shows an edit in place that the lent bytes are shared. */
    assert_ptr_equal(chunk_at(moved, 5 * BIGSTR_CHUNK), chunk_at(b, 5 * BIGSTR_CHUNK));
    big_check(moved, len, 'x');
    assert_int_equal(ks_used_bytes(f->k), used);
    assert_true(test_del(f->ks, key));
    test_drain(f->ks);
    big_check(b, len, 'x');
    bigstr_put(b);
}

/* ---- a reader and a writer on other lcores ---- */

#define RACE_KEYS 64
#define RACE_WRITES test_size(8000, 40000)
#define RACE_PASSES 20
#define FILLER_KEYS 500

struct racer {
    pthread_t thread;
    struct keyspace *k;
    unsigned index;
    void (*step)(struct ks *ks, unsigned i);
};

static _Atomic(bool) race_over;
static _Atomic(unsigned) race_writes;

/* The value's length follows from its bytes. Some values are large strings. */
static size_t race_len(uint8_t byte)
{
    return 1 + (size_t)byte * byte / 3;
}

static void race_write(struct ks *ks, unsigned i)
{
    static thread_local uint8_t value[256 * 256];
    uint8_t byte = (uint8_t)(i * 37 / 3);
    struct key key = test_key_in(SLOT, "k%u", i % RACE_KEYS);
    struct slice bytes = slice_from(memset(value, byte, race_len(byte)), race_len(byte));
    struct entry *e = ks_crowded(ks) ? NULL : ks_entry_string(ks, &key, bytes, EXPIRY_NONE);
    if (e) { /* NULL near the limit of retired memory, while a thread is descheduled */
        ks_lock(ks, SLOT);
        ks_put(ks, &key, e);
        ks_unlock(ks, SLOT);
    }
    /* The index grows and shrinks. */
    key = test_key_in(SLOT, "filler%u", i % FILLER_KEYS);
    if (i / FILLER_KEYS % 2) {
        test_del(ks, key);
    } else if ((e = ks_entry_string(ks, &key, slice_str("f"), EXPIRY_NONE))) {
        ks_lock(ks, SLOT);
        ks_put(ks, &key, e);
        ks_unlock(ks, SLOT);
    }
    atomic_fetch_add_explicit(&race_writes, 1, memory_order_relaxed);
}

static void race_read(struct ks *ks, unsigned i)
{
    struct key key = test_key_in(SLOT, "k%u", i % RACE_KEYS);
    const struct entry *e = ks_get(ks, &key, 0);
    CHECK(e);
    if (entry_big(e)) {
        uint8_t byte = bigstr_peek(entry_big(e), 0).data[0];
        big_check(entry_big(e), race_len(byte), byte);
        return;
    }
    struct slice value = entry_string(e);
    CHECK(value.len == race_len(value.data[0]) && value.data[value.len - 1] == value.data[0]);
}

static void *racer_main(void *arg)
{
    struct racer *racer = arg;
    metrics_attach((int)racer->index);
    qsbr_register();
    struct ks *ks = ks_new(racer->k, racer->index, racer->index);
    for (unsigned i = 0; !atomic_load(&race_over); i++) {
        racer->step(ks, i);
        ks_reclaim(ks, true, 64);
        qsbr_quiescent();
    }
    ks_free(ks);
    qsbr_unregister();
    return NULL;
}

static void readers_and_writers_see_whole_values(void **state)
{
    struct ks_fixture *f = *state;
    struct racer racers[] = {{.k = f->k, .index = 1, .step = race_write},
                             {.k = f->k, .index = 2, .step = race_read}};
    for (unsigned i = 0; i < RACE_KEYS; i++)
        race_write(f->ks, i);
    for (unsigned i = 0; i < count_of(racers); i++)
        assert_int_equal(pthread_create(&racers[i].thread, NULL, racer_main, &racers[i]), 0);
    for (unsigned passes = 0; passes < RACE_PASSES || atomic_load(&race_writes) < RACE_WRITES;
         passes++) {
        for (struct ks_defrag d = forced_pass; f->ks->crowded || ks_defrag_step(f->ks, &d);) {
            ks_reclaim(f->ks, true, 64);
            qsbr_quiescent();
        }
    }
    atomic_store(&race_over, true);
    qsbr_offline();
    for (unsigned i = 0; i < count_of(racers); i++)
        pthread_join(racers[i].thread, NULL);
    qsbr_online();
    ks_lock(f->ks, SLOT);
    ks_flush_slot(f->ks, SLOT);
    ks_unlock(f->ks, SLOT);
    test_drain(f->ks);
    assert_int_equal(ks_used_bytes(f->k), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(every_entry_and_bucket_moves, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(claimed_keys_stay, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_moved_string_can_be_unshared, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_reply_keeps_its_version_of_a_large_string, ks_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(readers_and_writers_see_whole_values, ks_setup,
                                        ks_teardown),
    };
    return cmocka_run_group_tests_name("keyspace_defrag", tests, NULL, NULL);
}
