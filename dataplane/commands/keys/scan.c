/* SCAN and KEYS. KEYS gives SCAN's guarantee and runs as a job; both look at a bounded number of
 * buckets at a time. */
#include "scan.h"
#include <stdlib.h>
#include "check.h"
#include "admit_copy.h"
#include "client_memory.h"
#include "families.h"
#include "hash_slots.h"
#include "object.h"
#include "job.h"
#include "numbers.h"
#include "persistence_worker.h"
#include "scan_elements.h"
#include "string_value.h"

/* A name that takes long to compare with the pattern: a copy, since others run meanwhile. */
struct slow_name {
    struct slow_name *next;
    struct glob glob;
    uint8_t name[];
};

/* Steps of glob_step(), of 1 to 2 ns: those for a key in passing, and for a piece. */
#define STEPS_IN_PASSING 1024
#define STEPS_PER_PIECE 16384
#define STEPS_PER_ELEMENT 64 /* of work.h */

/* The filters, and the reply that receives the keys which pass them. */
struct scan_found {
    struct reply *reply;
    uint64_t count;
    bool failed;            /* out of memory */
    struct slice pattern;   /* data NULL: all */
    int type;               /* -1: all; OBJ_TYPES: none */
    size_t steps;           /* that comparing took */
    struct slow_name *slow; /* not decided yet */
    /* On a replica whose primary migrates slots: hides imported keys. Otherwise NULL. */
    struct slot_moves *moves;
};

static void slow_add(struct scan_found *f, const struct glob *glob)
{
    struct slow_name *slow = malloc(sizeof(*slow) + glob->text.len);
    if (!slow) {
        f->failed = true;
        return;
    }
    memcpy(slow->name, glob->text.data, glob->text.len);
    slow->glob = *glob;
    slow->glob.text.data = slow->name;
    slow->next = f->slow;
    f->slow = slow;
}

static void slow_drop(struct scan_found *f)
{
    struct slow_name *slow = f->slow;
    f->slow = slow->next;
    free(slow);
}

/* Goes on with one of them; true: its name matches, and is there until slow_drop(). */
static bool slow_matches(struct scan_found *f)
{
    size_t steps = STEPS_PER_PIECE;
    enum glob_result result = glob_step(&f->slow->glob, &steps);
    f->steps += STEPS_PER_PIECE - steps;
    if (result == GLOB_NO)
        slow_drop(f);
    return result == GLOB_YES;
}

static void scan_found_free(struct scan_found *f)
{
    while (f->slow)
        slow_drop(f);
}

static struct slot_moves *moves_of(const struct call *c)
{
    struct slot_moves *moves = &c->worker->node->persistence->moves;
    return slot_moves_any(moves) ? moves : NULL;
}

static bool scan_wanted(struct scan_found *f, const struct entry *e)
{
    if (likely_false(f->moves != NULL) && slot_moves_hide(f->moves, key_slot(entry_key(e))))
        return false;
    if (f->type >= 0 && (int)entry_type(e) != f->type)
        return false;
    if (!f->pattern.data)
        return true;
    struct glob glob = {.pattern = f->pattern, .text = entry_key(e)};
    size_t steps = STEPS_IN_PASSING;
    enum glob_result result = glob_step(&glob, &steps);
    f->steps += STEPS_IN_PASSING - steps;
    if (result == GLOB_MORE)
        slow_add(f, &glob);
    return result == GLOB_YES;
}

static void scan_collect(void *arg, const struct entry *e)
{
    struct scan_found *f = arg;
    if (!scan_wanted(f, e))
        return;
    reply_bulk(f->reply, entry_key(e));
    f->count++;
}

static bool is_star(struct slice pattern)
{
    return pattern.len == 1 && pattern.data[0] == '*';
}

static int type_of_name(struct slice name)
{
    for (int t = 0; t < OBJ_TYPES; t++) {
        const char *known = t == OBJ_MODULE ? "module" : object_type_name((unsigned)t);
        if (known && slice_equal_word(name, known))
            return t;
    }
    return OBJ_TYPES;
}

bool scan_option_parse(struct call *c, uint32_t at, struct scan_options *options)
{
    bool has_value = at + 1 < c->argc;
    if (has_value && slice_equal_word(c->argv[at], "count")) {
        if (!string_parse_i64(c, c->argv[at + 1], &options->count))
            return false;
        if (options->count < 1) {
            reply_error(c->reply, REPLY_SYNTAX);
            return false;
        }
    } else if (has_value && slice_equal_word(c->argv[at], "match")) {
        options->pattern = is_star(c->argv[at + 1]) ? slice_from(NULL, 0) : c->argv[at + 1];
    } else if (has_value && slice_equal_word(c->argv[at], "type")) {
        options->type = type_of_name(c->argv[at + 1]);
    } else {
        scan_reject_option(c, c->argv[at]);
        return false;
    }
    return true;
}

/* Redis gives up after ten buckets per key asked for. */
#define SCAN_BUCKETS_PER_KEY 10
/* In elements (work.h): up to seven entries are looked at per bucket, and it may take ten buckets
 * to find a key. */
#define SCAN_BUCKET_COST 4
#define SCAN_KEY_COST 8

/* Others run meanwhile. */
static void scan_reply_slow(struct call *c, struct scan_found *f)
{
    while (f->slow && !f->failed) {
        if (slow_matches(f)) {
            reply_bulk(c->reply, f->slow->glob.text);
            slow_drop(f);
            f->count++;
        }
        if (!call_pace(c, STEPS_PER_PIECE / STEPS_PER_ELEMENT))
            break;
    }
}

/* Comparing turned out to take long: the command is run again, in pieces. */
static bool scan_is_long(struct call *c, const struct scan_found *f)
{
    return likely_false(f->slow || f->steps > STEPS_PER_PIECE) && call_is_long(c, UINT64_MAX);
}

static void scan_some(struct call *c, struct scan_found *f, struct scan_walk *walk, uint64_t wanted)
{
    uint64_t buckets =
        wanted > INT64_MAX / SCAN_BUCKETS_PER_KEY ? INT64_MAX : wanted * SCAN_BUCKETS_PER_KEY;
    bool more;
    do {
        size_t steps = f->steps;
        more = walk->step(c, walk, scan_collect, f);
        if (scan_is_long(c, f))
            break;
        uint32_t cost = SCAN_BUCKET_COST + (uint32_t)((f->steps - steps) / STEPS_PER_ELEMENT);
        scan_reply_slow(c, f);
        more = call_pace(c, cost) && more && --buckets > 0;
    } while (more && f->count < wanted && !f->failed);
}

void scan_reply(struct call *c, const struct scan_options *options, struct scan_walk *walk)
{
    struct scan_found f = {.reply = c->reply,
                           .pattern = options->pattern,
                           .type = options->type,
                           .moves = moves_of(c)};
    uint64_t wanted = (uint64_t)options->count;
    if (call_is_long(c, wanted > INT32_MAX ? INT32_MAX : wanted * SCAN_KEY_COST))
        return;
    struct reply_deferred keys;
    char text[SCAN_CURSOR_SIZE];
    reply_defer_begin(c->reply, &keys);
    scan_some(c, &f, walk, wanted);
    scan_found_free(&f);
    if (f.failed || call_is_deferred(c)) {
        outbuf_clear(&keys.inner);
        c->reply->out = keys.outer;
        if (f.failed)
            reply_error(c->reply, REPLY_OOM);
        return;
    }
    /* The cursor is known only now, and stands before the keys. */
    c->reply->out = keys.outer;
    reply_array(c->reply, 2);
    reply_bulk(c->reply, slice_from(text, walk->cursor_format(walk, text)));
    c->reply->out = &keys.inner;
    reply_defer_end(c->reply, &keys, '*', f.count);
}

/* The part of the keyspace that can have matching keys. */
struct scan_range {
    struct ks_database in;
    int hash_slot; /* -1: any */
};

/* A longer pattern is not searched for a hash tag, because that is not time-sliced. */
#define TAGGED_PATTERN_BYTES_MAX 4096

static struct scan_range range_of(const struct call *c, struct slice pattern)
{
    return (struct scan_range){
        .in = c->ks->databases[c->database],
        .hash_slot = pattern.len <= TAGGED_PATTERN_BYTES_MAX ? scan_pattern_slot(pattern) : -1};
}

/* Visits one bucket of the range and returns the next cursor. That is a cursor of ks_scan() for the
 * whole database, because a client may change its pattern during a scan. */
static uint64_t bucket_scan(struct ks *ks, const struct scan_range *range, uint64_t cursor,
                            void (*each)(void *arg, const struct entry *e), void *arg)
{
    if (range->hash_slot < 0)
        return ks_scan(ks, range->in, cursor, 1, each, arg);
    uint16_t slot = ks_slot_in(range->in, (uint16_t)range->hash_slot);
    uint64_t wanted = (uint64_t)(slot - range->in.first), reached = cursor & range->in.mask;
    if (reached > wanted)
        return 0;
    cursor = ks_scan_slot(ks, slot, reached == wanted ? cursor : 0, 1, each, arg);
    return cursor ? cursor | wanted : 0;
}

/* ---- SCAN ---- */

struct database_walk {
    struct scan_walk walk; /* first */
    struct scan_range range;
    uint64_t cursor;
};

static bool database_step(struct call *c, struct scan_walk *walk,
                          void (*each)(void *arg, const struct entry *e), void *arg)
{
    struct database_walk *w = (struct database_walk *)walk;
    w->cursor = bucket_scan(c->ks, &w->range, w->cursor, each, arg);
    return w->cursor != 0;
}

static size_t database_cursor_format(const struct scan_walk *walk, char text[SCAN_CURSOR_SIZE])
{
    _Static_assert(SCAN_CURSOR_SIZE >= NUMBER_TEXT_SIZE, "the buffer holds any number");
    return format_u64(text, ((const struct database_walk *)walk)->cursor);
}

void cmd_scan(struct call *c)
{
    struct scan_options options = SCAN_OPTIONS_DEFAULT;
    struct database_walk w = {.walk = {database_step, database_cursor_format}};
    if (!scan_cursor_parse(c->argv[1], &w.cursor)) {
        reply_error(c->reply, "ERR invalid cursor");
        return;
    }
    for (uint32_t i = 2; i < c->argc; i += 2)
        if (!scan_option_parse(c, i, &options))
            return;
    w.range = range_of(c, options.pattern);
    scan_reply(c, &options, &w.walk);
}

/* ---- KEYS ---- */

struct keys_job {
    struct job job;
    struct scan_range range;
    struct scan_found found;
    uint64_t cursor;
    struct outbuf text; /* the elements of the reply so far */
    struct slice pattern;
};

#define KEYS_BUCKETS_PER_STEP 64

static void keys_free(struct job *j)
{
    struct keys_job *k = container_from(j, struct keys_job, job);
    outbuf_clear(&k->text);
    scan_found_free(&k->found);
    free((void *)(uintptr_t)k->pattern.data);
    free(k);
}

/* Some buckets, or a piece of one comparison. */
static void keys_some(struct keys_job *k, struct reply *elements)
{
    struct scan_found *f = &k->found;
    f->steps = 0;
    if (f->slow) {
        if (!slow_matches(f))
            return;
        reply_bulk(elements, f->slow->glob.text);
        slow_drop(f);
        f->count++;
        return;
    }
    f->reply = elements;
    unsigned buckets = 0;
    do {
        k->cursor = bucket_scan(k->job.ks, &k->range, k->cursor, scan_collect, f);
    } while (++buckets < KEYS_BUCKETS_PER_STEP && k->cursor != 0 && f->steps < STEPS_PER_PIECE);
    f->reply = NULL;
}

static bool keys_step(struct job *j)
{
    struct keys_job *k = container_from(j, struct keys_job, job);
    struct reply elements = {.out = &k->text, .protocol = j->reply->protocol};
    /* The first step directly follows admission, and a transaction or script holds a claim. */
    bool has_waited = j->call.command != nullptr;
    enum admit_decision decision = has_waited ? admit_unclaimed_step(j->worker) : ADMIT_PASS;
    if (decision == ADMIT_HOLD)
        return false;
    bool is_refused = decision == ADMIT_REFUSE;
    if (!is_refused)
        keys_some(k, &elements);
    bool ends =
        is_refused || k->found.failed || k->text.failed || (k->cursor == 0 && !k->found.slow);
    if (j->session)
        client_memory_set_pending(j->session, ends ? 0 : k->text.mem_bytes);
    if (is_refused || k->found.failed || k->text.failed) {
        reply_error(j->reply, is_refused ? ADMIT_LOADING : REPLY_OOM);
        return true;
    }
    if (!ends)
        return false;
    reply_array(j->reply, k->found.count);
    if (!j->reply->muted)
        outbuf_splice(j->reply->out, &k->text);
    return true;
}

void cmd_keys(struct call *c)
{
    struct keys_job *k = calloc(1, sizeof(*k));
    uint8_t *pattern = malloc(c->argv[1].len + 1);
    if (!k || !pattern) {
        free(k);
        free(pattern);
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    memcpy(pattern, c->argv[1].data, c->argv[1].len);
    k->pattern = slice_from(pattern, c->argv[1].len);
    k->range = range_of(c, k->pattern);
    k->found.type = -1;
    k->found.moves = moves_of(c);
    k->found.pattern = is_star(k->pattern) ? slice_from(NULL, 0) : k->pattern;
    k->text = (struct outbuf){.may_fail = true};
    k->job.step = keys_step;
    k->job.free = keys_free;
    job_start(c, &k->job);
}

int scan_pattern_slot(struct slice pattern)
{
    size_t fixed = 0;
    if (!pattern.data)
        return -1;
    while (fixed < pattern.len && !memchr("*?[\\", pattern.data[fixed], 4))
        fixed++;
    const uint8_t *open = memchr(pattern.data, '{', fixed);
    const uint8_t *close = open ? memchr(open, '}', fixed - (size_t)(open - pattern.data)) : NULL;
    return (close && close > open + 1) || fixed == pattern.len ? key_slot(pattern) : -1;
}
