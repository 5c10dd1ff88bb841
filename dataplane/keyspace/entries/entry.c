#include "entry.h"
#include "entry_clock.h"
#include "bigstr.h"
#include "check.h"
#include "config.h"
#include "embedded.h"
#include "hot.h"
#include "ks_memory.h"

#define KEY_LEN_MAX ((size_t)UINT32_MAX >> 1)
#define LFU_INIT 5u

_Static_assert(OBJ_TYPES <= HEAD_TYPE_MASK + 1, "the type fits its bits");
_Static_assert(ENC_STREAM_EXTENDED <= HEAD_ENC_MASK, "the encoding fits its bits");

static size_t varint_len(size_t value)
{
    size_t len = 1;
    for (; value >= 128; value >>= 7)
        len++;
    return len;
}

static uint8_t *varint_write(uint8_t *at, size_t value)
{
    for (; value >= 128; value >>= 7)
        *at++ = (uint8_t)(value | 128);
    *at++ = (uint8_t)value;
    return at;
}

static bool spec_is_inline(const struct entry_spec *spec)
{
    return spec->type == OBJ_STRING && spec->enc_stored != ENC_STORED_BIG;
}

/* Returns the offset of what follows the key. */
static size_t spec_value_offset(const struct entry_spec *spec)
{
    size_t bytes = sizeof(struct entry) + varint_len(spec->key.len) + spec->key.len;
    if (spec->expiry_ms != EXPIRY_NONE)
        bytes += 8;
    return spec_is_inline(spec) ? bytes + varint_len(spec->value.len) : bytes;
}

/* Returns the size of an aggregate's entry whose block starts at offset. The block gets the rest of
 * the size class to grow into. */
static size_t aggregate_entry_bytes(size_t offset, size_t block_bytes)
{
    size_t needed = block_bytes > EMBEDDED_POINTER_BYTES ? block_bytes : EMBEDDED_POINTER_BYTES;
    size_t bytes = ks_mem_usable(offset + needed), most = offset / 8 * 8 + EMBEDDED_ROOM_MAX;
    return bytes < most ? bytes : most;
}

static const uint8_t *parts_block(const struct entry *e, const struct entry_parts *parts)
{
    const uint8_t *start = (const uint8_t *)e;
    return start + embedded_offset((size_t)(parts->value - start));
}

/* Returns the address of an aggregate's block, which may be forwarded. */
static hot_inline uint8_t *entry_block(const struct entry *e)
{
    struct entry_parts parts = entry_split(e);
    CHECK(head_type(parts.head) != OBJ_STRING);
    return (uint8_t *)(uintptr_t)parts_block(e, &parts);
}

struct entry *entry_new_short(struct slice key, struct slice value, enum obj_encoding enc,
                              uint32_t clock)
{
    CHECK_DEBUG(entry_is_short(key, value));
    size_t size = entry_short_size(key, value);
    struct entry *e = ks_mem_alloc_small(size, ks_mem_class(size));
    if (e)
        entry_short_fill(e, key, value, enc, clock);
    return e;
}

/* Allocates an entry and fills in everything up to the end of the key. */
static inline struct entry *entry_begin(const struct entry_spec *spec, size_t bytes)
{
    if (spec->key.len > KEY_LEN_MAX)
        return NULL;
    struct entry *e = ks_mem_alloc(bytes);
    if (!e)
        return NULL;
    uint32_t head =
        (uint32_t)spec->type | spec->enc_stored << HEAD_ENC_SHIFT | spec->clock << HEAD_CLOCK_SHIFT;
    uint8_t *at = varint_write(e->rest, spec->key.len);
    if (spec_is_inline(spec))
        at = varint_write(at, spec->value.len);
    if (spec->expiry_ms != EXPIRY_NONE) {
        head |= HEAD_EXPIRY;
        memcpy(at, &spec->expiry_ms, 8);
        at += 8;
    }
    atomic_init(&e->head, head);
    bytes_copy(at, spec->key.data, spec->key.len);
    return e;
}

struct entry *entry_new_embedded(const struct entry_spec *spec, unsigned form, size_t spare_bytes)
{
    size_t area = spec_value_offset(spec);
    size_t bytes = aggregate_entry_bytes(embedded_offset(area), spec->value.len + spare_bytes);
    struct entry *e = entry_begin(spec, bytes);
    if (!e)
        return NULL;
    uint8_t *block = embedded_init(e, area, bytes);
    if (form == EMBEDDED_FORWARDED) {
        embedded_forward(block, spec->pointer);
    } else {
        embedded_set(block, form, spec->value.len);
        memcpy(block, spec->value.data, spec->value.len);
    }
    return e;
}

static struct entry *entry_new_aggregate(struct entry_spec spec)
{
    spec.pointer = embedded_resolve(spec.pointer);
    spec.value = slice_from(spec.pointer, 0);
    if (!is_embedded(spec.pointer))
        return entry_new_embedded(&spec, EMBEDDED_FORWARDED, 0);
    spec.value.len = embedded_bytes(spec.pointer);
    return entry_new_embedded(&spec, embedded_form(spec.pointer), 0);
}

struct entry *entry_new(const struct entry_spec *spec)
{
    if (spec->type != OBJ_STRING)
        return entry_new_aggregate(*spec);
    struct slice value = spec_is_inline(spec) ? spec->value : slice_from(&spec->pointer, 8);
    size_t offset = spec_value_offset(spec);
    struct entry *e = entry_begin(spec, offset + value.len);
    if (e && value.len > 0)
        memcpy((uint8_t *)e + offset, value.data, value.len);
    return e;
}

size_t entry_alloc_bytes(const struct entry *e)
{
    struct entry_parts parts = entry_split(e);
    size_t bytes = (size_t)(parts.value - (const uint8_t *)e);
    if (head_is_inline(parts.head))
        return bytes + parts.value_len;
    if (head_type(parts.head) == OBJ_STRING)
        return bytes + 8;
    const uint8_t *block = parts_block(e, &parts);
    return (size_t)(block - (const uint8_t *)e) + embedded_room(block);
}

void entry_free(struct entry *e)
{
    if (e)
        ks_mem_free(e, entry_alloc_bytes(e));
}

uint32_t entry_state(const struct entry *e)
{
    return entry_head(e);
}

size_t entry_mem_bytes(const struct entry *e)
{
    return ks_mem_usable(entry_alloc_bytes(e));
}

enum obj_type entry_type(const struct entry *e)
{
    return (enum obj_type)head_type(entry_head(e));
}

enum obj_encoding entry_encoding(const struct entry *e)
{
    uint32_t head = entry_head(e);
    return head_is_big(head) ? ENC_RAW : (enum obj_encoding)head_enc(head);
}

struct slice entry_key(const struct entry *e)
{
    struct entry_parts parts = entry_split(e);
    return slice_from(parts.key, parts.key_len);
}

int64_t entry_expiry_ms(const struct entry *e)
{
    if (!entry_has_expiry(e))
        return EXPIRY_NONE;
    struct entry_parts parts = entry_split(e);
    int64_t expiry_ms = EXPIRY_NONE;
    if (parts.expiry)
        memcpy(&expiry_ms, parts.expiry, 8);
    return expiry_ms;
}

bool entry_string_inside(const struct entry *e, struct slice *value)
{
    struct entry_parts parts = entry_split(e);
    *value = slice_from(parts.value, parts.value_len);
    return head_is_inline(parts.head);
}

struct slice entry_string(const struct entry *e)
{
    struct entry_parts parts = entry_split(e);
    CHECK(head_is_inline(parts.head));
    return slice_from(parts.value, parts.value_len);
}

static void *entry_pointer(const struct entry_parts *parts)
{
    void *pointer;
    memcpy(&pointer, parts->value, 8);
    return pointer;
}

struct bigstr *entry_big(const struct entry *e)
{
    if (likely_true(!head_is_big(entry_head(e))))
        return NULL;
    struct entry_parts parts = entry_split(e);
    return entry_pointer(&parts);
}

size_t entry_string_len(const struct entry *e)
{
    struct entry_parts parts = entry_split(e);
    if (head_is_inline(parts.head))
        return parts.value_len;
    CHECK(head_is_big(parts.head));
    return bigstr_len(entry_pointer(&parts));
}

void *entry_object(const struct entry *e)
{
    return embedded_resolve(entry_block(e));
}

void entry_object_set(struct entry *e, const void *object)
{
    int64_t bytes = entry_object_bytes(e);
    embedded_forward(entry_block(e), object);
    entry_object_bytes_set(e, bytes);
}

bool entry_is_embedded(const struct entry *e)
{
    return entry_type(e) != OBJ_STRING && embedded_form(entry_block(e)) != EMBEDDED_FORWARDED;
}

bool entry_is_oversized(const struct entry *e)
{
    const uint8_t *block = entry_block(e);
    size_t offset = (size_t)(block - (const uint8_t *)e);
    return embedded_form(block) != EMBEDDED_FORWARDED &&
           aggregate_entry_bytes(offset, embedded_bytes(block)) < offset + embedded_room(block);
}

int64_t entry_object_bytes(const struct entry *e)
{
    if (entry_type(e) == OBJ_STRING)
        return 0;
    const uint8_t *block = entry_block(e);
    if (embedded_form(block) != EMBEDDED_FORWARDED)
        return 0;
    uint32_t low;
    int16_t high;
    memcpy(&low, block + 5, 4);
    memcpy(&high, block + 9, 2);
    return high * (INT64_C(1) << 32) + low;
}

int64_t entry_value_bytes(const struct entry *e)
{
    if (likely_true(head_is_inline(entry_head(e))))
        return 0;
    const struct bigstr *big = entry_big(e);
    return big ? (int64_t)bigstr_mem_bytes(big) : entry_object_bytes(e);
}

void entry_object_bytes_set(struct entry *e, int64_t bytes)
{
    uint8_t *block = entry_block(e);
    if (embedded_form(block) == EMBEDDED_FORWARDED)
        memcpy(block + 5, &bytes, 6);
    else
        CHECK(bytes == 0);
}

static void head_change(struct entry *e, uint32_t mask, uint32_t bits)
{
    uint32_t head = entry_head(e);
    while (!atomic_compare_exchange_weak_explicit(&e->head, &head, (head & ~mask) | bits,
                                                  memory_order_relaxed, memory_order_relaxed)) {
    }
}

void entry_encoding_set(struct entry *e, enum obj_encoding enc)
{
    CHECK(!head_is_big(entry_head(e)));
    if (head_enc(entry_head(e)) != enc)
        head_change(e, HEAD_ENC_MASK << HEAD_ENC_SHIFT, (uint32_t)enc << HEAD_ENC_SHIFT);
}

void entry_clock_set(struct entry *e, uint32_t clock)
{
    if (entry_head(e) >> HEAD_CLOCK_SHIFT != clock)
        head_change(e, HEAD_CLOCK_MASK << HEAD_CLOCK_SHIFT, clock << HEAD_CLOCK_SHIFT);
}

uint64_t entry_idle_s(const struct entry *e, int64_t now_ms)
{
    return clock_lru_idle_s(entry_head(e) >> HEAD_CLOCK_SHIFT, now_ms);
}

static bool uses_s3fifo(void)
{
    return eviction_is_s3fifo(config_get()->maxmemory_policy);
}

uint8_t entry_frequency(const struct entry *e, int64_t now_ms)
{
    if (uses_s3fifo())
        return (uint8_t)clock_s3fifo_frequency(entry_clock(e));
    return clock_lfu_counter(entry_head(e) >> HEAD_CLOCK_SHIFT, now_ms);
}

uint32_t clock_lru(int64_t now_ms)
{
    return (uint32_t)((uint64_t)now_ms / 1000) & HEAD_CLOCK_MASK;
}

uint64_t clock_lru_idle_s(uint32_t clock, int64_t now_ms)
{
    return (clock_lru(now_ms) - clock) & HEAD_CLOCK_MASK;
}

/* LFU: 16 bits of minutes, 8 bits of counter. */
static uint32_t lfu_minutes(int64_t now_ms)
{
    return (uint32_t)((uint64_t)now_ms / 60000) & 0xffff;
}

uint32_t clock_lfu_new(int64_t now_ms)
{
    return lfu_minutes(now_ms) << 8 | LFU_INIT;
}

uint8_t clock_lfu_counter(uint32_t clock, int64_t now_ms)
{
    uint32_t counter = clock & 255;
    int64_t decay_min = config_get()->lfu_decay_time_min;
    if (decay_min <= 0)
        return (uint8_t)counter;
    uint32_t elapsed_min = (lfu_minutes(now_ms) - (clock >> 8)) & 0xffff;
    uint64_t periods = elapsed_min / (uint64_t)decay_min;
    return periods >= counter ? 0 : (uint8_t)(counter - periods);
}

uint32_t clock_lfu_touch(uint32_t clock, int64_t now_ms, uint64_t random)
{
    uint32_t counter = clock_lfu_counter(clock, now_ms);
    if (counter < 255) {
        /* One in (counter - init) * factor + 1 accesses counts. */
        uint64_t base = counter > LFU_INIT ? counter - LFU_INIT : 0;
        uint64_t odds = base * (uint64_t)config_get()->lfu_log_factor + 1;
        counter += random % odds == 0;
    }
    return lfu_minutes(now_ms) << 8 | counter;
}

void entry_idle_set(struct entry *e, int64_t now_ms, uint64_t idle_s)
{
    if (uses_s3fifo()) /* the clock holds the tag of the entry's queue record */
        return;
    uint32_t idle = idle_s < HEAD_CLOCK_MASK ? (uint32_t)idle_s : HEAD_CLOCK_MASK;
    entry_clock_set(e, (clock_lru(now_ms) - idle) & HEAD_CLOCK_MASK);
}

void entry_frequency_set(struct entry *e, int64_t now_ms, uint8_t frequency)
{
    if (uses_s3fifo())
        return;
    entry_clock_set(e, lfu_minutes(now_ms) << 8 | frequency);
}

void entry_past_copy(struct entry *e, const struct entry *from)
{
    uint32_t mask = (uses_s3fifo() ? S3FIFO_FREQUENCY_MAX : HEAD_CLOCK_MASK) << HEAD_CLOCK_SHIFT;
    head_change(e, mask, entry_head(from) & mask);
}
