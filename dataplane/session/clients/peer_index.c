#include "peer_index.h"
#include <stdlib.h>
#include "check.h"
#include "keyhash.h"
#include "session.h"

/* A primary's session can outlive its connection, so every lookup returns it. */
#define HASH_ANY_PEER 0

struct peer_row {
    struct chain_node by_peer, by_id;
};

bool peer_index_covers(struct slice peer)
{
    bool is_unix = peer.len >= 2 && memcmp(peer.data + peer.len - 2, ":0", 2) == 0;
    return !is_unix;
}

/* Returns false when out of memory. */
static bool row_add(struct peer_index *x, uint64_t id, uint64_t hash)
{
    struct peer_row *row = malloc(sizeof(*row));
    if (!row)
        return false;
    *row = (struct peer_row){.by_peer.hash = hash, .by_id.hash = id};
    if (chain_table_add(&x->by_id, &row->by_id)) {
        if (chain_table_add(&x->by_peer, &row->by_peer))
            return true;
        chain_table_remove(&x->by_id, &row->by_id);
    }
    free(row);
    return false;
}

static bool session_add(struct peer_index *x, const struct session *s)
{
    char name[STREAM_NAME_SIZE] = "";
    if (s->flags & SESSION_PRIMARY)
        return row_add(x, s->id, HASH_ANY_PEER);
    if (!s->stream)
        return true;
    s->stream->ops->name_peer(s->stream, name);
    struct slice peer = slice_str(name);
    return !peer_index_covers(peer) || row_add(x, s->id, key_hash(peer));
}

enum peer_index_result peer_index_extend(struct peer_index *x, uint64_t id_end, uint32_t budget)
{
    for (; x->unindexed && x->unindexed->id < id_end; x->unindexed = x->unindexed->next) {
        if (budget-- == 0)
            return PEER_INDEX_MORE;
        if (!session_add(x, x->unindexed))
            return PEER_INDEX_NO_MEMORY;
    }
    return PEER_INDEX_COMPLETE;
}

uint64_t peer_index_next(const struct peer_index *x, struct slice peer, uint64_t after_id)
{
    const uint64_t hashes[] = {key_hash(peer), HASH_ANY_PEER};
    uint64_t lowest = 0;
    for (size_t i = 0; i < count_of(hashes); i++) {
        for (struct chain_node *n = chain_first(&x->by_peer, hashes[i]); n; n = chain_next(n)) {
            uint64_t id = container_from(n, struct peer_row, by_peer)->by_id.hash;
            if (id > after_id && (lowest == 0 || id < lowest))
                lowest = id;
        }
    }
    return lowest;
}

void peer_index_remove(struct peer_index *x, const struct session *s)
{
    if (x->unindexed == s)
        x->unindexed = s->next;
    struct chain_node *node = chain_first(&x->by_id, s->id);
    if (!node)
        return;
    struct peer_row *row = container_from(node, struct peer_row, by_id);
    chain_table_remove(&x->by_id, &row->by_id);
    chain_table_remove(&x->by_peer, &row->by_peer);
    free(row);
}
