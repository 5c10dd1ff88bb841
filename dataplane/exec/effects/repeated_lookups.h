/* Makes the lookups of a command count once, although its handler is deferred and called again
 * (handler.h). keyspace_hits and keyspace_misses of the first attempt are subtracted. Its keymiss
 * events cannot be recalled, so the second attempt omits them.
 *
 * Owner: the lcore. The state is thread-local, because an attempt that can be deferred never
 * yields.
 */
#pragma once
#include "command.h"
#include "metrics.h"

/* The counters at the start of the current attempt. */
extern thread_local uint64_t lookups_start_hits, lookups_start_misses;

static inline void lookups_begin(void)
{
    lookups_start_hits = atomic_load_explicit(&metrics_mine->keyspace_hits, memory_order_relaxed);
    lookups_start_misses =
        atomic_load_explicit(&metrics_mine->keyspace_misses, memory_order_relaxed);
}

/* Undoes the lookups since lookups_begin(). */
void lookups_undo(const struct call *c);
/* The same for a short command (TRAIT_SHORT), which does not pay for lookups_begin(). It has either
 * met a claim and counted nothing, or has looked up all its keys and found a large value. */
void lookups_undo_short(const struct call *c);
/* That covers only reads, because few writes count lookups. Those call this when they are deferred.
 */
static inline void lookups_undo_hit(void)
{
    metric_add(keyspace_hits, UINT64_MAX);
}

/* Returns false if the first attempt has published keymiss for the key. Call it for each miss while
 * that event is enabled. */
bool lookups_miss_is_new(const struct worker *w, const struct key *key);

/* The events that the first attempt has published. A time-sliced command takes them, installs them
 * for each of its slices, and frees them with free(). Returns the former ones, or NULL. */
struct published_misses;
struct published_misses *lookups_published_swap(struct published_misses *published);
/* Frees the installed events. */
void lookups_published_forget(void);
