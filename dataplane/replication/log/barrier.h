/* The write barrier (docs/internals/cluster-rules.md, 1): a moment, or a while, in which nothing in the
 * keyspace changes: no command, expiry or eviction is under way on any lcore, and all that was
 * changed before stands in the replication log. For the snapshot's cut, promotion and demotion,
 * switching the log, and the pause of a manual failover.
 *
 * How: a shared claim of the whole keyspace (claim.h) waits for work in pieces and keeps writers
 * from beginning; one mail to every lcore then finds each between two commands, and the log is
 * merged. Readers go on. Writers do when each lcore was found between two commands once more.
 *
 * Owner: the lcore that asked; everything here is called and calls back on it. Several may overlap.
 * One allocation each; the callback runs some 10 to 100 us after the last long writer has ended. */
#pragma once
#include <stdint.h>
#include "worker.h"

/* log_end: the replication log's end, which stands still as long as writers do. */
typedef void (*write_still_fn)(void *arg, uint64_t log_end);

/* Calls fn once, while nothing changes, then lets writers go on. fn is short: they wait for it. */
void write_barrier(struct worker *w, write_still_fn fn, void *arg);

struct write_barrier;
/* The same, held: writers wait from before held(arg, …) until write_barrier_end(). */
struct write_barrier *write_barrier_begin(struct worker *w, write_still_fn held, void *arg);
/* The same when nobody reads in pieces, or waits with keys in hand, either: held() may take all
 * keys away. */
struct write_barrier *write_barrier_alone_begin(struct worker *w, write_still_fn held, void *arg);
/* Once, at any time, also from within held(); before that, held() is not called any more. */
void write_barrier_end(struct write_barrier *p);
/* The same when no lcore runs any more, which it might still wait for. */
void write_barrier_drop(struct write_barrier *p);
