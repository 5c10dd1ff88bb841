/* What another lcore can do in the middle of a command, in a test with one thread: advance the
 * node's clock, and be granted a claim after the command has checked for claims.
 *
 * Include it once, and link the test with --wrap for clock_wall_ms, ks_find and ks_find_open. */
#pragma once
#include "claim.h"
#include "rng.h"
#include "test_node.h"

static struct {
    int64_t wall_ms;
    struct rng rng;
    unsigned ticks_one_in;  /* readings of the clock that advance it by 1 ms; 0: none */
    unsigned claims_one_in; /* lookups under a lock before which the keyspace is claimed; 0: none */
    struct claim *claim;
} racing;

int64_t __wrap_clock_wall_ms(void);
struct entry *__wrap_ks_find(struct ks *ks, const struct key *key, unsigned flags);
struct entry *__real_ks_find_open(struct ks *ks, const struct key *key, unsigned flags);
struct entry *__wrap_ks_find_open(struct ks *ks, const struct key *key, unsigned flags);
struct entry *__real_ks_find(struct ks *ks, const struct key *key, unsigned flags);

static bool racing_draw(unsigned one_in)
{
    return one_in > 0 && rng_below(&racing.rng, one_in) == 0;
}

int64_t __wrap_clock_wall_ms(void)
{
    racing.wall_ms += racing_draw(racing.ticks_one_in);
    return racing.wall_ms;
}

static void racing_granted(void *arg)
{
}

static void racing_before_lookup(struct ks *ks)
{
    if (!racing.claim && !ks_holds_none(ks) && racing_draw(racing.claims_one_in)) {
        racing.claim = claim_new(1);
        claim_add_all(racing.claim, true);
        (void)ks_claim(ks, racing.claim, racing_granted, NULL);
    }
}

struct entry *__wrap_ks_find(struct ks *ks, const struct key *key, unsigned flags)
{
    racing_before_lookup(ks);
    return __real_ks_find(ks, key, flags);
}

struct entry *__wrap_ks_find_open(struct ks *ks, const struct key *key, unsigned flags)
{
    racing_before_lookup(ks);
    return __real_ks_find_open(ks, key, flags);
}

/* Lets all lcores of the node follow racing.wall_ms. */
static void racing_begin(struct test_node *n, uint64_t seed)
{
    racing.wall_ms = test_worker(n, 0)->now_ms;
    racing.ticks_one_in = racing.claims_one_in = 0;
    rng_seed(&racing.rng, seed);
    for (unsigned i = 0; i < test_node_shared(n)->lcore_count; i++)
        test_worker(n, i)->ks->follows_clock = true;
}

/* Runs one loop iteration of the lcore, and then gives up the claim. Returns true if it had work.
 */
static bool racing_step(struct test_node *n, unsigned lcore)
{
    struct worker *w = test_worker(n, lcore);
    test_node_advance(n, racing.wall_ms - w->now_ms);
    bool busy = test_lcore_run(n, lcore) || racing.claim;
    if (racing.claim && !ks_claim_cancel(w->ks, racing.claim))
        ks_claim_release(w->ks, racing.claim);
    claim_free(racing.claim);
    racing.claim = NULL;
    return busy;
}

/* Runs all lcores until none has work. */
static void racing_run(struct test_node *n)
{
    for (bool busy = true; busy;) {
        busy = false;
        for (unsigned i = 0; i < test_node_shared(n)->lcore_count; i++)
            busy |= racing_step(n, i);
    }
}
