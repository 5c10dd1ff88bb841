/* The keyspace's seqlocks, slot locks, FLUSHALL and claims (docs/internals/concurrency.md). Each
 * thread is an lcore with its own handle. */
#include <stdlib.h>
#include "claim.h"
#include "config.h"
#include "embedded.h"
#include "hot_slot.h"
#include "ks_access.h"
#include "model.h"
#include "prefetch.h"
#include "qsbr.h"
#include "record_queue.h"
#include "replace.h"
#include "shared_read.h"
#include "stamp.h"

#define ABSENT 0
#define OLD 'o'
#define NEW 'n'

static struct ks *first, *second;
/* a and b have the value OLD, in different slots. The others are absent: one in the slot of a, and
 * one in an empty slot. */
static struct key a, b, beside_a, alone;
static int results[2];

static struct key key_new(const char *text, uint16_t slot)
{
    struct slice name = slice_str(text);
    return (struct key){.name = name, .hash = key_hash(name), .slot = slot};
}

static void put(struct ks *ks, const struct key *key, uint8_t value)
{
    struct entry *e = ks_entry_string(ks, key, slice_from(&value, 1), EXPIRY_NONE);
    CHECK(e);
    ks_put(ks, key, e);
}

static void set(struct ks *ks, const struct key *key, uint8_t value)
{
    ks_lock(ks, key->slot);
    put(ks, key, value);
    ks_unlock(ks, key->slot);
}

static void set_fast(struct ks *ks, const struct key *key, uint8_t value)
{
    struct ks_replaces series;
    struct ks_lookup lookup = {.key = *key, .seen = ks_prefetch_entry(ks, key)};
    lookup.key.seen_at = 1; /* a wrong position only costs a search */
    CHECK(ks_replaces_begin(ks, &series));
    model_assume(ks_replace(ks, &series, &lookup, slice_from(&value, 1)));
}

static int value_of(const struct entry *e)
{
    return e ? entry_string(e).data[0] : ABSENT;
}

/* A command that meets a claim has no result; it runs again after the claim. */
static int get(struct ks *ks, const struct key *key)
{
    const struct entry *e = ks_get(ks, key, 0);
    model_assume(!ks->met_claim);
    return value_of(e);
}

/* The slow path that follows a failure is the same as get(). */
static int get_fast(struct ks *ks, const struct key *key)
{
    struct ks_lookup lookup = {.key = *key};
    model_assume(ks_lookup_refresh(ks, &lookup, 1, 0) == 1);
    struct slice value = ks_prefetched_value(ks, &lookup, ks_clock_now(ks));
    model_assume(value.data != NULL);
    return value.data[0];
}

static void get_both(struct ks *ks)
{
    const struct entry *entries[2];
    ks_get_many(ks, (struct key[]){a, b}, 2, entries, 0);
    model_assume(!ks->met_claim);
    for (unsigned i = 0; i < 2; i++)
        results[i] = value_of(entries[i]);
}

static void setup(void)
{
    static const struct object_ops *const no_aggregates[OBJ_TYPES];
    model_ignore(metrics_lcore, sizeof(metrics_lcore));
    config_publish(config_new());
    struct keyspace *k = keyspace_new(no_aggregates, 1);
    first = ks_new(k, 0, 1);
    second = ks_new(k, 1, 2);
    k->slots = 64; /* shortens the loops over all slots */
    a = key_new("a", 1);
    b = key_new("b", 2);
    beside_a = key_new("beside a", a.slot);
    alone = key_new("alone", 3);
    for (uint16_t slot = 1; slot <= 3; slot++)
        model_split(&k->reads[slot].seq_epoch);
    /* Every handle fills its reserves here, and not again in each execution. */
    for (unsigned i = 0; i < 2; i++) {
        set(first, &a, OLD);
        set(second, &b, OLD);
    }
    /* These reads execute the fences that the writes have made due. */
    CHECK(get(first, &a) == OLD && get(second, &b) == OLD);
}

/* ---- writers ---- */

static void set_a(void)
{
    set(first, &a, NEW);
}

static void set_a_then_b_fast(void)
{
    set_fast(first, &a, NEW);
    set_fast(first, &b, NEW);
}

static void set_alone(void)
{
    set(first, &alone, NEW);
}

static void set_beside_a(void)
{
    set(first, &beside_a, NEW);
}

static void mset(void)
{
    ks_lock_many(first, (uint16_t[]){a.slot, b.slot}, 2, false);
    put(first, &a, NEW);
    put(first, &b, NEW);
    ks_unlock_many(first);
}

static void flush(void)
{
    ks_flush_all(first);
}

static void flush_then_set_beside_a(void)
{
    ks_flush_all(first);
    set(first, &beside_a, NEW);
}

/* ---- readers ---- */

static void a_is_present(void)
{
    int value = get(second, &a);
    CHECK(value == OLD || value == NEW);
}

static void alone_is_complete(void)
{
    int value = get(second, &alone);
    CHECK(value == ABSENT || value == NEW);
}

static void b_is_as_new_as_a(void)
{
    if (get(second, &a) == NEW)
        CHECK(get(second, &b) == NEW);
}

static void b_is_as_new_as_a_fast(void)
{
    if (get_fast(second, &a) == NEW)
        CHECK(get_fast(second, &b) == NEW);
}

static void mget_is_equal(void)
{
    get_both(second);
    CHECK(results[0] == results[1]);
}

static void mget_has_a_as_new_as_b(void)
{
    get_both(second);
    CHECK(results[0] == NEW || results[1] == OLD);
}

static void a_is_flushed_with_b(void)
{
    if (get(second, &b) == ABSENT)
        CHECK(get(second, &a) == ABSENT);
}

/* ---- growth of the index ---- */

static void setup_full_bucket(void)
{
    static const char *const names[BUCKET_WORDS - 1] = {"1", "2", "3", "4", "5", "6"};
    setup();
    for (unsigned i = 0; i < count_of(names); i++) {
        struct key key = key_new(names[i], a.slot);
        set(first, &key, OLD);
    }
}

static void index_has_grown(void)
{
    CHECK(root_segment_bits(slot_root(first->shared, a.slot)) == 1);
}

/* ---- a write, and then a read of the other lcore's key ---- */

static void set_a_get_b(void)
{
    set(first, &a, NEW);
    results[0] = get(first, &b);
}

static void set_b_get_a_fast(void)
{
    set_fast(second, &b, NEW);
    results[1] = get_fast(second, &a);
}

static void one_read_is_new(void)
{
    CHECK(results[0] == NEW || results[1] == NEW);
}

/* ---- locks and claims; counter represents an aggregate that changes in place ---- */

static int counter;
static struct claim *claim;

static void count_locked(struct ks *ks)
{
    bool claimed = ks_lock(ks, a.slot);
    if (!claimed || ks_claim_allows(ks, &a, true))
        counter++;
    ks_unlock(ks, a.slot);
}

static void first_counts(void)
{
    count_locked(first);
}

static void second_counts(void)
{
    count_locked(second);
}

static void both_counted(void)
{
    CHECK(counter == 2);
}

static void setup_claim_of_a(void)
{
    setup();
    claim = claim_new(1);
    claim_add_key(claim, &a, true);
}

static void first_counts_under_claim(void)
{
    CHECK(ks_claim(first, claim, NULL, NULL));
    ks_claim_enter(first, claim, 0);
    CHECK(ks_claim_open(first, claim, UINT32_MAX));
    counter++;
    CHECK(ks_claim_close(first, claim, UINT32_MAX));
    ks_claim_leave(first);
    ks_claim_release(first, claim);
}

static void setup_claim_of_both(void)
{
    setup();
    claim = claim_new(2);
    claim_add_key(claim, &a, true);
    claim_add_key(claim, &b, true);
}

static void mset_under_claim(void)
{
    CHECK(ks_claim(first, claim, NULL, NULL));
    ks_claim_enter(first, claim, 0);
    CHECK(ks_claim_open(first, claim, UINT32_MAX));
    put(first, &a, NEW);
    put(first, &b, NEW);
    CHECK(ks_claim_close(first, claim, UINT32_MAX));
    ks_claim_leave(first);
    ks_claim_release(first, claim);
}

/* ---- shared reads of an aggregate whose only byte changes in place ---- */

static uint8_t *block_find(struct ks *ks)
{
    return entry_object(ks_find(ks, &a, KS_READ_NO_TOUCH));
}

/* The scenario slot_lock covers the exclusive lock that follows a failure. */
static int aggregate_get(struct ks *ks)
{
    model_assume(ks_lock_shared(ks, &a, 1));
    int value = *block_find(ks);
    ks_unlock_shared(ks);
    return value;
}

/* Makes the slot shared, and earns the credit to do so again after a write. */
static void share(struct ks *ks, const struct key *key)
{
    for (unsigned i = 0; i < 200; i++)
        if (ks_lock_shared(ks, key, 1))
            ks_unlock_shared(ks);
    CHECK(ks->shared->writes[key->slot].lock == LOCK_SHARED);
}

static size_t no_bytes(const void *object)
{
    return 0;
}

static void setup_shared(void)
{
    static const struct object_ops ops = {.mem_bytes = no_bytes};
    struct embedding value = {
        .type = OBJ_HASH, .encoding = ENC_LISTPACK, .form = 1, .block = slice_str("o")};
    setup();
    first->shared->ops[OBJ_HASH] = &ops;
    ks_lock(first, a.slot);
    ks_put(first, &a, ks_entry_embedded(first, &a, &value, EXPIRY_NONE));
    ks_unlock(first, a.slot);
    share(first, &a);
    share(second, &a);
    share(second, &alone);
}

static void aggregate_change(void)
{
    *block_find(first) = NEW;
    ks_changed(first, &a, ENC_LISTPACK, 0);
}

static void change_aggregate(void)
{
    ks_lock(first, a.slot);
    aggregate_change();
    ks_unlock(first, a.slot);
}

/* The other reader may find the lock shared both before and after the write. */
static void change_and_read_aggregate(void)
{
    change_aggregate();
    CHECK(aggregate_get(first) == NEW);
}

static void change_aggregate_in_background(void)
{
    model_assume(section_try(first, a.slot));
    aggregate_change();
    ks_unlock(first, a.slot);
}

/* The stamp's lock holder changes no value, but the next one finds the lock free. */
static void stamp_then_change_aggregate(void)
{
    CHECK(ks_stamp_raise(first, a.slot, 1));
    change_aggregate();
}

static void setup_shared_and_claim(void)
{
    setup_shared();
    claim = claim_new(1);
    claim_add_key(claim, &a, true);
}

static void change_aggregate_under_claim(void)
{
    CHECK(ks_claim(first, claim, NULL, NULL));
    ks_claim_enter(first, claim, 0);
    uint8_t *block = block_find(first); /* takes the lock once, like ks_claim_open() */
    *block = ABSENT;
    *block = NEW;
    ks_claim_leave(first);
    ks_claim_release(first, claim);
}

static void aggregate_is_complete(void)
{
    CHECK(aggregate_get(second) != ABSENT);
}

/* The writer may see only the second announcement. */
static void read_aggregate_then_other_slot(void)
{
    aggregate_is_complete();
    CHECK(ks_lock_shared(second, &alone, 1));
}

static void set_b_and_aggregate(void)
{
    ks_lock_many(first, (uint16_t[]){a.slot, b.slot}, 2, false);
    put(first, &b, NEW);
    aggregate_change();
    ks_unlock_many(first);
}

static void aggregate_is_as_new_as_b(void)
{
    int value = get(second, &b);
    CHECK(aggregate_get(second) == NEW || value == OLD);
}

static void change_aggregate_get_b(void)
{
    change_aggregate();
    results[0] = get(first, &b);
}

static void set_b_get_aggregate(void)
{
    set(second, &b, NEW);
    results[1] = aggregate_get(second);
}

/* ---- shifts and runs on a hot slot ---- */

#define NOW 1 /* time stands still, so no shift is overdue */

static void setup_hot(void)
{
    setup();
    for (unsigned collision = 0; collision < 2; collision++) {
        ks_hot_note(first, a.slot, NOW);
        ks_hot_note(second, a.slot, NOW);
    }
}

/* Two commands, which lock for themselves as INCR does. */
static void count_twice_in_run(struct ks *ks)
{
    model_assume(ks_lock_run(ks, a.slot));
    set(ks, &a, (uint8_t)(value_of(ks_find(ks, &a, 0)) + 1));
    model_assume(ks_run_continues(ks));
    set(ks, &a, (uint8_t)(value_of(ks_find(ks, &a, 0)) + 1));
    ks_unlock_run(ks);
}

static void count_twice_in_shift(struct ks *ks)
{
    model_assume(ks_shift_is_near(ks, 0, NOW) && ks_shift_try(ks, 0, NOW));
    count_twice_in_run(ks);
    ks_shift_end(ks, 0, NOW);
}

static void first_counts_in_shift(void)
{
    count_twice_in_shift(first);
}

static void second_counts_in_shift(void)
{
    count_twice_in_shift(second);
}

static void both_shifts_counted(void)
{
    const struct hot_queue *q = slot_hot_queue(first->shared, a.slot);
    CHECK(get(first, &a) == OLD + 4);
    CHECK(!atomic_load(&q->busy_until) && atomic_load(&q->returned) == atomic_load(&q->tickets));
}

static void first_tries_shift(void)
{
    results[0] = ks_shift_is_near(first, 0, NOW) && ks_shift_try(first, 0, NOW);
}

static void second_tries_shift(void)
{
    results[1] = ks_shift_is_near(second, 0, NOW) && ks_shift_try(second, 0, NOW);
}

static void one_shift_has_begun(void)
{
    CHECK(results[0] + results[1] == 1);
}

static void second_counts_in_run(void)
{
    model_assume(ks_lock_run(second, a.slot));
    second_counts();
    if (ks_run_continues(second))
        second_counts();
    ks_unlock_run(second);
}

static void set_a_then_beside_a_in_run(void)
{
    model_assume(ks_lock_run(first, a.slot));
    set(first, &a, NEW);
    set(first, &beside_a, NEW);
    ks_unlock_run(first);
}

static void a_is_as_new_as_beside_a(void)
{
    int value = get(second, &beside_a);
    CHECK(get(second, &a) == NEW || value == ABSENT);
}

static void mget_has_a_as_new_as_beside_a(void)
{
    const struct entry *entries[2];
    ks_get_many(second, (struct key[]){a, beside_a}, 2, entries, 0);
    CHECK(value_of(entries[0]) == NEW || value_of(entries[1]) == ABSENT);
}

static void change_aggregate_in_run(void)
{
    model_assume(ks_lock_run(first, a.slot));
    *block_find(first) = ABSENT;
    aggregate_change();
    model_assume(ks_run_continues(first));
    aggregate_change();
    ks_unlock_run(first);
}

/* ---- a claim on the whole keyspace against a push to a key with a blocked client ---- */

static bool push_met_claim, claim_awaits_push;

static void setup_blocked_client(void)
{
    static struct ks_wait wait;
    setup();
    ks_lock(first, alone.slot);
    CHECK(ks_wait_add(first, &alone, OBJ_LIST, &wait));
    ks_unlock(first, alone.slot);
    claim = claim_new(1);
    claim_add_all(claim, true);
}

static void setup_blocked_client_shared(void)
{
    setup_blocked_client();
    share(second, &alone);
}

static void push_begins(void)
{
    push_met_claim = ks_lock(first, alone.slot);
}

static void claim_everything(void)
{
    uint32_t cursor = 0;
    CHECK(ks_claim(second, claim, NULL, NULL));
    claim_awaits_push = ks_claim_awaits_push(second, &cursor);
}

static void push_or_claim_waits(void)
{
    CHECK(push_met_claim || claim_awaits_push);
}

/* ---- WATCH against FLUSHALL ---- */

static _Atomic(bool) dirty;

static void watch_then_get(void)
{
    static uint8_t name[] = {'a'};
    static struct ks_watch watch = {.name = name, .name_len = sizeof(name)};
    ks_watch(second, &a, &watch, &dirty);
    results[0] = get(second, &a);
}

/* If the client has read the flushed value, its EXEC must fail. */
static void watcher_knows_of_flush(void)
{
    CHECK(results[0] == ABSENT || dirty);
}

/* ---- the queues of S3-FIFO: each lcore pushes one record and takes at most one ---- */

static struct record_queue queue;

static void setup_queue(void)
{
    setup();
    record_queue_init(&queue);
}

static int record_take(struct ks *ks)
{
    uint64_t records[RECORD_CHUNK_MAX];
    return record_queue_take(ks, &queue, records) > 0 ? (int)records[0] : 0;
}

static void first_pushes_and_takes(void)
{
    CHECK(record_queue_push(first, &queue, (uint64_t[]){1}, 1));
    results[0] = record_take(first);
}

static void second_pushes_and_takes(void)
{
    CHECK(record_queue_push(second, &queue, (uint64_t[]){4}, 1));
    results[1] = record_take(second);
}

static void each_record_is_taken_once(void)
{
    CHECK(results[0] + results[1] + record_take(first) + record_take(first) == 1 + 4);
}

/* ---- reclamation ---- */

static void setup_reader(void)
{
    setup();
    while (ks_reclaim(first, true, UINT32_MAX) != KS_RECLAIM_DONE)
        continue;
    qsbr_register();
}

static void set_a_and_reclaim(void)
{
    set(first, &a, NEW);
    (void)ks_reclaim(first, true, UINT32_MAX); /* starts the grace period */
    (void)ks_reclaim(first, true, UINT32_MAX);
}

static void get_a_in_two_iterations(void)
{
    a_is_present();
    qsbr_quiescent();
    a_is_present();
}

#define READER_SPINS .spin_function = "lock_make_shared", .spin_max = 2

const struct model_scenario keyspace_scenarios[] = {
    {"get_during_set", setup, .threads = {set_a, a_is_present},
     .mutants = {"bucket_store store", "bucket_word load"}},
    {"get_during_first_insert", setup, .threads = {set_alone, alone_is_complete},
     .mutants = {"slot_root_set store", "slot_root_at load root"}},
    {"get_during_growth", setup_full_bucket, .threads = {set_beside_a, a_is_present},
     .finish = index_has_grown, .mutants = {"slot_root_set store", "slot_root_at load root"}},
    {"get_during_mset", setup, .threads = {mset, b_is_as_new_as_a},
     .mutants = {"tx_step store", "read_try load tx_seq"}},
    {"fast_get_during_mset", setup, .threads = {mset, b_is_as_new_as_a_fast},
     .mutants = {"tx_step store", "lookup_once load seq_epoch"}},
    {"mget_during_mset", setup, .threads = {mset, mget_is_equal},
     .mutants = {"version_settle store", "slot_version load"}},
    {"mget_during_fast_sets", setup, .threads = {set_a_then_b_fast, mget_has_a_as_new_as_b},
     .mutants = {"replace_at store", "slot_version load"}},
    {"get_during_flush", setup, .threads = {flush_then_set_beside_a, a_is_flushed_with_b},
     .mutants = {"flush_sync store", "slot_root_at load epoch"}},
    {"mget_during_flush", setup, .threads = {flush, mget_is_equal}},
    {"set_then_get", setup, .threads = {set_a_get_b, set_b_get_a_fast}, .finish = one_read_is_new,
     .mutants = {"changes_show_slowly fence"}},
    {"slot_lock", setup, .threads = {first_counts, second_counts}, .finish = both_counted,
     .mutants = {"slot_try_lock rmw", "slot_unlock store"}},
    {"claim", setup_claim_of_a, .threads = {first_counts_under_claim, second_counts},
     .mutants = {"part_count store", "section_claimed load"}},
    {"get_during_claimed_mset", setup_claim_of_both,
     .threads = {mset_under_claim, b_is_as_new_as_a}, .mutants = {"tx_step store"}},
    {"mget_during_claimed_mset", setup_claim_of_both, .threads = {mset_under_claim, mget_is_equal},
     .mutants = {"version_settle store"}},
    {"shared_read", setup_shared, .threads = {change_aggregate, read_aggregate_then_other_slot},
     READER_SPINS,
     .mutants = {"reader_enter store", "reader_enter fence", "reader_leave store",
                 "readers_await fence", "slot_reader_is_in load", "slot_unlock store"}},
    {"shared_again", setup_shared, .threads = {change_and_read_aggregate, aggregate_is_complete},
     READER_SPINS, .mutants = {"reader_enter load"}},
    {"shared_read_during_try", setup_shared,
     .threads = {change_aggregate_in_background, aggregate_is_complete}, READER_SPINS,
     .mutants = {"readers_await fence"}},
    {"shared_read_during_stamp", setup_shared,
     .threads = {stamp_then_change_aggregate, aggregate_is_complete}, READER_SPINS,
     .mutants = {"readers_await fence"}},
    {"shared_read_during_claim", setup_shared_and_claim,
     .threads = {change_aggregate_under_claim, aggregate_is_complete}, READER_SPINS,
     .mutants = {"part_count store", "section_claimed load"}},
    {"shared_read_during_exec", setup_shared,
     .threads = {set_b_and_aggregate, aggregate_is_as_new_as_b}, READER_SPINS,
     .mutants = {"readers_await fence"}},
    {"change_then_shared_read", setup_shared,
     .threads = {change_aggregate_get_b, set_b_get_aggregate}, .finish = one_read_is_new,
     READER_SPINS, .mutants = {"reader_enter fence"}},
    {"shift", setup_hot, .threads = {first_tries_shift, second_tries_shift},
     .finish = one_shift_has_begun},
    {"runs_in_shifts", setup_hot, .threads = {first_counts_in_shift, second_counts_in_shift},
     .finish = both_shifts_counted, .mutants = {"slot_try_lock rmw", "slot_unlock store"}},
    {"run_during_claim", setup_claim_of_a,
     .threads = {first_counts_under_claim, second_counts_in_run},
     .mutants = {"part_count store", "section_claimed load"}},
    {"get_during_run", setup, .threads = {set_a_then_beside_a_in_run, a_is_as_new_as_beside_a},
     .mutants = {"bucket_store store", "bucket_word load"}},
    {"mget_during_run", setup,
     .threads = {set_a_then_beside_a_in_run, mget_has_a_as_new_as_beside_a},
     .mutants = {"bucket_store store", "slot_version load"}},
    {"shared_read_during_run", setup_shared,
     .threads = {change_aggregate_in_run, aggregate_is_complete}, READER_SPINS,
     .mutants = {"readers_await fence", "reader_enter fence", "slot_unlock store"}},
    {"claim_during_push_to_shared", setup_blocked_client_shared,
     .threads = {push_begins, claim_everything}, .finish = push_or_claim_waits},
    {"claim_during_push", setup_blocked_client, .threads = {push_begins, claim_everything},
     .finish = push_or_claim_waits, .mutants = {"slot_try_lock rmw"}},
    {"watch_during_flush", setup, .threads = {flush, watch_then_get},
     .finish = watcher_knows_of_flush, .mutants = {"ks_flush_all rmw", "ks_watch rmw"}},
    {"record_queue", setup_queue, .threads = {first_pushes_and_takes, second_pushes_and_takes},
     .finish = each_record_is_taken_once, .mutants = {"record_queue_push rmw tail"}},
    {"get_during_reclaim", setup_reader, .threads = {set_a_and_reclaim, get_a_in_two_iterations},
     .mutants = {"number_next rmw", "qsbr_quiescent store"}},
    {NULL},
};
