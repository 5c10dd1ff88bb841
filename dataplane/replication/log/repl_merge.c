/* Merges the submitted bundles into the stream, in three steps (repl_log.h):
 *
 *   1. Place: the sequencer reserves space in the chain for the next bundles. It reads only the
 *      headers of their parts.
 *   2. Copy: the same thread, no longer the sequencer, copies that span. Other threads place and
 *      copy later spans meanwhile.
 *   3. Publish: the sequencer advances the log's end over the spans that have been copied. */
#include <sched.h>
#include <stdlib.h>
#include "cpu.h"
#include "heartbeats.h"
#include "hot.h"
#include "log.h"
#include "metrics.h"
#include "repl_part.h"
#include "request.h"
#include "reserve.h"

/* Limits of one call, which then takes about 50 us. */
#define MERGE_PARTS_MAX 256
#define MERGE_BYTES_MAX (256 * 1024)
#define MERGE_TURNS_MAX 4
#define CELLS_AHEAD (CACHE_LINE / sizeof(struct repl_cell) + 1)
#define COPY_PREFETCH_BYTES 512 /* the hardware prefetches the rest of a longer part */
/* repl_log_append() copies up to this many bytes in one step. */
#define DIRECT_BYTES_MAX (2u << 20)

struct copy {
    struct chain_space to;
    const uint8_t *from;
    size_t len;
};

/* The state of one call of repl_log_merge(). */
struct merge {
    size_t bytes_left;
    unsigned parts_left;
    struct repl_part *to_free; /* parts of the span that is being placed */
    unsigned copy_count;
    struct copy copies[MERGE_PARTS_MAX];
};

enum placed { PLACED_ALL, PLACED_TO_LIMIT, PLACED_NO_MEMORY };

/* ---- the sequencer's role ---- */

/* Returns false if another thread is the sequencer. That thread then takes another turn. */
static bool turn_begin(struct repl_log *l)
{
    if (atomic_fetch_add_explicit(&l->requests, 1, memory_order_acq_rel) != 0)
        return false;
    l->turn_tsc = cpu_counter();
    /* Another core has usually had the last turn. These transfers then overlap. */
    cpu_prefetch_to_write(repl_cell_of(l, l->placed + 1));
    cpu_prefetch_to_write(l->chain);
    cpu_prefetch_to_write(&l->spans[l->spans_placed % REPL_SPANS]);
    return true;
}

static void counter_add(_Atomic(uint64_t) *counter, uint64_t more)
{
    atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + more,
                          memory_order_relaxed);
}

/* Returns true if another thread has asked for a turn meanwhile. */
static bool turn_end(struct repl_log *l)
{
    counter_add(&l->sequencer_cycles, cpu_counter() - l->turn_tsc);
    return atomic_exchange_explicit(&l->requests, 0, memory_order_release) > 1;
}

/* ---- cells ---- */

void repl_log_submit(struct repl_log *l, struct repl_part *first)
{
    _Atomic(struct repl_part *) *top = &repl_cell_of(l, first->seq)->bundles;
    struct repl_part *below = NULL;
    do
        first->link = below;
    while (!atomic_compare_exchange_weak_explicit(top, &below, first, memory_order_release,
                                                  memory_order_relaxed));
}

/* Removes a bundle from its cell. Returns NULL if it has not been submitted yet. */
static struct repl_part *bundle_remove(struct repl_log *l, uint64_t seq)
{
    _Atomic(struct repl_part *) *top = &repl_cell_of(l, seq)->bundles;
    struct repl_part *above = atomic_load_explicit(top, memory_order_acquire);
    while (above && above->seq == seq) {
        if (atomic_compare_exchange_weak_explicit(top, &above, above->link, memory_order_acquire,
                                                  memory_order_acquire))
            return above;
    }
    for (; above && above->link; above = above->link) {
        struct repl_part *found = above->link;
        if (found->seq == seq) {
            above->link = found->link;
            return found;
        }
    }
    return NULL;
}

/* Cells and parts are in the caches of the lcores that have submitted them. With a backlog, these
 * prefetches let the sequencer's transfers overlap. The cell is only a hint here. */
static void bundles_prefetch(const struct repl_log *l, uint64_t seq)
{
    const struct repl_part *next =
        atomic_load_explicit(&repl_cell_of(l, seq + 1)->bundles, memory_order_relaxed);
    if (!next)
        return;
    __builtin_prefetch(next);
    __builtin_prefetch(next->bytes - 1);
    cpu_prefetch_to_write(repl_cell_of(l, seq + CELLS_AHEAD));
}

/* ---- spans ---- */

static bool span_is_available(const struct repl_log *l)
{
    return l->spans_placed - l->spans_published < REPL_SPANS;
}

/* Makes a span of all that was placed since the last one. */
static struct repl_span *span_add(struct repl_log *l, struct repl_part *to_free)
{
    struct repl_span *span = &l->spans[l->spans_placed++ % REPL_SPANS];
    atomic_store_explicit(&span->copied, false, memory_order_relaxed);
    span->seq = l->placed;
    span->end = byte_chain_reserved_end(l->chain);
    span->boundary = l->placed_end;
    span->to_free = to_free;
    return span;
}

static void copy_prefetch(const struct copy *copy)
{
    size_t len = copy->len < COPY_PREFETCH_BYTES ? copy->len : COPY_PREFETCH_BYTES;
    for (size_t at = 0; at < len; at += CACHE_LINE)
        __builtin_prefetch(copy->from + at);
    __builtin_prefetch(copy->from + len - 1);
}

static void span_copy(struct repl_span *span, struct copy *copies, unsigned count)
{
    if (count > 0)
        cpu_prefetch_to_write(copies[0].to.block); /* publishing stores its length */
    for (unsigned i = 0; i < count; i++) {
        if (i + 1 < count)
            copy_prefetch(&copies[i + 1]);
        chain_space_fill(&copies[i].to, copies[i].from, copies[i].len);
    }
    atomic_store_explicit(&span->copied, true, memory_order_release);
}

static void end_advance(struct repl_log *l, const struct repl_span *span)
{
    uint64_t keep = atomic_load_explicit(&l->keep_bytes, memory_order_relaxed);
    atomic_store_explicit(&l->boundary, span->boundary, memory_order_release);
    byte_chain_publish(l->chain, span->end);
    atomic_store_explicit(&l->end, span->end, memory_order_release);
    if (span->end > keep)
        byte_chain_recycle(l->chain, span->end - keep);
    atomic_store_explicit(&l->start, byte_chain_start(l->chain), memory_order_release);
    atomic_store_explicit(&l->merged, span->seq, memory_order_release);
}

/* Returns true if it has published a span. Adds the parts that they have finished to *to_free. */
static bool spans_publish(struct repl_log *l, struct repl_part **to_free)
{
    const struct repl_span *last = NULL;
    for (; l->spans_published != l->spans_placed; l->spans_published++) {
        const struct repl_span *span = &l->spans[l->spans_published % REPL_SPANS];
        if (!atomic_load_explicit(&span->copied, memory_order_acquire))
            break;
        for (struct repl_part *part = span->to_free, *next; part; part = next) {
            next = part->link;
            part->link = *to_free;
            *to_free = part;
        }
        last = span;
    }
    if (last)
        end_advance(l, last);
    return last != NULL;
}

static void parts_free(struct repl_log *l, struct repl_part *part)
{
    for (struct repl_part *next; part; part = next) {
        next = part->link;
        if (part->len > 0)
            atomic_fetch_sub_explicit(&l->allocated_bytes, part->len, memory_order_relaxed);
        free(part);
    }
}

/* ---- placing ---- */

/* Continues the log after a gap of that many bytes. The backlog is dropped first, because its
 * memory is needed. Returns false if a span is still being copied, or there is no memory even for
 * an empty chain. */
static hot_noinline bool give_up(struct repl_log *l, const struct merge *m, uint64_t bytes)
{
    if (m->copy_count > 0 || l->spans_published != l->spans_placed)
        return false;
    uint64_t end = byte_chain_end(l->chain);
    byte_chain_trim(l->chain, end);
    struct byte_chain *chain = byte_chain_new(end + bytes, REPL_CHAIN_BLOCK_BYTES);
    if (!chain)
        return false;
    uint64_t next_restart = repl_log_restarts(l) + 1;
    atomic_store_explicit(&l->lost, 1 + next_restart, memory_order_relaxed);
    atomic_store_explicit(&l->written, end + bytes, memory_order_relaxed);
    repl_log_chain_replace(l, chain, end + bytes);
    metric_inc(replication_log_lost);
    log_warning("Out of memory for the replication log: the backlog was discarded, and replicas "
                "need a full resync");
    return true;
}

static bool select_is_due(const struct repl_log *l, const struct repl_part *part)
{
    return l->part_done == 0 && part->first_database != REPL_SAME_DATABASE &&
           (atomic_load_explicit(&l->select, memory_order_relaxed) ||
            part->first_database != atomic_load_explicit(&l->database, memory_order_relaxed));
}

/* Reserves space for a SELECT and len more bytes, and writes the SELECT. It comes before MULTI, as
 * in Redis 7.0. */
static hot_noinline bool reserve_with_select(struct repl_log *l, uint16_t database, size_t len,
                                             struct chain_space *to)
{
    char text[REQUEST_SELECT_SIZE];
    size_t text_len = request_print_select(text, database);
    if (!byte_chain_reserve(l->chain, text_len + len, to))
        return false;
    chain_space_fill(to, text, text_len);
    atomic_store_explicit(&l->select, false, memory_order_relaxed);
    return true;
}

static void database_follow(struct repl_log *l, uint16_t database)
{
    if (database != REPL_SAME_DATABASE &&
        database != atomic_load_explicit(&l->database, memory_order_relaxed))
        atomic_store_explicit(&l->database, database, memory_order_release);
}

/* Call when space for the bytes has just been reserved. commands: as in struct repl_part. Those of
 * an lcore may be in another core's cache, so the sequencer reads them only for a single one. */
static void written_advance(struct repl_log *l, struct slice bytes, uint32_t commands)
{
    uint64_t start = byte_chain_reserved_end(l->chain) - bytes.len;
    bool may_be_idle = commands == 0 || (commands == 1 && heartbeat_is_message(bytes));
    for (size_t len; may_be_idle && (len = idle_command_last_len(bytes)) > 0;)
        bytes.len -= len;
    if (bytes.len > 0)
        atomic_store_explicit(&l->written, start + bytes.len, memory_order_relaxed);
}

/* Places the next len bytes of the current part. Returns false if out of memory. */
static bool bytes_place(struct repl_log *l, struct merge *m, size_t len)
{
    const struct repl_part *part = l->part;
    struct copy *copy = &m->copies[m->copy_count];
    if (likely_false(select_is_due(l, part))
            ? !reserve_with_select(l, part->first_database, len, &copy->to)
            : !byte_chain_reserve(l->chain, len, &copy->to))
        return false;
    copy->from = part->bytes + part->skip + l->part_done;
    copy->len = len;
    written_advance(l, slice_from(copy->from, len), part->commands);
    m->copy_count++;
    m->bytes_left -= len;
    l->part_done += len;
    database_follow(l, part->last_database);
    return true;
}

static void bundle_placed(struct repl_log *l)
{
    l->placed_end = byte_chain_reserved_end(l->chain);
    atomic_store_explicit(&repl_cell_of(l, ++l->placed)->end, l->placed_end, memory_order_relaxed);
}

/* Places the current part, or as much of it as the limit allows. Returns false if it has to wait
 * for memory. */
static bool part_place(struct repl_log *l, struct merge *m)
{
    struct repl_part *part = l->part;
    size_t left = part->len - l->part_done, len = left < m->bytes_left ? left : m->bytes_left;
    size_t gap = part->gap;
    if (len > 0 && likely_false(!bytes_place(l, m, len)))
        gap += left;
    else if (len < left)
        return true;
    if (likely_false(gap > 0) && !give_up(l, m, gap))
        return false;
    counter_add(&l->commands, part->commands);
    l->part = part->next;
    l->part_done = 0;
    if (part->allocated) {
        part->link = m->to_free;
        m->to_free = part;
    }
    if (!l->part)
        bundle_placed(l);
    return true;
}

static enum placed parts_place(struct repl_log *l, struct merge *m)
{
    for (;; m->parts_left--) {
        if (!l->part && !(l->part = bundle_remove(l, l->placed + 1)))
            return PLACED_ALL;
        if (m->parts_left == 0 || m->bytes_left == 0 || !span_is_available(l))
            return PLACED_TO_LIMIT;
        bundles_prefetch(l, l->placed + 1);
        if (!part_place(l, m))
            return PLACED_NO_MEMORY;
    }
}

/* Places what has been submitted. Returns the span that the caller must copy, or NULL. */
static struct repl_span *span_place(struct repl_log *l, struct merge *m, enum placed *result)
{
    unsigned parts_before = m->parts_left;
    m->copy_count = 0;
    m->to_free = NULL;
    *result = parts_place(l, m);
    if (repl_log_is_unfinished(l) != (*result != PLACED_ALL))
        atomic_store_explicit(&l->unfinished, *result != PLACED_ALL, memory_order_relaxed);
    return m->parts_left < parts_before || m->copy_count > 0 ? span_add(l, m->to_free) : NULL;
}

bool repl_log_merge(struct repl_log *l)
{
    struct merge m;
    m.bytes_left = MERGE_BYTES_MAX;
    m.parts_left = MERGE_PARTS_MAX;
    for (unsigned turn = 1; turn <= MERGE_TURNS_MAX; turn++) {
        struct repl_part *to_free = NULL;
        enum placed result;
        if (turn == MERGE_TURNS_MAX)
            m.parts_left = 0; /* no turn would be left to publish a span */
        if (!turn_begin(l))
            return false;
        bool published = spans_publish(l, &to_free);
        struct repl_span *span = span_place(l, &m, &result);
        bool requested = turn_end(l);
        if (span) {
            cpu_prefetch_to_write(&l->merged); /* for the next turn */
            span_copy(span, m.copies, m.copy_count);
        }
        if (published && l->appended)
            l->appended(l->appended_arg);
        parts_free(l, to_free);
        if (!span && !requested)
            return result == PLACED_TO_LIMIT;
    }
    atomic_store_explicit(&l->unfinished, true, memory_order_relaxed);
    return true;
}

/* ---- bytes that are not the effects of commands ---- */

struct repl_part *repl_part_new_empty(void)
{
    struct repl_part *part = must_malloc(sizeof(*part));
    *part = (struct repl_part){.first_database = REPL_SAME_DATABASE,
                               .last_database = REPL_SAME_DATABASE,
                               .allocated = true};
    return part;
}

void repl_log_submit_gap(struct repl_log *l, uint64_t seq, size_t bytes)
{
    struct repl_part *part = repl_part_new_empty();
    part->seq = seq;
    part->gap = bytes;
    repl_log_submit(l, part);
    (void)repl_log_merge(l);
}

/* Copies the bytes straight into the chain. Returns false if an earlier bundle is not placed yet,
 * another thread is the sequencer, or memory is short. The caller must call repl_log_merge(). */
static bool append_directly(struct repl_log *l, uint64_t seq, struct slice raw, uint16_t database)
{
    struct copy copy = {.from = raw.data, .len = raw.len};
    struct repl_span *span = NULL;
    if (raw.len > DIRECT_BYTES_MAX || !turn_begin(l))
        return false;
    if (l->placed + 1 == seq && span_is_available(l) &&
        byte_chain_reserve(l->chain, raw.len, &copy.to)) {
        written_advance(l, raw, 0);
        database_follow(l, database);
        bundle_placed(l);
        span = span_add(l, NULL);
    }
    (void)turn_end(l);
    if (span)
        span_copy(span, &copy, 1);
    return span != NULL;
}

/* Returns NULL if out of memory. */
static struct repl_part *raw_part_new(uint64_t seq, struct slice raw, uint16_t database)
{
    struct repl_part *part = malloc(sizeof(*part) + raw.len);
    if (!part)
        return NULL;
    *part = (struct repl_part){.seq = seq,
                               .len = raw.len,
                               .first_database = REPL_SAME_DATABASE,
                               .last_database = database,
                               .allocated = true};
    memcpy(part->bytes, raw.data, raw.len);
    return part;
}

void repl_log_append(struct repl_log *l, struct slice raw, uint16_t database)
{
    uint64_t seq = repl_log_take(l);
    repl_log_fence_raise(l, seq);
    if (!append_directly(l, seq, raw, database)) {
        struct repl_part *part = raw_part_new(seq, raw, database);
        if (likely_false(!part)) {
            repl_log_submit_gap(l, seq, raw.len);
            return;
        }
        atomic_fetch_add_explicit(&l->allocated_bytes, raw.len, memory_order_relaxed);
        repl_log_submit(l, part);
    }
    /* The caller may not be an lcore, and then does not come back for the rest. */
    if (repl_log_merge(l) && l->appended)
        l->appended(l->appended_arg);
}

/* ---- inside a write barrier ---- */

/* A write barrier stops neither PUBLISH nor the control thread's PING, so waiting for later bundles
 * too might never end. */
void repl_log_settle(struct repl_log *l)
{
    for (uint64_t last = repl_log_taken(l); repl_log_merged(l) < last;) {
        (void)repl_log_merge(l);
        sched_yield();
    }
}

void repl_log_restart(struct repl_log *l, uint64_t offset, uint16_t database)
{
    struct byte_chain *chain;
    MUST(chain = byte_chain_new(offset, REPL_CHAIN_BLOCK_BYTES));
    for (bool done = false; !done;) {
        repl_log_settle(l);
        if (!turn_begin(l)) {
            sched_yield();
            continue;
        }
        done = l->spans_published == l->spans_placed && l->part_done == 0;
        if (done) {
            atomic_store_explicit(&l->written, 0, memory_order_relaxed);
            repl_log_chain_replace(l, chain, offset);
            database_follow(l, database);
        }
        (void)turn_end(l);
        (void)repl_log_merge(l);
    }
}
