/* SCAN and KEYS. KEYS gives SCAN's guarantee and runs as a job; both look at a bounded number of
 * buckets at a time. */
#include <stdlib.h>
#include "check.h"
#include "client_memory.h"
#include "families.h"
#include "job.h"
#include "numbers.h"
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

/* Keys that passed the filters: references to entries, good until the lcore is quiescent. */
struct scan_found {
    const struct entry **entry;
    size_t count, size;
    bool failed;            /* out of memory */
    struct slice pattern;   /* data NULL: all */
    int type;               /* -1: all; OBJ_TYPES: none */
    size_t steps;           /* that comparing took */
    struct slow_name *slow; /* not decided yet */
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
    free(f->entry);
}

static bool scan_wanted(struct scan_found *f, const struct entry *e)
{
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
    if (f->count == f->size) {
        size_t size = f->size ? 2 * f->size : 64;
        const struct entry **more = realloc(f->entry, size * sizeof(*more));
        if (!more) {
            f->failed = true;
            return;
        }
        f->entry = more;
        f->size = size;
    }
    f->entry[f->count++] = e;
}

static bool is_star(struct slice pattern)
{
    return pattern.len == 1 && pattern.data[0] == '*';
}

static int type_of_name(struct slice name)
{
    for (int t = 0; t < OBJ_TYPES; t++) {
        if (slice_equal_word(name, entry_type_name((enum obj_type)t)))
            return t;
    }
    return OBJ_TYPES;
}

/* False: an error was replied. */
static bool scan_parse(struct call *c, struct scan_found *f, int64_t *count)
{
    *count = 10;
    for (uint32_t i = 2; i < c->argc; i += 2) {
        bool has_value = i + 1 < c->argc;
        if (has_value && slice_equal_word(c->argv[i], "count")) {
            if (!string_parse_i64(c, c->argv[i + 1], count))
                return false;
            if (*count < 1) {
                reply_error(c->reply, REPLY_SYNTAX);
                return false;
            }
        } else if (has_value && slice_equal_word(c->argv[i], "match")) {
            f->pattern = is_star(c->argv[i + 1]) ? slice_from(NULL, 0) : c->argv[i + 1];
        } else if (has_value && slice_equal_word(c->argv[i], "type")) {
            f->type = type_of_name(c->argv[i + 1]);
        } else {
            reply_error(c->reply, REPLY_SYNTAX);
            return false;
        }
    }
    return true;
}

/* Redis gives up after ten buckets per key asked for. */
#define SCAN_BUCKETS_PER_KEY 10
/* In elements (work.h): up to seven entries are looked at per bucket, and it may take ten buckets
 * to find a key. */
#define SCAN_BUCKET_COST 4
#define SCAN_KEY_COST 8

/* Replies with what was found, at once: entries live until others run. */
static void scan_reply_found(struct call *c, struct scan_found *f, uint64_t *count)
{
    for (size_t i = 0; i < f->count; i++)
        reply_bulk(c->reply, entry_key(f->entry[i]));
    *count += f->count;
    f->count = 0;
}

/* Others run meanwhile. */
static void scan_reply_slow(struct call *c, struct scan_found *f, uint64_t *count)
{
    while (f->slow && !f->failed) {
        if (slow_matches(f)) {
            reply_bulk(c->reply, f->slow->glob.text);
            slow_drop(f);
            ++*count;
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

/* *count: how many are wanted, then how many were found. The next cursor. */
static uint64_t scan_some(struct call *c, struct scan_found *f, uint64_t cursor, uint64_t *count)
{
    uint64_t wanted = *count;
    uint64_t buckets =
        wanted > INT64_MAX / SCAN_BUCKETS_PER_KEY ? INT64_MAX : wanted * SCAN_BUCKETS_PER_KEY;
    struct ks_database in = c->ks->databases[c->database];
    *count = 0;
    bool more;
    do {
        size_t steps = f->steps;
        cursor = ks_scan(c->ks, in, cursor, 1, scan_collect, f);
        if (scan_is_long(c, f))
            return cursor;
        scan_reply_found(c, f, count);
        uint32_t cost = SCAN_BUCKET_COST + (uint32_t)((f->steps - steps) / STEPS_PER_ELEMENT);
        scan_reply_slow(c, f, count);
        more = call_pace(c, cost) && cursor != 0 && --buckets > 0;
    } while (more && *count < wanted && !f->failed);
    return cursor;
}

void cmd_scan(struct call *c)
{
    struct scan_found f = {.type = -1};
    uint64_t cursor;
    int64_t wanted;
    if (!scan_cursor_parse(c->argv[1], &cursor)) {
        reply_error(c->reply, "ERR invalid cursor");
        return;
    }
    if (!scan_parse(c, &f, &wanted) ||
        call_is_long(c, wanted > INT32_MAX ? INT32_MAX : (uint64_t)wanted * SCAN_KEY_COST))
        return;
    uint64_t count = (uint64_t)wanted;
    struct reply_deferred keys;
    char text[NUMBER_TEXT_SIZE];
    reply_defer_begin(c->reply, &keys);
    cursor = scan_some(c, &f, cursor, &count);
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
    reply_bulk(c->reply, slice_from(text, format_u64(text, cursor)));
    c->reply->out = &keys.inner;
    reply_defer_end(c->reply, &keys, '*', count);
}

/* ---- KEYS ---- */

struct keys_job {
    struct job job;
    struct ks_database in;
    struct scan_found found;
    uint64_t cursor, count;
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
        k->count++;
        return;
    }
    f->count = 0;
    unsigned buckets = 0;
    do {
        k->cursor = ks_scan(k->job.ks, k->in, k->cursor, 1, scan_collect, f);
    } while (++buckets < KEYS_BUCKETS_PER_STEP && k->cursor != 0 && f->steps < STEPS_PER_PIECE);
    for (size_t i = 0; i < f->count; i++)
        reply_bulk(elements, entry_key(f->entry[i]));
    k->count += f->count;
}

static bool keys_step(struct job *j)
{
    struct keys_job *k = container_from(j, struct keys_job, job);
    struct reply elements = {.out = &k->text, .protocol = j->reply->protocol};
    keys_some(k, &elements);
    bool ends = k->found.failed || k->text.failed || (k->cursor == 0 && !k->found.slow);
    if (j->session)
        client_memory_set_pending(j->session, ends ? 0 : k->text.mem_bytes);
    if (k->found.failed || k->text.failed) {
        reply_error(j->reply, REPLY_OOM);
        return true;
    }
    if (!ends)
        return false;
    reply_array(j->reply, k->count);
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
    k->in = c->ks->databases[c->database];
    k->found.type = -1;
    k->found.pattern = is_star(k->pattern) ? slice_from(NULL, 0) : k->pattern;
    k->text = (struct outbuf){.may_fail = true};
    k->job.step = keys_step;
    k->job.free = keys_free;
    job_start(c, &k->job);
}
