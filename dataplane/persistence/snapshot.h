/* A snapshot: the whole keyspace as it was at one instant, as a complete RDB file in a byte_chain,
 * without a fork (docs/internals/cluster-rules.md, 14 to 18). BGSAVE and full synchronisations read
 * the same.
 *
 * After the cut, made in a write barrier, every lcore walks slots (cut.h) in short pieces,
 * one per round of its loop, and encodes what it meets; writers that come first keep what was
 * there; of a large aggregate, that is a frozen view (types/frozen.h), so they do not wait for it.
 * All add to one chain in portions of whole records, so keys come in any order. A value of
 * more than SNAPSHOT_ASIDE_BYTES is a portion of its own that grows while the others wait.
 *
 * Owner: an lcore starts it, is called back, and ends it; the others have their parts of it. One
 * snapshot at a time for the node. Memory: what readers have not read yet is kept, up to
 * snapshot-memory-limit; then the walk waits for them, and with twice as much writers that would
 * add to it wait, too. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "byte_chain.h"
#include "threshold.h"
#include "worker.h"

#define SNAPSHOT_ASIDE_BYTES THRESHOLD(BUFFERS, (size_t)256 << 10, 256)

struct snapshot;

struct snapshot_options {
    /* What a node that boots from it goes on with; "" or NULL: the node's own, if it has a log. */
    const char *repl_id;
    /* In the cut's barrier. Readers are opened here, at offset 0 of snapshot_bytes(): later there
     * may be less. */
    void (*on_cut)(void *arg, uint64_t log_end);
    /* All bytes are in the chain, which is freed on return (its readers stay good); or ok is false:
     * it was given up, and what is there is no RDB file. Always called. */
    void (*on_end)(void *arg, bool ok);
    void *arg;
    /* The node's last save: w holds all writers already (write_barrier_begin()), until on_end.
     * Asking for a barrier or a claim would be waiting for those who wait for its end. */
    bool writers_stand;
    /* The reader is Valkey 9 or later, which has its own format for hash field TTLs. */
    bool for_valkey;
};

/* On w's lcore. NULL: there is one already, or no memory, or only the node's last save may begin
 * any more; nothing is called. */
struct snapshot *snapshot_start(struct worker *w, const struct snapshot_options *o);
/* From on_cut to on_end. */
struct byte_chain *snapshot_bytes(struct snapshot *s);
/* Any thread, before on_end has returned: it ends soon, and has failed. */
void snapshot_give_up(struct snapshot *s);
/* In on_end: that is why, and not memory. */
bool snapshot_was_given_up(const struct snapshot *s);
/* The same for whichever is under way, if w's lcore has begun with it. */
void snapshot_give_up_any(struct worker *w);
/* Replaces snapshot_run() once w's lcore has left its loop: gives the snapshot up, so that it ends
 * and is freed as the lcores' mail is read. Returns true as long as there is one. */
bool snapshot_stop(struct worker *w);
/* Any lcore: one is under way. */
bool snapshot_runs(const struct node *node);
/* On w's lcore: it does not go on, since a reader is far behind. */
bool snapshot_waits(const struct worker *w);

/* ---- lcores ---- */
/* Once per round of the loop: works for about budget_us. True: there is more to do at once. */
bool snapshot_run(struct worker *w, uint32_t budget_us);
/* When it has to go on at the latest, in terms of worker->now_us. */
uint64_t snapshot_next_us(const struct worker *w);
