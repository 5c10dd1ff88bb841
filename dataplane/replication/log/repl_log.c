#include "repl_log.h"
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include "cpu.h"
#include "hot.h"
#include "keyspace.h"
#include "log.h"
#include "metrics.h"
#include "repl_record.h"
#include "reserve.h"

#define CHAIN_BLOCK_BYTES (64 * 1024)
/* Per call: some 50 us. */
#define MERGE_RECORDS_MAX 1024
#define MERGE_BYTES_MAX (256 * 1024)
/* The sizes for which repl_log_append() avoids a second copy. Larger ones are merged in parts. */
#define DIRECT_BYTES_MIN 4096
#define DIRECT_BYTES_MAX (2u << 20)

#define CELLS_AHEAD 8 /* two cache lines */

#define SELECT_SIZE 48 /* "*2\r\n$6\r\nSELECT\r\n$3\r\n768\r\n" */

/* One ticket's place; used again REPL_TICKETS tickets later. */
struct repl_cell {
    _Atomic(struct repl_record *) record; /* w: who has the ticket, then who merges */
    _Atomic(uint64_t) end;                /* where the last record of this cell ended */
};

struct repl_record repl_record_empty;

static struct repl_cell *cell_of(const struct repl_log *l, uint64_t ticket)
{
    return &l->cells[ticket % REPL_TICKETS];
}

struct repl_log *repl_log_new(struct keyspace *k)
{
    struct repl_log *l = aligned_alloc(CACHE_LINE, sizeof(*l));
    if (!l)
        return NULL;
    memset(l, 0, sizeof(*l));
    l->keyspace = k;
    l->cells = calloc(REPL_TICKETS, sizeof(*l->cells));
    l->chain = byte_chain_new(0, CHAIN_BLOCK_BYTES);
    l->slot_tickets = calloc(SLOTS, sizeof(*l->slot_tickets));
    if (!l->cells || !l->chain || !l->slot_tickets) {
        free(l->slot_tickets);
        free(l->cells);
        byte_chain_free(l->chain);
        free(l);
        return NULL;
    }
    return l;
}

void repl_log_free(struct repl_log *l)
{
    if (!l)
        return;
    CHECK(repl_log_settled(l));
    byte_chain_free(l->chain);
    free(l->slot_tickets);
    free(l->cells);
    free(l);
}

/* Commands are done; a PING may be under way on the control thread. */
static void settle(struct repl_log *l)
{
    while (!repl_log_settled(l)) {
        repl_log_merge(l);
        sched_yield();
    }
}

void repl_log_switch(struct repl_log *l, bool on)
{
    settle(l);
    if (on != repl_log_on(l))
        atomic_fetch_add_explicit(&l->epoch, 1, memory_order_release);
    atomic_store_explicit(&l->on, on, memory_order_relaxed);
    ks_tell_changes(l->keyspace, on);
}

static void chain_lock(struct repl_log *l)
{
    while (atomic_exchange_explicit(&l->lock, true, memory_order_acquire))
        cpu_relax();
}

static void chain_unlock(struct repl_log *l)
{
    atomic_store_explicit(&l->lock, false, memory_order_release);
}

/* An exchange, not a store: it acquires the records of the threads that found the flag set. */
static void merging_end(struct repl_log *l)
{
    (void)atomic_exchange_explicit(&l->merging, false, memory_order_seq_cst);
}

/* By who has the flag `merging`. */
static void chain_replace(struct repl_log *l, struct byte_chain *chain, uint64_t offset)
{
    chain_lock(l);
    struct byte_chain *old = l->chain;
    l->chain = chain;
    atomic_fetch_add_explicit(&l->epoch, 1, memory_order_release);
    atomic_store_explicit(&l->start, offset, memory_order_release);
    atomic_store_explicit(&l->end, offset, memory_order_release);
    atomic_store_explicit(&l->times_end, 0, memory_order_release);
    atomic_fetch_add_explicit(&l->restarts, 1, memory_order_release);
    chain_unlock(l);
    byte_chain_free(old);
    repl_log_select(l);
}

void repl_log_restart(struct repl_log *l, uint64_t offset, uint16_t database)
{
    struct byte_chain *chain;
    MUST(chain = byte_chain_new(offset, CHAIN_BLOCK_BYTES));
    settle(l);
    while (atomic_exchange_explicit(&l->merging, true, memory_order_seq_cst))
        sched_yield();
    chain_replace(l, chain, offset);
    atomic_store_explicit(&l->database, database, memory_order_release);
    merging_end(l);
    repl_log_merge(l); /* what came meanwhile */
}

uint64_t repl_log_end(const struct repl_log *l)
{
    return atomic_load_explicit(&l->end, memory_order_acquire);
}

uint64_t repl_log_start(const struct repl_log *l)
{
    return atomic_load_explicit(&l->start, memory_order_acquire);
}

uint64_t repl_log_held(struct repl_log *l)
{
    chain_lock(l);
    uint64_t held = byte_chain_held(l->chain);
    chain_unlock(l);
    return held;
}

void repl_log_times_note(struct repl_log *l)
{
    chain_lock(l); /* offsets mean something else behind a restart */
    atomic_store_explicit(&l->times_end, repl_log_end(l), memory_order_release);
    chain_unlock(l);
}

uint64_t repl_log_times_end(const struct repl_log *l)
{
    return atomic_load_explicit(&l->times_end, memory_order_acquire);
}

void repl_log_keep(struct repl_log *l, uint64_t bytes)
{
    /* All lcores say so all the time. */
    if (likely_false(atomic_load_explicit(&l->keep_bytes, memory_order_relaxed) != bytes))
        atomic_store_explicit(&l->keep_bytes, bytes, memory_order_relaxed);
}

bool repl_log_open(struct repl_log *l, struct chain_reader *r, uint64_t offset)
{
    chain_lock(l);
    bool opened = chain_reader_open(r, l->chain, offset);
    chain_unlock(l);
    return opened;
}

bool repl_log_feeds(struct repl_log *l, const struct chain_reader *r)
{
    chain_lock(l);
    bool feeds = chain_reader_is_in(r, l->chain);
    chain_unlock(l);
    return feeds;
}

void repl_log_select(struct repl_log *l)
{
    atomic_store_explicit(&l->select, true, memory_order_release);
}

void repl_log_on_append(struct repl_log *l, void (*appended)(void *arg), void *arg)
{
    l->appended = appended;
    l->appended_arg = arg;
}

/* ---- tickets ---- */

/* Relaxed: the locks under which it is called order the calls that matter. */
uint64_t repl_ticket_take(struct repl_log *l)
{
    return atomic_fetch_add_explicit(&l->taken, 1, memory_order_relaxed) + 1;
}

uint64_t repl_log_merged(const struct repl_log *l)
{
    return atomic_load_explicit(&l->merged, memory_order_acquire);
}

bool repl_log_settled(const struct repl_log *l)
{
    return repl_log_merged(l) == atomic_load_explicit(&l->taken, memory_order_acquire);
}

uint64_t repl_ticket_end(const struct repl_log *l, uint64_t ticket)
{
    if (ticket > repl_log_merged(l))
        return UINT64_MAX;
    return atomic_load_explicit(&cell_of(l, ticket)->end, memory_order_relaxed);
}

/* Merging may move bytes from one to the other. */
static size_t record_bytes(const struct repl_record *r)
{
    return r->skip + r->len;
}

void repl_ticket_commit(struct repl_log *l, uint64_t ticket, struct repl_record *record)
{
    if (record != &repl_record_empty && !repl_record_lost_bytes(record) && !record->block)
        atomic_fetch_add_explicit(&l->large_bytes, record_bytes(record), memory_order_relaxed);
    /* The older ones belong to lcores that need no lock any more to hand theirs in. */
    while (likely_false(ticket > repl_log_merged(l) + REPL_TICKETS))
        repl_log_merge(l);
    atomic_store_explicit(&cell_of(l, ticket)->record, record, memory_order_release);
    /* The cells do not fit in the cache, and the next atomic operation would wait for a miss. */
    __builtin_prefetch(cell_of(l, ticket + CELLS_AHEAD), 1);
}

/* Copies the bytes straight into the chain, instead of through a record. Returns false if an
 * earlier ticket is not merged yet, another thread is merging, or memory is short. */
static bool append_in_turn(struct repl_log *l, uint64_t ticket, struct slice raw, uint16_t database)
{
    if (atomic_exchange_explicit(&l->merging, true, memory_order_seq_cst))
        return false;
    bool appended =
        repl_log_merged(l) + 1 == ticket && byte_chain_append(l->chain, raw.data, raw.len);
    if (appended && database != REPL_SAME_DATABASE)
        atomic_store_explicit(&l->database, database, memory_order_release);
    merging_end(l);
    return appended;
}

static struct repl_record *raw_record(struct slice raw, uint16_t database)
{
    struct repl_record *r = malloc(sizeof(*r) + raw.len);
    if (likely_false(!r))
        return repl_record_lost(raw.len);
    *r = (struct repl_record){.len = raw.len, .selected = true, .last_database = database};
    memcpy(r->bytes, raw.data, raw.len);
    return r;
}

void repl_log_append(struct repl_log *l, struct slice raw, uint16_t database)
{
    uint64_t ticket = repl_ticket_take(l);
    bool appended = raw.len >= DIRECT_BYTES_MIN && raw.len <= DIRECT_BYTES_MAX &&
                    append_in_turn(l, ticket, raw, database);
    repl_ticket_commit(l, ticket, appended ? &repl_record_empty : raw_record(raw, database));
    repl_log_merge(l);
}

/* ---- merging ---- */

/* So many bytes are missing. What was kept goes first: its memory is needed. False: not even so
 * there is enough for a new beginning; it is tried again. */
static bool give_up(struct repl_log *l, uint64_t bytes)
{
    uint64_t end = byte_chain_end(l->chain), offset = end + bytes;
    byte_chain_trim(l->chain, end);
    struct byte_chain *chain = byte_chain_new(offset, CHAIN_BLOCK_BYTES);
    if (!chain)
        return false;
    chain_replace(l, chain, offset);
    metric_inc(replication_log_lost);
    log_warning("Out of memory for the replication log: the backlog was discarded, and replicas "
                "need a full resync");
    return true;
}

static bool append(struct repl_log *l, const void *data, size_t len)
{
    return byte_chain_append(l->chain, data, len);
}

/* Before MULTI, as in Redis 7.0. */
hot_noinline static bool append_select(struct repl_log *l, const struct repl_record *r)
{
    char text[SELECT_SIZE], number[8];
    int digits = snprintf(number, sizeof(number), "%u", r->first_database);
    int len = snprintf(text, sizeof(text), "*2\r\n$6\r\nSELECT\r\n$%d\r\n%s\r\n", digits, number);
    return append(l, text, (size_t)len);
}

static bool select_is_due(const struct repl_log *l, const struct repl_record *r)
{
    return !r->selected &&
           ((int)atomic_load_explicit(&l->select, memory_order_relaxed) |
            (r->first_database != atomic_load_explicit(&l->database, memory_order_relaxed)));
}

enum merged { MERGED_ALL, MERGED_PART, MERGED_NO_MEMORY };

static void record_done(struct repl_log *l, struct repl_record *r)
{
    if (r->block) {
        /* Only the holder of the flag counts, so no atomic addition is needed. */
        uint32_t taken = atomic_load_explicit(&r->block->taken, memory_order_relaxed);
        atomic_store_explicit(&r->block->taken, taken + 1, memory_order_release);
        return;
    }
    atomic_fetch_sub_explicit(&l->large_bytes, record_bytes(r), memory_order_relaxed);
    free(r);
}

/* The rest of it; or there is none, since there was no memory when it was to be written. */
hot_noinline static enum merged record_lose(struct repl_log *l, struct repl_record *r)
{
    uint64_t bytes = repl_record_lost_bytes(r);
    if (!give_up(l, bytes ? bytes : r->len))
        return MERGED_NO_MEMORY;
    if (!bytes)
        record_done(l, r);
    return MERGED_ALL;
}

/* At most *budget bytes of it, which are taken off. */
static enum merged record_merge(struct repl_log *l, struct repl_record *r, size_t *budget)
{
    if (likely_false(repl_record_lost_bytes(r)))
        return record_lose(l, r);
    if (likely_false(select_is_due(l, r))) {
        if (!append_select(l, r))
            return record_lose(l, r);
        atomic_store_explicit(&l->select, false, memory_order_relaxed);
    }
    size_t part = r->len < *budget ? r->len : *budget;
    if (!append(l, r->bytes + r->skip, part))
        return record_lose(l, r);
    *budget -= part;
    if (likely_true(part == r->len)) {
        if (r->last_database != REPL_SAME_DATABASE)
            atomic_store_explicit(&l->database, r->last_database, memory_order_release);
        record_done(l, r);
        return MERGED_ALL;
    }
    r->skip += part;
    r->len -= part;
    r->selected = true;
    return MERGED_PART;
}

static void trim(struct repl_log *l, uint64_t end)
{
    uint64_t keep = atomic_load_explicit(&l->keep_bytes, memory_order_relaxed);
    if (end > keep)
        byte_chain_trim(l->chain, end - keep);
    atomic_store_explicit(&l->start, byte_chain_start(l->chain), memory_order_release);
}

/* The ticket's record, or a part of it; MERGED_ALL with *there false: it is not handed in yet. */
static enum merged cell_merge(struct repl_log *l, struct repl_cell *cell, size_t *budget,
                              bool *there)
{
    struct repl_record *r = atomic_load_explicit(&cell->record, memory_order_acquire);
    *there = r != NULL;
    if (r && r != &repl_record_empty) {
        enum merged result = record_merge(l, r, budget);
        if (result != MERGED_ALL)
            return result;
    }
    if (r) {
        atomic_store_explicit(&cell->end, byte_chain_end(l->chain), memory_order_relaxed);
        atomic_store_explicit(&cell->record, NULL, memory_order_relaxed);
    }
    return MERGED_ALL;
}

/* By who has the flag. */
static enum merged merge_some(struct repl_log *l)
{
    uint64_t before = atomic_load_explicit(&l->merged, memory_order_relaxed), done = before;
    uint64_t end_before = atomic_load_explicit(&l->end, memory_order_relaxed);
    size_t budget = MERGE_BYTES_MAX;
    enum merged result = MERGED_ALL;
    bool there = true;
    while (there && result == MERGED_ALL) {
        if (done == before + MERGE_RECORDS_MAX || budget == 0) {
            result = MERGED_PART;
            break;
        }
        result = cell_merge(l, cell_of(l, done + 1), &budget, &there);
        done += there && result == MERGED_ALL;
    }
    uint64_t end = byte_chain_end(l->chain);
    if (done == before && end == end_before)
        return result;
    atomic_store_explicit(&l->end, end, memory_order_release);
    trim(l, end);
    atomic_store_explicit(&l->merged, done, memory_order_release);
    if (l->appended)
        l->appended(l->appended_arg);
    return result;
}

static bool next_is_there(const struct repl_log *l)
{
    uint64_t next = atomic_load_explicit(&l->merged, memory_order_relaxed) + 1;
    return atomic_load_explicit(&cell_of(l, next)->record, memory_order_relaxed) != NULL;
}

bool repl_log_merge(struct repl_log *l)
{
    enum merged result = MERGED_ALL;
    do {
        if (atomic_exchange_explicit(&l->merging, true, memory_order_seq_cst))
            return false;
        result = merge_some(l);
        merging_end(l);
    } while (result == MERGED_ALL && next_is_there(l));
    return result == MERGED_PART;
}
