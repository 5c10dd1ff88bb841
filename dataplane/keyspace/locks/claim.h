/* Claims: how long work keeps others off its keys without holding a lock
 * (docs/internals/dataplane-rules.md, 13). A claim names keys, slots or the whole keyspace, each
 * shared or exclusive; it is granted as a whole, in the order of requests (one that waits holds
 * back later ones that conflict with it, so none starves). Its owner then proceeds in pieces,
 * locking a slot for each operation on the index only; everybody else's short commands look at the
 * slot's count of claims, on the line that they have locked anyway, and join the queue when a
 * granted claim is in the way.
 *
 * Owner: the lcore that asked; granted() runs on the lcore whose release let the claim in. Nobody
 * waits here: a request is granted at once or queued. Claims are as many as there are parked
 * sessions.
 *
 * Ordering. A claim is counted in its slots before it is granted, and ks_claim_open() locks each of
 * them before its owner looks at a key without a lock, as ks_get() does. Whoever locks that slot
 * later sees the count; whoever had locked it before is done by then. So a short command that sees
 * no claim comes before the owner's first look. Counts go down by release and are read by acquire,
 * so a short command that sees no claim any more also sees what its owner did between its locks. A
 * claim of several keys that changes some makes tx_seq odd in their slots from ks_claim_open() to
 * ks_claim_close(): lock-free readers of those slots lock, and meet the claim. For a claim of the
 * whole keyspace, ks_claim_open() locks only the noted slots. Its owner must lock any other slot
 * once before it keeps an entry from there.
 *
 * Once its owner has had a key's slot, no other command deletes, expires or evicts the key, so
 * entries and objects found under a claim live across quiescent states. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "keyspace.h"

struct claim;

/* Room for so many keys and slots. NULL: out of memory. */
struct claim *claim_new(unsigned parts_max);
/* One that is neither queued nor granted. */
void claim_free(struct claim *claim);
/* Before the request; the same part may be added twice (exclusive wins). */
void claim_add_key(struct claim *claim, const struct key *key, bool exclusive);
void claim_add_slot(struct claim *claim, uint16_t slot, bool exclusive);
void claim_add_all(struct claim *claim, bool exclusive);
/* Adds the intention to change keys, without naming any. It conflicts only with claims of the whole
 * keyspace, and short commands do not see it. Until its owner releases it, the owner's further
 * claims must go ahead: a claim of the whole keyspace may be queued in between. */
void claim_add_intention(struct claim *claim);
/* Before the request: lock-free readers meet it from open to close, although it has only one key.
 */
void claim_show(struct claim *claim);

/* Before the request: it comes before all that are queued, but those that go ahead, too, and short
 * commands meet it before it is granted. For what belongs to a change that was made already. */
void claim_go_ahead(struct claim *claim);

/* Before the request: short commands pass until its owner begins, though it is granted. Who waits
 * in a long queue would else make everybody join it who comes by: nothing would ever end it. */
void claim_begin_later(struct claim *claim);
/* [granted] Its owner begins: short commands meet it from now on. Before it locks any slot. */
void ks_claim_begin(struct ks *ks, struct claim *claim);

/* One that changes its keys only in the end: until then (let false) others may read them, in one go
 * under their slot's lock; requests of claims wait all the same. */
void ks_claim_let_read(struct ks *ks, struct claim *claim, bool let);

/* True: granted. False: queued; granted(arg) is called once, on any lcore, when it is. */
bool ks_claim(struct ks *ks, struct claim *claim, void (*granted)(void *arg), void *arg);
/* Within ks_lock_many(): now or not at all, for who is about to go on without these locks. False:
 * somebody's claim stands before it, or FLUSHALL has passed over what was done under them. */
bool ks_claim_at_once(struct ks *ks, struct claim *claim);
/* Grants the claim if it conflicts with none, and the owners of all other claims have begun.
 * Otherwise returns false, and the claim is not queued. */
bool ks_claim_if_all_begun(struct ks *ks, struct claim *claim);
/* True: it was still queued and is not any more. False: granted() was called or is about to be. */
bool ks_claim_cancel(struct ks *ks, struct claim *claim);
/* Gives a granted claim back; after ks_claim_close(). */
void ks_claim_release(struct ks *ks, struct claim *claim);

/* ---- working under a granted claim ---- */
/* From enter to leave the handle works under the claim (NULL: under none), with time standing still
 * at now_ms: operations marked [locked] lock for themselves, and ks_lock() may be taken as usual.
 * Leave before anything else runs on the lcore, that is around every piece. A command takes its
 * time with ks_time_renew() when its claim is open, because an earlier holder of one of its slots
 * may have seen a key expire until then. */
void ks_claim_enter(struct ks *ks, struct claim *claim, int64_t now_ms);
void ks_claim_leave(struct ks *ks);
/* What an exclusive claim of the whole keyspace is going to change, since that cannot be seen from
 * it. False: out of memory. */
bool claim_note_slot(struct claim *claim, uint16_t slot);
/* Before the first and after the last change, in pieces of about budget slots; true: done. Those
 * that change at most one key need no close. */
bool ks_claim_open(struct ks *ks, struct claim *claim, uint32_t budget);
bool ks_claim_close(struct ks *ks, struct claim *claim, uint32_t budget);

/* Within ks_lock_many(): the claim, which was granted under these locks, is open from now on, as
 * the locks are about to be given up. */
void ks_claim_from_locks(struct ks *ks, struct claim *claim);

/* Whether the claim that is entered has the key, for reading or changing. */
bool ks_claim_covers(const struct ks *ks, const struct key *key, bool exclusive);
/* The whole keyspace, to change it. */
bool ks_claim_covers_all(const struct ks *ks);
/* Of the whole keyspace, between open and close: the slot is about to be changed, too. False: out
 * of memory. */
bool ks_claim_open_slot(struct ks *ks, uint16_t slot);

/* ---- meeting others' claims ---- */
/* [locked] No granted claim but the one entered stands against reading (exclusive false) or
 * changing the key; nor, if none is entered, a queued one that goes ahead. Nor has one that flushed
 * all come and gone since the lock was taken. */
bool ks_claim_allows(struct ks *ks, const struct key *key, bool exclusive);
/* Under a claim of the whole keyspace: returns true while a slot with blocked clients is locked, by
 * a command that may have begun before the claim and be about to serve them. Call it again later,
 * with the same cursor, which starts at 0. */
bool ks_claim_awaits_push(struct ks *ks, uint32_t *cursor);
/* Under a claim of the whole keyspace, after that or when all lcores were visited: somebody waits
 * who goes ahead, for a change that was made before it was granted. */
bool ks_claims_ahead(struct ks *ks);
/* Returns true if a claim of the whole keyspace, such as a write barrier, is granted. */
bool ks_all_is_claimed(const struct ks *ks);
/* Invariants of all queues, for tests. */
void ks_claims_validate(struct keyspace *k);
