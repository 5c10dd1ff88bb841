#include "repl_log.h"
#include <stdlib.h>
#include "cpu.h"
#include "keyspace.h"
#include "repl_part.h"

static void log_free(struct repl_log *l)
{
    byte_chain_free(l->chain);
    free(l->spans);
    free(l->cells);
    free(l);
}

struct repl_log *repl_log_new(struct keyspace *k)
{
    struct repl_log *l = aligned_alloc(alignof(struct repl_log), sizeof(*l));
    if (!l)
        return NULL;
    memset(l, 0, sizeof(*l));
    l->keyspace = k;
    atomic_init(&l->fence, 1);
    l->cells = calloc(REPL_CELLS, sizeof(*l->cells));
    l->spans = aligned_alloc(CACHE_LINE, REPL_SPANS * sizeof(*l->spans));
    l->chain = byte_chain_new(0, REPL_CHAIN_BLOCK_BYTES);
    if (!l->cells || !l->spans || !l->chain) {
        log_free(l);
        return NULL;
    }
    return l;
}

void repl_log_free(struct repl_log *l)
{
    if (!l)
        return;
    CHECK(repl_log_settled(l));
    log_free(l);
}

void repl_log_switch(struct repl_log *l, bool on)
{
    repl_log_settle(l);
    if (on != repl_log_on(l))
        atomic_fetch_add_explicit(&l->epoch, 1, memory_order_release);
    atomic_store_explicit(&l->on, on, memory_order_relaxed);
    ks_tell_changes(l->keyspace, on);
}

static void chain_lock(struct repl_log *l)
{
    while (atomic_exchange_explicit(&l->lock, true, memory_order_acquire))
        cpu_relax();
}

static void chain_unlock(struct repl_log *l)
{
    atomic_store_explicit(&l->lock, false, memory_order_release);
}

void repl_log_chain_replace(struct repl_log *l, struct byte_chain *chain, uint64_t offset)
{
    chain_lock(l);
    struct byte_chain *old = l->chain;
    l->chain = chain;
    atomic_fetch_add_explicit(&l->epoch, 1, memory_order_release);
    atomic_store_explicit(&l->start, offset, memory_order_release);
    atomic_store_explicit(&l->end, offset, memory_order_release);
    atomic_store_explicit(&l->times_end, 0, memory_order_release);
    atomic_fetch_add_explicit(&l->restarts, 1, memory_order_release);
    l->placed_end = offset;
    atomic_store_explicit(&l->boundary, offset, memory_order_release);
    chain_unlock(l);
    byte_chain_free(old);
    repl_log_select(l);
}

uint64_t repl_log_end(const struct repl_log *l)
{
    return atomic_load_explicit(&l->end, memory_order_acquire);
}

uint64_t repl_log_start(const struct repl_log *l)
{
    return atomic_load_explicit(&l->start, memory_order_acquire);
}

uint64_t repl_log_held(struct repl_log *l)
{
    chain_lock(l);
    uint64_t held = byte_chain_held(l->chain);
    chain_unlock(l);
    return held;
}

void repl_log_times_note(struct repl_log *l)
{
    chain_lock(l); /* offsets mean something else behind a restart */
    atomic_store_explicit(&l->times_end, repl_log_end(l), memory_order_release);
    chain_unlock(l);
}

uint64_t repl_log_times_end(const struct repl_log *l)
{
    return atomic_load_explicit(&l->times_end, memory_order_acquire);
}

void repl_log_keep(struct repl_log *l, uint64_t bytes)
{
    /* All lcores say so all the time. */
    if (likely_false(atomic_load_explicit(&l->keep_bytes, memory_order_relaxed) != bytes))
        atomic_store_explicit(&l->keep_bytes, bytes, memory_order_relaxed);
}

bool repl_log_open(struct repl_log *l, struct chain_reader *r, uint64_t offset)
{
    chain_lock(l);
    bool opened = chain_reader_open(r, l->chain, offset);
    chain_unlock(l);
    return opened;
}

bool repl_log_feeds(struct repl_log *l, const struct chain_reader *r)
{
    chain_lock(l);
    bool feeds = chain_reader_is_in(r, l->chain);
    chain_unlock(l);
    return feeds;
}

void repl_log_select(struct repl_log *l)
{
    atomic_store_explicit(&l->select, true, memory_order_release);
}

void repl_log_on_append(struct repl_log *l, void (*appended)(void *arg), void *arg)
{
    l->appended = appended;
    l->appended_arg = arg;
}

/* ---- sequence numbers ---- */

/* Relaxed: if the order of two calls matters, a lock, a claim or a reply has ordered them. */
uint64_t repl_log_take(struct repl_log *l)
{
    uint64_t seq = atomic_fetch_add_explicit(&l->taken, 1, memory_order_relaxed) + 1;
    cpu_prefetch_to_write(repl_cell_of(l, seq)); /* the cells do not fit in the cache */
    return seq;
}

uint64_t repl_log_merged(const struct repl_log *l)
{
    return atomic_load_explicit(&l->merged, memory_order_acquire);
}

bool repl_log_settled(const struct repl_log *l)
{
    return repl_log_merged(l) == atomic_load_explicit(&l->taken, memory_order_acquire);
}

uint64_t repl_bundle_end(const struct repl_log *l, uint64_t seq)
{
    if (seq > repl_log_merged(l))
        return UINT64_MAX;
    return atomic_load_explicit(&repl_cell_of(l, seq)->end, memory_order_relaxed);
}

struct repl_sequencer_stats repl_log_sequencer_stats(const struct repl_log *l)
{
    return (struct repl_sequencer_stats){
        .cycles = atomic_load_explicit(&l->sequencer_cycles, memory_order_relaxed),
        .bundles = repl_log_merged(l),
        .commands = atomic_load_explicit(&l->commands, memory_order_relaxed)};
}
