#include "repl_feed.h"
#include <stdlib.h>
#include "bytes_copy.h"
#include "clock.h"
#include "hot.h"
#include "numbers.h"
#include "repl_pending.h"
#include "stamp.h"
#include "threshold.h"

/* An lcore merges within a loop iteration when it has submitted this much, which is then still in
 * the cache. */
#define MERGE_BYTES THRESHOLD(BUFFERS, 16 * 1024, 256)
/* While the log is crowded, only the lcores with every so many sequence numbers merge. */
#define MERGE_BUNDLES 16
/* Writers are held back when an lcore's unmerged blocks, or the large records of all lcores, exceed
 * the first limit, or when an lcore's blocks exceed its share of the second. */
#define BEHIND_BYTES ((size_t)64 << 20)
#define BEHIND_NODE_BYTES ((size_t)256 << 20)
#define SPARE_BYTES_MAX (2 * REPL_RESERVE_MAX)

/* Room for them is left around the commands, for the case that there are several. */
#define MULTI "*1\r\n$5\r\nMULTI\r\n"
#define EXEC "*1\r\n$4\r\nEXEC\r\n"
#define MULTI_LEN (sizeof(MULTI) - 1)
#define EXEC_LEN (sizeof(EXEC) - 1)

bool repl_feed_init(struct worker *w)
{
    struct repl_feed *f = worker_part_new(sizeof(*f));
    if (!f)
        return false;
    f->log = w->node->repl_log;
    w->repl = f;
    return true;
}

void repl_feed_fini(struct worker *w)
{
    struct repl_feed *f = w->repl;
    if (!f)
        return;
    CHECK(!f->unit.open);
    repl_burst_end(w);
    while (repl_log_merge(f->log))
        continue;
    CHECK(f->last_seq <= repl_log_merged(f->log));
    repl_blocks_free(&f->blocks);
    free(f->spare);
    free(f);
    w->repl = NULL;
}

/* ---- choosing a bundle ---- */

void repl_open_submit(struct repl_feed *f)
{
    f->submitted_bytes += repl_bundle_submit(f->log, &f->open);
}

hot_noinline static void open_renew(struct repl_feed *f, uint16_t database)
{
    if (f->open.seq)
        repl_open_submit(f);
    f->last_seq = repl_log_take(f->log);
    f->merge_due |= f->last_seq % MERGE_BUNDLES == 0;
    repl_bundle_open(&f->blocks, &f->open, f->last_seq, database);
}

/* Makes sure that a bundle is open, and is not older than the stamp or the fence. */
static inline void open_after(struct repl_feed *f, uint64_t stamp, uint16_t database)
{
    if (likely_false(f->open.seq < stamp || f->open.seq < repl_log_fence(f->log)))
        open_renew(f, database);
}

static inline void unit_take_open(struct repl_feed *f, struct repl_unit *u)
{
    u->bundle = f->open;
    f->open.seq = 0;
}

static void unit_place(struct worker *w, struct repl_unit *u)
{
    struct repl_feed *f = w->repl;
    uint64_t newest = u->keyless ? 0 : ks_stamps_newest(w->ks);
    open_after(f, newest, u->database);
    if (likely_false(newest == KS_STAMP_UNKNOWN))
        repl_log_fence_raise(f->log, f->open.seq);
    else if (likely_true(!u->keyless))
        ks_stamps_set(w->ks, f->open.seq);
    unit_take_open(f, u);
}

void repl_read(struct worker *w, uint16_t slot)
{
    struct repl_feed *f = w->repl;
    if (f->open.seq &&
        atomic_load_explicit(ks_stamp(w->ks->shared, slot), memory_order_relaxed) > f->open.seq)
        repl_open_submit(f);
}

void repl_read_last(struct worker *w, const struct session *s, uint16_t slot)
{
    w->repl->reader = s;
    w->repl->read_slot = slot;
}

/* ---- encoding ---- */

hot_noinline static uint8_t *write_large_count(uint8_t *to, uint64_t value)
{
    to += format_u64((char *)to, value);
    memcpy(to, "\r\n", 2);
    return to + 2;
}

/* Stores a little-endian word, of which len bytes count. */
static inline uint8_t *write_word(uint8_t *to, uint64_t word, size_t len)
{
    memcpy(to, &word, sizeof(word));
    return to + len;
}

/* Writes a line such as "$32\r\n" and returns its end. It may overwrite 8 bytes at to. With one
 * branch per length, the position of the next argument does not wait for a division. */
static inline uint8_t *write_count(uint8_t *to, uint8_t mark, uint64_t value)
{
    uint64_t n = (uint16_t)value, tens = (uint32_t)n / 10, hundreds = (uint32_t)n / 100;
    if (value < 10)
        return write_word(to, 0x0a0d3000 | n << 8 | mark, 4);
    if (value < 100)
        return write_word(to, 0x0a0d303000 | (n - 10 * tens) << 16 | tens << 8 | mark, 5);
    if (value < 1000) {
        uint64_t digits = (n - 10 * tens) << 16 | (tens - 10 * hundreds) << 8 | hundreds;
        return write_word(to, 0x0a0d30303000 | digits << 8 | mark, 6);
    }
    *to = mark;
    return write_large_count(to + 1, value);
}

/* That it takes at most: each count has a mark, ten digits and a line's end, an argument one more.
 */
static size_t command_most(const struct slice *argv, uint32_t argc)
{
    size_t bytes = 16 * ((size_t)argc + 1);
    for (uint32_t i = 0; i < argc; i++)
        bytes += argv[i].len;
    return bytes;
}

#define COPY_PART THRESHOLD(STEPS, 64 * 1024, 64)

/* Large arguments in parts; the unit may be put aside in between, its record stays where it is. */
hot_noinline static void argument_write(const struct repl_unit *u, uint8_t *to, struct slice from)
{
    void (*pace)(void *arg, size_t bytes) = u->pace;
    void *pace_arg = u->pace_arg;
    while (from.len > COPY_PART && pace) {
        memcpy(to, from.data, COPY_PART);
        to += COPY_PART;
        from = slice_from(from.data + COPY_PART, from.len - COPY_PART);
        pace(pace_arg, COPY_PART);
    }
    memcpy(to, from.data, from.len);
}

static inline uint8_t *write_line_end(uint8_t *to)
{
    memcpy(to, "\r\n", 2);
    return to + 2;
}

static inline uint8_t *write_short_argument(uint8_t *to, struct slice argument)
{
    to = write_count(to, '$', argument.len);
    bytes_copy(to, argument.data, argument.len);
    return write_line_end(to + argument.len);
}

/* Returns the end of what it has written. */
static uint8_t *command_write(const struct repl_unit *u, uint8_t *to, const struct slice *argv,
                              uint32_t argc)
{
    to = write_count(to, '*', argc);
    for (uint32_t i = 0; i < argc; i++) {
        struct slice argument = argv[i];
        if (likely_true(argument.len <= COPY_PART)) {
            to = write_short_argument(to, argument);
        } else {
            to = write_count(to, '$', argument.len);
            argument_write(u, to, argument);
            to = write_line_end(to + argument.len);
        }
    }
    return to;
}

/* ---- records outside the bundle: of late units, transactions and large commands ---- */

static void record_drop(struct repl_feed *f, struct repl_unit *u)
{
    if (u->record && !f->spare && u->size <= SPARE_BYTES_MAX) {
        f->spare = u->record;
        f->spare_size = u->size;
    } else {
        free(u->record);
    }
    u->record = NULL;
}

/* Returns space for len more bytes and an EXEC, or NULL if out of memory. A new record starts in
 * that database. */
static uint8_t *record_reserve(struct repl_feed *f, struct repl_unit *u, uint16_t database,
                               size_t len)
{
    bool is_new = !u->record;
    size_t used = MULTI_LEN + (is_new ? 0 : u->record->len), want = used + len + EXEC_LEN;
    struct repl_part *r = u->record;
    if (is_new && f->spare && want <= f->spare_size) {
        r = f->spare;
        u->size = f->spare_size;
        f->spare = NULL;
    } else if (is_new || want > u->size) {
        size_t size = is_new ? want : 2 * want;
        if (!(r = realloc(r, sizeof(*r) + size)))
            return NULL;
        u->size = size;
    }
    if (is_new)
        *r = (struct repl_part){
            .skip = MULTI_LEN, .first_database = database, .last_database = database};
    u->record = r;
    return r->bytes + used;
}

static void record_write(struct repl_feed *f, struct repl_unit *u, uint16_t database,
                         const struct slice *argv, uint32_t argc)
{
    uint8_t *to = u->lost ? NULL : record_reserve(f, u, database, command_most(argv, argc));
    if (!to) {
        u->lost = true;
        return;
    }
    const uint8_t *end = command_write(u, to, argv, argc);
    u->record->len += (size_t)(end - to);
    u->record->commands++;
    u->record->last_database = database;
}

/* Moves the unit's first command out of the bundle, because MULTI must go before it. */
static void record_from_bundle(struct repl_feed *f, struct repl_unit *u)
{
    uint8_t *to = record_reserve(f, u, u->bundle.last->last_database, u->in_bundle);
    const uint8_t *from = repl_bundle_retract(&f->blocks, &u->bundle, u->in_bundle);
    if (to) {
        memcpy(to, from, u->in_bundle);
        u->record->len = u->in_bundle;
        u->record->commands = 1;
    } else {
        u->lost = true;
    }
    u->in_bundle = 0;
}

/* The SELECT before the first command is added by the sequencer, which knows the stream's
 * database. */
hot_noinline static void record_add(struct repl_feed *f, struct repl_unit *u, uint16_t database,
                                    const struct slice *argv, uint32_t argc)
{
    if (u->in_bundle)
        record_from_bundle(f, u);
    if (u->record && u->record->last_database != database) {
        char text[NUMBER_TEXT_SIZE];
        const struct slice select[] = {slice_str("SELECT"),
                                       slice_from(text, format_u64(text, database))};
        record_write(f, u, database, select, 2);
    }
    record_write(f, u, database, argv, argc);
}

/* Appends the record to the unit's bundle. Returns false if the bundle has taken over its memory
 * instead of copying it. */
hot_noinline static bool record_to_bundle(struct repl_feed *f, struct repl_unit *u)
{
    struct repl_part *r = u->record;
    if (r->commands > 1) {
        memcpy(r->bytes, MULTI, MULTI_LEN);
        memcpy(r->bytes + MULTI_LEN + r->len, EXEC, EXEC_LEN);
        r->skip = 0;
        r->len += MULTI_LEN + EXEC_LEN;
    }
    uint8_t *to = repl_bundle_reserve(&f->blocks, &u->bundle, r->first_database, r->len);
    if (!to) {
        repl_bundle_link(f->log, &u->bundle, r);
        return false;
    }
    memcpy(to, r->bytes + r->skip, r->len);
    repl_bundle_extend(&f->blocks, to + r->len, r->commands);
    u->bundle.last->last_database = r->last_database;
    record_drop(f, u);
    return true;
}

/* ---- units ---- */

hot_flatten static void unit_add(struct repl_feed *f, struct repl_unit *u, uint16_t database,
                                 const struct slice *argv, uint32_t argc)
{
    uint8_t *to = NULL;
    if (likely_false(u->lost))
        return;
    if (likely_true(u->bundle.seq && !u->in_bundle && !u->record))
        to = repl_bundle_reserve(&f->blocks, &u->bundle, database, command_most(argv, argc));
    if (likely_false(!to)) {
        record_add(f, u, database, argv, argc);
        return;
    }
    uint8_t *end = command_write(u, to, argv, argc);
    repl_bundle_extend(&f->blocks, end, 1);
    u->in_bundle = (uint32_t)(end - to);
}

/* Leaves a gap in place of the unit's commands. */
hot_noinline static void unit_lose(struct repl_feed *f, struct repl_unit *u)
{
    if (u->in_bundle)
        (void)repl_bundle_retract(&f->blocks, &u->bundle, u->in_bundle);
    record_drop(f, u);
    u->bundle.last->gap = 1;
}

/* Completes a placed unit. Its bundle becomes the open one again, or is submitted. */
static void unit_finish(struct repl_feed *f, struct repl_unit *u)
{
    /* The deletion of another key may have opened a newer bundle during the unit. */
    bool stays_open = f->shares && u->bundle.seq == f->last_seq;
    if (likely_false(u->lost)) {
        unit_lose(f, u);
        stays_open = false;
    } else if (u->record) {
        stays_open &= record_to_bundle(f, u);
    }
    if (likely_true(stays_open))
        f->open = u->bundle;
    else
        f->submitted_bytes += repl_bundle_submit(f->log, &u->bundle);
}

bool repl_begin(struct worker *w, bool late)
{
    struct repl_unit *u = &w->repl->unit;
    if (u->open)
        return false;
    u->open = true;
    u->late = late;
    return true;
}

void repl_ran(struct worker *w, const struct slice *argv, uint32_t argc)
{
    struct repl_unit *u = &w->repl->unit;
    if (u->changed && !u->told)
        unit_add(w->repl, u, u->database, argv, argc);
    u->changed = false;
    u->told = false;
}

hot_inline void repl_ran_request(struct worker *w, const struct slice *argv, uint32_t argc,
                                 struct slice request)
{
    struct repl_feed *f = w->repl;
    struct repl_unit *u = &f->unit;
    bool is_only_command = u->changed && !u->told && !u->in_bundle && !u->record && !u->lost;
    uint8_t *to = NULL;
    if (is_only_command && u->bundle.seq && request.len > 0)
        to = repl_bundle_reserve(&f->blocks, &u->bundle, u->database, request.len);
    if (!to) {
        repl_ran(w, argv, argc);
        return;
    }
    memcpy(to, request.data, request.len);
    repl_bundle_extend(&f->blocks, to + request.len, 1);
    u->in_bundle = (uint32_t)request.len;
    u->changed = false;
}

hot_flatten uint64_t repl_end(struct worker *w)
{
    struct repl_feed *f = w->repl;
    struct repl_unit *u = &f->unit;
    if (!u->bundle.seq && u->abandoned)
        record_drop(f, u);
    else if (!u->bundle.seq && (u->record || u->lost))
        unit_place(w, u);
    uint64_t seq = u->bundle.seq;
    if (seq) {
        unit_finish(f, u);
        f->placed_units++;
    }
    if (likely_false(u->pending != NULL))
        repl_pending_end(w, seq);
    *u = (struct repl_unit){0};
    return seq;
}

void repl_unit_swap(struct worker *w, struct repl_unit *unit)
{
    struct repl_unit old = w->repl->unit;
    w->repl->unit = *unit;
    *unit = old;
    const struct repl_unit *u = &w->repl->unit;
    if (likely_false(w->repl->gated) && u->late && (u->changed || u->record) && !u->pending)
        repl_pending_adopt(w);
}

/* Adds a record with one command to the open bundle. */
hot_noinline static void open_add(struct repl_feed *f, uint16_t database, const struct slice *argv,
                                  uint32_t argc)
{
    struct repl_unit unit = {0};
    unit_take_open(f, &unit);
    unit_add(f, &unit, database, argv, argc);
    unit_finish(f, &unit);
}

uint64_t repl_run_next(struct worker *w, const struct slice *argv, uint32_t argc,
                       struct slice request)
{
    struct repl_unit *u = &w->repl->unit;
    repl_ran_request(w, argv, argc, request);
    if (u->record || u->lost) {
        uint16_t database = u->database;
        uint64_t seq = repl_end(w);
        repl_begin(w, false);
        repl_runs(w, database);
        /* XADD propagates itself before it reports its change. In an unplaced unit, each XADD of
         * the run would therefore need a record outside the bundle. */
        if (seq)
            unit_place(w, u);
        return seq;
    }
    uint64_t seq = u->in_bundle ? u->bundle.seq : 0;
    u->in_bundle = 0; /* the next command does not join this one in MULTI and EXEC */
    return seq;
}

/* ---- what is propagated ---- */

hot_noinline hot_flatten void repl_on_change(struct worker *w)
{
    struct repl_unit *u = &w->repl->unit;
    if (!u->open)
        return; /* DEBUG and the like, which replicas do not follow */
    u->changed = true;
    if (!u->bundle.seq && !u->late)
        unit_place(w, u);
}

void repl_command(struct worker *w, const struct slice *argv, uint32_t argc)
{
    struct repl_unit *u = &w->repl->unit;
    if (!u->open)
        return;
    u->told = true;
    unit_add(w->repl, u, u->database, argv, argc);
}

void repl_changed_beside(struct worker *w, bool before)
{
    w->repl->unit.changed = before;
}

void repl_nothing(struct worker *w)
{
    w->repl->unit.told = true;
}

/* As if there were no memory, so that others need not ask. */
static bool unit_mute(struct repl_unit *u, bool muted)
{
    bool before = u->muted;
    if (muted == before || (muted && u->lost))
        return before;
    u->muted = u->lost = muted;
    return before;
}

void repl_mute(struct worker *w, bool muted)
{
    if (w->repl->unit.open)
        unit_mute(&w->repl->unit, muted);
}

void repl_forget(struct worker *w)
{
    struct repl_unit *u = &w->repl->unit;
    if (!u->open)
        return; /* a read-only script, or one that began before the log was switched on */
    CHECK(u->late && !u->bundle.seq);
    record_drop(w->repl, u);
    *u = (struct repl_unit){.open = u->open,
                            .late = true,
                            .abandoned = u->abandoned,
                            .database = u->database,
                            .pace = u->pace,
                            .pace_arg = u->pace_arg,
                            .pending = u->pending};
}

void repl_abandon(struct worker *w)
{
    struct repl_unit *u = &w->repl->unit;
    u->abandoned = u->open;
}

void repl_always(struct worker *w)
{
    repl_on_change(w);
    if (w->repl->gated)
        repl_pending_everything(w);
}

void repl_record(struct worker *w, uint16_t database, const struct slice *argv, uint32_t argc)
{
    struct repl_unit unit = {.database = database};
    if (!repl_log_on(w->repl->log))
        return;
    unit_place(w, &unit);
    unit_add(w->repl, &unit, database, argv, argc);
    unit_finish(w->repl, &unit);
}

/* Logs a change of the key, which is about to happen, in a record of its own. Under a claim the
 * slot may not be locked, so a plain store of the stamp could lower it. */
static void key_record(struct worker *w, const struct key *key, const struct slice *argv,
                       uint32_t argc)
{
    uint16_t database = (uint16_t)ks_database_of(w->ks->shared, key->slot);
    if (!repl_log_on(w->repl->log))
        return;
    uint64_t stamp = atomic_load_explicit(ks_stamp(w->ks->shared, key->slot), memory_order_relaxed);
    open_after(w->repl, stamp, database);
    repl_pending_stamp(w, key->slot, w->repl->open.seq);
    open_add(w->repl, database, argv, argc);
}

/* One that the running command has changed, or may have, goes with it: its bundle is older than the
 * deletion. So does one that an undo of the running script would restore. Else the key was absent
 * for everybody already, and the deletion comes first. */
void repl_beside(struct worker *w, const struct key *key, const struct slice *argv, uint32_t argc)
{
    struct repl_unit *u = &w->repl->unit;
    uint16_t database = (uint16_t)ks_database_of(w->ks->shared, key->slot);
    bool begun = u->open && (u->bundle.seq || u->record || u->changed || w->ks->withholds);
    if (!begun || !ks_owns(w->ks, key)) {
        key_record(w, key, argv, argc);
        return;
    }
    if (likely_false(w->repl->gated))
        repl_pending_unit(w, key->slot);
    bool muted = unit_mute(u, false);
    unit_add(w->repl, u, database, argv, argc);
    unit_mute(u, muted);
}

void repl_on_delete(struct worker *w, const struct key *key, bool lazy, bool for_good)
{
    const struct slice argv[] = {slice_str(lazy ? "UNLINK" : "DEL"), key->name};
    if (for_good)
        key_record(w, key, argv, 2);
    else
        repl_beside(w, key, argv, 2);
}

void repl_client_wrote(struct session *s, uint64_t seq)
{
    struct repl_feed *f = s->worker->repl;
    if (seq > f->last_seq) {
        if (f->open.seq)
            repl_open_submit(f);
        f->last_seq = seq;
    }
    session_wrote(s, seq);
}

uint64_t repl_client_offset(const struct session *s)
{
    uint64_t seq = repl_client_seq(s);
    return seq ? repl_bundle_end(s->worker->node->repl_log, seq) : 0;
}

/* ---- once per loop ---- */

/* A replica is so far behind that the log may not grow further for now. */
static bool replicas_pace(const struct node *n)
{
    uint64_t lcores = atomic_load_explicit(&n->repl.pacing_lcores, memory_order_relaxed);
    for (; likely_false(lcores); lcores &= lcores - 1) {
        const struct repl_feed *f = n->workers[__builtin_ctzll(lcores)]->repl;
        if (repl_log_end(n->repl_log) > atomic_load_explicit(&f->may_end, memory_order_relaxed))
            return true;
    }
    return false;
}

/* An lcore that has not written touches none of the log's busy cache lines, and does not become the
 * sequencer, in which role it could be descheduled. */
static bool feed_merge(struct worker *w)
{
    struct repl_feed *f = w->repl;
    struct repl_log *l = f->log;
    bool has_submitted = f->submitted_bytes > 0;
    bool more = (has_submitted || repl_log_is_unfinished(l)) && repl_log_merge(l);
    f->submitted_bytes = 0;
    f->merge_due = false;
    /* Only full blocks are worth polling the sequencer's line for. */
    if (f->blocks.merged < f->last_seq && (has_submitted || f->blocks.full))
        repl_blocks_release(&f->blocks, repl_log_merged(l));
    f->behind = f->blocks.full_bytes > BEHIND_BYTES ||
                f->blocks.full_bytes * w->node->lcore_count > BEHIND_NODE_BYTES ||
                atomic_load_explicit(&l->allocated_bytes, memory_order_relaxed) > BEHIND_BYTES ||
                replicas_pace(w->node);
    return more;
}

static uint64_t now_ns(void)
{
    return (uint64_t)((double)clock_tsc() * 1e9 / (double)clock_tsc_hz());
}

/* Returns true if the lcore leaves the merge to others for now. Its bundles stay pending, so it
 * merges at the latest after its first iteration that finds the log no longer crowded. */
static bool merge_is_deferred(struct worker *w)
{
    struct repl_feed *f = w->repl;
    uint64_t bundles = repl_spacing_bundles(&f->spacing, f->last_seq);
    f->crowded =
        bundles > 0 && repl_spacing_update(&f->spacing, bundles, w->node->lcore_count, now_ns());
    return f->crowded && !f->merge_due;
}

void repl_feed_space_slow(struct repl_feed *f)
{
    f->crowded = false;
    while (repl_spacing_delays(&f->spacing, now_ns()))
        cpu_relax();
}

bool repl_feed_run(struct worker *w)
{
    struct repl_feed *f = w->repl;
    struct repl_log *l = f->log;
    repl_log_keep(l, w->config->repl_backlog_bytes); /* replicas have a log, too: their primary's */
    repl_burst_end(w);
    if (likely_true(!repl_log_on(l) && !f->submitted_bytes && !repl_log_is_unfinished(l)))
        return false;
    return !merge_is_deferred(w) && feed_merge(w);
}

bool repl_feed_holds(struct worker *w)
{
    if (w->repl->submitted_bytes >= MERGE_BYTES && !w->repl->unit.open)
        (void)feed_merge(w);
    return w->repl->behind;
}
