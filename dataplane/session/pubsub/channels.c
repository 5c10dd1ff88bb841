#include "channels.h"
#include <sched.h>
#include <stdlib.h>
#include "check.h"
#include "cpu.h"
#include "keyhash.h"
#include "numbers.h"
#include "qsbr.h"
#include "reserve.h"

/* The root of the trie: zeroed memory that costs nothing until it is touched. */
#define ROOT_BITS 16
#define ROOT_SLOTS (1u << ROOT_BITS)
#define BRANCH_BITS 3
#define BRANCH_SLOTS (1u << BRANCH_BITS)
#define SPINS_BEFORE_YIELD 200
/* Of a walk, for a channel or pattern that is most often not in the cache. */
#define NODE_STEPS 32
#define FOUND_BYTES_PER_STEP 16

/* The first member of a branch and of a channel. */
struct trie_node {
    struct trie_node *retired_next; /* w: writers, under the lock */
    bool is_branch;
};

/* NULL, a branch, or the first of the channels that have the same hash. */
typedef _Atomic(struct trie_node *) trie_slot;

/* Separates channels by the next BRANCH_BITS of their hashes. */
struct branch {
    struct trie_node trie;
    trie_slot slots[BRANCH_SLOTS];
};

struct channel {
    struct trie_node trie;
    trie_slot same_hash;
    _Atomic(struct channel *) next;  /* in the list of its kind */
    _Atomic(struct channel *) *from; /* the link that points here; under the lock */
    uint64_t hash;
    enum channel_kind kind;
    struct slice name;               /* behind the counts */
    _Atomic(uint32_t) subscribers[]; /* by lcore; w: that lcore, under the lock */
};

struct channels {
    unsigned lcore_count;
    trie_slot *root;
    _Atomic(struct channel *) lists[CHANNEL_KINDS]; /* newest first */
    _Atomic(uint64_t) count[CHANNEL_KINDS];
    _Atomic(uint64_t) pattern_bytes;
    /* Holds from before and after the last grace period began: a hold falls to the phase that it
     * sees, and that grace period does not pass before it is counted. */
    _Atomic(unsigned) phase;
    _Atomic(uint32_t) holds[2];
    _Alignas(CACHE_LINE) _Atomic(bool) locked;
    /* Under the lock: unlinked nodes without and with a grace period that runs. */
    struct trie_node *retired;
    struct trie_node *waiting;
    struct qsbr_grace *grace;
};

struct channels *channels_new(unsigned lcore_count)
{
    struct channels *c;
    MUST(c = aligned_alloc(CACHE_LINE, sizeof(*c)));
    *c = (struct channels){.lcore_count = lcore_count};
    c->root = must_calloc(ROOT_SLOTS, sizeof(*c->root));
    return c;
}

static struct branch *branch_of(struct trie_node *node)
{
    return container_from(node, struct branch, trie);
}

static struct channel *channel_of(struct trie_node *node)
{
    return container_from(node, struct channel, trie);
}

static struct trie_node *slot_follow(const trie_slot *slot)
{
    return atomic_load_explicit(slot, memory_order_acquire);
}

static struct channel *link_follow(const _Atomic(struct channel *) *link)
{
    return atomic_load_explicit(link, memory_order_acquire);
}

static void list_free(struct trie_node *node)
{
    while (node) {
        struct trie_node *next = node->retired_next;
        free(node);
        node = next;
    }
}

static void trie_free(struct trie_node *node)
{
    if (!node)
        return;
    if (node->is_branch) {
        for (unsigned i = 0; i < BRANCH_SLOTS; i++)
            trie_free(slot_follow(&branch_of(node)->slots[i]));
    } else {
        trie_free(slot_follow(&channel_of(node)->same_hash));
    }
    free(node);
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
    for (size_t i = 0; i < ROOT_SLOTS; i++)
        trie_free(slot_follow(&c->root[i]));
    free(c->root);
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

/* ---- the trie ---- */

/* shift is the number of the hash's bits that the levels above the branch have used. */
static trie_slot *branch_slot(struct branch *b, uint64_t hash, unsigned shift)
{
    return &b->slots[(hash >> shift) % BRANCH_SLOTS];
}

/* Returns NULL if the name has no subscribers. */
static struct channel *channel_find(const struct channels *c, enum channel_kind kind, uint64_t hash,
                                    struct slice name)
{
    struct trie_node *node = slot_follow(&c->root[hash % ROOT_SLOTS]);
    for (unsigned shift = ROOT_BITS; node && node->is_branch; shift += BRANCH_BITS)
        node = slot_follow(branch_slot(branch_of(node), hash, shift));
    for (; node; node = slot_follow(&channel_of(node)->same_hash)) {
        struct channel *channel = channel_of(node);
        if (channel->hash == hash && channel->kind == kind && slice_equal(channel->name, name))
            return channel;
    }
    return NULL;
}

/* Under the lock. A channel with another hash moves down into a new branch, where a concurrent
 * reader finds it too. */
static void trie_insert(struct channels *c, struct channel *channel)
{
    trie_slot *slot = &c->root[channel->hash % ROOT_SLOTS];
    struct trie_node *node = slot_follow(slot);
    for (unsigned shift = ROOT_BITS; node; shift += BRANCH_BITS) {
        if (!node->is_branch) {
            uint64_t hash = channel_of(node)->hash;
            if (hash == channel->hash)
                break;
            struct branch *b = must_calloc(1, sizeof(*b));
            b->trie.is_branch = true;
            atomic_store_explicit(branch_slot(b, hash, shift), node, memory_order_relaxed);
            node = &b->trie;
            atomic_store_explicit(slot, node, memory_order_release);
        }
        slot = branch_slot(branch_of(node), channel->hash, shift);
        node = slot_follow(slot);
    }
    atomic_store_explicit(&channel->same_hash, node, memory_order_relaxed);
    atomic_store_explicit(slot, &channel->trie, memory_order_release);
}

/* Under the lock. The node keeps its links for the readers that are at it. */
static void node_replace(struct channels *c, trie_slot *slot, struct trie_node *successor)
{
    struct trie_node *node = slot_follow(slot);
    atomic_store_explicit(slot, successor, memory_order_release);
    node->retired_next = c->retired;
    c->retired = node;
}

/* Under the lock. Removes the branch in slot if it has nothing left to separate. */
static void branch_collapse(struct channels *c, trie_slot *slot)
{
    struct branch *b = branch_of(slot_follow(slot));
    struct trie_node *only = NULL;
    for (unsigned i = 0; i < BRANCH_SLOTS; i++) {
        struct trie_node *child = slot_follow(&b->slots[i]);
        if (!child)
            continue;
        if (only || child->is_branch)
            return;
        only = child;
    }
    node_replace(c, slot, only);
}

/* Under the lock. Unlinks and retires a channel that is below slot. */
static void trie_remove(struct channels *c, trie_slot *slot, unsigned shift,
                        struct channel *channel)
{
    struct trie_node *node = slot_follow(slot);
    if (node->is_branch) {
        trie_remove(c, branch_slot(branch_of(node), channel->hash, shift), shift + BRANCH_BITS,
                    channel);
        branch_collapse(c, slot);
        return;
    }
    while (slot_follow(slot) != &channel->trie)
        slot = &channel_of(slot_follow(slot))->same_hash;
    node_replace(c, slot, slot_follow(&channel->same_hash));
}

/* ---- the lists, under the lock ---- */

static void list_insert(struct channels *c, struct channel *channel)
{
    struct channel *first = link_follow(&c->lists[channel->kind]);
    atomic_store_explicit(&channel->next, first, memory_order_relaxed);
    if (first)
        first->from = &channel->next;
    channel->from = &c->lists[channel->kind];
    atomic_store_explicit(channel->from, channel, memory_order_release);
}

/* A walk that is at the channel still finds the rest of the list. */
static void list_remove(struct channel *channel)
{
    struct channel *next = link_follow(&channel->next);
    if (next)
        next->from = channel->from;
    atomic_store_explicit(channel->from, next, memory_order_release);
}

/* ---- subscribers ---- */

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
    channels_lock(c);
    struct channel *node = channel_find(c, kind, hash, name);
    if (node) {
        subscribers_add(node, lcore, 1);
    } else {
        node = channel_new(c, kind, hash, name);
        count_change(c, node, 1);
        subscribers_add(node, lcore, 1);
        trie_insert(c, node);
        list_insert(c, node);
    }
    channels_unlock(c);
}

/* Under the lock: frees what nobody can see any more, starts the grace period of what came since;
 * the list that the caller frees after unlocking. */
static struct trie_node *retired_advance(struct channels *c)
{
    struct trie_node *done = NULL;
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
    channels_lock(c);
    struct channel *node = channel_find(c, kind, hash, name);
    CHECK(node);
    subscribers_add(node, lcore, -1);
    if (subscribers_sum(c, node, &lcores) == 0) {
        list_remove(node);
        trie_remove(c, &c->root[hash % ROOT_SLOTS], ROOT_BITS, node);
        count_change(c, node, -1);
    }
    struct trie_node *done = retired_advance(c);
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
    if (channels_count(c, kind) == 0)
        return 0;
    struct channel *node = channel_find(c, kind, key_hash(channel), channel);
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

void channels_walk_begin(struct channels_walk *w, const struct channels *c, enum channel_kind kind,
                         struct slice name)
{
    *w = (struct channels_walk){.channels = c, .kind = kind, .name = name};
    w->at = link_follow(&c->lists[kind]);
}

static enum glob_result walk_compare(struct channels_walk *w, size_t *steps)
{
    bool patterns = w->kind == CHANNEL_PATTERN;
    if (!w->name.data && !patterns)
        return GLOB_YES;
    w->glob.pattern = patterns ? w->at->name : w->name;
    w->glob.text = patterns ? w->name : w->at->name;
    return glob_step(&w->glob, steps);
}

bool channels_walk(struct channels_walk *w, size_t steps, channels_found_fn found, void *arg)
{
    while (w->at) {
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
