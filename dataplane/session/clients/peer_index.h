/* Finds an lcore's sessions by their peer's address, for CLIENT KILL and CLIENT LIST with ADDR.
 *
 * Only lookups extend the index, to the sessions that have connected since the previous lookup. So
 * connecting costs nothing, and neither does a node that never gets such a command. An indexed
 * session takes about 48 bytes until it is freed. Owner: the lcore. */
#pragma once
#include <stdint.h>
#include "chain_table.h"
#include "slice.h"

struct session;

struct peer_index {
    struct chain_table by_peer, by_id;
    struct session *unindexed; /* the first such session of the lcore's list, or NULL */
};

/* Returns false for an address that the index does not cover: clients of a Unix socket share one.
 */
bool peer_index_covers(struct slice peer);

enum peer_index_result { PEER_INDEX_COMPLETE, PEER_INDEX_MORE, PEER_INDEX_NO_MEMORY };
/* Indexes at most budget of the sessions with an ID below id_end. */
enum peer_index_result peer_index_extend(struct peer_index *x, uint64_t id_end, uint32_t budget);
/* Returns the lowest ID above after_id of an indexed session that may have this address, or 0. The
 * caller must compare the address. */
uint64_t peer_index_next(const struct peer_index *x, struct slice peer, uint64_t after_id);
/* Call it before the session leaves the lcore's list. */
void peer_index_remove(struct peer_index *x, const struct session *s);
