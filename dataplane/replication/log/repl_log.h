/* The replication log: every change of the keyspace as one ordered stream of commands, as Redis
 * sends them to replicas. What lcores do is in repl_feed.h; this is what they share.
 *
 * Order. A command takes a ticket under its locks, at its first change, and hands its record in
 * under that ticket when it has ended, since only then the length of its effects is known
 * (docs/internals/adr/0007). Records enter the stream in the order of tickets. So two commands
 * that have a key in common stand in the order in which they changed it, and what a client has seen
 * stands before what it did next.
 *
 * Memory ordering. A record is written, then its cell stored with release; the merger loads the
 * cell with acquire. merged is stored with release after a cell was emptied, and loaded with
 * acquire before the cell is reused. The merger is the thread that holds `merging`. A thread that
 * has committed a record calls repl_log_merge() later. If the flag is set then, its holder finds
 * the record when it checks again after clearing the flag: both change the flag with an exchange,
 * so the holder's exchange acquires what the other thread's has released.
 *
 * Bounds. REPL_TICKETS records at most wait for an older one, whose lcore may be descheduled;
 * writers are held back long before (repl_feed_holds()).
 *
 * Short of memory the log is given up and begins anew behind a gap: nothing from before it is kept,
 * its readers get no further (repl_log_feeds()), no offset of theirs is good any more. So replicas
 * synchronise anew, and WAIT counts none before. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include "byte_chain.h"
#include "check.h"
#include "slice.h"

struct keyspace;
struct repl_record;

#define REPL_TICKETS 65536

/* Private to repl_log.c, but for on. */
struct repl_log {
    _Atomic(bool) on; /* w: in a barrier, r: any */
    struct keyspace *keyspace;
    void (*appended)(void *arg);
    void *appended_arg;
    struct repl_cell *cells;                       /* [REPL_TICKETS] */
    _Atomic(uint64_t) epoch;                       /* repl_log_epoch() */
    /* For repl_pending.h. */
    _Atomic(uint64_t) *slot_tickets;     /* [SLOTS] */
    _Atomic(uint64_t) everything_ticket; /* of the last change of several slots */
    _Atomic(uint32_t) everything_open;   /* units in repl_pending_everything() */
    _Alignas(CACHE_LINE) _Atomic(uint64_t) unplaced_count;
    _Alignas(CACHE_LINE) _Atomic(uint64_t) taken;  /* tickets, from 1 on */
    _Alignas(CACHE_LINE) _Atomic(uint64_t) merged; /* up to this ticket; w: who merges */
    _Atomic(uint64_t) end, start;                  /* of chain; w: who merges */
    _Atomic(uint64_t) times_end;                   /* w: under lock */
    _Atomic(uint64_t) keep_bytes;                  /* w, r: any */
    _Atomic(uint64_t) restarts;                    /* w: in a barrier */
    _Atomic(bool) select;                          /* before the next command; w: any */
    _Atomic(uint16_t) database;                    /* that the stream is in; w: who merges */
    struct byte_chain *chain;                      /* w: under lock, in a barrier */
    _Alignas(CACHE_LINE) _Atomic(bool) merging, lock;
    _Atomic(uint64_t) large_bytes; /* in records of their own, handed in and not merged */
};

/* Off. NULL: out of memory. */
struct repl_log *repl_log_new(struct keyspace *k);
/* No reader is left, nor a record that was not merged. */
void repl_log_free(struct repl_log *l);

/* Changes are logged. Any thread. */
static inline bool repl_log_on(const struct repl_log *l)
{
    return atomic_load_explicit(&l->on, memory_order_relaxed);
}

/* ---- inside a write barrier only ---- */
void repl_log_switch(struct repl_log *l, bool on);
/* Forgets all bytes; the next has this offset. The stream is in that database there; a command of
 * our own comes behind a SELECT. */
void repl_log_restart(struct repl_log *l, uint64_t offset, uint16_t database);

/* ---- any thread ---- */
/* How often it was restarted: offsets before have no meaning behind. */
static inline uint64_t repl_log_restarts(const struct repl_log *l)
{
    return atomic_load_explicit(&l->restarts, memory_order_acquire);
}
/* Advances whenever the log may miss changes: at a restart or gap, and when it is switched on or off.
 * A replica that has acknowledged an offset of an earlier epoch may lack them. */
static inline uint64_t repl_log_epoch(const struct repl_log *l)
{
    return atomic_load_explicit(&l->epoch, memory_order_acquire);
}
/* The last ticket that was taken: all that was changed until now has this one or an older. */
static inline uint64_t repl_log_taken(const struct repl_log *l)
{
    return atomic_load_explicit(&l->taken, memory_order_acquire);
}
/* master_repl_offset: how many bytes were ever added. */
uint64_t repl_log_end(const struct repl_log *l);
/* Offset of the first byte that is kept. */
uint64_t repl_log_start(const struct repl_log *l);
/* Fields of hashes that expire exist, or have just now: up to its end the log may have commands
 * about them, which not every replica knows. */
void repl_log_times_note(struct repl_log *l);
/* Where it was when that was last said; 0: it has none. */
uint64_t repl_log_times_end(const struct repl_log *l);
/* What lies in memory, for those who are behind as well. */
uint64_t repl_log_held(struct repl_log *l);
/* Bytes behind the end that are kept at least (repl-backlog-size). */
void repl_log_keep(struct repl_log *l, uint64_t bytes);
/* A reader that goes on with the byte behind offset. False: that is not kept any more, or not
 * written yet. */
bool repl_log_open(struct repl_log *l, struct chain_reader *r, uint64_t offset);
/* Bytes that are no effect of a command here: what a replica has applied of its primary's stream,
 * PING and GETACK for replicas. In the order of calls. database: that the stream is in behind them,
 * or REPL_SAME_DATABASE. */
#define REPL_SAME_DATABASE UINT16_MAX
void repl_log_append(struct repl_log *l, struct slice raw, uint16_t database);
/* That of the stream at its end; while nothing is written. */
static inline uint16_t repl_log_database(const struct repl_log *l)
{
    return atomic_load_explicit(&l->database, memory_order_acquire);
}
/* More may come for r, which was opened here: the log has neither been restarted nor given up. */
bool repl_log_feeds(struct repl_log *l, const struct chain_reader *r);
/* The next command comes behind a SELECT: a replica is about to begin here. */
void repl_log_select(struct repl_log *l);
/* Adds what was handed in, in order, unless somebody else is doing so: a bounded number of records.
 * True: there are more at once. */
bool repl_log_merge(struct repl_log *l);
/* Every ticket that was taken is merged: what a write barrier waits for. */
bool repl_log_settled(const struct repl_log *l);
/* Called by whoever merges, behind new bytes: wakes those lcores that send to replicas. */
void repl_log_on_append(struct repl_log *l, void (*appended)(void *arg), void *arg);

/* ---- for repl_feed.c ---- */
uint64_t repl_ticket_take(struct repl_log *l);
void repl_ticket_commit(struct repl_log *l, uint64_t ticket, struct repl_record *record);
/* Tickets up to this one are merged. */
uint64_t repl_log_merged(const struct repl_log *l);
/* Of a ticket's low half, the last ticket that has it. */
static inline uint64_t repl_ticket_full(const struct repl_log *l, uint32_t low)
{
    uint64_t taken = atomic_load_explicit(&l->taken, memory_order_relaxed);
    return taken - (uint32_t)((uint32_t)taken - low);
}
/* Where its record ends, or a later one; UINT64_MAX: it is not merged yet. */
uint64_t repl_ticket_end(const struct repl_log *l, uint64_t ticket);
