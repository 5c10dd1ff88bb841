/* The replication log: every change of the keyspace as one ordered stream of commands, as Redis
 * sends them to replicas. What lcores do is in repl_feed.h; this is what they share.
 *
 * Order. Each lcore collects its consecutive records in a *bundle*, which has a sequence number
 * from a shared counter. Bundles enter the stream in the order of their numbers. repl_feed.h says
 * when a record may join a bundle (docs/internals/concurrency.md, ADR 34).
 *
 * Merging. One thread at a time is the *sequencer*. It assigns offsets to bundles, but their bytes
 * are copied outside that role, by several threads concurrently (repl_merge.c).
 *
 * Memory ordering. A bundle is pushed to its cell with release, and the sequencer loads the cell
 * with acquire. A span is marked as copied with release, and the sequencer acquires the mark before
 * it stores `end` and `merged` with release. An lcore acquires `merged` before it reuses a bundle's
 * memory. The sequencer is the thread that raises `requests` from 0. A thread that has submitted a
 * bundle or copied a span raises it too, with release. If it is not the first, the sequencer sees
 * that when it resets the counter, and takes another turn, so no work is left behind.
 *
 * Bounds. Submitting never waits. Bundles wait for an older one while its lcore is descheduled, and
 * repl_feed_holds() bounds their memory.
 *
 * Short of memory the log is given up and begins anew behind a gap: nothing from before it is kept,
 * its readers get no further (repl_log_feeds()), no offset of theirs is good any more. So replicas
 * synchronise anew, and WAIT counts none before. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "byte_chain.h"
#include "check.h"
#include "slice.h"

struct keyspace;
struct repl_part;

/* repl_bundle_end() is exact for about this many of the latest bundles. */
#define REPL_CELLS 65536

/* Private to replication/log/. The fields are grouped by how often they change. */
struct repl_log {
    _Atomic(bool) on;           /* w: in a barrier, r: any */
    _Atomic(bool) unfinished;   /* repl_log_is_unfinished() */
    _Atomic(bool) select;       /* before the next command; w: any */
    _Atomic(uint16_t) database; /* that the stream is in; w: the sequencer */
    struct keyspace *keyspace;
    void (*appended)(void *arg);
    void *appended_arg;
    struct repl_cell *cells;      /* [REPL_CELLS] */
    struct repl_span *spans;      /* [REPL_SPANS], a ring */
    struct byte_chain *chain;     /* w: the sequencer, under lock */
    _Atomic(uint64_t) epoch;      /* repl_log_epoch() */
    _Atomic(uint64_t) keep_bytes; /* w, r: any */
    _Atomic(uint64_t) restarts;   /* w: the sequencer */
    _Atomic(uint64_t) lost;       /* 1 + restarts after the last gap; 0: none; the same */

    alignas(CACHE_LINE) _Atomic(uint64_t) fence; /* repl_log_fence() */
    _Atomic(uint64_t) allocated_bytes;           /* in parts with their own allocation */
    /* For repl_pending.h. */
    _Atomic(uint64_t) everything_seq;  /* of the last change of several slots */
    _Atomic(uint64_t) promised_seq;    /* repl_pending_applied(); w: the follower */
    _Atomic(uint32_t) everything_open; /* units in repl_pending_everything() */
    alignas(CACHE_LINE) _Atomic(uint64_t) unplaced_count;

    alignas(CACHE_LINE) _Atomic(bool) lock;
    _Atomic(uint64_t) times_end; /* w: under lock */

    alignas(2 * CACHE_LINE) _Atomic(uint64_t) taken; /* sequence numbers, from 1 on */

    alignas(2 * CACHE_LINE) _Atomic(uint64_t) merged; /* w: the sequencer, r: any */
    _Atomic(uint64_t) end, start;                     /* of chain; the same */
    _Atomic(uint64_t) boundary;                       /* repl_log_boundary(); the same */

    /* Threads that have asked to be the sequencer since there was none. It owns the rest. */
    alignas(CACHE_LINE) _Atomic(uint64_t) requests;

    /* In another line, which a request does not take from the sequencer. */
    alignas(CACHE_LINE) uint64_t placed; /* bundles up to this one have their offsets */
    uint64_t placed_end;                 /* of that bundle */
    _Atomic(uint64_t) written;           /* repl_log_written() */
    struct repl_part *part; /* the next part of the following bundle; NULL: still in its cell */
    size_t part_done;       /* its bytes that have been placed */
    uint32_t spans_placed, spans_published;
    uint64_t turn_tsc;
    _Atomic(uint64_t) sequencer_cycles, commands; /* r: any */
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
/* Merges all bundles that have been opened so far. */
void repl_log_settle(struct repl_log *l);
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
/* Returns the end of the last whole bundle, which no command or transaction crosses. Read
 * repl_log_restarts() afterwards, to learn which log it belongs to. */
static inline uint64_t repl_log_boundary(const struct repl_log *l)
{
    return atomic_load_explicit(&l->boundary, memory_order_acquire);
}
/* Returns true if the last restart, or one in progress, was caused by a lack of memory. */
static inline bool repl_log_was_lost(const struct repl_log *l)
{
    uint64_t restarts = repl_log_restarts(l); /* first: it publishes `lost` */
    return atomic_load_explicit(&l->lost, memory_order_relaxed) >= 1 + restarts;
}
/* Advances whenever the log may miss changes: at a restart or gap, and when it is switched on or
 * off. A replica that has acknowledged an offset of an earlier epoch may lack them. */
static inline uint64_t repl_log_epoch(const struct repl_log *l)
{
    return atomic_load_explicit(&l->epoch, memory_order_acquire);
}
/* Returns the last sequence number taken. All changes so far are in that bundle or an older one. */
static inline uint64_t repl_log_taken(const struct repl_log *l)
{
    return atomic_load_explicit(&l->taken, memory_order_acquire);
}
/* master_repl_offset: how many bytes were ever added. */
uint64_t repl_log_end(const struct repl_log *l);
/* Returns the end of the last command that is no heartbeat (heartbeats.h), or 0 if there was none
 * since repl_log_restart(). It is exact in a barrier. Otherwise it can exceed the log's end. */
static inline uint64_t repl_log_written(const struct repl_log *l)
{
    return atomic_load_explicit(&l->written, memory_order_relaxed);
}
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
/* Merges a bounded amount of submitted bundles, or leaves that to the current sequencer. Returns
 * true if more can be merged immediately. */
bool repl_log_merge(struct repl_log *l);
/* Returns true if a merge has left work behind, which any lcore should continue. */
static inline bool repl_log_is_unfinished(const struct repl_log *l)
{
    return atomic_load_explicit(&l->unfinished, memory_order_relaxed);
}
/* Bundles up to this sequence number are in the stream. */
uint64_t repl_log_merged(const struct repl_log *l);
/* Returns true if all bundles are merged, which is what a write barrier waits for. */
bool repl_log_settled(const struct repl_log *l);
/* Returns the offset at which that bundle or a later one ends, or UINT64_MAX if it is not merged
 * yet. */
uint64_t repl_bundle_end(const struct repl_log *l, uint64_t seq);

/* Totals of the log's only serial stage. */
struct repl_sequencer_stats {
    uint64_t cycles; /* clock_tsc() cycles during which a thread was the sequencer */
    uint64_t bundles;
    uint64_t commands; /* in those bundles, without repl_log_append() */
};
struct repl_sequencer_stats repl_log_sequencer_stats(const struct repl_log *l);
/* Called by whoever merges, behind new bytes: wakes those lcores that send to replicas. */
void repl_log_on_append(struct repl_log *l, void (*appended)(void *arg), void *arg);

/* ---- for repl_feed.c ---- */
/* Returns the next sequence number. The stream stops there until that bundle is submitted. */
uint64_t repl_log_take(struct repl_log *l);
/* Submits and merges a bundle that stands for that many lost bytes, which may be 0. */
void repl_log_submit_gap(struct repl_log *l, uint64_t seq, size_t bytes);
/* The fence is the newest bundle with a record that has not stamped the slots on which it depends.
 * No record may join an older bundle. It is at least 1. */
static inline uint64_t repl_log_fence(const struct repl_log *l)
{
    return atomic_load_explicit(&l->fence, memory_order_relaxed);
}
/* Relaxed: call it before releasing the locks or the claim that later changes wait for. */
static inline void repl_seq_raise(_Atomic(uint64_t) *at, uint64_t seq)
{
    uint64_t seen = atomic_load_explicit(at, memory_order_relaxed);
    while (seen < seq && !atomic_compare_exchange_weak_explicit(
                             at, &seen, seq, memory_order_relaxed, memory_order_relaxed))
        continue;
}
static inline void repl_log_fence_raise(struct repl_log *l, uint64_t seq)
{
    repl_seq_raise(&l->fence, seq);
}
