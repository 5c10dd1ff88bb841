/* Background work and queued claims proceed although clients claim keys without a gap (turn.h).
 * Time is counted in loop iterations. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>
#include "barrier.h"
#include "barrier_hold.h"
#include "claim.h"
#include "defrag.h"
#include "due.h"
#include "field_expiry.h"
#include "hash_slots.h"
#include "local_expiry.h"
#include "metrics.h"
#include "object_defrag.h"
#include "shield.h"
#include "site_record_log.h"
#include "slot_drop.h"
#include "snapshot.h"
#include "test_node.h"
#include "turn.h"

#define ITERATIONS_MAX 3000
#define TICK_ITERATIONS 100 /* between two passes of active expiry */
#define HOLDERS 3           /* for each claimed key */
#define HOLD_ITERATIONS 9
#define KEYS_MAX 4
#define CLIENTS 4

static struct test_node *node;
static struct test_client *client;
static struct worker *worker; /* runs the background work */
static unsigned iteration;
static bool finished; /* set by a callback of the work */

static struct key key_named(const char *name)
{
    return key_of(slice_str(name));
}

/* ---- a load of claims that leaves no gap ---- */

enum scope { ON_KEY, ON_SLOT, ON_ALL, SCOPES };

static struct holder {
    struct claim *claim;
    bool granted;
    unsigned iterations_left;
} holders[KEYS_MAX * HOLDERS];
static unsigned holder_count, claims_served;

static void on_granted(void *flag)
{
    *(bool *)flag = true;
}

static void holder_request(struct holder *h, unsigned iterations)
{
    h->iterations_left = iterations;
    h->granted = ks_claim(test_worker(node, 1)->ks, h->claim, on_granted, &h->granted);
}

static struct claim *claim_make(const char *name, enum scope scope, bool exclusive)
{
    struct claim *claim = claim_new(1);
    struct key key = key_named(name);
    if (scope == ON_KEY)
        claim_add_key(claim, &key, exclusive);
    else if (scope == ON_SLOT)
        claim_add_slot(claim, key.slot, exclusive);
    else
        claim_add_all(claim, exclusive);
    return claim;
}

static void claim_end(struct claim *claim)
{
    if (!ks_claim_cancel(worker->ks, claim))
        ks_claim_release(worker->ks, claim);
    claim_free(claim);
}

static void load_add(const char *name, enum scope scope, bool exclusive)
{
    for (unsigned i = 0; i < HOLDERS; i++) {
        struct holder *h = &holders[holder_count++];
        h->claim = claim_make(name, scope, exclusive);
        holder_request(h, 1 + i * HOLD_ITERATIONS / HOLDERS);
    }
}

static void iterate(void)
{
    for (struct holder *h = holders; h < holders + holder_count; h++) {
        if (!h->granted || --h->iterations_left > 0)
            continue;
        ks_claim_release(test_worker(node, 1)->ks, h->claim);
        claims_served++;
        holder_request(h, HOLD_ITERATIONS);
    }
    iteration++;
    (void)test_lcore_run(node, 0);
    (void)test_lcore_run(node, 1);
}

static void node_begin(void)
{
    metrics_attach(0);
    node = test_node_new(2);
    test_node_config(node, "enable-debug-command", "yes");
    client = test_connect(node, 0);
    worker = test_worker(node, 0);
    iteration = claims_served = 0;
    finished = false;
}

static void node_end(void)
{
    ks_claims_validate(worker->ks->shared);
    while (holder_count > 0)
        claim_end(holders[--holder_count].claim);
    test_node_free(node);
}

static void push(struct test_client *c, const char *text)
{
    test_stream_push(c->stream, text, strlen(text));
}

/* ---- the kinds of work; each step returns true when the work is done ---- */

static bool is_stored(const char *name)
{
    struct key key = key_named(name);
    return ks_hash_slot_total(worker->ks->shared, key.slot) > 0;
}

/* As the lcore's loop, which starts a pass only on a tick. */
static void expiry_run(void)
{
    if (iteration % TICK_ITERATIONS == 0 || ks_due_is_behind(worker->ks) ||
        ks_turn_left(worker->ks, TURN_EXPIRY) > 0)
        (void)field_expiry_cycle(worker, 192);
}

/* Gives a hash fields with a TTL. Their names start with the TTL. */
static void fields_add(const char *name, unsigned count, unsigned ttl_ms)
{
    char text[256];
    int len = snprintf(text, sizeof(text),
                       "EVAL \"for i = 1, %u do redis.call('HSETEX', KEYS[1], 'PX', %u, 'FIELDS', "
                       "1, '%u:' .. i, i) end\" 1 %s\r\n",
                       count, ttl_ms, ttl_ms, name);
    test_send(client, text, (size_t)len);
    assert_string_equal(test_replies(client, NULL), "$-1\r\n");
}

static void key_prepare(void)
{
    TEST_SAYS(client, "SET k v\r\n", "+OK\r\n");
}

static void expired_key_prepare(void)
{
    TEST_SAYS(client, "SET k v PX 10\r\n", "+OK\r\n");
    test_node_advance(node, 11);
}

static void expired_fields_prepare(void)
{
    fields_add("k", 2000, 10);
    test_node_advance(node, 11);
}

static bool key_is_gone(void)
{
    return !is_stored("k");
}

static bool expiry_step(void)
{
    expiry_run();
    return key_is_gone();
}

static bool hidden_step(void)
{
    struct key key = key_named("k");
    return expired_delete_step(worker, &key) == EXPIRED_GONE && key_is_gone();
}

static void local_prepare(void)
{
    test_node_config(node, "replica-read-only", "no");
    atomic_store(&test_node_shared(node)->follows, true);
    ks_follow(worker->ks->shared, true);
    expired_key_prepare();
}

static bool local_step(void)
{
    (void)local_expiry_cycle(worker, 1);
    return key_is_gone();
}

static void s3fifo_prepare(void)
{
    test_node_config(node, "maxmemory-policy", "allkeys-s3fifo");
    test_node_run(node);
    key_prepare();
}

static void lru_prepare(void)
{
    test_node_config(node, "maxmemory-policy", "allkeys-lru");
    key_prepare();
}

static bool eviction_step(void)
{
    if (iteration == 0)
        test_node_config(node, "maxmemory", "1");
    return key_is_gone();
}

static bool import_eviction_step(void)
{
    struct key key = key_named("k");
    return ks_evict_shielded(worker->ks, &key) && key_is_gone();
}

static bool slot_drop_step(void)
{
    unsigned slot = key_named("k").slot;
    if (iteration == 0)
        slot_drop_order(worker, slot);
    worker->now_us++; /* a drop waits for the clock */
    return key_is_gone() && !slot_drop_pending(worker->node, slot);
}

static bool site_record_step(void)
{
    struct hash_slot_set slots = {0};
    hash_slot_set_add(&slots, 0, 0);
    return site_record_try(worker, &(struct site_position){.state = SITE_SLOT_NONE}, &slots);
}

static bool populate_step(void)
{
    if (iteration == 0)
        push(client, "DEBUG POPULATE 1 {k}\r\n");
    return is_stored("k");
}

static bool defrag_step(void)
{
    static struct ks_defrag pass;
    static uint64_t keys_moved;
    if (iteration == 0) {
        pass = (struct ks_defrag){.ops = &object_defrag_ops, .mover.forced = true};
        keys_moved = metrics_mine->defrag_key_hits;
    }
    struct ks *ks = test_worker(node, key_named("k").slot / 64u % 2)->ks; /* the slot's lcore */
    return !ks_defrag_step(ks, &pass) && metrics_mine->defrag_key_hits > keys_moved;
}

static void on_still(void *arg, uint64_t log_end)
{
    finished = true;
}

static bool barrier_step(void)
{
    if (iteration == 0)
        write_barrier(worker, on_still, NULL);
    return finished;
}

static void on_cut(void *arg, uint64_t log_end)
{
}

static void on_end(void *arg, bool ok)
{
    finished = ok;
}

static bool snapshot_step(void)
{
    static const struct snapshot_options options = {.on_cut = on_cut, .on_end = on_end};
    if (iteration == 0)
        assert_non_null(snapshot_start(worker, &options));
    for (unsigned i = 0; i < 100; i++) /* the walk over all slots takes thousands of slices */
        (void)snapshot_run(worker, 0);
    return finished;
}

/* The scrub and the export of a slot read under such a claim. */
static bool slot_claim_step(void)
{
    static struct claim *claim;
    if (iteration == 0) {
        claim = claim_make("k", ON_SLOT, false);
        finished = ks_claim(worker->ks, claim, on_granted, &finished);
    }
    if (finished)
        claim_end(claim);
    return finished;
}

static const struct background {
    const char *name;
    void (*prepare)(void);
    bool (*step)(void);
} backgrounds[] = {
    {"expiry of a key", expired_key_prepare, expiry_step},
    {"expiry of fields", expired_fields_prepare, expiry_step},
    {"deletion of a hidden key", expired_key_prepare, hidden_step},
    {"deletion of hidden fields", expired_fields_prepare, hidden_step},
    {"expiry on a writable replica", local_prepare, local_step},
    {"eviction by sampling", lru_prepare, eviction_step},
    {"eviction by S3-FIFO", s3fifo_prepare, eviction_step},
    {"eviction by an import", key_prepare, import_eviction_step},
    {"deletion of a slot", key_prepare, slot_drop_step},
    {"record of a standby", key_prepare, site_record_step},
    {"DEBUG POPULATE", NULL, populate_step},
    {"defragmentation", key_prepare, defrag_step},
    {"write barrier", key_prepare, barrier_step},
    {"snapshot", key_prepare, snapshot_step},
    {"claim of a slot", key_prepare, slot_claim_step},
};

/* ---- tests ---- */

static void expect_load_served(void)
{
    unsigned before = claims_served;
    for (unsigned i = 0; i < 2 * TURN_ITERATIONS; i++)
        iterate();
    assert_true(claims_served > before + HOLDERS);
}

static void test_all_work_ends_under_every_load(void **state)
{
    unsigned starved = 0;
    for (const struct background *b = backgrounds; b < backgrounds + count_of(backgrounds); b++) {
        for (unsigned load = 0; load < 2 * SCOPES; load++) {
            node_begin();
            if (b->prepare)
                b->prepare();
            load_add(b->step == populate_step ? "{k}:0" : "k", load / 2, load % 2);
            while (iteration < ITERATIONS_MAX && !b->step())
                iterate();
            if (iteration == ITERATIONS_MAX) {
                print_error("%s starves: scope %u, exclusive %u\n", b->name, load / 2, load % 2);
                starved++;
            }
            expect_load_served();
            test_node_config(node, "maxmemory", "0");
            node_end();
        }
    }
    assert_int_equal(starved, 0);
}

static void test_polling_does_not_keep_expired_fields(void **state)
{
    static const char *const polls[] = {"HLEN k\r\n", "HRANDFIELD k\r\n"};
    const unsigned fields = 10000;
    for (size_t p = 0; p < count_of(polls); p++) {
        node_begin();
        fields_add("k", fields, 10);
        fields_add("k", 1, 1000000);
        test_node_advance(node, 11);
        test_node_job_budget(node, 0);
        struct test_client *pollers[CLIENTS];
        for (unsigned i = 0; i < CLIENTS; i++)
            pollers[i] = test_connect(node, i % 2);
        uint64_t expired = metrics_mine->expired_fields + fields;
        for (iteration = 1; metrics_mine->expired_fields < expired; iterate()) {
            assert_true(iteration < ITERATIONS_MAX);
            if (!test_is_waiting(pollers[iteration % CLIENTS]))
                push(pollers[iteration % CLIENTS], polls[p]);
            expiry_run();
        }
        node_end();
    }
}

#define LOOP_SCRIPT "EVAL \"for i = 1, ARGV[1] do end return redis.call('INCR', KEYS[1])\" 1"

/* A script starts under locks, and so passes queued claims. It must not stay ahead of them. */
static void test_overlapping_scripts_let_queued_claims_in(void **state)
{
    static bool (*const steps[])(void) = {barrier_step, snapshot_step, slot_claim_step};
    for (size_t s = 0; s < count_of(steps); s++) {
        node_begin();
        TEST_SAYS(client, LOOP_SCRIPT " k 1\r\n", ":1\r\n"); /* its first run claims everything */
        test_node_job_budget(node, 0);
        struct test_client *writers[CLIENTS];
        for (unsigned i = 0; i < CLIENTS; i++)
            writers[i] = test_connect(node, i % 2);
        const unsigned warm_up = 50;
        for (unsigned n = 0; n < warm_up || !steps[s](); n++) {
            assert_true(n < ITERATIONS_MAX);
            char text[128];
            unsigned i = n % CLIENTS;
            snprintf(text, sizeof(text), LOOP_SCRIPT " {k}%u %u\r\n", i, 100000 + 37000 * i);
            if (!test_is_waiting(writers[i]))
                push(writers[i], text);
            iterate();
            if (n < warm_up)
                iteration = 0;
        }
        node_end();
    }
}

/* Each of the first hashes has expired fields again whenever the pass comes by. */
static void test_claimed_keys_take_turns(void **state)
{
    static const char *const names[KEYS_MAX] = {"a", "b", "c", "d"};
    for (unsigned last = 0; last < KEYS_MAX; last++) {
        node_begin();
        for (unsigned i = 0; i < KEYS_MAX; i++) {
            char text[200];
            int len = snprintf(text, sizeof(text),
                               "EVAL \"for i = 1, %u do redis.call('HSETEX', KEYS[1], 'PX', i, "
                               "'FIELDS', 1, i, i) end\" 1 %s\r\n",
                               i == last ? 1u : (unsigned)ITERATIONS_MAX, names[i]);
            test_send(client, text, (size_t)len);
        }
        for (unsigned i = 0; i < KEYS_MAX; i++)
            load_add(names[i], ON_KEY, false);
        while (is_stored(names[last])) {
            assert_true(iteration < ITERATIONS_MAX / 2);
            test_node_clock_set(node, 1);
            expiry_run();
            iterate();
        }
        node_end();
    }
}

static void test_a_turn_ends_before_long_work_does(void **state)
{
    node_begin();
    fields_add("k", 30000, 10);
    test_node_advance(node, 11);
    load_add("k", ON_KEY, false);
    unsigned served = 0, served_at = 0;
    while (!expiry_step()) {
        iterate();
        if (claims_served > served)
            served_at = iteration;
        served = claims_served;
        assert_true(iteration - served_at <= TURN_ITERATIONS + 2 * HOLD_ITERATIONS);
        assert_true(iteration < ITERATIONS_MAX);
    }
    assert_true(iteration > 2 * TURN_ITERATIONS);
    node_end();
}

/* The deadline in the index is outdated, and must be renewed despite the claims. */
static void test_no_turns_for_fields_that_are_not_due(void **state)
{
    for (unsigned exclusive = 0; exclusive < 2; exclusive++) {
        node_begin();
        fields_add("k", 1, 10);
        fields_add("k", 1, 1000000);
        TEST_SAYS(client, "HDEL k 10:1\r\n", ":1\r\n");
        test_node_advance(node, 11);
        load_add("k", ON_KEY, exclusive);
        unsigned turns = 0;
        while (iteration < 10 * TICK_ITERATIONS) {
            expiry_run();
            iterate();
            turns += ks_turn_left(worker->ks, TURN_EXPIRY) == TURN_ITERATIONS;
        }
        assert_int_equal(turns, exclusive);
        node_end();
    }
}

static void test_eviction_prefers_keys_without_claims(void **state)
{
    node_begin();
    lru_prepare();
    TEST_SAYS(client, "DEBUG POPULATE 2000\r\n", "+OK\r\n");
    test_node_advance(node, 10000);
    load_add("k", ON_KEY, false);
    uint64_t limit = ks_used_bytes(worker->ks->shared) / 2;
    char text[32];
    snprintf(text, sizeof(text), "%llu", (unsigned long long)limit);
    test_node_config(node, "maxmemory", text);
    while (ks_used_bytes(worker->ks->shared) > limit) {
        assert_true(iteration < ITERATIONS_MAX);
        iterate();
    }
    expect_load_served();
    struct key key = key_named("k");
    assert_non_null(ks_get(worker->ks, &key, KS_READ_NO_TOUCH));
    node_end();
}

static void test_short_commands_pass_an_open_turn(void **state)
{
    node_begin();
    expired_fields_prepare();
    load_add("k", ON_KEY, false);
    while (ks_turn_left(worker->ks, TURN_EXPIRY) == 0) {
        assert_true(iteration < ITERATIONS_MAX);
        expiry_run();
        iterate();
    }
    push(client, "TYPE k\r\n");
    expiry_run();
    iterate();
    assert_true(ks_turn_left(worker->ks, TURN_EXPIRY) > 0);
    assert_string_equal(test_replies(client, NULL), "+hash\r\n");
    node_end();
}

/* A failover holds its barrier until a replica has caught up, which may take a full sync. */
static void test_no_turn_waits_behind_a_failover(void **state)
{
    static bool (*const steps[])(void) = {barrier_step, snapshot_step, slot_claim_step};
    for (size_t s = 0; s < count_of(steps); s++) {
        node_begin();
        key_prepare();
        barrier_hold_clients(worker->node, true);
        struct write_barrier *held = write_barrier_begin(worker, on_still, NULL);
        for (; iteration < TURN_ITERATIONS; iterate())
            assert_false(defrag_step());
        assert_true(finished);

        finished = false;
        for (iteration = 0; !steps[s](); iterate())
            assert_true(iteration < ITERATIONS_MAX);

        write_barrier_end(held);
        barrier_hold_clients(worker->node, false);
        for (; !defrag_step(); iterate())
            assert_true(iteration < ITERATIONS_MAX);
        node_end();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_all_work_ends_under_every_load),
        cmocka_unit_test(test_polling_does_not_keep_expired_fields),
        cmocka_unit_test(test_claimed_keys_take_turns),
        cmocka_unit_test(test_a_turn_ends_before_long_work_does),
        cmocka_unit_test(test_no_turns_for_fields_that_are_not_due),
        cmocka_unit_test(test_eviction_prefers_keys_without_claims),
        cmocka_unit_test(test_short_commands_pass_an_open_turn),
        cmocka_unit_test(test_no_turn_waits_behind_a_failover),
        cmocka_unit_test(test_overlapping_scripts_let_queued_claims_in),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
