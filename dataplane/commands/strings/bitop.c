/* BITOP: a new string of the bits of others. */
#include <stdlib.h>
#include "bigstr.h"
#include "bits.h"
#include "families.h"
#include "notify.h"
#include "propagate.h"
#include "string_value.h"

/* The sources in their order, each combined with what there is by op; or all but the first, and
 * then that one by first_op. */
struct bitop_word {
    const char *name, *upper; /* upper: it wants two sources */
    enum bits_op op;
    bool first_comes_last;
    enum bits_op first_op;
    bool one; /* bits that are set in just one of them */
};

static const struct bitop_word bitop_words[] = {
    {.name = "and", .op = BITS_AND},
    {.name = "or", .op = BITS_OR},
    {.name = "xor", .op = BITS_XOR},
    {.name = "not", .op = BITS_NOT},
#define SINCE_7_0 4 /* so many are as old as that */
    {.name = "diff", .upper = "DIFF", .op = BITS_AND_NOT},
    {.name = "diff1",
     .upper = "DIFF1",
     .op = BITS_OR,
     .first_comes_last = true,
     .first_op = BITS_AND_NOT},
    {.name = "andor",
     .upper = "ANDOR",
     .op = BITS_OR,
     .first_comes_last = true,
     .first_op = BITS_AND},
    {.name = "one", .one = true},
};

#define SOURCES_INLINE 16
struct bitop {
    const struct bitop_word *word;
    const struct entry *inline_room[SOURCES_INLINE];
    const struct entry **source; /* NULL where the key is absent */
    uint32_t count;
    size_t len;     /* of the longest, and of the result */
    uint64_t bytes; /* to look at */
};

/* False: an error was replied. */
static bool bitop_parse(struct call *c, struct bitop *b)
{
    unsigned word = 0;
    while (word < count_of(bitop_words) && !slice_equal_word(c->argv[1], bitop_words[word].name))
        word++;
    b->word = &bitop_words[word];
    if (word == count_of(bitop_words))
        reply_error(c->reply, REPLY_SYNTAX);
    else if (b->word->op == BITS_NOT && c->argc != 4)
        reply_error(c->reply, "ERR BITOP NOT must be called with a single source key.");
    else if (b->word->upper && c->argc < 5)
        reply_errorf(c->reply, "ERR BITOP %s must be called with at least two source keys.",
                     b->word->upper);
    else
        return true;
    return false;
}

/* False: an error was replied; else bitop_end(). */
static bool bitop_find(struct call *c, struct bitop *b)
{
    b->count = c->key_count - 1;
    b->source = b->inline_room;
    if (b->count > SOURCES_INLINE && !(b->source = malloc(b->count * sizeof(*b->source)))) {
        reply_error(c->reply, REPLY_OOM);
        return false;
    }
    for (uint32_t i = 0; i < b->count; i++) {
        const struct entry *e = b->source[i] = ks_find_open(c->ks, &c->keys[i + 1], 0);
        size_t len = e && entry_type(e) == OBJ_STRING ? entry_string_len(e) : 0;
        b->bytes += len;
        b->len = len > b->len ? len : b->len;
        if (!string_check_type(c, e)) {
            if (b->source != b->inline_room)
                free(b->source);
            return false;
        }
    }
    return true;
}

static void bitop_end(struct bitop *b)
{
    if (b->source != b->inline_room)
        free(b->source);
}

/* A part of the result, which begins at `at`. */
struct bitop_part {
    size_t at, len;
    uint8_t *to;
    uint8_t *again; /* for ONE */
};

/* One source into it; behind its end it has zeros. begins: nothing is there yet. */
static void source_apply(const struct entry *e, const struct bitop_part *p, enum bits_op op,
                         bool begins)
{
    struct slice value = {0};
    bool inside = !e || entry_string_inside(e, &value);
    size_t done = 0, source_len = inside ? value.len : entry_string_len(e);
    while (done < p->len && p->at + done < source_len) {
        size_t at = p->at + done;
        struct slice piece =
            inside ? slice_from(value.data + at, value.len - at) : string_peek(e, at);
        size_t take = piece.len < p->len - done ? piece.len : p->len - done;
        if (p->again)
            bits_count_up(p->to + done, p->again + done, piece.data, take);
        else if (begins && op != BITS_NOT)
            memcpy(p->to + done, piece.data, take);
        else
            bits_combine(op, p->to + done, piece.data, take);
        done += take;
    }
    if (!p->again && (begins || op == BITS_AND))
        memset(p->to + done, 0, p->len - done);
}

static void compute_one(struct call *c, const struct bitop *b, size_t at, uint8_t *to, size_t len)
{
    uint8_t again[BIGSTR_CHUNK];
    const struct bitop_part part = {at, len, to, again};
    memset(to, 0, len);
    memset(again, 0, len);
    for (uint32_t i = 0; i < b->count; i++) {
        source_apply(b->source[i], &part, BITS_OR, false);
        call_pace(c, work_cost(len));
    }
    bits_combine(BITS_AND_NOT, to, again, len);
}

static void bitop_compute(struct call *c, const struct bitop *b, size_t at, uint8_t *to, size_t len)
{
    const struct bitop_part part = {.at = at, .len = len, .to = to};
    uint32_t first = b->word->first_comes_last;
    if (b->word->one) {
        compute_one(c, b, at, to, len);
        return;
    }
    for (uint32_t i = first; i < b->count; i++) {
        source_apply(b->source[i], &part, b->word->op, i == first);
        call_pace(c, work_cost(len));
    }
    if (first)
        source_apply(b->source[0], &part, b->word->first_op, false);
}

/* Chunk by chunk; parts that are all zeros take no memory. NULL: out of memory. */
static struct bigstr *bitop_big(struct call *c, const struct bitop *b)
{
    uint8_t room[BIGSTR_CHUNK];
    struct bigstr *big = bigstr_new(slice_from("", 0));
    for (size_t at = 0; big && at < b->len; at += sizeof(room)) {
        size_t len = b->len - at < sizeof(room) ? b->len - at : sizeof(room);
        bitop_compute(c, b, at, room, len);
        struct slice part = slice_from(room, len);
        bool zeros = bits_none_set(part);
        bool last = at + len == b->len;
        if (zeros && !last)
            continue;
        size_t skip = zeros ? len - 1 : 0; /* its last byte alone says how long the string is */
        if (!bigstr_write_own(big, at + skip, slice_from(room + skip, len - skip))) {
            bigstr_put(big);
            return NULL;
        }
    }
    return big;
}

/* NULL: out of memory. */
static struct entry *bitop_entry(struct call *c, const struct bitop *b)
{
    if (b->len <= ENTRY_EMBED_MAX) {
        uint8_t room[ENTRY_EMBED_MAX];
        bitop_compute(c, b, 0, room, b->len);
        return ks_entry_string_raw(c->ks, &c->keys[0], slice_from(room, b->len), EXPIRY_NONE);
    }
    struct bigstr *big = bitop_big(c, b);
    struct entry *e = big ? ks_entry_big(c->ks, &c->keys[0], big, EXPIRY_NONE) : NULL;
    if (big && !e)
        bigstr_put(big);
    return e;
}

/* Older replicas do not know the word: they get the result, e or NULL. False: out of memory. */
static bool say_result(struct call *c, const struct bitop *b, const struct entry *e)
{
    struct slice value;
    uint8_t *owned;
    if (b->word < &bitop_words[SINCE_7_0] || !repl_is_on(c->worker))
        return true;
    if (!e) {
        call_says(c, SAY("DEL"), c->keys[0].name);
        return true;
    }
    if (!string_flat(e, &value, &owned))
        return false;
    /* Deletes an expired destination. Its DEL would otherwise follow the SET in the log. */
    (void)ks_find(c->ks, &c->keys[0], KS_READ_NO_STATS | KS_READ_NO_TOUCH);
    call_says(c, SAY("SET"), c->keys[0].name, value);
    free(owned);
    return true;
}

static void bitop_store(struct call *c, const struct bitop *b)
{
    if (b->len == 0) {
        if (ks_delete(c->ks, &c->keys[0])) {
            say_result(c, b, NULL);
            call_notify_del(c, &c->keys[0]);
        }
        reply_i64(c->reply, 0);
        return;
    }
    struct entry *e = bitop_entry(c, b);
    if (!e || !say_result(c, b, e)) {
        if (e)
            ks_entry_discard(c->ks, e);
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    call_put_string(c, &c->keys[0], e);
    reply_i64(c->reply, (int64_t)b->len);
}

void cmd_bitop(struct call *c)
{
    struct bitop b = {0};
    if (!bitop_parse(c, &b) || !bitop_find(c, &b))
        return;
    /* Under locks, and memory is written besides: four times as dear as reading alone. */
    if (!call_is_long(c, (b.bytes + b.len) / (WORK_BYTES_PER_ELEMENT / 4) + b.count))
        bitop_store(c, &b);
    bitop_end(&b);
}
