/* The earliest deadline of each part of a slot's index (ADR 52). Private to keyspace/. The caller
 * of every function holds the slot's lock.
 *
 * The nodes form a tree with up to 32 children each. A leaf describes a segment, and its children
 * are the bucket chains. The root is in struct slot_cold, and the other nodes follow the words of
 * the directory. A segment with several directory words uses the leaf of the first. A child that
 * has no mark in its parent is uninitialised, so an index without deadlines writes no node.
 *
 * Invariant: on the path to an entry with a deadline, every node has the mark of that kind and a
 * time that is not later. The marks for keys are exact. Other marks and all times may outlive their
 * cause, until a search reaches them.
 *
 * A chain stores the low 32 bits of its time, which stand for the first such time from its leaf's
 * time on. A wraparound can therefore only make it too early. */
#pragma once
#include "directory.h"
#include "ks_internal.h"

/* ks_may_have_times() becomes false at most this long after the last expiring part has gone. */
#define DEADLINE_LINGER_MS 600000

/* Returns true for a value whose parts may have deadlines. */
static inline bool head_has_parts(uint32_t head)
{
    return head_type(head) != OBJ_STRING && encoding_has_times((enum obj_encoding)head_enc(head));
}

static inline enum deadline_kind parts_kind(const struct entry *e)
{
    return head_type(entry_head(e)) == OBJ_HASH ? DEADLINE_FIELD : DEADLINE_STREAM;
}

/* Returns the first of those deadlines, or INT64_MAX. No other thread may be changing the value. */
int64_t parts_deadline_ms(const struct ks *ks, const struct entry *e);

/* ---- entries ---- */
/* Records a deadline of a key that is in the index. */
void deadlines_note(struct keyspace *k, const struct key *key, enum deadline_kind kind,
                    int64_t when_ms);
/* Call it after a key with a TTL has left the chain of hash, or has lost its TTL. */
void deadlines_key_gone(struct keyspace *k, uint16_t slot, uint64_t hash);

/* Records the TTL of a key that was just stored. Either time may be EXPIRY_NONE. */
static inline void deadlines_key_stored(struct keyspace *k, const struct key *key, int64_t old_ms,
                                        int64_t new_ms)
{
    if (new_ms != EXPIRY_NONE && (old_ms == EXPIRY_NONE || new_ms < old_ms))
        deadlines_note(k, key, DEADLINE_KEY, new_ms);
    else if (new_ms == EXPIRY_NONE && old_ms != EXPIRY_NONE)
        deadlines_key_gone(k, key->slot, key->hash);
}

/* ---- the shape of the index ---- */
struct deadline_summary {
    int64_t first_ms;
    unsigned kinds; /* a bit for each */
};
#define DEADLINES_NONE ((struct deadline_summary){INT64_MAX, 0})

/* Takes the segment of hash out of the tree before it is replaced, and adds it to *taken. */
void deadlines_detach(struct keyspace *k, uint16_t slot, uint64_t hash,
                      struct deadline_summary *taken);
/* Adds the published segment of hash, whose entries come from the segments in taken. */
void deadlines_attach(struct ks *ks, uint16_t slot, uint64_t hash, struct deadline_summary taken);
/* Moves the tree to the slot's new directory, or to its only segment. */
void deadlines_move(struct keyspace *k, uint16_t slot, uint64_t old_root);
/* Adopts the tree of an index that comes from another keyspace, or none if from is NULL. */
void deadlines_reset(struct keyspace *k, uint16_t slot, const struct keyspace *from);

/* ---- searching ---- */
struct deadline_search {
    uint16_t slot;
    unsigned kinds;
    int64_t before_ms;
    uint64_t from; /* a hash; chains before its own are skipped */
    bool ended;
    uint32_t cost; /* grows by about one for each cache miss that is not overlapped */
};
/* One step of a search. Returns a chain that may have a deadline before before_ms, with `from` in
 * that chain. Otherwise advances `from` or sets `ended`, and returns NULL. */
const struct bucket *deadlines_seek(struct ks *ks, struct deadline_search *s);
/* Recomputes the time of the chain of hash from its entries, and returns it. The times of parts
 * are kept unless values_readable says that no claim keeps the chain's values from being read. */
int64_t deadlines_renew(struct ks *ks, uint16_t slot, uint64_t hash, bool values_readable);
/* Finds a hash that leads to a random chain with a key that has a TTL. Returns false if none has.
 */
bool deadlines_pick(struct ks *ks, uint16_t slot, uint64_t *hash);

/* Aborts unless the invariant holds for the whole slot. */
void deadlines_validate(struct ks *ks, uint16_t slot);
