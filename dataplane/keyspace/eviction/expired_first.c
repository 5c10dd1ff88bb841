#include "expired_first.h"
#include <stdlib.h>
#include "evict.h"

#define SEARCH_BUDGET 12
#define STEPS_PER_SEARCH 48
/* Credit is counted in searches. */
#define CREDIT_PER_MS 8 /* about 1% of an lcore */
#define CREDIT_PER_DELETION 4
#define CREDIT_MAX 512

bool expired_first_step(struct ks *ks, struct expired_first *x)
{
    if (likely_true(x->idle_ms == ks_now(ks)))
        return false;
    /* The wall clock may be set back. */
    int64_t elapsed_ms = ks_now(ks) - x->credited_ms;
    if (elapsed_ms > 0 || elapsed_ms < -1000) {
        x->credit += llabs(elapsed_ms) * CREDIT_PER_MS;
        x->credited_ms = ks_now(ks);
    }
    if (x->credit > CREDIT_MAX)
        x->credit = CREDIT_MAX;
    uint32_t deleted = ks_expire_cycle(ks, SEARCH_BUDGET);
    x->credit += (int64_t)deleted * CREDIT_PER_DELETION - 1;
    ks->p->evict_steps -= (int32_t)(STEPS_PER_SEARCH + deleted * STEPS_PER_EVICTION);
    const struct expiry_pass *pass = &ks->p->keys_pass;
    bool done = x->credit <= 0 || (!expiry_pass_is_open(pass) && pass->begun_ms == ks_now(ks));
    if (done)
        x->idle_ms = ks_now(ks);
    return deleted > 0 || !done;
}
