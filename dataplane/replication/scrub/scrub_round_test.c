/* Runs rounds against a model: a few nodes with numbered keys, whose data changes between steps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "rng.h"
#include "scrub_round.h"

#define SLOT_COUNT 40
#define KEYS 2000
#define REPLICAS 3
#define NODES (1 + REPLICAS) /* the last is the primary */
#define PRIMARY REPLICAS
#define LARGE_SLOT 7 /* has half of the keys */
#define LIST_KEYS 50
#define STEPS_MAX 20000

struct world {
    struct rng rng;
    uint32_t names[KEYS];
    struct scrub_key_state keys[NODES][KEYS], functions[NODES];
    bool damaged[KEYS]; /* the load leaves these alone */
    bool ignores_repairs[REPLICAS];
    unsigned found[REPLICAS][KEYS + 1]; /* the last is for the functions */
    enum scrub_difference differences[REPLICAS][KEYS + 1];
    unsigned steps, repairs;
    void (*tamper)(struct world *w, unsigned replica, struct scrub_report *report);
    struct scrub_local local;
    struct scrub_round round;
};

static uint32_t slot_of(uint32_t key)
{
    return key % 2 ? LARGE_SLOT : key / 2 % SLOT_COUNT;
}

static uint32_t key_named(struct slice name)
{
    uint32_t key;
    assert_int_equal(name.len, sizeof(key));
    memcpy(&key, name.data, sizeof(key));
    return key;
}

static void key_write(struct world *w, uint32_t key)
{
    struct scrub_key_state state = {rng_below(&w->rng, 4) > 0, 0, -1, rng_next(&w->rng)};
    for (unsigned n = 0; n < NODES; n++)
        w->keys[n][key] = state;
}

static void on_finding(void *arg, const struct scrub_finding *f)
{
    struct world *w = arg;
    uint32_t key = f->difference == SCRUB_LIBRARIES ? KEYS : key_named(f->name);
    w->found[f->replica][key]++;
    w->differences[f->replica][key] = f->difference;
}

static struct world *world_new(uint64_t seed, bool repair)
{
    struct world *w = calloc(1, sizeof(*w));
    assert_non_null(w);
    rng_seed(&w->rng, seed);
    for (uint32_t key = 0; key < KEYS; key++) {
        w->names[key] = key;
        key_write(w, key);
    }
    for (unsigned n = 0; n < NODES; n++)
        w->functions[n].exists = true;
    w->round.slots = SLOT_COUNT;
    w->round.repair = repair;
    w->round.peer_count = REPLICAS;
    w->round.found = on_finding;
    w->round.arg = w;
    scrub_round_begin(&w->round);
    return w;
}

static void list(struct world *w, unsigned node, struct scrub_report *report)
{
    uint32_t key = (uint32_t)w->round.step.cursor.hash;
    for (; key < KEYS && report->name_count < LIST_KEYS; key++) {
        if (slot_of(key) != w->round.step.slot || !w->keys[node][key].exists)
            continue;
        if (node == PRIMARY)
            w->local.costs[report->name_count] = key % 97 ? 1 : 10 * SCRUB_STEP_COST;
        report->names[report->name_count++] = slice_from(&w->names[key], sizeof(key));
    }
    report->more = key < KEYS;
    report->cursor.hash = key;
}

static void answer(struct world *w, unsigned node, struct scrub_report *report)
{
    const struct scrub_step *step = &w->round.step;
    memset(report, 0, sizeof(*report));
    if (step->kind == SCRUB_STEP_SLOTS || step->kind == SCRUB_STEP_COUNT) {
        for (uint32_t key = 0; key < KEYS; key++) {
            const struct scrub_key_state *s = &w->keys[node][key];
            if (!s->exists || slot_of(key) - step->slot >= w->local.slots)
                continue;
            report->keys++;
            report->digest += (s->digest + s->type + 2 * (uint64_t)s->expiry_ms) * (2 * key + 1);
        }
    } else if (step->kind == SCRUB_STEP_KEYS || step->kind == SCRUB_STEP_LOOKUP) {
        for (; report->state_count < step->name_count; report->state_count++)
            report->states[report->state_count] =
                w->keys[node][key_named(step->names[report->state_count])];
    } else if (step->kind == SCRUB_STEP_FUNCTIONS) {
        report->states[report->state_count++] = w->functions[node];
    } else if (step->kind == (node == PRIMARY ? SCRUB_STEP_LIST : SCRUB_STEP_LIST_REPLICA)) {
        list(w, node, report);
    }
}

static void repair(struct world *w)
{
    const struct scrub_step *step = &w->round.step;
    w->repairs++;
    for (unsigned n = 0; n < REPLICAS; n++) {
        if (w->ignores_repairs[n])
            continue;
        if (step->kind == SCRUB_STEP_REPAIR_FUNCTIONS)
            w->functions[n] = w->functions[PRIMARY];
        for (uint32_t i = 0; step->kind == SCRUB_STEP_REPAIR_KEYS && i < step->name_count; i++)
            w->keys[n][key_named(step->names[i])] = w->keys[PRIMARY][key_named(step->names[i])];
    }
}

static void primary_step(struct world *w)
{
    const struct scrub_step *step = &w->round.step;
    uint32_t end = step->slot <= LARGE_SLOT ? LARGE_SLOT : SLOT_COUNT;
    w->local.slots = 1;
    if (step->kind == SCRUB_STEP_SLOTS)
        w->local.slots = step->width < end - step->slot ? step->width : end - step->slot;
    answer(w, PRIMARY, &w->local.report);
    if (w->local.slots == 0)
        w->local.report.outcome = SCRUB_TOO_LARGE;
    if (step->kind == SCRUB_STEP_REPAIR_KEYS || step->kind == SCRUB_STEP_REPAIR_FUNCTIONS)
        repair(w);
    for (uint32_t i = 0; step->kind == SCRUB_STEP_KEYS && w->round.lister < 0 &&
                         step->name_count > 1 && i < step->name_count;
         i++)
        assert_int_not_equal(key_named(step->names[i]) % 97, 0); /* a large value is alone */
}

static void run(struct world *w)
{
    struct scrub_report report;
    for (; w->round.step.kind != SCRUB_STEP_DONE; w->steps++) {
        assert_in_range(w->steps, 0, STEPS_MAX);
        primary_step(w);
        scrub_round_local(&w->round, &w->local);
        for (unsigned n = 0; n < REPLICAS; n++) {
            if (!w->round.peers[n].awaited)
                continue;
            answer(w, n, &report);
            if (w->tamper)
                w->tamper(w, n, &report);
            if (w->round.peers[n].awaited)
                scrub_round_report(&w->round, n, &report);
        }
        scrub_round_advance(&w->round);
        for (unsigned i = 0; i < 5; i++) {
            uint32_t key = (uint32_t)rng_below(&w->rng, KEYS);
            if (!w->damaged[key])
                key_write(w, key);
        }
    }
}

/* Damages a key that is still sound, and returns it. */
static uint32_t damage(struct world *w, unsigned replica, enum scrub_difference how)
{
    uint32_t key;
    if (how == SCRUB_LIBRARIES) {
        w->functions[replica].digest++;
        return KEYS;
    }
    do
        key = (uint32_t)rng_below(&w->rng, KEYS);
    while (w->damaged[key] || w->keys[PRIMARY][key].exists == (how == SCRUB_EXTRA));
    struct scrub_key_state *s = &w->keys[replica][key];
    w->damaged[key] = true;
    s->exists = how != SCRUB_MISSING;
    s->type = how == SCRUB_TYPE;
    s->digest ^= how == SCRUB_VALUE;
    s->expiry_ms += how == SCRUB_TTL;
    return key;
}

static void equal_replicas_give_no_finding(void **state)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct world *w = world_new(seed, true);
        run(w);
        assert_int_equal(w->round.step.slot, SLOT_COUNT);
        assert_int_equal(w->repairs, 0);
        assert_in_range(w->round.keys, KEYS / 2, KEYS);
        for (unsigned n = 0; n < REPLICAS; n++)
            assert_int_equal(w->round.peers[n].tally.differences + w->round.peers[n].tally.slots,
                             0);
        free(w);
    }
}

static void damage_check(uint64_t seed, bool repairs)
{
    struct world *w = world_new(seed, repairs);
    uint32_t keys[REPLICAS][SCRUB_LIBRARIES + 1];
    for (unsigned n = 1; n < REPLICAS; n++) {
        for (unsigned how = 0; how <= SCRUB_LIBRARIES; how++)
            keys[n][how] = damage(w, n, how);
    }
    w->ignores_repairs[2] = true;
    run(w);
    assert_int_equal(w->round.step.slot, SLOT_COUNT);
    assert_int_equal(w->round.peers[0].tally.differences, 0);
    assert_int_equal(w->repairs > 0, repairs);
    for (unsigned n = 1; n < REPLICAS; n++) {
        const struct scrub_tally *tally = &w->round.peers[n].tally;
        bool healed = repairs && n == 1;
        for (unsigned how = 0; how <= SCRUB_LIBRARIES; how++) {
            assert_int_equal(w->found[n][keys[n][how]], 1);
            assert_int_equal(w->differences[n][keys[n][how]], how);
        }
        assert_int_equal(tally->differences, SCRUB_LIBRARIES + 1);
        assert_int_equal(tally->repaired, healed ? SCRUB_LIBRARIES + 1 : 0);
        assert_int_equal(scrub_tally_diverged(tally, repairs), !healed);
    }
    free(w);
}

static void each_damage_is_found_once(void **state)
{
    for (uint64_t seed = 1; seed <= 100; seed++)
        damage_check(seed, false);
}

static void only_a_verified_repair_counts(void **state)
{
    for (uint64_t seed = 1; seed <= 100; seed++)
        damage_check(seed, true);
}

static void digest_spoil(struct world *w, unsigned replica, struct scrub_report *report)
{
    report->digest += replica == 1 && 20 - w->round.step.slot < w->local.slots;
}

/* A key whose name is too long to be listed looks like this. */
static void a_digest_that_no_key_explains_is_a_divergence(void **state)
{
    for (int repairs = 0; repairs < 2; repairs++) {
        struct world *w = world_new(1, repairs);
        w->tamper = digest_spoil;
        run(w);
        assert_int_equal(w->round.peers[1].tally.slots, 1);
        assert_int_equal(w->round.peers[1].tally.differences, 0);
        assert_true(scrub_tally_diverged(&w->round.peers[1].tally, repairs));
        assert_false(scrub_tally_diverged(&w->round.peers[0].tally, repairs));
        free(w);
    }
}

static void sometimes_disconnect(struct world *w, unsigned replica, struct scrub_report *report)
{
    if (replica > 0 && rng_below(&w->rng, 100) == 0)
        scrub_round_skip(&w->round, replica, SCRUB_SKIP_DISCONNECTED);
}

static void the_round_continues_without_a_replica(void **state)
{
    for (uint64_t seed = 1; seed <= 100; seed++) {
        struct world *w = world_new(seed, seed % 2);
        uint32_t key = damage(w, 0, SCRUB_EXTRA);
        (void)damage(w, 1, SCRUB_EXTRA);
        w->tamper = sometimes_disconnect;
        run(w);
        assert_int_equal(w->round.step.slot, SLOT_COUNT);
        assert_int_equal(w->found[0][key], 1);
        assert_false(scrub_tally_diverged(&w->round.peers[2].tally, seed % 2));
        free(w);
    }
}

static void disconnect_at_keys(struct world *w, unsigned replica, struct scrub_report *report)
{
    digest_spoil(w, replica, report);
    if (replica == 1 && w->round.step.kind == SCRUB_STEP_KEYS && w->round.step.slot == 20)
        scrub_round_skip(&w->round, replica, SCRUB_SKIP_DISCONNECTED);
}

static void a_replica_that_leaves_before_its_repair_has_diverged(void **state)
{
    struct world *w = world_new(1, true);
    w->tamper = disconnect_at_keys;
    run(w);
    assert_int_equal(w->round.peers[1].tally.skip, SCRUB_SKIP_DISCONNECTED);
    assert_int_equal(w->round.peers[1].tally.differences, 0);
    assert_true(scrub_tally_diverged(&w->round.peers[1].tally, true));
    free(w);
}

static void misbehave(struct world *w, unsigned replica, struct scrub_report *report)
{
    enum scrub_step_kind kind = w->round.step.kind;
    if (replica == 0 && kind == SCRUB_STEP_KEYS)
        report->state_count++;
    if (replica == 1 && kind == SCRUB_STEP_COUNT)
        report->keys++;
    if (replica == 1 && kind == SCRUB_STEP_LIST_REPLICA)
        report->cursor = w->round.step.cursor;
    if (replica == 2 && w->round.step.slot > LARGE_SLOT)
        report->outcome = SCRUB_WRITABLE;
}

static void unusable_reports_exclude_their_sender(void **state)
{
    struct world *w = world_new(1, false);
    w->tamper = misbehave;
    run(w);
    assert_int_equal(w->round.peers[0].tally.skip, SCRUB_SKIP_BAD_REPORT);
    assert_int_equal(w->round.peers[1].tally.skip, SCRUB_SKIP_BAD_REPORT);
    assert_int_equal(w->round.peers[2].tally.skip, SCRUB_SKIP_WRITABLE);
    assert_int_equal(w->round.step.slot, LARGE_SLOT + 1);
    free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(equal_replicas_give_no_finding),
        cmocka_unit_test(each_damage_is_found_once),
        cmocka_unit_test(only_a_verified_repair_counts),
        cmocka_unit_test(a_digest_that_no_key_explains_is_a_divergence),
        cmocka_unit_test(the_round_continues_without_a_replica),
        cmocka_unit_test(a_replica_that_leaves_before_its_repair_has_diverged),
        cmocka_unit_test(unusable_reports_exclude_their_sender),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
