/* BITFIELD: numbers of any width at any bit of a string. */
#include <stdlib.h>
#include "bigstr.h"
#include "bits.h"
#include "bitmap_args.h"
#include "families.h"
#include "numbers.h"
#include "string_value.h"

enum field_kind { FIELD_GET, FIELD_SET, FIELD_INCRBY };

struct field_op {
    uint64_t offset; /* in bits */
    int64_t value;   /* SET, INCRBY */
    int64_t result;
    struct bits_type type;
    uint8_t kind;     /* enum field_kind */
    uint8_t overflow; /* enum bits_overflow */
    bool failed;      /* out: it did not fit, with OVERFLOW FAIL */
};

#define FIELD_OPS_INLINE 16
#define FIELD_OPS_IN_PLACE 256 /* an edit in place cannot yield */
struct bitfield {
    struct field_op *op;
    uint32_t count;
    bool writes;
    uint64_t end_bytes; /* of the farthest field written */
};

/* What an element that is in a large string costs to change: a chunk is copied. */
#define FIELD_WRITE_COST 16

/* ---- arguments ---- */

static bool field_type_parse(struct call *c, struct slice text, struct bits_type *type)
{
    int64_t width;
    type->is_signed = text.len > 0 && text.data[0] == 'i';
    if (text.len > 0 && (type->is_signed || text.data[0] == 'u') &&
        parse_i64(slice_from(text.data + 1, text.len - 1), &width) && width >= 1 &&
        width <= (type->is_signed ? 64 : 63)) {
        type->width = (uint8_t)width;
        return true;
    }
    reply_error(c->reply, "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is "
                          "not supported but i64 is.");
    return false;
}

static bool overflow_parse(struct call *c, struct slice word, uint8_t *overflow)
{
    static const char *const words[] = {"wrap", "sat", "fail"};
    for (uint8_t i = 0; i < count_of(words); i++) {
        if (slice_equal_word(word, words[i])) {
            *overflow = i;
            return true;
        }
    }
    reply_error(c->reply, "ERR Invalid OVERFLOW type specified");
    return false;
}

/* One operation at argv[at]; its words, 0: an error was replied. */
static uint32_t field_op_parse(struct call *c, uint32_t at, struct field_op *op)
{
    uint32_t words = slice_equal_word(c->argv[at], "get") ? 3 : 4;
    op->kind = words == 3                                ? FIELD_GET
               : slice_equal_word(c->argv[at], "set")    ? FIELD_SET
               : slice_equal_word(c->argv[at], "incrby") ? FIELD_INCRBY
                                                         : UINT8_MAX;
    if (op->kind == UINT8_MAX || c->argc - at < words) {
        reply_error(c->reply, REPLY_SYNTAX);
        return 0;
    }
    if (!field_type_parse(c, c->argv[at + 1], &op->type) ||
        !bit_offset_parse(c, c->argv[at + 2], op->type.width, &op->offset) ||
        (op->kind != FIELD_GET && !string_parse_i64(c, c->argv[at + 3], &op->value)))
        return 0;
    return words;
}

/* False: an error was replied. */
static bool bitfield_parse(struct call *c, struct bitfield *b)
{
    uint8_t overflow = BITS_WRAP;
    for (uint32_t at = 2; at < c->argc;) {
        if (slice_equal_word(c->argv[at], "overflow") && at + 1 < c->argc) {
            if (!overflow_parse(c, c->argv[at + 1], &overflow))
                return false;
            at += 2;
            continue;
        }
        struct field_op *op = &b->op[b->count];
        *op = (struct field_op){.overflow = overflow};
        uint32_t words = field_op_parse(c, at, op);
        if (words == 0)
            return false;
        uint64_t end_bytes = (op->offset + op->type.width + 7) / 8;
        if (op->kind != FIELD_GET) {
            b->writes = true;
            b->end_bytes = end_bytes > b->end_bytes ? end_bytes : b->end_bytes;
        }
        b->count++;
        at += words;
    }
    return true;
}

/* ---- the string ---- */

/* As it is, or becomes: inside an entry, in a room of its own, or in chunks. */
struct field_string {
    const struct entry *old;
    const struct bigstr *shared; /* in whose place big comes with the first change; else NULL */
    size_t len;
    uint8_t *room;
    struct bigstr *big;
    struct ks_edit *edit; /* not NULL: old changes in place, and all written fields are reserved */
    bool only_one; /* operation */
    bool changed;
};

static struct slice field_peek(const struct field_string *s, size_t at)
{
    if (at >= s->len)
        return slice_from("", 0);
    if (s->room)
        return slice_from(s->room + at, s->len - at);
    return s->big ? bigstr_peek(s->big, at) : string_peek(s->old, at);
}

/* The bytes around a field; zeros behind the end. */
static void field_load(const struct field_string *s, size_t at, uint8_t bytes[BITS_FIELD_BYTES])
{
    memset(bytes, 0, BITS_FIELD_BYTES);
    for (size_t done = 0; done < BITS_FIELD_BYTES;) {
        struct slice piece = field_peek(s, at + done);
        if (piece.len == 0)
            return;
        if (likely_true(done == 0 && piece.len >= BITS_FIELD_BYTES)) {
            memcpy(bytes, piece.data, BITS_FIELD_BYTES);
            return;
        }
        size_t take = piece.len < BITS_FIELD_BYTES - done ? piece.len : BITS_FIELD_BYTES - done;
        memcpy(bytes + done, piece.data, take);
        done += take;
    }
}

/* False: out of memory. */
static bool field_store(struct field_string *s, size_t at, struct slice bytes)
{
    if (s->room) {
        memcpy(s->room + at, bytes.data, bytes.len);
        return true;
    }
    if (s->edit) {
        ks_edit_write(s->edit, at, bytes);
        return true;
    }
    if (s->big)
        return bigstr_write_own(s->big, at, bytes);
    s->big = s->only_one ? bigstr_patch(s->shared, at, bytes) : bigstr_write(s->shared, at, bytes);
    return s->big != NULL;
}

/* False: out of memory. */
static bool field_op_run(struct field_op *op, struct field_string *s)
{
    uint8_t bytes[BITS_FIELD_BYTES];
    unsigned first = (unsigned)(op->offset % 8);
    size_t at = op->offset / 8;
    field_load(s, at, bytes);
    int64_t before = bits_value(op->type, bits_field_get(bytes, first, op->type.width));
    op->result = before;
    if (op->kind == FIELD_GET)
        return true;
    int64_t after, from = op->kind == FIELD_SET ? op->value : before;
    op->failed = !bits_add(op->type, from, op->kind == FIELD_SET ? 0 : op->value,
                           (enum bits_overflow)op->overflow, &after);
    if (op->failed)
        return true;
    if (op->kind == FIELD_INCRBY)
        op->result = after;
    if (after == before)
        return true;
    uint8_t old_bytes[BITS_FIELD_BYTES];
    size_t skip = 0, len = (first + op->type.width + 7) / 8;
    memcpy(old_bytes, bytes, sizeof(bytes));
    bits_field_set(bytes, first, op->type.width, (uint64_t)after);
    while (bytes[skip] == old_bytes[skip])
        skip++;
    s->changed = true;
    return field_store(s, at + skip, slice_from(bytes + skip, len - skip));
}

static bool ops_run(struct call *c, struct bitfield *b, struct field_string *s)
{
    for (uint32_t i = 0; i < b->count; i++) {
        if (!field_op_run(&b->op[i], s))
            return false;
        call_pace(c, s->big ? FIELD_WRITE_COST : 1);
    }
    return true;
}

static void ops_reply(struct call *c, const struct bitfield *b)
{
    reply_array(c->reply, b->count);
    for (uint32_t i = 0; i < b->count; i++) {
        if (b->op[i].failed)
            reply_null(c->reply);
        else
            reply_i64(c->reply, b->op[i].result);
    }
}

/* ---- the commands ---- */

/* A string in chunks. NULL: nothing has changed, or out of memory (and changed is set). */
static struct bigstr *bitfield_big(struct call *c, struct bitfield *b, struct field_string *s)
{
    const struct bigstr *from = s->old ? entry_big(s->old) : NULL;
    bool grows = !from || s->len > bigstr_len(from), done = true;
    if (from && !grows) {
        s->shared = from;
        s->only_one = b->count == 1;
    } else {
        s->big = from     ? bigstr_write(from, s->len - 1, slice_from("", 1))
                 : s->old ? bigstr_new(entry_string(s->old))
                          : bigstr_new(slice_from("", 0));
        done = s->big && (from || bigstr_write_own(s->big, s->len - 1, slice_from("", 1)));
    }
    done = done && ops_run(c, b, s);
    s->changed |= !done;
    if (done)
        return s->big;
    if (s->big)
        bigstr_put(s->big);
    return NULL;
}

static struct entry *bitfield_entry(struct call *c, struct bitfield *b, struct field_string *s)
{
    int64_t expiry_ms = s->old ? entry_expiry_ms(s->old) : EXPIRY_NONE;
    uint8_t room[ENTRY_EMBED_MAX];
    if (s->len <= sizeof(room)) {
        memset(room, 0, s->len);
        if (s->old)
            string_copy(s->old, room);
        s->room = room;
        ops_run(c, b, s);
        s->room = NULL;
        return s->changed
                   ? ks_entry_string_raw(c->ks, &c->keys[0], slice_from(room, s->len), expiry_ms)
                   : NULL;
    }
    struct bigstr *big = bitfield_big(c, b, s);
    struct entry *e = big ? ks_entry_big(c->ks, &c->keys[0], big, expiry_ms) : NULL;
    if (e)
        bigstr_open(big);
    else if (big)
        bigstr_put(big);
    return e;
}

static struct entry *bitfield_build(struct call *c, const struct entry *old, void *arg)
{
    struct bitfield *b = arg;
    if (!string_check_type(c, old))
        return NULL;
    struct field_string s = {.old = old, .len = old ? entry_string_len(old) : 0};
    if (!old || b->end_bytes > s.len) { /* whatever the numbers are, it grows */
        s.len = b->end_bytes > s.len ? b->end_bytes : s.len;
        s.changed = true;
    }
    struct entry *e = bitfield_entry(c, b, &s);
    if (e)
        return e;
    if (s.changed) {
        reply_error(c->reply, REPLY_OOM);
    } else {
        string_make_raw(c, &c->keys[0], old);
        ops_reply(c, b);
    }
    return NULL;
}

static void bitfield_read(struct call *c, const struct entry *e, void *arg)
{
    struct bitfield *b = arg;
    struct field_string s = {.old = e, .len = e ? entry_string_len(e) : 0};
    ops_run(c, b, &s);
    ops_reply(c, b);
}

static enum edit_result bitfield_edit(struct call *c, struct ks_edit *string, void *arg)
{
    struct bitfield *b = arg;
    for (uint32_t i = 0; i < b->count; i++) {
        const struct field_op *op = &b->op[i];
        size_t len = (op->offset % 8 + op->type.width + 7) / 8;
        if (op->kind != FIELD_GET && !ks_edit_reserve(string, op->offset / 8, len))
            return EDIT_DECLINED;
        if (op->kind == FIELD_GET && string->big) /* overlaps the cache misses of all fields */
            __builtin_prefetch(bigstr_peek(string->big, op->offset / 8).data);
    }
    struct field_string s = {
        .old = string->entry, .edit = string, .changed = b->end_bytes > string->len};
    ks_edit_extend(string, b->end_bytes);
    s.len = string->len;
    for (uint32_t i = 0; i < b->count; i++)
        (void)field_op_run(&b->op[i], &s);
    return s.changed ? EDIT_CHANGED : EDIT_UNCHANGED;
}

static void bitfield_write(struct call *c, struct bitfield *b)
{
    enum edit_result edited =
        b->count <= FIELD_OPS_IN_PLACE ? string_edit(c, "setbit", bitfield_edit, b) : EDIT_DECLINED;
    if (edited != EDIT_DECLINED) {
        if (edited != EDIT_DEFERRED)
            ops_reply(c, b);
        return;
    }
    const struct entry *e = ks_get(c->ks, &c->keys[0], KS_READ_NO_STATS | KS_READ_NO_TOUCH);
    bool large = b->end_bytes > ENTRY_EMBED_MAX || (e && entry_big(e));
    if (call_is_long(c, (uint64_t)b->count * (large ? FIELD_WRITE_COST : 1)))
        return;
    if (string_update(c, &c->keys[0], "setbit", bitfield_build, b))
        ops_reply(c, b);
}

static void bitfield_run(struct call *c, bool read_only)
{
    struct field_op inline_ops[FIELD_OPS_INLINE];
    struct bitfield b = {.op = inline_ops};
    uint32_t ops_max = c->argc / 3;
    if (ops_max > FIELD_OPS_INLINE && !(b.op = malloc(ops_max * sizeof(*b.op)))) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    if (bitfield_parse(c, &b)) {
        if (!b.writes)
            string_read(c, bitfield_read, &b);
        else if (read_only)
            reply_error(c->reply, "ERR BITFIELD_RO only supports the GET subcommand");
        else
            bitfield_write(c, &b);
    }
    if (b.op != inline_ops)
        free(b.op);
}

void cmd_bitfield(struct call *c)
{
    bitfield_run(c, false);
}

void cmd_bitfield_ro(struct call *c)
{
    bitfield_run(c, true);
}
