/* Replication ids: which history of writes an offset belongs to. A node has the id of the stream
 * that it writes or follows, and the one before it with the offset up to which both are the same;
 * so replicas of a failed primary go on with the promoted one without a full synchronisation.
 *
 * Offsets here are those of PSYNC: of the first byte wanted, from 1 on. Pure; owner: who has the
 * struct. After Redis 7.0 (replication.c: PSYNC2). */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "replication_shared.h"
#include "rng.h"

struct repl_ids {
    char replid[REPL_ID_SIZE + 1];
    char replid2[REPL_ID_SIZE + 1]; /* REPL_ID_NONE: none */
    int64_t second_offset;          /* the first byte that replid2 has not; -1: none */
    bool unheard;                   /* replid was made here, and nobody was told */
};

/* Stores a random ID. */
void repl_id_make(char to[REPL_ID_SIZE + 1], struct rng *rng);
/* A history of its own, with nothing before it: at start, and where writes were not recorded. */
void repl_ids_renew(struct repl_ids *ids, struct rng *rng);
/* Promotion: writes from now on are a new history; end bytes are common with the old one. */
void repl_ids_shift(struct repl_ids *ids, struct rng *rng, uint64_t end);
/* A full synchronisation: the primary's history, nothing before it. */
void repl_ids_adopt(struct repl_ids *ids, const char *replid);
/* The primary goes on under another id (+CONTINUE id): the old one stays good up to end. */
void repl_ids_follow(struct repl_ids *ids, const char *replid, uint64_t end);
/* A replica hears of replid. */
void repl_ids_tell(struct repl_ids *ids);
/* What others call the history of a node that lacks the byte at offset: while it has written
 * nothing of its own it goes on with those whom it was one with. */
const char *repl_ids_name(const struct repl_ids *ids, int64_t offset);
/* Whether the byte at offset and what comes before it are the same in id's history and ours. */
bool repl_ids_cover(const struct repl_ids *ids, const char *id, int64_t offset);
