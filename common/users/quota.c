#include "quota.h"
#include <stdlib.h>
#include <string.h>
#include "reserve.h"

/* Keeps a clock from overflowing after huge replies at a tiny rate. */
#define WAIT_MAX_NS (UINT64_C(86400) * 1000000000)

struct quota *quota_for(const struct quota_limits *limits, struct quota *before)
{
    static const struct quota_limits none;
    if (memcmp(limits, &none, sizeof(none)) == 0)
        return NULL;
    if (before && memcmp(limits, &before->limits, sizeof(*limits)) == 0)
        return quota_get(before);
    struct quota *quota = must_calloc(1, sizeof(*quota));
    quota->limits = *limits;
    quota->usage = before ? before->usage : must_calloc(1, sizeof(*quota->usage));
    atomic_fetch_add_explicit(&quota->usage->references, 1, memory_order_relaxed);
    return quota_get(quota);
}

struct quota *quota_get(struct quota *quota)
{
    atomic_fetch_add_explicit(&quota->references, 1, memory_order_relaxed);
    return quota;
}

void quota_put(struct quota *quota)
{
    if (!quota || atomic_fetch_sub_explicit(&quota->references, 1, memory_order_acq_rel) > 1)
        return;
    if (atomic_fetch_sub_explicit(&quota->usage->references, 1, memory_order_acq_rel) == 1)
        free(quota->usage);
    free(quota);
}

/* ---- connections ---- */

bool quota_connect(struct quota *quota, bool enforce)
{
    struct quota_usage *usage = quota->usage;
    _Atomic(uint64_t) *connections = &usage->used[QUOTA_CONNECTIONS];
    uint64_t max = enforce ? quota->limits.max[QUOTA_CONNECTIONS] : 0;
    uint64_t count = atomic_load_explicit(connections, memory_order_relaxed);
    while (max == 0 || count < max) {
        if (atomic_compare_exchange_weak_explicit(connections, &count, count + 1,
                                                  memory_order_relaxed, memory_order_relaxed))
            return true;
    }
    atomic_fetch_add_explicit(&usage->hits[QUOTA_CONNECTIONS], 1, memory_order_relaxed);
    return false;
}

void quota_disconnect(struct quota *quota)
{
    atomic_fetch_sub_explicit(&quota->usage->used[QUOTA_CONNECTIONS], 1, memory_order_relaxed);
}

/* ---- rates ---- */

static uint64_t duration_ns(uint64_t amount, uint64_t rate)
{
    double ns = (double)amount * 1e9 / (double)rate;
    return ns < (double)WAIT_MAX_NS ? (uint64_t)ns : WAIT_MAX_NS;
}

/* Returns the clock's new value. */
static uint64_t spent_advance(_Atomic(uint64_t) *spent_until_ns, uint64_t by_ns, uint64_t now_us)
{
    uint64_t earliest = now_us > QUOTA_BURST_US ? (now_us - QUOTA_BURST_US) * 1000 : 0;
    uint64_t latest = now_us * 1000 + WAIT_MAX_NS;
    uint64_t before = atomic_load_explicit(spent_until_ns, memory_order_relaxed), after;
    do {
        after = (before > earliest ? before : earliest) + by_ns;
        after = after < latest ? after : latest;
    } while (!atomic_compare_exchange_weak_explicit(spent_until_ns, &before, after,
                                                    memory_order_relaxed, memory_order_relaxed));
    return after;
}

/* A new credit starts at the clock, or a client could avoid its wait by reconnecting. */
struct quota_credit quota_credit_open(struct quota *quota, enum quota_kind kind)
{
    uint64_t until_ns = atomic_load_explicit(&quota->spent_until_ns[kind], memory_order_relaxed);
    return (struct quota_credit){.quota = quota,
                                 .kind = kind,
                                 .left = quota->limits.max[kind] > 0 ? 0 : UINT64_MAX,
                                 .ready_us = until_ns / 1000};
}

void quota_credit_spend(struct quota_credit *credit, uint64_t amount, uint64_t now_us)
{
    credit->used += amount;
    if (amount <= credit->left) {
        credit->left -= amount;
        return;
    }
    struct quota *quota = credit->quota;
    uint64_t rate = quota->limits.max[credit->kind], overdraft = amount - credit->left;
    credit->left = rate * QUOTA_CREDIT_US / 1000000;
    uint64_t cost_ns = duration_ns(overdraft + credit->left, rate);
    credit->ready_us = spent_advance(&quota->spent_until_ns[credit->kind], cost_ns, now_us) / 1000;
}

void quota_credit_report(struct quota_credit *credit)
{
    if (credit->used == 0 && credit->hits == 0)
        return;
    struct quota_usage *usage = credit->quota->usage;
    atomic_fetch_add_explicit(&usage->used[credit->kind], credit->used, memory_order_relaxed);
    atomic_fetch_add_explicit(&usage->hits[credit->kind], credit->hits, memory_order_relaxed);
    credit->used = credit->hits = 0;
}

void quota_credit_close(struct quota_credit *credit)
{
    uint64_t rate = credit->quota->limits.max[credit->kind];
    quota_credit_report(credit);
    if (rate > 0)
        atomic_fetch_sub_explicit(&credit->quota->spent_until_ns[credit->kind],
                                  duration_ns(credit->left, rate), memory_order_relaxed);
}
