/* maxmemory-clients: accounts for the memory of clients and evicts the largest ones.
 *
 * A client above CLIENT_LARGE_BYTES is accounted for whenever its buffers grow or drain, and the
 * limit is enforced in the same call. Smaller clients are summed by the background scan
 * (session_cron()), about once a second, so that small requests pay nothing for the limit.
 *
 * Clients are evicted by size class (powers of two), the highest class of all lcores first.
 * Replicas, the primary and CLIENT NO-EVICT clients are neither counted nor evicted.
 *
 * Output that clients share (fanout.h) counts once for the limit, but in full for each client's
 * size class. A client with more than a little of it is accounted for as a large one.
 *
 * A client that closes in order (QUIT, end of input) may leave a large reply unread. Its stream
 * outlives the session as an orphan, which counts and can be evicted like a client.
 *
 * Owner: the lcore of the sessions. Other lcores read its totals and ask it by mail to evict. */
#pragma once
#include "session.h"

#define CLIENT_LARGE_BYTES (32 * 1024)

/* A bit of session.output_watch: the client is accounted for as a large one. */
#define OUTPUT_WATCH_MEMORY (UINT32_C(1) << 31)

static inline bool client_is_large(const struct session *s)
{
    return s->output_watch & OUTPUT_WATCH_MEMORY;
}

struct client_memory; /* one per lcore */
/* Returns NULL when out of memory. */
struct client_memory *client_memory_new(void);
/* The transport is gone: does not touch the streams of orphans. */
void client_memory_free(struct client_memory *m);

/* Measures the client again and enforces the limit. May close any client of this lcore. */
void client_memory_update(struct session *s);
/* The same for a client whose command builds its reply outside the send queue. bytes is the size of
 * that reply so far, or 0 once it has been queued or dropped. */
void client_memory_set_pending(struct session *s, size_t bytes);
/* For the background scan: the same as client_memory_update(), and adds a small client to the sums
 * of the scan. bytes is session_mem_bytes(). */
void client_memory_scan(struct session *s, size_t bytes);
/* Returns true if the clients would use at most half of the limit with this many more bytes, or if
 * the limit does not apply to s. Only then may s allocate far ahead of its needs. */
bool client_memory_is_plentiful(const struct session *s, size_t bytes);
/* Stops accounting for a client that closes. */
void client_memory_forget(struct session *s);

/* For a session that ends in order. Returns true if its stream has become an orphan, which is
 * closed once it has drained. Otherwise the caller closes the stream. */
bool client_memory_adopt(struct session *s);
/* Aborts the orphans that were evicted or have made no progress for a minute. */
void client_memory_sweep(struct worker *w);
