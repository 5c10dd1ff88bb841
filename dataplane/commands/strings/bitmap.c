/* Strings as bits: one bit, counting, searching. */
#include "aggregate.h"
#include "bits.h"
#include "bitmap_args.h"
#include "families.h"
#include "numbers.h"
#include "string_value.h"

bool bit_offset_parse(struct call *c, struct slice text, unsigned width, uint64_t *offset)
{
    bool counts_fields = width > 0 && text.len > 0 && text.data[0] == '#';
    int64_t value;
    if (counts_fields)
        text = slice_from(text.data + 1, text.len - 1);
    if (parse_i64(text, &value) && value >= 0 &&
        (!counts_fields || !__builtin_mul_overflow(value, (int64_t)width, &value)) &&
        (uint64_t)value / 8 < call_string_max(c)) {
        *offset = (uint64_t)value;
        return true;
    }
    reply_error(c->reply, "ERR bit offset is not an integer or out of range");
    return false;
}

/* ---- one bit ---- */

static uint8_t byte_at(const struct entry *e, uint64_t at)
{
    return e && at < entry_string_len(e) ? string_peek(e, at).data[0] : 0;
}

static void getbit_read(struct call *c, const struct entry *e, void *arg)
{
    const uint64_t *offset = arg;
    reply_i64(c->reply, byte_at(e, *offset / 8) >> (7 - *offset % 8) & 1);
}

void cmd_getbit(struct call *c)
{
    uint64_t offset;
    if (bit_offset_parse(c, c->argv[2], 0, &offset))
        string_read(c, getbit_read, &offset);
}

struct setbit {
    uint64_t offset;
    bool on;
    bool was_on; /* out */
};

static struct entry *setbit_build(struct call *c, const struct entry *old, void *arg)
{
    struct setbit *set = arg;
    if (!string_check_type(c, old))
        return NULL;
    uint64_t at = set->offset / 8;
    uint8_t byte = byte_at(old, at), mask = (uint8_t)(128u >> set->offset % 8);
    set->was_on = byte & mask;
    if (old && at < entry_string_len(old) && set->was_on == set->on) {
        string_make_raw(c, &c->keys[0], old);
        reply_i64(c->reply, set->was_on);
        return NULL;
    }
    byte = set->on ? byte | mask : byte & (uint8_t)~mask;
    struct entry *e = string_write(c, old, at, slice_from(&byte, 1));
    if (!e)
        reply_error(c->reply, REPLY_OOM);
    return e;
}

static enum edit_result setbit_edit(struct call *c, struct ks_edit *string, void *arg)
{
    struct setbit *set = arg;
    uint64_t at = set->offset / 8;
    uint8_t mask = (uint8_t)(128u >> set->offset % 8);
    set->was_on = byte_at(string->entry, at) & mask;
    if (at < string->len && set->was_on == set->on)
        return EDIT_UNCHANGED;
    uint8_t *byte = ks_edit_span(string, at, 1);
    if (!byte)
        return EDIT_DECLINED;
    *byte = set->on ? *byte | mask : *byte & (uint8_t)~mask;
    ks_edit_extend(string, at + 1);
    return EDIT_CHANGED;
}

void cmd_setbit(struct call *c)
{
    static const char not_a_bit[] = "ERR bit is not an integer or out of range";
    struct setbit set;
    int64_t on;
    if (!bit_offset_parse(c, c->argv[2], 0, &set.offset))
        return;
    if (!parse_i64(c->argv[3], &on) || (on != 0 && on != 1)) {
        reply_error(c->reply, not_a_bit);
        return;
    }
    set.on = on;
    if (string_change(c, "setbit", setbit_edit, setbit_build, &set))
        reply_i64(c->reply, set.was_on);
}

/* ---- ranges ---- */

/* From first to last, both inclusive, in bytes or bits. */
struct bit_range {
    int64_t first, last;
    bool in_bits;
};

/* "BYTE" or "BIT". False: an error was replied. */
static bool unit_parse(struct call *c, struct slice word, struct bit_range *range)
{
    range->in_bits = slice_equal_word(word, "bit");
    if (range->in_bits || slice_equal_word(word, "byte"))
        return true;
    reply_error(c->reply, REPLY_SYNTAX);
    return false;
}

/* Negative ends count from the end of a string of len bytes; afterwards the range is one of bits.
 * False: it is empty. */
static bool range_resolve(struct bit_range *range, size_t len)
{
    int64_t total = (int64_t)(range->in_bits ? len * 8 : len);
    int64_t first = range->first, last = range->last;
    if (first < 0 && (first += total) < 0)
        first = 0;
    if (last < 0 && (last += total) < 0)
        last = 0;
    if (last >= total)
        last = total - 1;
    if (first > last)
        return false;
    range->first = range->in_bits ? first : first * 8;
    range->last = range->in_bits ? last : last * 8 + 7;
    return true;
}

/* Bytes that a resolved range touches, as elements. */
static uint64_t range_steps(const struct bit_range *range)
{
    return (uint64_t)(range->last - range->first) / 8 / WORK_BYTES_PER_ELEMENT;
}

/* Walks a resolved range piece by piece: first and last bit of each within its bytes. */
struct range_walk {
    const struct entry *e;
    uint64_t at, last;
    struct slice piece;
    uint64_t piece_at, piece_first, piece_last;
};

static struct range_walk range_walk_begin(const struct entry *e, const struct bit_range *range)
{
    return (struct range_walk){.e = e, .at = (uint64_t)range->first, .last = (uint64_t)range->last};
}

static bool range_walk_next(struct range_walk *w)
{
    if (w->at > w->last)
        return false;
    w->piece = string_peek(w->e, w->at / 8);
    w->piece_at = w->at / 8 * 8;
    w->piece_first = w->at - w->piece_at;
    w->piece_last = w->piece.len * 8 - 1;
    if (w->piece_at + w->piece_last > w->last)
        w->piece_last = w->last - w->piece_at;
    w->at = w->piece_at + w->piece_last + 1;
    return true;
}

/* False: an error was replied. */
static bool bitcount_parse(struct call *c, struct bit_range *range)
{
    *range = (struct bit_range){.first = 0, .last = -1};
    if (c->argc == 2)
        return true;
    if (c->argc != 4 && c->argc != 5) {
        reply_error(c->reply, REPLY_SYNTAX);
        return false;
    }
    if (!string_parse_i64(c, c->argv[2], &range->first) ||
        !string_parse_i64(c, c->argv[3], &range->last))
        return false;
    return c->argc == 4 || unit_parse(c, c->argv[4], range);
}

/* Both from the end, and in the wrong order: empty, however short the string is. */
static bool is_inverted(const struct bit_range *range)
{
    return range->last < 0 && range->first < 0 && range->first > range->last;
}

static void bitcount_read(struct call *c, const struct entry *e, void *arg)
{
    struct bit_range range = *(const struct bit_range *)arg;
    uint64_t count = 0;
    if (e && !is_inverted(&range) && range_resolve(&range, entry_string_len(e))) {
        if (call_is_long(c, range_steps(&range)))
            return;
        struct range_walk w = range_walk_begin(e, &range);
        while (range_walk_next(&w)) {
            count += bits_count_range(w.piece, w.piece_first, w.piece_last);
            if (!call_pace(c, work_cost(w.piece.len)))
                break;
        }
    }
    reply_i64(c->reply, (int64_t)count);
}

void cmd_bitcount(struct call *c)
{
    struct bit_range range;
    if (bitcount_parse(c, &range))
        string_read(c, bitcount_read, &range);
}

/* False: an error was replied. */
static bool bitpos_parse(struct call *c, struct bit_range *range)
{
    *range = (struct bit_range){.first = 0, .last = -1};
    if (c->argc > 6) {
        reply_error(c->reply, REPLY_SYNTAX);
        return false;
    }
    if (c->argc > 3 && !string_parse_i64(c, c->argv[3], &range->first))
        return false;
    if (c->argc > 5 && !unit_parse(c, c->argv[5], range))
        return false;
    return c->argc <= 4 || string_parse_i64(c, c->argv[4], &range->last);
}

/* A search may end early, so it covers this many bits before it asks for time slices. */
#define BITPOS_PROBE_BITS WORK_LIMIT(8u * 64 * 1024, 0u)

/* The result is meaningless if the call has been deferred. */
static int64_t bitpos_find(struct call *c, const struct entry *e, const struct bit_range *range,
                           bool bit)
{
    struct range_walk w = range_walk_begin(e, range);
    while (range_walk_next(&w)) {
        size_t found = bits_find_range(w.piece, w.piece_first, w.piece_last, bit);
        if (found <= w.piece_last)
            return (int64_t)(w.piece_at + found);
        if (w.at - (uint64_t)range->first > BITPOS_PROBE_BITS &&
            call_is_long(c, range_steps(range)))
            break;
        if (!call_pace(c, work_cost(w.piece.len)))
            break;
    }
    /* Without an explicit end the string goes on with zeros. */
    return !bit && c->argc < 5 ? range->last + 1 : -1;
}

struct bitpos {
    struct bit_range range;
    int64_t bit;
};

static void bitpos_read(struct call *c, const struct entry *e, void *arg)
{
    struct bitpos *search = arg;
    int64_t found = e || search->bit ? -1 : 0;
    if (e && range_resolve(&search->range, entry_string_len(e)))
        found = bitpos_find(c, e, &search->range, search->bit);
    if (!call_is_deferred(c))
        reply_i64(c->reply, found);
}

void cmd_bitpos(struct call *c)
{
    struct bitpos search;
    if (!string_parse_i64(c, c->argv[2], &search.bit))
        return;
    if (search.bit != 0 && search.bit != 1)
        reply_error(c->reply, "ERR The bit argument must be 1 or 0.");
    else if (bitpos_parse(c, &search.range))
        string_read(c, bitpos_read, &search);
}
