#include "channels.h"
#include <sched.h>
#include <stdlib.h>
#include "check.h"
#include "cpu.h"
#include "keyhash.h"
#include "numbers.h"
#include "qsbr.h"
#include "reserve.h"

/* Zeroed memory that costs nothing until it is touched. */
#define BUCKETS 65536
#define SPINS_BEFORE_YIELD 200
/* Of a walk, for a channel or pattern that is most often not in the cache. */
#define NODE_STEPS 32
#define FOUND_BYTES_PER_STEP 16

struct channel {
    _Atomic(struct channel *) next;
    struct channel *retired_next; /* w: writers, under the lock */
    uint64_t hash;
    enum channel_kind kind;
    struct slice name;               /* behind the counts */
    _Atomic(uint32_t) subscribers[]; /* by lcore; w: that lcore, under the lock */
};

struct channels {
    unsigned lcore_count;
    _Atomic(struct channel *) *buckets;
    _Atomic(struct channel *) patterns;
    _Atomic(uint64_t) count[CHANNEL_KINDS];
    _Atomic(uint64_t) pattern_bytes;
    /* Holds from before and after the last grace period began: a hold falls to the phase that it
     * sees, and that grace period does not pass before it is counted. */
    _Atomic(unsigned) phase;
    _Atomic(uint32_t) holds[2];
    _Alignas(CACHE_LINE) _Atomic(bool) locked;
    /* Under the lock: unlinked nodes without and with a grace period that runs. */
    struct channel *retired;
    struct channel *waiting;
    struct qsbr_grace *grace;
};

struct channels *channels_new(unsigned lcore_count)
{
    struct channels *c;
    MUST(c = aligned_alloc(CACHE_LINE, sizeof(*c)));
    *c = (struct channels){.lcore_count = lcore_count};
    c->buckets = must_calloc(BUCKETS, sizeof(*c->buckets));
    return c;
}

static void list_free(struct channel *node)
{
    while (node) {
        struct channel *next = node->retired_next;
        free(node);
        node = next;
    }
}

static void chain_free(struct channel *node)
{
    while (node) {
        struct channel *next = atomic_load_explicit(&node->next, memory_order_relaxed);
        free(node);
        node = next;
    }
}

void channels_free(struct channels *c)
{
    if (!c)
        return;
    if (c->grace) {
        while (!qsbr_grace_passed(c->grace))
            qsbr_synchronize();
        qsbr_grace_free(c->grace);
    }
    list_free(c->retired);
    list_free(c->waiting);
    for (size_t i = 0; i < BUCKETS; i++)
        chain_free(atomic_load_explicit(&c->buckets[i], memory_order_relaxed));
    chain_free(atomic_load_explicit(&c->patterns, memory_order_relaxed));
    free(c->buckets);
    free(c);
}

static void channels_lock(struct channels *c)
{
    unsigned spins = 0;
    while (atomic_exchange_explicit(&c->locked, true, memory_order_acquire)) {
        if (++spins % SPINS_BEFORE_YIELD == 0)
            sched_yield();
        else
            cpu_relax();
    }
}

static void channels_unlock(struct channels *c)
{
    atomic_store_explicit(&c->locked, false, memory_order_release);
}

static _Atomic(struct channel *) *chain_of(struct channels *c, enum channel_kind kind,
                                           uint64_t hash)
{
    return kind == CHANNEL_PATTERN ? &c->patterns : &c->buckets[hash % BUCKETS];
}

static bool channel_is(const struct channel *node, enum channel_kind kind, uint64_t hash,
                       struct slice name)
{
    return node->hash == hash && node->kind == kind && slice_equal(node->name, name);
}

static struct channel *chain_find(struct channel *node, enum channel_kind kind, uint64_t hash,
                                  struct slice name)
{
    while (node && !channel_is(node, kind, hash, name))
        node = atomic_load_explicit(&node->next, memory_order_acquire);
    return node;
}

static struct channel *channel_find(const struct channels *c, enum channel_kind kind,
                                    struct slice name)
{
    uint64_t hash = key_hash(name);
    struct channel *first = atomic_load_explicit(&c->buckets[hash % BUCKETS], memory_order_acquire);
    return chain_find(first, kind, hash, name);
}

static struct channel *channel_new(const struct channels *c, enum channel_kind kind, uint64_t hash,
                                   struct slice name)
{
    size_t counts = c->lcore_count * sizeof(_Atomic(uint32_t));
    struct channel *node = must_calloc(1, sizeof(*node) + counts + name.len);
    uint8_t *bytes = (uint8_t *)node->subscribers + counts;
    memcpy(bytes, name.data, name.len);
    node->hash = hash;
    node->kind = kind;
    node->name = slice_from(bytes, name.len);
    return node;
}

static void count_add(_Atomic(uint64_t) *count, int64_t delta)
{
    uint64_t value = atomic_load_explicit(count, memory_order_relaxed);
    atomic_store_explicit(count, value + (uint64_t)delta, memory_order_relaxed);
}

/* Under the lock. */
static void count_change(struct channels *c, const struct channel *node, int change)
{
    count_add(&c->count[node->kind], change);
    if (node->kind == CHANNEL_PATTERN)
        count_add(&c->pattern_bytes, change * (int64_t)node->name.len);
}

static void subscribers_add(struct channel *node, unsigned lcore, int delta)
{
    uint32_t value = atomic_load_explicit(&node->subscribers[lcore], memory_order_relaxed);
    CHECK(delta > 0 || value > 0);
    atomic_store_explicit(&node->subscribers[lcore], value + (uint32_t)delta, memory_order_relaxed);
}

static uint64_t subscribers_sum(const struct channels *c, const struct channel *node,
                                uint64_t *lcores)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < c->lcore_count; i++) {
        uint32_t value = atomic_load_explicit(&node->subscribers[i], memory_order_relaxed);
        sum += value;
        if (value)
            *lcores |= UINT64_C(1) << i;
    }
    return sum;
}

void channels_add(struct channels *c, enum channel_kind kind, struct slice name, unsigned lcore)
{
    CHECK(lcore < c->lcore_count);
    uint64_t hash = key_hash(name);
    _Atomic(struct channel *) *chain = chain_of(c, kind, hash);
    struct channel *fresh = NULL;
    channels_lock(c);
    struct channel *first = atomic_load_explicit(chain, memory_order_relaxed);
    struct channel *node = chain_find(first, kind, hash, name);
    if (!node) {
        node = fresh = channel_new(c, kind, hash, name);
        atomic_store_explicit(&node->next, first, memory_order_relaxed);
        count_change(c, node, 1);
    }
    subscribers_add(node, lcore, 1);
    if (fresh)
        atomic_store_explicit(chain, node, memory_order_release);
    channels_unlock(c);
}

/* Under the lock: frees what nobody can see any more, starts the grace period of what came since;
 * the list that the caller frees after unlocking. */
static struct channel *retired_advance(struct channels *c)
{
    struct channel *done = NULL;
    unsigned phase = atomic_load_explicit(&c->phase, memory_order_relaxed);
    if (c->grace) {
        /* Pairs with channels_release(). */
        if (!qsbr_grace_passed(c->grace) ||
            atomic_load_explicit(&c->holds[phase ^ 1], memory_order_acquire) > 0)
            return NULL;
        qsbr_grace_free(c->grace);
        c->grace = NULL;
        done = c->waiting;
        c->waiting = NULL;
    }
    if (c->retired) {
        c->waiting = c->retired;
        c->retired = NULL;
        /* Release: a hold in the new phase must not find the nodes that wait for the old one. */
        atomic_store_explicit(&c->phase, phase ^ 1, memory_order_release);
        c->grace = qsbr_grace_begin();
    }
    return done;
}

void channels_remove(struct channels *c, enum channel_kind kind, struct slice name, unsigned lcore)
{
    uint64_t hash = key_hash(name), lcores = 0;
    _Atomic(struct channel *) *place = chain_of(c, kind, hash);
    channels_lock(c);
    struct channel *node = atomic_load_explicit(place, memory_order_relaxed);
    while (node && !channel_is(node, kind, hash, name)) {
        place = &node->next;
        node = atomic_load_explicit(place, memory_order_relaxed);
    }
    CHECK(node);
    subscribers_add(node, lcore, -1);
    if (subscribers_sum(c, node, &lcores) == 0) {
        /* Readers that stand on node still find the rest of the chain. */
        atomic_store_explicit(place, atomic_load_explicit(&node->next, memory_order_relaxed),
                              memory_order_release);
        count_change(c, node, -1);
        node->retired_next = c->retired;
        c->retired = node;
    }
    struct channel *done = retired_advance(c);
    channels_unlock(c);
    list_free(done);
}

unsigned channels_hold(struct channels *c)
{
    unsigned phase = atomic_load_explicit(&c->phase, memory_order_acquire);
    atomic_fetch_add_explicit(&c->holds[phase], 1, memory_order_relaxed);
    return phase;
}

void channels_release(struct channels *c, unsigned hold)
{
    CHECK(atomic_fetch_sub_explicit(&c->holds[hold], 1, memory_order_release) > 0);
}

uint64_t channels_subscribers(const struct channels *c, enum channel_kind kind,
                              struct slice channel, uint64_t *lcores)
{
    struct channel *node = channels_count(c, kind) > 0 ? channel_find(c, kind, channel) : NULL;
    return node ? subscribers_sum(c, node, lcores) : 0;
}

uint64_t channels_count(const struct channels *c, enum channel_kind kind)
{
    return atomic_load_explicit(&c->count[kind], memory_order_relaxed);
}

uint64_t channels_pattern_steps(const struct channels *c, size_t len)
{
    uint64_t bytes = atomic_load_explicit(&c->pattern_bytes, memory_order_relaxed);
    uint64_t compared = len < UINT32_MAX && bytes < UINT32_MAX ? bytes * len : UINT64_MAX / 2;
    return channels_count(c, CHANNEL_PATTERN) * NODE_STEPS + compared;
}

/* ---- walks ---- */

static struct channel *link_follow(const _Atomic(struct channel *) *link)
{
    return atomic_load_explicit(link, memory_order_acquire);
}

void channels_walk_begin(struct channels_walk *w, const struct channels *c, enum channel_kind kind,
                         struct slice name)
{
    *w = (struct channels_walk){.channels = c, .kind = kind, .name = name};
    if (channels_count(c, kind) == 0)
        w->bucket = BUCKETS;
    else
        w->at = link_follow(kind == CHANNEL_PATTERN ? &c->patterns : &c->buckets[0]);
}

/* To the next node, whatever its kind. False: there is none. */
static bool walk_settle(struct channels_walk *w, size_t *steps)
{
    if (w->kind == CHANNEL_PATTERN)
        return w->at != NULL;
    for (; !w->at && *steps > 0 && w->bucket + 1 < BUCKETS; --*steps)
        w->at = link_follow(&w->channels->buckets[++w->bucket]);
    return w->at || w->bucket + 1 < BUCKETS;
}

static enum glob_result walk_compare(struct channels_walk *w, size_t *steps)
{
    if (w->at->kind != w->kind)
        return GLOB_NO;
    bool patterns = w->kind == CHANNEL_PATTERN;
    if (!w->name.data && !patterns)
        return GLOB_YES;
    w->glob.pattern = patterns ? w->at->name : w->name;
    w->glob.text = patterns ? w->name : w->at->name;
    return glob_step(&w->glob, steps);
}

bool channels_walk(struct channels_walk *w, size_t steps, channels_found_fn found, void *arg)
{
    while (walk_settle(w, &steps)) {
        enum glob_result result = steps > 0 ? walk_compare(w, &steps) : GLOB_MORE;
        if (result == GLOB_MORE)
            return false;
        size_t cost = NODE_STEPS;
        if (result == GLOB_YES) {
            uint64_t lcores = 0;
            uint64_t subscribers = subscribers_sum(w->channels, w->at, &lcores);
            found(arg, w->at->name, subscribers, lcores);
            cost += w->at->name.len / FOUND_BYTES_PER_STEP;
        }
        w->at = link_follow(&w->at->next);
        w->glob = (struct glob){0};
        steps -= cost < steps ? cost : steps;
    }
    return true;
}
