#include "repl_feed.h"
#include <stdlib.h>
#include "bytes_copy.h"
#include "hot.h"
#include "numbers.h"
#include "repl_pending.h"
#include "repl_record.h"

#define BLOCK_BYTES (64 * 1024)
/* Beyond it a record gets memory of its own. */
#define BLOCK_RECORD_MAX (16 * 1024)
/* A record is shared until it is this long, or its block has less room than this. */
#define SHARED_BYTES_MAX (8 * 1024)
#define SHARED_ROOM_MIN 1024
#define MERGE_EVERY 64 /* records: what was written is still in the cache */
/* Writers are held back from here on. */
#define BEHIND_TICKETS (REPL_TICKETS / 8)
#define BEHIND_BYTES ((uint64_t)64 << 20)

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
    f->full_end = &f->full;
    w->repl = f;
    return true;
}

void repl_feed_fini(struct worker *w)
{
    struct repl_feed *f = w->repl;
    if (!f)
        return;
    CHECK(!f->unit.open);
    while (repl_log_merge(f->log))
        continue;
    CHECK(f->last_ticket <= repl_log_merged(f->log));
    *f->full_end = f->filling;
    while (f->full) {
        struct repl_block *b = f->full;
        f->full = b->next;
        free(b);
    }
    free(f);
    w->repl = NULL;
}

/* ---- memory of records ---- */

static bool block_is_merged(const struct repl_block *b)
{
    return atomic_load_explicit(&b->taken, memory_order_acquire) == b->handed_in;
}

static void block_reset(struct repl_block *b)
{
    b->next = NULL;
    b->used = 0;
    b->handed_in = 0;
    atomic_store_explicit(&b->taken, 0, memory_order_relaxed);
}

static struct repl_block *full_take(struct repl_feed *f)
{
    struct repl_block *b = f->full;
    if (!b || !block_is_merged(b))
        return NULL;
    f->full = b->next;
    if (!f->full)
        f->full_end = &f->full;
    f->waiting_bytes -= BLOCK_BYTES;
    block_reset(b);
    return b;
}

/* Replaces the block that is being filled with an empty one. Returns NULL if out of memory. */
hot_noinline static struct repl_block *block_next(struct repl_feed *f)
{
    struct repl_block *b = f->filling;
    if (b) {
        *f->full_end = b;
        f->full_end = &b->next;
        f->waiting_bytes += BLOCK_BYTES;
        f->filling = NULL;
    }
    b = full_take(f);
    if (!b) {
        b = malloc(sizeof(*b) + BLOCK_BYTES);
        if (!b)
            return NULL;
        block_reset(b);
    }
    f->filling = b;
    return b;
}

/* A block with room for a small record. NULL: out of memory. */
static struct repl_block *block_with_room(struct repl_feed *f, size_t bytes)
{
    struct repl_block *b = f->filling;
    if (b && b->used > 0 && block_is_merged(b))
        block_reset(b);
    return likely_true(b && BLOCK_BYTES - b->used >= bytes) ? b : block_next(f);
}

static size_t align(size_t bytes)
{
    return (bytes + 15) & ~(size_t)15;
}

static size_t record_room(const struct repl_block *b)
{
    return BLOCK_BYTES - b->used - sizeof(struct repl_record);
}

static void record_commit(struct repl_feed *f, uint64_t ticket, struct repl_record *r)
{
    if (r->block) {
        r->block->used += (uint32_t)(sizeof(*r) + align(r->skip + r->len));
        r->block->handed_in++;
    }
    repl_ticket_commit(f->log, ticket, r);
}

/* ---- shared records ---- */

static bool record_may_be_shared(const struct repl_record *r)
{
    return r->block && r->len < SHARED_BYTES_MAX &&
           r->len + SHARED_ROOM_MIN < record_room(r->block);
}

static void shared_commit(struct repl_feed *f)
{
    struct repl_record *r = f->shared;
    if (!r)
        return;
    f->shared = NULL;
    record_commit(f, f->shared_ticket, r);
}

void repl_share_end_slow(struct repl_feed *f)
{
    f->shares = false;
    shared_commit(f);
}

/* Gives the unit its position in the log: the end of the shared record if that has the newest
 * ticket, and otherwise a new ticket. */
static inline void unit_place(struct repl_feed *f, struct repl_unit *u)
{
    struct repl_record *r = f->shared;
    if (r && !u->record && r->last_database == u->database &&
        repl_log_taken(f->log) == f->shared_ticket) {
        f->shared = NULL;
        u->ticket = f->shared_ticket;
        u->record = r;
        u->start = r->len;
        u->size = record_room(r->block);
        return;
    }
    shared_commit(f);
    u->ticket = repl_ticket_take(f->log);
}

/* ---- units ---- */

/* In memory of its own. NULL: there is none, and old is freed. */
hot_noinline static struct repl_record *record_grow(struct repl_record *old, size_t size)
{
    bool in_block = old && old->block;
    struct repl_record *r = realloc(in_block ? NULL : old, sizeof(*r) + size);
    if (!r) {
        free(in_block ? NULL : old);
        return NULL;
    }
    if (in_block)
        memcpy(r, old, sizeof(*r) + old->skip + old->len);
    else if (!old)
        *r = (struct repl_record){.skip = MULTI_LEN};
    r->block = NULL;
    return r;
}

/* Reserves len more bytes, plus MULTI and EXEC. Returns NULL if out of memory. The record of a late
 * or large unit gets its own allocation; the others are written in place, after the block's last
 * record. */
static uint8_t *unit_room(struct repl_feed *f, struct repl_unit *u, size_t len)
{
    size_t used = u->record ? u->record->skip + u->record->len : MULTI_LEN;
    size_t want = used + len + MULTI_LEN + EXEC_LEN;
    if (!u->record && !u->late && want <= BLOCK_RECORD_MAX) {
        shared_commit(f); /* it has the end of the block */
        struct repl_block *b = block_with_room(f, sizeof(struct repl_record) + align(want));
        if (b) {
            u->record = (struct repl_record *)(b->bytes + b->used);
            *u->record = (struct repl_record){.block = b, .skip = MULTI_LEN};
            u->size = record_room(b);
        }
    }
    if (!u->record || want > u->size) {
        u->size = u->record ? 2 * want : want;
        u->record = record_grow(u->record, u->size);
    }
    return u->record ? u->record->bytes + used : NULL;
}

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

#define COPY_PART (64 * 1024)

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

/* Its end. */
static uint8_t *command_write(const struct repl_unit *u, uint8_t *to, const struct slice *argv,
                              uint32_t argc)
{
    to = write_count(to, '*', argc);
    for (uint32_t i = 0; i < argc; i++) {
        struct slice argument = argv[i];
        to = write_count(to, '$', argument.len);
        if (likely_false(argument.len > COPY_PART))
            argument_write(u, to, argument);
        else
            bytes_copy(to, argument.data, argument.len);
        memcpy(to + argument.len, "\r\n", 2);
        to += argument.len + 2;
    }
    return to;
}

static void command_add(struct repl_feed *f, struct repl_unit *u, const struct slice *argv,
                        uint32_t argc)
{
    uint8_t *to = u->lost ? NULL : unit_room(f, u, command_most(argv, argc));
    if (!to) {
        u->lost = true;
        return;
    }
    const uint8_t *end = command_write(u, to, argv, argc);
    u->record->len += (size_t)(end - to);
    u->commands++;
}

hot_noinline static void select_add(struct repl_feed *f, struct repl_unit *u, uint16_t database)
{
    char text[NUMBER_TEXT_SIZE];
    const struct slice select[] = {slice_str("SELECT"),
                                   slice_from(text, format_u64(text, database))};
    command_add(f, u, select, 2);
}

/* The first SELECT is the log's to add: it knows where the stream is. */
hot_flatten static void unit_add(struct repl_feed *f, struct repl_unit *u, uint16_t database,
                                 const struct slice *argv, uint32_t argc)
{
    if (likely_false(u->record && u->record->last_database != database))
        select_add(f, u, database);
    command_add(f, u, argv, argc);
    if (u->lost)
        return;
    if (u->commands == 1 && u->start == 0)
        u->record->first_database = database;
    u->record->last_database = database;
}

/* Several commands are one transaction. */
hot_noinline static void unit_wrap(struct repl_unit *u)
{
    struct repl_record *r = u->record;
    uint8_t *first = r->bytes + r->skip + u->start;
    if (u->start == 0) {
        first = r->bytes;
        r->skip = 0;
    } else {
        memmove(first + MULTI_LEN, first, r->len - u->start);
    }
    memcpy(first, MULTI, MULTI_LEN);
    r->len += MULTI_LEN;
    memcpy(r->bytes + r->skip + r->len, EXEC, EXEC_LEN);
    r->len += EXEC_LEN;
}

/* Commits a gap in place of the record. The record is not counted in its block, because it will
 * never be merged. */
hot_noinline static void unit_lose(struct repl_feed *f, struct repl_unit *u)
{
    if (u->record && !u->record->block)
        free(u->record);
    repl_ticket_commit(f->log, u->ticket, repl_record_lost(1));
}

static void unit_commit(struct repl_feed *f, struct repl_unit *u)
{
    struct repl_record *r = u->record;
    f->last_ticket = u->ticket;
    f->since_merge += u->series ? u->commands : 1;
    if (likely_false(u->lost)) {
        unit_lose(f, u);
        return;
    }
    if (likely_false(!r)) {
        repl_ticket_commit(f->log, u->ticket, &repl_record_empty);
        return;
    }
    if (likely_false(u->commands > 1 && !u->series))
        unit_wrap(u);
    if (f->shares && record_may_be_shared(r)) {
        f->shared = r;
        f->shared_ticket = u->ticket;
    } else {
        record_commit(f, u->ticket, r);
    }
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

void repl_series_begin(struct worker *w, uint16_t database)
{
    CHECK(!w->repl->unit.open);
    w->repl->unit =
        (struct repl_unit){.open = true, .series = true, .writes = true, .database = database};
}

/* Commits the commands of the series so far. The next one takes a new ticket. */
hot_noinline static void series_split(struct worker *w)
{
    uint16_t database = w->repl->unit.database;
    (void)repl_end(w);
    repl_series_begin(w, database);
}

void repl_ran(struct worker *w, const struct slice *argv, uint32_t argc)
{
    struct repl_unit *u = &w->repl->unit;
    if (u->changed && !u->told)
        unit_add(w->repl, u, u->database, argv, argc);
    u->changed = false;
    u->told = false;
}

hot_flatten uint64_t repl_end(struct worker *w)
{
    struct repl_feed *f = w->repl;
    struct repl_unit *u = &f->unit;
    uint64_t ticket = u->ticket;
    if (!ticket && u->abandoned)
        free(u->record);
    else if (!ticket && (u->record || u->lost))
        ticket = u->ticket = repl_ticket_take(f->log);
    if (ticket)
        unit_commit(f, u);
    if (likely_false(u->pending != NULL))
        repl_pending_end(w, ticket);
    *u = (struct repl_unit){0};
    return ticket;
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

/* ---- what is propagated ---- */

void repl_on_change(struct worker *w)
{
    struct repl_unit *u = &w->repl->unit;
    if (!u->open)
        return; /* DEBUG and the like, which replicas do not follow */
    /* The slot lock makes the ticket of any earlier change of this key visible here. */
    if (u->series && u->ticket && likely_false(repl_log_taken(w->repl->log) != u->ticket))
        series_split(w);
    u->changed = true;
    if (!u->ticket && !u->late)
        unit_place(w->repl, u);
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
    CHECK(u->late && !u->ticket);
    free(u->record);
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
    struct repl_feed *f = w->repl;
    /* A record that is being written has the end of the block. */
    struct repl_unit unit = {.late = f->unit.record && f->unit.record->block, .database = database};
    if (!repl_log_on(f->log))
        return;
    unit_place(f, &unit);
    unit_add(f, &unit, database, argv, argc);
    unit_commit(f, &unit);
}

/* Logs a change of the key, which is about to happen, in a record of its own. */
static void key_record(struct worker *w, const struct key *key, const struct slice *argv,
                       uint32_t argc)
{
    struct repl_feed *f = w->repl;
    repl_record(w, (uint16_t)ks_database_of(w->ks->shared, key->slot), argv, argc);
    if (likely_false(f->gated))
        repl_pending_stamp(w, key->slot, repl_log_taken(f->log));
}

/* One that the running command has changed, or may have, goes with it: its ticket is older than the
 * deletion. So does one that an undo of the running script would restore. Else the key was absent
 * for everybody already, and the deletion comes first. */
void repl_beside(struct worker *w, const struct key *key, const struct slice *argv, uint32_t argc)
{
    struct repl_unit *u = &w->repl->unit;
    uint16_t database = (uint16_t)ks_database_of(w->ks->shared, key->slot);
    bool begun = u->open && (u->ticket || u->record || u->changed || w->ks->withholds);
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

uint64_t repl_client_offset(const struct session *s)
{
    const struct repl_log *l = s->worker->node->repl_log;
    return s->flags & SESSION_WROTE ? repl_ticket_end(l, repl_ticket_full(l, s->repl_ticket)) : 0;
}

/* ---- once per loop ---- */

/* A replica is so far behind that the log may not grow further for now. */
static bool replicas_pace(const struct node *n)
{
    uint64_t end = repl_log_end(n->repl_log);
    uint64_t lcores = atomic_load_explicit(&n->repl.pacing_lcores, memory_order_relaxed);
    for (; likely_false(lcores); lcores &= lcores - 1) {
        const struct worker *w = n->workers[__builtin_ctzll(lcores)];
        if (end > atomic_load_explicit(&w->repl->may_end, memory_order_relaxed))
            return true;
    }
    return false;
}

bool repl_feed_run(struct worker *w)
{
    struct repl_feed *f = w->repl;
    struct repl_log *l = f->log;
    repl_log_keep(l, w->config->repl_backlog_bytes); /* replicas have a log, too: their primary's */
    if (likely_true(!repl_log_on(l)) && repl_log_settled(l))
        return false;
    shared_commit(f);
    bool more = !repl_log_settled(l) && repl_log_merge(l);
    f->since_merge = 0;
    while (f->full && f->full->next && block_is_merged(f->full))
        free(full_take(f));
    f->behind = f->last_ticket > repl_log_merged(l) + BEHIND_TICKETS ||
                f->waiting_bytes > BEHIND_BYTES ||
                atomic_load_explicit(&l->large_bytes, memory_order_relaxed) > BEHIND_BYTES ||
                replicas_pace(w->node);
    return more;
}

bool repl_feed_holds(struct worker *w)
{
    if (w->repl->since_merge >= MERGE_EVERY)
        repl_feed_run(w);
    return w->repl->behind;
}
