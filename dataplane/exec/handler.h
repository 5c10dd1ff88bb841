/* What a command's handler may say to those who run it. docs/internals/adding-a-command.md has an
 * example.
 *
 * One body serves every caller: a client, EXEC, the primary's stream, a file. Somebody may hold the
 * keys already, and the command may run in one go or in pieces; a handler does not ask which, it
 * says
 *
 *   call_enter(), call_leave()  around the change, when it locks for itself (CMD_LOCK_SELF)
 *   call_get_all()              to read all its keys as they are at one instant (CMD_LOCK_NONE)
 *   call_is_long()              before any effect, when it knows how much is to be done
 *   call_pace()                 in its loops, where nothing is half done
 *
 * and returns when one of them says so: it is called again from its beginning, once it may go on.
 * With CMD_LOCK_KEYS and CMD_LOCK_ALL its keys are held all the while. To wait for keys:
 * blocking.h. What replicas are to do instead of the command: propagate.h. Events: notify.h.
 *
 * The few that have to do otherwise for one caller ask a function, not struct call:
 *
 *   call_may_block()            EXEC does not wait (blocking.h)
 *   call_is_applied()           our primary has done it already, and is obeyed
 *   call_is_of_script()         some are refused there
 *   call_is_nested()              EXEC, or a script, has been let in as a whole
 *   call_is_time_sliced()       others may run meanwhile, scripts among them
 *
 * Owner: the lcore of the call. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include "check.h"
#include "command.h"

/* Smaller ones make small commands long, for tests. */
#ifndef WORK_ELEMENTS_MAX
/* Elements up to which a command runs in one go, and arguments; those that change one value cost
 * more. All are some 50 µs. */
#define WORK_ELEMENTS_MAX 512
#define WORK_ARGS_MAX 512
#define WORK_CHANGES_MAX 128
/* Arguments from which on a command with several keys claims all of them at once, unhashed. */
#define WORK_WHOLE_ARGS 1024
/* Elements per piece, after which other commands have their turn. One that is read in the cache
 * costs 30 ns, one that is put into a large sorted set 1 µs: time may end a piece earlier. */
#define WORK_SLICE 256
#endif
/* Bytes of arguments up to which a command runs in one go. */
#define WORK_BYTES_MAX (64 * 1024)
/* Bytes that cost as much as one element. */
#define WORK_BYTES_PER_ELEMENT 1024
/* What a HyperLogLog costs that is looked at as a whole, some 10 µs. */
#define WORK_HLL_COST 128

/* ---- long work ---- */

/* One of these functions has said that the handler is to return. For what is called back, and so
 * cannot. */
static inline bool call_is_deferred(const struct call *c)
{
    return c->verdict != CALL_DONE;
}

/* EXEC has looked before whether it will be long; a script has not, and may go on in pieces. */
static inline bool call_is_held_to_end(const struct call *c)
{
    return c->held && (c->paced || c->nested != NESTED_IN_SCRIPT);
}

/* True: the handler returns at once and is called again. False: go ahead. */
static inline bool call_is_long(struct call *c, uint64_t elements)
{
    if (likely_true(elements <= WORK_ELEMENTS_MAX || call_is_held_to_end(c)))
        return false;
    c->verdict = CALL_LONG;
    return true;
}

/* Before any effect, when nothing in the whole keyspace may change meanwhile. True: the handler
 * returns at once and is called again. */
static inline bool call_needs_whole(struct call *c)
{
    if (c->paced)
        return false;
    c->verdict = CALL_WHOLE;
    return true;
}

/* Before any effect of a call that nothing goes beside: others go first after all. The handler
 * returns, and is called again behind them. */
static inline void call_restart(struct call *c)
{
    c->verdict = CALL_WHOLE;
}

/* The slow half of call_pace(). */
bool work_pace(struct work *w, uint32_t cost);

/* After a step worth cost elements, where nothing is half done and no lock held; others may run
 * meanwhile. False: a reading command may stop, its client has gone.
 *
 * The lcore may be quiescent in between. What stands under the call's keys stays as it is, but what
 * the call itself has replaced or deleted is gone: entries, their names and values. Reply with it
 * before, or copy it. The same holds for all that paces: call_says() (propagate.h), string_reply()
 * of a large value, call_pacer(). */
static inline bool call_pace(struct call *c, uint32_t cost)
{
    return likely_true(!c->paced) || work_pace(c->work, cost);
}

/* The cost of an element of so many bytes. */
static inline uint32_t work_cost(size_t bytes)
{
    return 1 + (uint32_t)(bytes / WORK_BYTES_PER_ELEMENT);
}

/* ---- its keys ---- */

/* The slow halves. */
bool call_enter_claimed(struct call *c);
bool call_enter_many(struct call *c);
void call_leave_many(struct call *c);

/* Nobody else looks at the call's keys, or changes them, until call_leave(); at most
 * KS_LOCK_MANY_MAX. False: a claim is in the way: undo and return. */
static inline bool call_enter(struct call *c)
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

/* For a look at a key that the command table does not know of; then ks_unlock() its slot. False: as
 * call_enter(). */
bool call_enter_other(struct call *c, const struct key *key);

/* Entries of the call's keys, NULL where one is absent. */
#define CALL_ENTRIES_INLINE 64
struct call_entries {
    const struct entry **at; /* [key_count] */
    const struct entry *inline_storage[CALL_ENTRIES_INLINE];
};

/* As ks_get_many(). False: an error was replied, or as call_enter(); else call_entries_free(). */
bool call_get_all(struct call *c, struct call_entries *found, unsigned flags);
static inline void call_entries_free(struct call_entries *found)
{
    if (likely_false(found->at != found->inline_storage))
        free(found->at);
}

/* ---- keys that it finds in a value ---- */

/* SORT reads keys that its patterns name. All that it reads is of one instant, so the first run
 * says which they are, and returns; it is called again with all of them held. True: this is it. */
static inline bool call_must_find(const struct call *c)
{
    return !c->held && !c->found;
}
/* The first run begins to name them, before any effect. */
void call_find_begin(struct call *c);
/* One of them. False: there are too many; return: it is called again under a claim. */
bool call_find_key(struct call *c, const struct key *key);
/* In the second run, whether key is held: values may have changed in between. False: return. */
bool call_may_read_key(struct call *c, const struct key *key);

/* ---- the rest ---- */

/* A lock-free look at one of the call's keys has met a claim: what it said does not count, return.
 * (Those of CMD_LOCK_NONE need not ask.) */
static inline bool call_met_claim(struct call *c)
{
    if (likely_true(!c->ks->met_claim || c->held))
        return false;
    c->verdict = CALL_BLOCKED;
    return true;
}

/* What our primary says is done as it says: limits, defaults and the time are its own. */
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

/* Where a reply goes that its client must have ahead of what others send to it (SUBSCRIBE: messages
 * of the channel), and that is sent at once by call_reply_flush(). That of EXEC stays one. */
struct reply *call_reply_immediate(struct call *c);
void call_reply_flush(struct call *c);

/* ---- its arguments ---- */

struct lent;
/* Where value may stay for good instead of being copied: an argument that is most of what came with
 * it. NULL: it is to be copied. */
struct lent *call_lend(const struct call *c, struct slice value);
