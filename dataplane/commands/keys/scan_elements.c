#include "scan_elements.h"
#include "gate.h"
#include "hash.h"
#include "numbers.h"

/* Redis gives up after ten buckets per element asked for. */
#define BUCKETS_PER_ELEMENT 10

/* Steps of glob_step(), of 1 to 2 ns, of a piece. */
#define STEPS_PER_PIECE 16384
#define STEPS_PER_ELEMENT 64 /* of work.h */

struct elements {
    struct call *call;
    struct reply *reply;
    struct slice pattern; /* data NULL: all */
    size_t steps;         /* that comparing took since others ran */
    bool with_values;
    const struct hash *times; /* one whose fields may have passed their time; else NULL */
    uint64_t met;             /* members or fields visited: what COUNT counts */
    uint64_t count;           /* bulk strings replied */
};

/* Others may run meanwhile: the key is claimed then. False, too, when it takes too long for that it
 * is not. */
static bool element_matches(struct elements *e, struct slice name)
{
    struct glob glob = {.pattern = e->pattern, .text = name};
    enum glob_result result = call_is_deferred(e->call) ? GLOB_NO : GLOB_MORE;
    while (result == GLOB_MORE) {
        size_t steps = STEPS_PER_PIECE;
        result = glob_step(&glob, &steps);
        e->steps += STEPS_PER_PIECE - steps;
        if (e->steps < STEPS_PER_PIECE)
            continue;
        if (call_is_long(e->call, UINT64_MAX))
            return false;
        call_pace(e->call, STEPS_PER_PIECE / STEPS_PER_ELEMENT);
        e->steps = 0;
    }
    return result == GLOB_YES;
}

static void element_reply(void *arg, const struct dict_item *item)
{
    struct elements *e = arg;
    e->met++;
    if (likely_false(e->times) && dict_is_due(item->expiry_ms, e->call->ks->now_ms))
        return;
    if (e->pattern.data && !element_matches(e, item->key))
        return;
    reply_bulk(e->reply, item->key);
    if (e->with_values)
        reply_bulk(e->reply, item->value);
    e->count += 1 + e->with_values;
}

bool scan_cursor_parse(struct slice text, uint64_t *cursor)
{
    bool negative = text.len > 0 && text.data[0] == '-';
    size_t at = text.len > 1 && (negative || text.data[0] == '+');
    uint64_t value = 0;
    for (; at < text.len; at++) {
        unsigned digit = (unsigned)text.data[at] - '0';
        if (digit > 9 || __builtin_mul_overflow(value, (uint64_t)10, &value) ||
            __builtin_add_overflow(value, (uint64_t)digit, &value))
            return false;
    }
    *cursor = value;
    return text.len > 0 && (!negative || value == 0);
}

void scan_reject_option(struct call *c, struct slice word)
{
    if (slice_equal_word(word, "novalues"))
        reply_error(c->reply, "ERR NOVALUES option can only be used in HSCAN");
    else
        reply_error(c->reply, REPLY_SYNTAX);
}

/* False: an error was replied. */
static bool options_parse(struct call *c, enum obj_type type, int64_t *count, struct elements *e)
{
    const char *names_only = type == OBJ_HASH ? "novalues" : type == OBJ_ZSET ? "noscores" : NULL;
    *count = 10;
    for (uint32_t i = 3; i < c->argc; i++) {
        bool has_value = i + 1 < c->argc;
        if (has_value && slice_equal_word(c->argv[i], "count")) {
            if (!arg_i64(c, c->argv[++i], count))
                return false;
            if (*count < 1) {
                reply_error(c->reply, REPLY_SYNTAX);
                return false;
            }
        } else if (has_value && slice_equal_word(c->argv[i], "match")) {
            e->pattern = c->argv[++i];
        } else if (names_only && slice_equal_word(c->argv[i], names_only)) {
            e->with_values = false;
        } else {
            scan_reject_option(c, c->argv[i]);
            return false;
        }
    }
    return true;
}

static void cursor_reply(struct reply *r, uint64_t cursor)
{
    char text[NUMBER_TEXT_SIZE];
    reply_array(r, 2);
    reply_bulk(r, slice_from(text, format_u64(text, cursor)));
}

void scan_elements(struct call *c, enum obj_type type, scan_step step, bool with_values)
{
    struct elements e = {.call = c, .reply = c->reply, .with_values = with_values};
    struct aggregate a;
    uint64_t cursor;
    int64_t count;
    if (!scan_cursor_parse(c->argv[2], &cursor)) {
        reply_error(c->reply, "ERR invalid cursor");
        return;
    }
    if (!aggregate_find(c, &c->keys[0], type, &a))
        return;
    if (!a.object) {
        cursor_reply(c->reply, 0);
        reply_array(c->reply, 0);
        return;
    }
    if (!options_parse(c, type, &count, &e))
        return;
    if (type == OBJ_HASH && hash_has_times(a.object))
        e.times = a.object;
    if (e.times && gate_holds(c->worker))
        gate_reads_hash(c->worker, a.key, a.object);
    uint64_t size = object_count(type, a.object);
    if (call_is_long(c, (uint64_t)count < size ? (uint64_t)count : size))
        return;
    uint64_t buckets =
        count > INT64_MAX / BUCKETS_PER_ELEMENT ? INT64_MAX : (uint64_t)count * BUCKETS_PER_ELEMENT;
    struct reply_deferred elements;
    reply_defer_begin(c->reply, &elements);
    uint64_t met_before;
    do {
        met_before = e.met;
        cursor = step(a.object, cursor, element_reply, &e);
    } while (call_pace(c, 1 + (uint32_t)(e.met - met_before)) && cursor != 0 && --buckets > 0 &&
             e.met < (uint64_t)count);
    if (call_is_deferred(c)) {
        outbuf_clear(&elements.inner);
        c->reply->out = elements.outer;
        return;
    }
    /* The cursor is known only now, and stands before the elements. */
    c->reply->out = elements.outer;
    cursor_reply(c->reply, cursor);
    c->reply->out = &elements.inner;
    reply_defer_end(c->reply, &elements, '*', e.count);
}
