/* The parser's fast path, for a complete array of short bulk strings. It parses a request in one
 * pass, without the state that resp_parse() keeps for partial input. No I/O and no allocation. */
#pragma once
#include "check.h"
#include "slice.h"
#include "vec128.h"

#define SHORT_CRLF ('\r' | '\n' << 8) /* CRLF as a little-endian 16-bit word */

static inline uint32_t short_load16(const uint8_t *at)
{
    uint16_t word;
    memcpy(&word, at, sizeof(word));
    return word;
}

static inline uint32_t short_load32(const uint8_t *at)
{
    uint32_t word;
    memcpy(&word, at, sizeof(word));
    return word;
}

/* Parses a complete header: sign, one to four digits, CRLF. Returns its length, or 0 if the
 * general parser is needed; *value is then undefined. */
static inline size_t short_header(const uint8_t *at, size_t left, uint8_t sign, uint32_t *value)
{
    if (left < 6 || at[0] != sign)
        return 0;
    uint32_t word = short_load32(at + 1);
    uint32_t first = (word & 0xff) - '0', second = (word >> 8 & 0xff) - '0';
    if (likely_true(word >> 16 == SHORT_CRLF)) {
        *value = first * 10 + second;
        return first - 1 <= 8 && second <= 9 ? 5 : 0;
    }
    *value = first;
    if ((word >> 8 & 0xffff) == SHORT_CRLF)
        return first <= 9 ? 4 : 0;
    uint32_t third = (word >> 16 & 0xff) - '0';
    *value = first * 100 + second * 10 + third;
    if (first - 1 > 8 || second > 9 || third > 9)
        return 0;
    if (short_load16(at + 4) == SHORT_CRLF)
        return 6;
    uint32_t fourth = (word >> 24) - '0';
    *value = *value * 10 + fourth;
    return left >= 7 && fourth <= 9 && short_load16(at + 5) == SHORT_CRLF ? 7 : 0;
}

/* The cached head of an earlier request: its bytes up to and including the length header of
 * argv[1]. The next request usually has the same head. A zeroed struct is empty. */
#define SHORT_HEAD_MIN 16
#define SHORT_HEAD_MAX 32
struct short_head {
    uint8_t bytes[SHORT_HEAD_MAX];
    uint32_t len; /* 0, or at least SHORT_HEAD_MIN: compared as two overlapping vectors */
    uint32_t argc;
    uint32_t name_at, name_len, second_len;
    bool last;  /* the most recently parsed request had this head */
    bool again; /* so did the one before it: same name and argc */
};

/* Compares the head with the len bytes at `at`, which must be readable. */
static inline bool short_head_equal(const struct short_head *head, const uint8_t *at, uint32_t len)
{
    const uint8_t *back = head->bytes + len - SHORT_HEAD_MIN;
    return vec_both_equal(vec_load(at), vec_load(head->bytes), vec_load(at + len - SHORT_HEAD_MIN),
                          vec_load(back));
}

/* The layout of a request with the cached head, up to the end of argv[1]. That is the whole of a
 * GET, or a SET without its value. It is derived from the head once for many requests. */
struct short_pair {
    size_t head_len, len; /* len 0: the head is empty or has another argc */
    size_t name_at, name_len, second_len;
};

static inline struct short_pair short_pair_of(const struct short_head *head, uint32_t argc)
{
    size_t len = head->len + head->second_len + 2;
    return (struct short_pair){head->len, head->argc == argc && head->len > 0 ? len : 0,
                               head->name_at, head->name_len, head->second_len};
}

/* Parses argv[0] and argv[1] if the request has the cached head, and otherwise returns false.
 * pair->len bytes must be readable. */
static inline bool short_pair_parse(const struct short_head *head, const struct short_pair *pair,
                                    const uint8_t *at, struct slice *argv)
{
    if (!short_head_equal(head, at, (uint32_t)pair->head_len) ||
        short_load16(at + pair->len - 2) != SHORT_CRLF)
        return false;
    argv[0] = slice_from(at + pair->name_at, pair->name_len);
    argv[1] = slice_from(at + pair->head_len, pair->second_len);
    return true;
}

/* The same with a third argument, whose length may vary. Returns the length of the request, or 0 if
 * it does not match or is incomplete. */
static inline size_t short_triple_parse(const struct short_head *head,
                                        const struct short_pair *pair, const uint8_t *at,
                                        size_t left, struct slice *argv)
{
    uint32_t len;
    if (left < pair->len || !short_pair_parse(head, pair, at, argv))
        return 0;
    size_t begin = pair->len + short_header(at + pair->len, left - pair->len, '$', &len);
    if (begin == pair->len || left < begin + len + 2 ||
        short_load16(at + begin + len) != SHORT_CRLF)
        return 0;
    argv[2] = slice_from(at + begin, len);
    return begin + len + 2;
}

/* Parses argv[0] and argv[1] if the request has the cached head. Returns the bytes consumed, or 0
 * if it does not match or is incomplete. */
static inline size_t short_head_parse(const struct short_head *head, const uint8_t *at, size_t left,
                                      struct slice *argv)
{
    uint32_t len = head->len, second_len = head->second_len, end = len + second_len;
    uint32_t name_at = head->name_at, name_len = head->name_len;
    if (len == 0 || left < (size_t)end + 2 || !short_head_equal(head, at, len) ||
        short_load16(at + end) != SHORT_CRLF)
        return 0;
    argv[0] = slice_from(at + name_at, name_len);
    argv[1] = slice_from(at + len, second_len);
    return (size_t)end + 2;
}

static inline void short_head_set(struct short_head *head, const uint8_t *at,
                                  const struct slice *argv, uint32_t argc)
{
    size_t len = (size_t)(argv[1].data - at);
    head->len = 0;
    if (len < SHORT_HEAD_MIN || len > SHORT_HEAD_MAX)
        return;
    memcpy(head->bytes, at, SHORT_HEAD_MIN);
    memcpy(head->bytes + len - SHORT_HEAD_MIN, at + len - SHORT_HEAD_MIN, SHORT_HEAD_MIN);
    head->len = (uint32_t)len;
    head->argc = argc;
    head->name_at = (uint32_t)(argv[0].data - at);
    head->name_len = (uint32_t)argv[0].len;
    head->second_len = (uint32_t)argv[1].len;
}

/* Parses the request at the start of data into argv, which has capacity elements. Returns the
 * length of the request, or 0 if resp_parse() is needed. head caches the previous request's head
 * and may be NULL. */
static inline size_t short_command_parse(struct slice data, struct short_head *head,
                                         struct slice *argv, uint32_t capacity, uint32_t *argc)
{
    const uint8_t *at = data.data, *end = at + data.len;
    uint32_t count = head ? head->argc : 0, len, done = 0;
    size_t known = head && count <= capacity ? short_head_parse(head, at, data.len, argv) : 0;
    if (likely_true(known > 0)) {
        at += known;
        done = 2;
    } else {
        at += short_header(at, data.len, '*', &count);
        if (at == data.data || count == 0 || count > capacity)
            return 0;
    }
    for (uint32_t i = done; i < count; i++) {
        size_t used = short_header(at, (size_t)(end - at), '$', &len);
        at += used;
        if (used == 0 || (size_t)(end - at) < (size_t)len + 2 ||
            short_load16(at + len) != SHORT_CRLF)
            return 0;
        argv[i] = slice_from(at, len);
        at += len + 2;
    }
    if (likely_true(head != NULL)) {
        head->again = known > 0 && head->last;
        if (likely_false(known == 0 && count > 1))
            short_head_set(head, data.data, argv, count);
        head->last = count > 1 && head->len > 0;
    }
    *argc = count;
    return (size_t)(at - data.data);
}
