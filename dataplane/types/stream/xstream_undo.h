/* The steps of a stream's undo log (undo_log.h) for its counters and consumer groups. Steps refer
 * to groups and consumers by address, so only the rollback may delete one while the log exists.
 *
 * Owner: the holder of the key's lock. */
#pragma once
#include "undo_log.h"
#include "xstream.h"

/* Saves the counters and IDs. Call it when a log first watches s. */
void xstream_undo_begin(const struct xstream *s);

/* Call these if undo_logs_any(): before a part changes, or after it was created (is_new). */
void xstream_undo_group(const struct xstream *s, const struct xstream_group *g, bool is_new);
void xstream_undo_consumer(const struct xstream *s, const struct xstream_group *g,
                           const struct xstream_consumer *consumer, bool is_new);
/* nack is the state to return to, or NULL if the entry was not pending. */
void xstream_undo_nack(const struct xstream *s, const struct xstream_group *g, struct xstream_id id,
                       const struct xstream_nack *nack);
/* After ranking pending entries of g as deleted, because the rollback may restore the entries. */
void xstream_undo_ranks(const struct xstream *s, const struct xstream_group *g);
