#include "keyhash.h"
#include "check.h"
#include "hot.h"
#include "key_slots.h"
#include "vec128.h"
#define XXH_INLINE_ALL
#include <xxhash.h>

/* ---- CRC16/XMODEM ---- */

#ifdef VEC128_CLMUL

/* Bytes are the coefficients of a polynomial over two elements, the first byte's the highest, so
 * that zeros in front count nothing. The CRC is what is left of it, times x^16, modulo x^16 + x^12
 * + x^5 + 1. */
#define X16_REST 0x1021 /* x^16 modulo that */
#define X64_REST 0xb861
#define X80_REST 0xeb23
#define X80_QUOTIENT UINT64_C(0x11303471a041b343) /* x^80 divided by it, without its x^64 */
#define X128_REST 0xaefc
#define X192_REST 0x650b
#define X512_REST 0x13fc
#define X576_REST 0x8832

static inline uint64_t load_big(const uint8_t *at)
{
    uint64_t word;
    memcpy(&word, at, sizeof(word));
    return __builtin_bswap64(word);
}

/* Fewer than 8 bytes. */
static inline uint64_t load_big_short(const uint8_t *at, size_t len)
{
    if (len >= 4) {
        uint32_t front, back; /* overlapping */
        memcpy(&front, at, sizeof(front));
        memcpy(&back, at + len - sizeof(back), sizeof(back));
        return (uint64_t)__builtin_bswap32(front) << 8 * (len - 4) | __builtin_bswap32(back);
    }
    uint64_t word = 0;
    for (size_t i = 0; i < len; i++)
        word = word << 8 | at[i];
    return word;
}

/* Of rest times x^64: one with the same rest modulo the polynomial, in 64 bits. */
static inline uint64_t crc16_fold(uint64_t rest)
{
    vec128 by = vec_make(X64_REST, 0);
    vec128 product = vec_clmul(vec_make(rest, 0), 0, by, 0);
    return vec_low(product ^ vec_clmul(product, 1, by, 0));
}

/* Barrett's reduction of its low half. */
static inline uint16_t crc16_finish(vec128 rest)
{
    vec128 product = vec_clmul(rest, 0, vec_make(X80_QUOTIENT, 0), 0);
    uint32_t quotient = (uint32_t)vec_low(rest ^ vec_shift_down(product, 8));
    return (uint16_t)(quotient ^ quotient << 5 ^ quotient << 12);
}

/* The CRC of what this has the same rest as. */
static inline uint64_t crc16_rest(const uint8_t *data, size_t len)
{
    if (len < 8)
        return load_big_short(data, len);
    size_t first = (len - 1) % 8 + 1;
    uint64_t rest = load_big(data) >> (64 - 8 * first);
    const uint8_t *end = data + len;
    for (data += first; data < end; data += 8)
        rest = crc16_fold(rest) ^ load_big(data);
    return rest;
}

static inline uint16_t crc16_of(const uint8_t *data, size_t len)
{
    return crc16_finish(vec_make(crc16_rest(data, len), 0));
}

/* Of 9 to 16 bytes: their first eight times x^64 or less, and the last eight. Both times x^16 are
 * reduced side by side, not one after the other. */
static inline uint16_t crc16_short(const uint8_t *data, size_t len)
{
    const vec128 by = vec_make(X80_REST, X16_REST);
    vec128 front = vec_make(load_big(data) >> 8 * (16 - len), 0);
    vec128 back = vec_make(load_big(data + len - 8), 0);
    vec128 sum = vec_clmul(front, 0, by, 0) ^ vec_clmul(back, 0, by, 1);
    uint16_t below = (uint16_t)vec_low(sum);
    return crc16_finish(vec_shift_down(sum, 2)) ^ below;
}

#define LANES 4
#define LANES_BYTES (LANES * sizeof(vec128))
#define CRC16_LONG (4 * LANES_BYTES)

/* Of sum times x^n: by holds the rests of x^n and, above it, of x^(n + 64). */
static inline vec128 lane_fold(vec128 sum, vec128 by)
{
    return vec_clmul(sum, 0, by, 0) ^ vec_clmul(sum, 1, by, 1);
}

/* Of CRC16_LONG bytes and more: as fast as they come from memory, since the lanes need not wait for
 * each other. What does not fill whole steps comes first. */
static __attribute__((noinline)) uint16_t crc16_long(const uint8_t *data, size_t len)
{
    const vec128 by_step = vec_make(X512_REST, X576_REST);
    const vec128 by_lane = vec_make(X128_REST, X192_REST);
    const uint8_t *end = data + len;
    uint64_t before = crc16_rest(data, len % LANES_BYTES);
    vec128 lane[LANES];
    data += len % LANES_BYTES;
    for (unsigned i = 0; i < LANES; i++)
        lane[i] = vec_load_big(data + i * sizeof(lane[0]));
    lane[0] ^= vec_make(crc16_fold(crc16_fold(before)), 0);
    for (data += LANES_BYTES; data < end; data += LANES_BYTES) {
        for (unsigned i = 0; i < LANES; i++)
            lane[i] = lane_fold(lane[i], by_step) ^ vec_load_big(data + i * sizeof(lane[0]));
    }
    for (unsigned i = 1; i < LANES; i++)
        lane[i] ^= lane_fold(lane[i - 1], by_lane);
    vec128 sum = lane[LANES - 1];
    return crc16_finish(vec_make(crc16_fold(vec_high(sum)), 0) ^ sum);
}

#else

#define CRC16_POLYNOMIAL 0x1021

/* Eight tables, so that eight bytes are taken per step: entry [n][i] is [0][i] moved on by n zero
 * bytes. Made at load time; 4 KB. */
#define CRC16_STEP 8
#define CRC16_LONG SIZE_MAX /* no other way for long ones */
static uint16_t crc16_table[CRC16_STEP][256];

__attribute__((constructor)) static void crc16_table_make(void)
{
    for (unsigned i = 0; i < 256; i++) {
        unsigned crc = i << 8;
        for (int bit = 0; bit < 8; bit++)
            crc = crc & 0x8000 ? crc << 1 ^ CRC16_POLYNOMIAL : crc << 1;
        crc16_table[0][i] = (uint16_t)crc;
    }
    for (unsigned n = 1; n < CRC16_STEP; n++) {
        for (unsigned i = 0; i < 256; i++) {
            unsigned crc = crc16_table[n - 1][i];
            crc16_table[n][i] = (uint16_t)(crc << 8 ^ crc16_table[0][crc >> 8]);
        }
    }
}

static uint16_t crc16_of(const uint8_t *data, size_t len)
{
    unsigned crc = 0;
    for (; len >= CRC16_STEP; len -= CRC16_STEP, data += CRC16_STEP) {
        unsigned next = crc16_table[7][crc >> 8 ^ data[0]] ^ crc16_table[6][(crc & 0xff) ^ data[1]];
        for (unsigned i = 2; i < CRC16_STEP; i++)
            next ^= crc16_table[7 - i][data[i]];
        crc = next;
    }
    for (; len >= 2; len -= 2, data += 2)
        crc = crc16_table[1][crc >> 8 ^ data[0]] ^ crc16_table[0][(crc & 0xff) ^ data[1]];
    if (len > 0)
        crc = (crc << 8 & 0xff00) ^ crc16_table[0][crc >> 8 ^ data[0]];
    return (uint16_t)crc;
}

static inline uint16_t crc16_short(const uint8_t *data, size_t len)
{
    return crc16_of(data, len);
}

static uint16_t crc16_long(const uint8_t *data, size_t len)
{
    return crc16_of(data, len);
}

#endif

uint16_t crc16(const uint8_t *data, size_t len)
{
    return likely_true(len < CRC16_LONG) ? crc16_of(data, len) : crc16_long(data, len);
}

/* ---- slots ---- */

/* Of 8 to 32 bytes, as most keys have: quicker than memchr(). Front and back overlap. */
static inline bool has_open_brace(const uint8_t *data, size_t len)
{
    if (len <= 16) {
        uint64_t front, back;
        memcpy(&front, data, sizeof(front));
        memcpy(&back, data + len - sizeof(back), sizeof(back));
        return vec_has_byte(vec_make(front, back), '{');
    }
    return vec_either_has_byte(vec_load(data), vec_load(data + len - 16), '{');
}

/* Returns the index of the first such byte at or after from, or key.len. For a short key, a call of
 * memchr() costs more than the search. */
static inline size_t byte_find(struct slice key, size_t from, uint8_t byte)
{
    const uint64_t ones = UINT64_C(0x0101010101010101), low = 0x7f * ones;
    if (key.len < 8) {
        while (from < key.len && key.data[from] != byte)
            from++;
        return from;
    }
    if (key.len > 32) {
        const uint8_t *found = memchr(key.data + from, byte, key.len - from);
        return found ? (size_t)(found - key.data) : key.len;
    }
    while (from < key.len) {
        size_t at = from < key.len - 8 ? from : key.len - 8;
        uint64_t word; /* little-endian */
        memcpy(&word, key.data + at, sizeof(word));
        word ^= byte * ones;
        uint64_t zeros = ~(((word & low) + low) | word | low) >> 8 * (from - at);
        if (zeros != 0)
            return from + (size_t)__builtin_ctzll(zeros) / 8;
        from = at + 8;
    }
    return key.len;
}

static __attribute__((noinline)) uint16_t slot_of_tag(struct slice key)
{
    if (key.len == 0)
        return 0;
    size_t open = byte_find(key, 0, '{'), tag = open + 1;
    size_t close = open < key.len - 1 ? byte_find(key, tag, '}') : key.len;
    if (close < key.len && close != tag)
        return crc16(key.data + tag, close - tag) % SLOTS;
    return crc16(key.data, key.len) % SLOTS;
}

/* As has_open_brace(), for 4 to 7 bytes. */
static inline bool short_has_open_brace(const uint8_t *data, size_t len)
{
    uint32_t front, back;
    memcpy(&front, data, sizeof(front));
    memcpy(&back, data + len - sizeof(back), sizeof(back));
    return vec_has_byte(vec_make((uint64_t)front << 32 | back, 0), '{');
}

static inline uint16_t slot_of(struct slice key)
{
    if (likely_true(key.len > 8 && key.len <= 16) && !has_open_brace(key.data, key.len))
        return crc16_short(key.data, key.len) % SLOTS;
    if (key.len >= 8 && key.len <= 32 && !has_open_brace(key.data, key.len))
        return crc16_of(key.data, key.len) % SLOTS;
    if (key.len >= 4 && key.len < 8 && !short_has_open_brace(key.data, key.len))
        return crc16_of(key.data, key.len) % SLOTS;
    return slot_of_tag(key);
}

uint16_t key_slot(struct slice key)
{
    return slot_of(key);
}

#ifdef VEC128_CLMUL

/* Returns the CRC of one lane. The constants are shifted so that each step finds its operand in a
 * half of the vector: fewer instructions than crc16_short(), but a longer latency. */
static inline uint16_t lane_crc16(vec128 lane)
{
    const vec128 by = vec_make((uint64_t)X16_REST << 48, (uint64_t)X80_REST << 48);
    vec128 sum = lane_fold(lane, by);
    vec128 quotient = sum ^ vec_clmul(sum, 1, vec_make(X80_QUOTIENT, 0), 0);
    return (uint16_t)(vec_low(sum ^ vec_clmul(quotient, 1, by, 0)) >> 48);
}

/* key_slots() up to the first key with a brace. Returns the number of keys before it. The loop has
 * no calls, so that its constants stay in registers. */
static inline uint32_t untagged_slots(const uint8_t *base, const uint32_t *offsets, uint32_t count,
                                      size_t len, uint16_t *slots)
{
    static const uint64_t ones_then_zeros[4] = {UINT64_MAX, UINT64_MAX};
    /* The first lane starts before the key, so that the last one ends with it. */
    const size_t before = len > 0 ? -len % sizeof(vec128) : sizeof(vec128);
    const vec128 mask = vec_load((const uint8_t *)ones_then_zeros + before);
    for (uint32_t i = 0; i < count; i++) {
        const uint8_t *data = base + offsets[i] - before;
        vec128 sum = vec_load_big(data) & mask;
        if (vec_has_byte(sum, '{'))
            return i;
        for (size_t at = sizeof(vec128); at < len; at += sizeof(vec128)) {
            vec128 lane = vec_load_big(data + at);
            if (vec_has_byte(lane, '{'))
                return i;
            sum = lane_fold(sum, vec_make(X128_REST, X192_REST)) ^ lane;
        }
        slots[i] = lane_crc16(sum) % SLOTS;
    }
    return count;
}

#endif

hot_flatten void key_slots(const uint8_t *base, const uint32_t *offsets, uint32_t count, size_t len,
                           uint16_t *slots)
{
    uint32_t i = 0;
#ifdef VEC128_CLMUL
    i = untagged_slots(base, offsets, count, len, slots);
#endif
    for (; i < count; i++)
        slots[i] = slot_of(slice_from(base + offsets[i], len));
}

static uint64_t hash_seed;

void key_hash_seed_set(uint64_t seed)
{
    hash_seed = seed;
}

uint64_t key_hash(struct slice key)
{
    return XXH3_64bits_withSeed(key.data, key.len, hash_seed);
}

hot_flatten struct key_place key_place(struct slice key)
{
    return (struct key_place){XXH3_64bits_withSeed(key.data, key.len, hash_seed), slot_of(key)};
}
