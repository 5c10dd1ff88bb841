/* The interface between a command handler and dispatch. docs/internals/adding-a-command.md has an
 * example.
 *
 * One handler serves every caller: a client, EXEC, the replication stream and the AOF. The keys may
 * already be locked or claimed, and the command may run uninterrupted or in time slices. The
 * handler does not test for these cases. It calls:
 *
 *   call_enter(), call_leave()  around its write, if it locks for itself (CMD_LOCK_SELF)
 *   call_get_all()              to read all its keys atomically (CMD_LOCK_NONE)
 *   call_is_long()              before any side effect, once it knows the amount of work
 *   call_pace()                 in its loops, at points where the data is consistent
 *
 * If one of the first three defers the call, the handler returns, and dispatch later calls it again
 * from the start. With CMD_LOCK_KEYS and CMD_LOCK_ALL, the keys are held for the whole call. See
 * blocking.h to block on keys, propagate.h to replicate something other than the command, and
 * notify.h for keyspace notifications.
 *
 * The few handlers that depend on their caller use these functions, not the fields of struct call:
 *
 *   call_may_block()       false inside EXEC (blocking.h)
 *   call_is_applied()      the command comes from the primary and must be applied as it is
 *   call_is_of_script()    some commands are not allowed in scripts
 *   call_is_nested()       the enclosing EXEC or script was admitted as a whole
 *   call_is_time_sliced()  other commands, including scripts, may run concurrently
 *
 * Owner: the lcore of the call. */
#pragma once
#include <stdint.h>
#include <stdlib.h>
#include "check.h"
#include "command.h"
#include "hot.h"

/* A test build can switch to tiny limits, so that small commands take the time-sliced path. The
 * switch is set before the first lcore starts. */
#ifdef SW_TINY_SLICES
extern bool work_tiny_slices;
#define WORK_LIMIT(usual, tiny) (work_tiny_slices ? (tiny) : (usual))
#else
#define WORK_LIMIT(usual, tiny) (usual)
#endif

/* The most elements, arguments, and arguments of a single-key write (which cost more) that a
 * command handles without time slicing. Each limit is about 50 µs of work. */
#define WORK_ELEMENTS_MAX WORK_LIMIT(512, 2)
#define WORK_ARGS_MAX WORK_LIMIT(512, 2)
#define WORK_CHANGES_MAX WORK_LIMIT(128, 2)
/* With more arguments, a multi-key command claims the whole keyspace without hashing its keys
 * first. */
#define WORK_WHOLE_ARGS WORK_LIMIT(1024, 4)
/* Elements per time slice. An element costs between 30 ns (a cached read) and 1 µs (an insertion
 * into a large sorted set), so the time budget may end a slice earlier. */
#define WORK_SLICE WORK_LIMIT(256, 1)
/* The most argument bytes that a command handles without time slicing. */
#define WORK_BYTES_MAX (64 * 1024)
/* Bytes that cost as much as one element. */
#define WORK_BYTES_PER_ELEMENT 1024
/* The cost, in elements, of scanning a whole HyperLogLog (about 10 µs). */
#define WORK_HLL_COST 128

/* ---- long commands ---- */

/* Returns true if one of the functions here has deferred the call, so the handler must return. For
 * handlers whose callbacks cannot pass that result on. */
static inline bool call_is_deferred(const struct call *c)
{
    return c->verdict != CALL_DONE;
}

/* Returns true if the keys are held until the command ends, so it need not restart. EXEC decides in
 * advance whether it is long. A script does not, and may switch to time slices later. */
static inline bool call_is_held_to_end(const struct call *c)
{
    return c->held && (c->paced || c->nested != NESTED_IN_SCRIPT);
}

/* Returns true if the command must be time-sliced. The handler then returns immediately and is
 * called again. */
static inline bool call_is_long(struct call *c, uint64_t elements)
{
    if (likely_true(elements <= WORK_ELEMENTS_MAX || call_is_held_to_end(c)))
        return false;
    c->verdict = CALL_NEEDS_CLAIM;
    return true;
}

/* For a command that needs a claim on the whole keyspace; call it before any side effect. Returns
 * true if the handler must return immediately. It is then called again under the claim. */
static inline bool call_needs_whole(struct call *c)
{
    if (c->paced)
        return false;
    c->verdict = CALL_NEEDS_WHOLE;
    return true;
}

/* For a call that holds the whole keyspace and has had no side effect: gives up the claim so that
 * waiting commands run first. The handler returns and is called again after them. In a script that
 * can be rolled back, it restarts the script with the whole keyspace instead. */
static inline void call_restart(struct call *c)
{
    c->verdict = CALL_NEEDS_WHOLE;
}

/* The slow path of call_pace(). */
bool call_pace_slow(struct worker *w, uint32_t cost);

/* A yield point after a step worth cost elements. The data must be consistent and no lock may be
 * held, because other commands may run. Returns false if the client has disconnected and the
 * command, being a pure read, may stop.
 *
 * The lcore may pass a quiescent state here. The current entries of the call's keys stay valid, but
 * entries that the call has replaced or deleted may be freed, including their names and values.
 * Reply with them first, or copy them. The same applies to every function that yields: call_says()
 * (propagate.h), string_reply() with a large value, and call_pacer(). */
static inline bool call_pace(struct call *c, uint32_t cost)
{
    return likely_true(!c->paced) || call_pace_slow(c->worker, cost);
}

/* Returns the cost of an element of the given size. */
static inline uint32_t work_cost(size_t bytes)
{
    return 1 + (uint32_t)(bytes / WORK_BYTES_PER_ELEMENT);
}

/* ---- the call's keys ---- */

/* Hashes the keys of a call. Free *allocated after the call has ended. */
void command_keys_find(struct call *c, struct key inline_keys[COMMAND_KEYS_INLINE],
                       struct key **allocated);
/* For MOVE and COPY: returns true if a key of the command is outside its database. */
bool command_spans_databases(const struct call *of);

/* [locked, or under a claim] Returns true if no other claim conflicts with the command's use of the
 * key. A write also changes a key that it only reads, if that has expired: it deletes the key. */
bool command_may_use_key(struct ks *ks, const struct command *cmd, const struct key *key,
                         bool written);
/* The same for all keys of the call. If it returns false, it has deferred the call. */
bool call_may_enter(struct call *c);
/* Slow paths of call_enter() and call_leave(). */
bool call_enter_claimed(struct call *c);
bool call_enter_many(struct call *c);
void call_leave_many(struct call *c);

/* Locks the call's keys (at most KS_LOCK_MANY_MAX) until call_leave(). Returns false, with no lock
 * held, if a claim conflicts: the handler must undo its preparations and return. */
static hot_inline bool call_enter(struct call *c)
{
    if (likely_false(c->held))
        return true;
    if (likely_false(c->key_count != 1))
        return call_enter_many(c);
    bool claimed = ks_lock(c->ks, c->keys[0].slot);
    return likely_true(!claimed && !c->ks->met_claim) || call_enter_claimed(c);
}

static inline void call_leave(struct call *c)
{
    if (likely_false(c->held))
        return;
    if (likely_true(c->key_count == 1))
        ks_unlock(c->ks, c->keys[0].slot);
    else
        call_leave_many(c);
}

/* Locks the slot of a key that the command table does not list, to read that key. Release it with
 * ks_unlock(). Returns false as call_enter() does. */
bool call_enter_other(struct call *c, const struct key *key);

/* The entries of the call's keys, with NULL for a missing key. */
#define CALL_ENTRIES_INLINE 64
struct call_entries {
    const struct entry **at; /* [key_count] */
    const struct entry *inline_storage[CALL_ENTRIES_INLINE];
};

/* Reads all keys atomically, as ks_get_many() does. Returns false if it has replied with an error
 * or a claim conflicts; the handler must then return. After success, call call_entries_free(). */
bool call_get_all(struct call *c, struct call_entries *found, unsigned flags);
static inline void call_entries_free(struct call_entries *found)
{
    if (likely_false(found->at != found->inline_storage))
        free(found->at);
}

/* For command_claims.make: claims the whole keyspace exclusively. */
struct claim *call_claim_whole(struct call *c, bool *whole);

/* ---- keys derived from values ---- */

/* SORT reads keys that its patterns generate, and must read all of them atomically. Its first pass
 * only lists those keys and returns. The second pass runs with all of them held. Returns true in
 * the first pass. */
static inline bool call_must_find(const struct call *c)
{
    return !c->held && !c->found;
}
/* Starts the list of keys in the first pass, before any side effect. */
void call_find_begin(struct call *c);
/* Adds a key to the list. Returns false if there are too many: the handler returns and is called
 * again under a claim. */
bool call_find_key(struct call *c, const struct key *key);
/* In the second pass, returns true if key is held. It may not be, because values can change between
 * the passes; the handler must then return. */
bool call_may_read_key(struct call *c, const struct key *key);

/* ---- the call's context ---- */

/* Returns true if a lock-free read of one of the call's keys has met a claim. The result of that
 * read is invalid, and the handler must return. Dispatch does this check for CMD_LOCK_NONE. */
static inline bool call_met_claim(struct call *c)
{
    if (likely_true(!c->ks->met_claim || c->held))
        return false;
    c->verdict = CALL_NEEDS_CLAIM;
    return true;
}

/* Returns true for a command from the primary. Local limits, defaults and the local clock do not
 * apply to it. */
static inline bool call_is_applied(const struct call *c)
{
    return c->ks->applying;
}

static inline bool call_is_of_script(const struct call *c)
{
    return c->nested == NESTED_IN_SCRIPT;
}

static inline bool call_is_nested(const struct call *c)
{
    return c->nested != NESTED_NOT;
}

static inline bool call_is_time_sliced(const struct call *c)
{
    return c->paced;
}

/* Returns the writer for a reply that must precede messages from other clients, such as the
 * confirmation of SUBSCRIBE. call_reply_flush() sends it immediately. Inside EXEC, the reply
 * remains part of the transaction's reply. */
struct reply *call_reply_immediate(struct call *c);
void call_reply_flush(struct call *c);
