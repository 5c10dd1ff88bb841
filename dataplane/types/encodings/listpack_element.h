/* The decoding of one element of a listpack. Private to encodings/. Pure. */
#pragma once
#include <endian.h>
#include "check.h"
#include "listpack.h"

#define BACKLEN_MAX 5

enum {
    INT7_MASK = 0x80,
    INT7 = 0x00, /* 0xxxxxxx */
    STR6_MASK = 0xC0,
    STR6 = 0x80, /* 10xxxxxx */
    INT13_MASK = 0xE0,
    INT13 = 0xC0, /* 110xxxxx */
    STR12_MASK = 0xF0,
    STR12 = 0xE0, /* 1110xxxx */
    STR32 = 0xF0,
    INT16 = 0xF1,
    INT24 = 0xF2,
    INT32 = 0xF3,
    INT64 = 0xF4,
};

static inline uint32_t load_le(const uint8_t *p, unsigned bytes)
{
    uint32_t value = 0;
    memcpy(&value, p, bytes);
    return le32toh(value);
}

/* The limits are one below the powers of two, which gives the long form of listpack_backlen.h. */
static inline unsigned backlen_size(uint64_t len)
{
    if (len <= 127)
        return 1;
    if (len < 16383)
        return 2;
    if (len < 2097151)
        return 3;
    return len < 268435455 ? 4 : 5;
}

static inline unsigned backlen_write(uint8_t *p, uint64_t len)
{
    unsigned size = backlen_size(len);
    for (unsigned i = size; i-- > 0; len >>= 7)
        p[i] = (uint8_t)((len & 127) | (i > 0 ? 128 : 0));
    return size;
}

/* Reads backwards from its last byte; bytes used in *size, 0: not a back-length. */
static inline uint64_t backlen_read(const uint8_t *last, size_t room, unsigned *size)
{
    uint64_t value = 0;
    for (unsigned i = 0; i < BACKLEN_MAX && i < room; i++) {
        uint8_t byte = *(last - i);
        value |= (uint64_t)(byte & 127) << (7 * i);
        if (!(byte & 128)) {
            *size = i + 1;
            return value;
        }
    }
    *size = 0;
    return 0;
}

/* Returns the element that ends at p. There must be one. */
static inline const uint8_t *element_before(const uint8_t *p)
{
    if (likely_true(p[-1] <= 127))
        return p - 1 - p[-1];
    unsigned size;
    uint64_t body = backlen_read(p - 1, BACKLEN_MAX, &size);
    CHECK(size > 0);
    return p - size - body;
}

/* Bytes of the encoding before a string's data, and whether p starts a string. */
static inline bool string_header(const uint8_t *p, unsigned *header, size_t *len)
{
    if ((p[0] & STR6_MASK) == STR6) {
        *header = 1;
        *len = p[0] & 0x3F;
        return true;
    }
    if ((p[0] & STR12_MASK) == STR12) {
        *header = 2;
        *len = (size_t)(p[0] & 0x0F) << 8 | p[1];
        return true;
    }
    if (p[0] == STR32) {
        *header = 5;
        *len = load_le(p + 1, 4);
        return true;
    }
    return false;
}

/* Length of an integer's encoding; 0: not an integer. */
static inline unsigned integer_size(uint8_t first)
{
    if ((first & INT7_MASK) == INT7)
        return 1;
    if ((first & INT13_MASK) == INT13)
        return 2;
    if (first == INT64)
        return 9;
    return first >= INT16 && first <= INT32 ? 3u + first - INT16 : 0;
}

/* A string's encoding and data, without the back-length. */
static inline size_t body_size(const uint8_t *p)
{
    unsigned header;
    size_t len;
    CHECK(string_header(p, &header, &len));
    return header + len;
}

/* The same for the most frequent ones, whose back-length is one byte: integers and strings up to
 * 63 bytes. 0: another one. */
static inline size_t short_body(uint8_t first)
{
    if ((first & INT7_MASK) == INT7)
        return 1;
    if ((first & STR6_MASK) == STR6)
        return 1 + (size_t)(first & 0x3F);
    return integer_size(first);
}

static inline size_t entry_size(const uint8_t *p)
{
    size_t body = short_body(p[0]);
    if (likely_true(body > 0))
        return body + 1;
    if (p[0] == STR12 && p[1] <= 125) /* its back-length is one byte, too */
        return (size_t)p[1] + 3;
    body = body_size(p);
    return body + backlen_size(body);
}

static inline int64_t sign_extend(uint32_t bits, unsigned width)
{
    uint32_t sign = (uint32_t)1 << (width - 1);
    return (int64_t)(bits ^ sign) - (int64_t)sign;
}

static inline int64_t integer_read(const uint8_t *p)
{
    if ((p[0] & INT7_MASK) == INT7)
        return p[0];
    if ((p[0] & INT13_MASK) == INT13)
        return sign_extend((uint32_t)(p[0] & 0x1F) << 8 | p[1], 13);
    switch (p[0]) {
    case INT16:
        return sign_extend(load_le(p + 1, 2), 16);
    case INT24: /* a load of three bytes would go through the stack, and stall */
        return sign_extend(load_le(p + 1, 2) | (uint32_t)p[3] << 16, 24);
    case INT32:
        return sign_extend(load_le(p + 1, 4), 32);
    default:
        CHECK(p[0] == INT64);
        return (int64_t)(load_le(p + 1, 4) | (uint64_t)load_le(p + 5, 4) << 32);
    }
}

/* Like parse_i64(), but rejects most other strings without a call. */
static inline bool is_integer(struct slice value, int64_t *number)
{
    return value.len - 1 < 20 && value.data[0] <= '9' && parse_i64(value, number);
}

/* Returns false if the element cannot equal the needle. Names often differ only at their end. */
static inline bool may_equal(const uint8_t *p, const struct listpack_needle *needle)
{
    if ((p[0] & STR6_MASK) != STR6) {
        if ((p[0] & STR12_MASK) == STR12 || p[0] == STR32)
            return true;
        uint8_t low_byte = (p[0] & INT7_MASK) == INT7 ? p[0] : p[1];
        return low_byte == (uint8_t)needle->number;
    }
    size_t len = p[0] & 0x3F;
    return len == needle->text.len && (len == 0 || p[len] == needle->text.data[len - 1]);
}
