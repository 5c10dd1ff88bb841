/* Moves the bytes that a replica lags behind from memory to a temporary file, so that a slow full
 * resync or backup does not have to slow down the writers (ADR 30).
 *
 *   source chain ──thread──► file ──thread──► private chain ──► the link's reader
 *
 * spill_start() takes over a reader of the log or of a snapshot, and replaces it with one that
 * returns the same bytes at the same offsets. The thread drains the source whenever it is more than
 * a threshold behind. When the link has read all that was drained, it takes the source back.
 *
 * Owner: the lcore that starts it, which never waits for the thread. Bounds: SPILL_AHEAD_BYTES in
 * the private chain. The files of a node share repl-spill-limit, and leave a tenth of their file
 * system free; beyond that the bytes stay in the source. */
#pragma once
#include "byte_chain.h"
#include "worker.h"

#define SPILL_AHEAD_BYTES (4u << 20)

struct spill;

/* is_log: r reads the replication log. Returns NULL, with r unchanged, if there is no memory or no
 * thread. */
struct spill *spill_start(struct worker *w, struct chain_reader *r, bool is_log,
                          uint64_t threshold_bytes);
/* If r has read everything, makes it a reader of the source again, frees s and returns true. */
bool spill_finish(struct spill *s, struct chain_reader *r);
/* Drains the source even if its lag is below the threshold: the link needs a command's end. */
void spill_extend(struct spill *s);
/* Discards the bytes. The caller closes its reader. s may be NULL. */
void spill_free(struct spill *s);

/* Returns the offset of the first byte that is still in the source. */
uint64_t spill_source_offset(const struct spill *s);
/* Returns why the file cannot grow at present, or NULL. */
const char *spill_obstacle(const struct spill *s);
/* Returns true if the file cannot be read back, so that the reader will never get its bytes. */
bool spill_is_broken(const struct spill *s);

/* Waits for the threads of this lcore's spills, before the lcore is freed. */
void spills_stop(struct worker *w);
