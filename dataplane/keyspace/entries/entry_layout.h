/* How an entry lies in memory (inside keyspace/ only):
 *
 *   head 4 | key length 1-5 | value length 1-2 [1] | expiry 8 [2] | key | value [1] [3] [4]
 *
 * [1] a string inside the entry   [2] if the head says so   [3] a large string: its pointer
 * [4] an aggregate: its object area (embedded.h), which changes under the slot's lock
 *
 * head: bits 0-3 type, 4-6 encoding (or ENC_STORED_BIG), 7 has an expiry, 8-31 LRU or LFU.
 * A 10-byte key with a 32-byte value is 48 bytes, exactly one size class.
 *
 * Memory ordering: all bytes are written before the release store that publishes the entry's word;
 * a reader's acquire load of the word makes them visible. Afterwards only head changes: LRU/LFU by
 * anyone, encoding by the holder of the slot's lock, both by relaxed compare-and-swap. A node with
 * one lcore also edits strings (in_place.h). */
#pragma once
#include <stdatomic.h>
#include "bytes_copy.h"
#include "check.h"
#include "entry.h"
#include "hot.h"

struct entry {
    _Atomic(uint32_t) head;
    uint8_t rest[];
};

#define HEAD_TYPE_MASK 15u
#define HEAD_ENC_SHIFT 4
#define HEAD_ENC_MASK 7u
#define HEAD_EXPIRY 128u
#define HEAD_FLAGS 255u
#define HEAD_CLOCK_SHIFT 8
#define HEAD_CLOCK_MASK 0xffffffu
#define ENC_STORED_BIG 4u /* of a large string */
/* What a slot counts: keys with an expiry; hashes of which fields have one. Two heads that are the
 * same here need not be looked at further. */
#define HEAD_COUNTED (HEAD_EXPIRY | HEAD_TYPE_MASK | ENC_TIMES << HEAD_ENC_SHIFT)

static inline uint32_t entry_head(const struct entry *e)
{
    return atomic_load_explicit(&e->head, memory_order_relaxed);
}

static inline unsigned head_type(uint32_t head)
{
    return head & HEAD_TYPE_MASK;
}

static inline unsigned head_enc(uint32_t head)
{
    return (head >> HEAD_ENC_SHIFT) & HEAD_ENC_MASK;
}

static inline bool head_is_inline(uint32_t head)
{
    static_assert(OBJ_STRING == 0 && (ENC_INT | ENC_EMBSTR | ENC_RAW) < 4, "one mask tests both");
    return !(head & (HEAD_TYPE_MASK | ENC_STORED_BIG << HEAD_ENC_SHIFT));
}

static inline bool head_is_big(uint32_t head)
{
    return head_type(head) == OBJ_STRING && head_enc(head) == ENC_STORED_BIG;
}

static inline bool head_has_times(uint32_t head)
{
    return head_type(head) == OBJ_HASH && encoding_has_times((enum obj_encoding)head_enc(head));
}

/* The parts of one entry; pointers into it. */
struct entry_parts {
    uint32_t head;
    uint32_t key_len;
    uint32_t value_len;    /* of a string inside */
    const uint8_t *expiry; /* NULL: none */
    const uint8_t *key;
    const uint8_t *value; /* the bytes, or the pointer */
};

static hot_inline const uint8_t *entry_varint(const uint8_t *at, uint32_t *value)
{
    uint32_t v = *at++;
    if (__builtin_expect(v >= 128, 0)) {
        v &= 127;
        for (unsigned shift = 7;; shift += 7) {
            uint32_t byte = *at++;
            v |= (byte & 127) << shift;
            if (byte < 128)
                break;
        }
    }
    *value = v;
    return at;
}

/* Makes no call, even for a long key. One would give each of the many small accessors a stack
 * frame and, in a hardened build, a canary. */
static inline __attribute__((always_inline)) struct entry_parts entry_split(const struct entry *e)
{
    struct entry_parts parts = {.head = entry_head(e)};
    const uint8_t *at = entry_varint(e->rest, &parts.key_len);
    if (head_is_inline(parts.head)) {
        parts.value_len = *at++;
        if (parts.value_len >= 128) /* at most ENTRY_EMBED_MAX: two bytes */
            parts.value_len = (parts.value_len & 127) | (uint32_t)*at++ << 7;
    }
    if (parts.head & HEAD_EXPIRY) {
        parts.expiry = at;
        at += 8;
    }
    parts.key = at;
    parts.value = at + parts.key_len;
    return parts;
}

/* Most entries are plain: a string inside, without expiry, behind a short key. Encodings of strings
 * are 0 to 2. */
#define HEAD_NOT_PLAIN (HEAD_FLAGS & ~(3u << HEAD_ENC_SHIFT))

static inline bool entry_is_plain(const struct entry *e)
{
    return !(entry_head(e) & HEAD_NOT_PLAIN) && e->rest[0] < 128;
}

/* As bytes_equal(), and also without a call for 4 to 7 bytes. */
static hot_inline bool entry_name_equal(const uint8_t *stored, struct slice name)
{
    uint32_t words[4];
    if (likely_true(name.len >= 8 && name.len <= 16) || name.len < 4 || name.len > 16)
        return bytes_equal(stored, name.data, name.len);
    memcpy(&words[0], stored, 4);
    memcpy(&words[1], name.data, 4);
    memcpy(&words[2], stored + name.len - 4, 4);
    memcpy(&words[3], name.data + name.len - 4, 4);
    return words[0] == words[1] && words[2] == words[3];
}

/* It is the entry of that key; its value. */
static inline bool entry_plain_has_key(const struct entry *e, struct slice name,
                                       struct slice *value)
{
    const uint8_t *at = e->rest + 2;
    uint32_t key_len = e->rest[0], value_len = e->rest[1];
    if (likely_false(value_len >= 128))
        value_len = (value_len & 127) | (uint32_t)*at++ << 7;
    *value = slice_from(at + key_len, value_len);
    return key_len == name.len && entry_name_equal(at, name);
}

static inline __attribute__((always_inline)) bool entry_has_key(const struct entry *e,
                                                                struct slice name)
{
    struct slice value;
    if (likely_true(entry_is_plain(e)))
        return entry_plain_has_key(e, name, &value);
    struct entry_parts parts = entry_split(e);
    return parts.key_len == name.len && entry_name_equal(parts.key, name);
}

static inline bool entry_has_expiry(const struct entry *e)
{
    return entry_head(e) & HEAD_EXPIRY;
}

static inline bool entry_expired(const struct entry *e, int64_t now_ms)
{
    return entry_has_expiry(e) && entry_expiry_ms(e) < now_ms;
}

/* What a new entry holds: a value inside, or a pointer. */
struct entry_spec {
    struct slice key;
    enum obj_type type;
    unsigned enc_stored;
    int64_t expiry_ms;
    uint32_t clock; /* 24 bits */
    struct slice value;
    void *pointer;
};

/* One allocation; NULL: none to be had, or a key too long. */
struct entry *entry_new(const struct entry_spec *spec);
/* The same for a string without expiry, whose lengths take a byte each: most are like that. */
static inline bool entry_is_short(struct slice key, struct slice value)
{
    return (key.len | value.len) < 128;
}
struct entry *entry_new_short(struct slice key, struct slice value, enum obj_encoding enc,
                              uint32_t clock);
static inline size_t entry_short_size(struct slice key, struct slice value)
{
    return sizeof(struct entry) + 2 + key.len + value.len;
}
/* Into new memory of that size. */
static inline void entry_short_fill(struct entry *e, struct slice key, struct slice value,
                                    enum obj_encoding enc, uint32_t clock)
{
    atomic_init(&e->head, OBJ_STRING | (uint32_t)enc << HEAD_ENC_SHIFT | clock << HEAD_CLOCK_SHIFT);
    e->rest[0] = (uint8_t)key.len;
    e->rest[1] = (uint8_t)value.len;
    bytes_copy(e->rest + 2, key.data, key.len);
    bytes_copy(e->rest + 2 + key.len, value.data, value.len);
}
/* The same with an expiry, in 8 bytes more. */
static inline void entry_short_fill_until(struct entry *e, struct slice key, struct slice value,
                                          uint32_t head, int64_t expiry_ms)
{
    atomic_init(&e->head, head | HEAD_EXPIRY);
    e->rest[0] = (uint8_t)key.len;
    e->rest[1] = (uint8_t)value.len;
    memcpy(e->rest + 2, &expiry_ms, 8);
    bytes_copy(e->rest + 10, key.data, key.len);
    bytes_copy(e->rest + 10 + key.len, value.data, value.len);
}
static inline size_t entry_short_bytes(const struct entry *e)
{
    return sizeof(*e) + 2 + e->rest[0] + e->rest[1];
}
void entry_free(struct entry *e);
/* The size that entry_new() asked for. */
size_t entry_alloc_bytes(const struct entry *e);
/* The same of a string inside its entry. */
static inline size_t entry_string_bytes(const struct entry *e)
{
    bool is_short = (e->rest[0] | e->rest[1]) < 128 && !entry_has_expiry(e);
    return likely_true(is_short) ? entry_short_bytes(e) : entry_alloc_bytes(e);
}

/* Bytes that an aggregate was accounted with; the lock's holder only. */
int64_t entry_object_bytes(const struct entry *e);
void entry_object_bytes_set(struct entry *e, int64_t bytes);
/* Bytes outside the entry that it stands for: its object as accounted, or its large string. */
int64_t entry_value_bytes(const struct entry *e);
/* The lock's holder: keeps the clock, changes the encoding. */
void entry_encoding_set(struct entry *e, enum obj_encoding enc);
void entry_clock_set(struct entry *e, uint32_t clock);

/* LRU and LFU (Redis' numbers): the 24 bits for a new entry and after one access. random: 64 fresh
 * bits. */
uint32_t clock_lru(int64_t now_ms);
uint32_t clock_lfu_new(int64_t now_ms);
uint32_t clock_lfu_touch(uint32_t clock, int64_t now_ms, uint64_t random);
/* The counter after the decay that is due. */
uint8_t clock_lfu_counter(uint32_t clock, int64_t now_ms);
uint64_t clock_lru_idle_s(uint32_t clock, int64_t now_ms);
