#include "hll.h"
#include <math.h>
#include <string.h>
#include "byte_vector.h"
#include "check.h"
#include "murmur.h"

#define ENCODING_OFFSET 4
#define DENSE 0
#define SPARSE 1
#define HASH_SEED 0xadc83b19
#define HASH_BITS 50 /* what is left of a hash behind the register's index */
#define VALUE_SPARSE_MAX 32
#define RUN_VALUES_MAX 4
#define RUN_ZEROS_SHORT 64

static const char magic[4] = {'H', 'Y', 'L', 'L'};

/* ---- the head ---- */

bool hll_is_dense(struct slice head)
{
    return head.data[ENCODING_OFFSET] == DENSE;
}

bool hll_is_valid(struct slice head, size_t len)
{
    return head.len >= HLL_HEADER_BYTES && memcmp(head.data, magic, sizeof(magic)) == 0 &&
           head.data[ENCODING_OFFSET] <= SPARSE && (!hll_is_dense(head) || len == HLL_DENSE_BYTES);
}

bool hll_is_too_long(size_t len)
{
    return len > HLL_SPARSE_BYTES_MAX;
}

bool hll_cache_get(struct slice head, uint64_t *cardinality)
{
    *cardinality = 0;
    for (unsigned i = 8; i-- > 0;)
        *cardinality = *cardinality << 8 | head.data[HLL_CACHE_OFFSET + i];
    return !(*cardinality >> 63);
}

void hll_cache_bytes(uint8_t bytes[8], uint64_t cardinality)
{
    for (unsigned i = 0; i < 8; i++)
        bytes[i] = (uint8_t)(cardinality >> 8 * i);
}

static void cache_invalidate(uint8_t *bytes)
{
    bytes[HLL_CACHE_OFFSET + 7] |= 0x80;
}

void hll_cache_invalidate(struct hll *h)
{
    cache_invalidate(h->bytes);
}

/* ---- elements ---- */

struct hll_element hll_element(struct slice bytes)
{
    uint64_t hash = murmur64(bytes, HASH_SEED, NULL);
    uint64_t rest = hash / HLL_REGISTERS | (uint64_t)1 << HASH_BITS;
    return (struct hll_element){(uint32_t)(hash % HLL_REGISTERS),
                                (uint8_t)(__builtin_ctzll(rest) + 1)};
}

/* ---- dense ---- */

uint8_t hll_dense_register(const uint8_t *bytes, uint32_t index)
{
    const uint8_t *at = bytes + HLL_HEADER_BYTES + index * 6 / 8;
    unsigned shift = index * 6 % 8, both = at[0];
    if (shift > 2)
        both |= (unsigned)at[1] << 8;
    return both >> shift & 63;
}

static void dense_set(uint8_t *bytes, uint32_t index, uint8_t value)
{
    uint8_t *at = bytes + HLL_HEADER_BYTES + index * 6 / 8;
    unsigned shift = index * 6 % 8, mask = 63u << shift, bits = (unsigned)value << shift;
    at[0] = (uint8_t)((at[0] & ~mask) | bits);
    if (shift > 2)
        at[1] = (uint8_t)((at[1] & ~(mask >> 8)) | bits >> 8);
}

/* Bytes that hold the registers of a lane and of a vector. Loads and stores reach up to four bytes
 * further, so the last vector of a string passes through a buffer. */
#define LANE_PACKED 12
#define VECTOR_PACKED (VECTOR_LANES * LANE_PACKED)
#define LAST_VECTOR (HLL_REGISTERS - BYTE_BLOCK)

/* Raises BYTE_BLOCK registers to those that each string has from offset on. A load starts four
 * bytes earlier, which puts the bytes for a second lane into that lane. */
__attribute__((always_inline)) static inline void
vector_merge(uint8_t *registers, const uint8_t *const *strings, unsigned count, size_t offset)
{
    static const uint8_t spread[32] = {4, 5, 5, 6, 7, 8, 8, 9, 10, 11, 11, 12, 13, 14, 14, 15,
                                       0, 1, 1, 2, 3, 4, 4, 5, 6,  7,  7,  8,  9,  10, 10, 11};
    u16_vector low = {0}, high = {0};
#pragma GCC unroll 4
    for (unsigned i = 0; i < count; i++) {
        u16_vector pairs = (u16_vector)byte_vector_lookup(byte_vector_load(strings[i] + offset - 4),
                                                          byte_vector_load(spread));
        /* Shifts every other pair of registers, so that all are in bits 4 to 15. */
        pairs *= (u16_vector)BYTE_VECTOR_LANE(16, 0, 1, 0, 16, 0, 1, 0, 16, 0, 1, 0, 16, 0, 1, 0);
        low = i == 0 ? pairs & 0x03f0 : u16_vector_max(low, pairs & 0x03f0);
        high = i == 0 ? pairs : u16_vector_max(high, pairs);
    }
    byte_vector more = (byte_vector)(low >> 4 | (high >> 2 & 0x3f00));
    byte_vector_store(registers, byte_vector_max(byte_vector_load(registers), more));
}

__attribute__((always_inline)) static inline void
dense_merge(uint8_t *registers, const uint8_t *const *strings, unsigned count)
{
    const uint8_t *own[HLL_MERGE_MAX]; /* stores to the registers cannot alias this copy */
    uint8_t last[BYTE_BLOCK] = {0};
    size_t offset = HLL_HEADER_BYTES;
    memcpy(own, strings, count * sizeof(*own));
#pragma GCC unroll 2
    for (size_t i = 0; i < LAST_VECTOR; i += BYTE_BLOCK, offset += VECTOR_PACKED)
        vector_merge(registers + i, own, count, offset);
    for (unsigned i = 0; i < count; i++) {
        memcpy(last + 4, strings[i] + offset, VECTOR_PACKED);
        vector_merge(registers + LAST_VECTOR, (const uint8_t *[]){last}, 1, 4);
    }
}

void hll_merge_dense(uint8_t registers[HLL_REGISTERS], const uint8_t *const *strings,
                     unsigned count)
{
    /* A constant count removes the inner loop. */
    if (count == 1)
        dense_merge(registers, strings, 1);
    else if (count == 2)
        dense_merge(registers, strings, 2);
    else if (count == 3)
        dense_merge(registers, strings, 3);
    else if (count == HLL_MERGE_MAX)
        dense_merge(registers, strings, HLL_MERGE_MAX);
}

static inline void vector_pack(uint8_t *at, const uint8_t *registers)
{
    const byte_vector used = BYTE_VECTOR_LANE(0, 1, 2, 4, 5, 6, 8, 9, 10, 12, 13, 14, 3, 3, 3, 3);
    byte_vector groups = byte_vector_pack_six_bits(byte_vector_load(registers));
    byte_vector_store_lanes(at, LANE_PACKED, byte_vector_lookup(groups, used));
}

void hll_dense_set_registers(uint8_t *bytes, const uint8_t registers[HLL_REGISTERS])
{
    uint8_t *at = bytes + HLL_HEADER_BYTES, last[BYTE_BLOCK];
#pragma GCC unroll 4
    for (size_t i = 0; i < LAST_VECTOR; i += BYTE_BLOCK, at += VECTOR_PACKED)
        vector_pack(at, registers + i);
    vector_pack(last, registers + LAST_VECTOR);
    memcpy(at, last, VECTOR_PACKED);
    cache_invalidate(bytes);
}

/* ---- sparse ---- */

bool hll_run_next(struct slice hll, size_t *at, struct hll_run *run)
{
    if (*at >= hll.len)
        return false;
    uint8_t byte = hll.data[*at];
    if (byte & 0x80) {
        *run = (struct hll_run){(byte & 3u) + 1u, (uint8_t)((byte >> 2 & 31) + 1), 1};
    } else if (!(byte & 0x40)) {
        *run = (struct hll_run){(byte & 63u) + 1u, 0, 1};
    } else {
        if (hll.len - *at < 2)
            return false;
        *run = (struct hll_run){((byte & 63u) << 8 | hll.data[*at + 1]) + 1u, 0, 2};
    }
    *at += run->bytes;
    return true;
}

/* A byte that cannot begin a two-byte run always ends a run, so the bytes after it form pairs. */
bool hll_is_truncated(struct slice hll)
{
    size_t at = hll.len;
    if (hll_is_dense(hll))
        return false;
    while (at > HLL_HEADER_BYTES && (hll.data[at - 1] & 0xc0) == 0x40)
        at--;
    return (hll.len - at) % 2 == 1;
}

static uint8_t value_run(unsigned value, unsigned len)
{
    return (uint8_t)(0x80u | (value - 1) << 2 | (len - 1));
}

static size_t run_write(uint8_t *to, unsigned value, uint32_t len)
{
    if (len == 0)
        return 0;
    if (value > 0) {
        to[0] = value_run(value, len);
        return 1;
    }
    if (len <= RUN_ZEROS_SHORT) {
        to[0] = (uint8_t)(len - 1);
        return 1;
    }
    to[0] = (uint8_t)(0x40u | (len - 1) >> 8);
    to[1] = (uint8_t)(len - 1);
    return 2;
}

/* The run that holds a register. */
struct sparse_place {
    struct hll_run run;
    size_t at;
    uint32_t first;         /* register of the run */
    size_t before, before2; /* where the runs ahead of it begin, 0: none is known */
    uint32_t before2_register;
};

/* Marks the bytes that look like the first byte of a two-byte run. */
static inline byte_vector long_run_marks(const uint8_t *at)
{
    return (byte_vector)((byte_block)byte_vector_load(at) >= 0x40);
}

/* Adds the lengths of the runs that begin in the vector at `at` to *registers, and returns the
 * number of their bytes. A run begins at `at`, two bytes of runs precede it, and one follows the
 * vector. Returns 0 for adjacent two-byte runs that it cannot tell apart, which PFADD never makes.
 */
static size_t vector_of_runs(const uint8_t *at, uint32_t *registers)
{
    byte_vector bytes = byte_vector_load(at), marks = long_run_marks(at);
    byte_vector marks1 = long_run_marks(at - 1), marks2 = long_run_marks(at - 2);
    if (!byte_vector_is_zero(marks & marks1 & marks2))
        return 0;
    byte_vector first = marks & ~marks1, single = ~(first | (marks1 & ~marks2));
    byte_vector len_bits = (byte_vector)((byte_block)bytes >= 0) | 3;
    byte_vector low = (bytes & len_bits & single) | (byte_vector_load(at + 1) & first);
    *registers += byte_vector_sum(low) + byte_vector_sum((single | first) & 1) +
                  (byte_vector_sum(bytes & first & 63) << 8);
    return BYTE_BLOCK + (first[BYTE_BLOCK - 1] & 1u);
}

/* Moves p->at towards the register. It stays at least one run short, because the run before the
 * register's is needed too. */
static void sparse_skip(struct slice hll, uint32_t index, struct sparse_place *p)
{
    struct hll_run run;
    size_t at = p->at;
    uint32_t first = p->first;
    while (at < HLL_HEADER_BYTES + 2 && hll_run_next(hll, &at, &run))
        first += run.len;
    while (at + BYTE_BLOCK < hll.len) {
        uint32_t end = first;
        size_t bytes = vector_of_runs(hll.data + at, &end);
        if (bytes == 0 || end > index)
            break;
        p->at = at;
        p->first = first;
        at += bytes;
        first = end;
    }
    size_t next = at;
    if (hll_run_next(hll, &next, &run) && first + run.len <= index) {
        p->at = at;
        p->first = first;
    }
}

/* False: the runs do not reach that far. */
static bool sparse_find(struct slice hll, uint32_t index, struct sparse_place *p)
{
    uint32_t before_register = 0;
    sparse_skip(hll, index, p);
    for (size_t next = p->at; hll_run_next(hll, &next, &p->run); p->at = next) {
        if (index < p->first + p->run.len)
            return true;
        p->before2 = p->before;
        p->before2_register = before_register;
        p->before = p->at;
        before_register = p->first;
        p->first += p->run.len;
    }
    return false;
}

static struct slice hll_slice(const struct hll *h)
{
    return slice_from(h->bytes, h->len);
}

/* Joins neighbours of the same value behind a change, as far as Redis looks: five runs. */
static void sparse_join(struct hll *h, size_t at)
{
    for (int runs = 5; runs > 0 && at < h->len; runs--) {
        uint8_t a = h->bytes[at];
        if (!(a & 0x80)) {
            at += a & 0x40 ? 2 : 1;
            continue;
        }
        uint8_t b = at + 1 < h->len ? h->bytes[at + 1] : 0;
        unsigned len = (a & 3u) + (b & 3u) + 2;
        if (b >> 2 != a >> 2 || len > RUN_VALUES_MAX) {
            at++;
            continue;
        }
        h->bytes[at + 1] = value_run((a >> 2 & 31u) + 1, len);
        memmove(h->bytes + at, h->bytes + at + 1, h->len - at - 1);
        h->len--;
    }
}

static void resume_reset(struct hll *h)
{
    h->resume_at = HLL_HEADER_BYTES;
    h->resume_register = 0;
}

bool hll_make_dense(struct hll *h)
{
    uint8_t dense[HLL_DENSE_BYTES];
    struct hll_run run;
    uint32_t index = 0;
    if (hll_is_dense(hll_slice(h)))
        return true;
    memset(dense, 0, sizeof(dense));
    memcpy(dense, h->bytes, HLL_HEADER_BYTES);
    dense[ENCODING_OFFSET] = DENSE;
    for (size_t at = HLL_HEADER_BYTES; hll_run_next(hll_slice(h), &at, &run); index += run.len) {
        if (run.len > HLL_REGISTERS - index)
            return false;
        for (uint32_t i = 0; run.value > 0 && i < run.len; i++)
            dense_set(dense, index + i, run.value);
    }
    if (index != HLL_REGISTERS)
        return false;
    memcpy(h->bytes, dense, sizeof(dense));
    h->len = sizeof(dense);
    return true;
}

bool hll_dense_raise(uint8_t *bytes, struct hll_element element)
{
    if (hll_dense_register(bytes, element.index) >= element.value)
        return false;
    dense_set(bytes, element.index, element.value);
    cache_invalidate(bytes);
    return true;
}

static enum hll_result dense_raise(struct hll *h, struct hll_element element)
{
    return hll_dense_raise(h->bytes, element) ? HLL_CHANGED : HLL_UNCHANGED;
}

static enum hll_result sparse_leave(struct hll *h, struct hll_element element)
{
    return hll_make_dense(h) ? dense_raise(h, element) : HLL_CORRUPT;
}

/* Splits the run around the register. False: no room, it has to become dense. */
static bool sparse_split(struct hll *h, const struct sparse_place *p, struct hll_element element,
                         size_t bytes_max)
{
    uint8_t runs[5];
    uint32_t left = element.index - p->first, right = p->run.len - left - 1;
    size_t len = run_write(runs, p->run.value, left);
    len += run_write(runs + len, element.value, 1);
    len += run_write(runs + len, p->run.value, right);
    size_t tail = p->at + p->run.bytes;
    size_t new_len = h->len - p->run.bytes + len;
    if (new_len > h->len && new_len > bytes_max)
        return false;
    memmove(h->bytes + p->at + len, h->bytes + tail, h->len - tail);
    memcpy(h->bytes + p->at, runs, len);
    h->len = new_len;
    return true;
}

static enum hll_result sparse_raise(struct hll *h, struct hll_element element, size_t bytes_max)
{
    if (element.value > VALUE_SPARSE_MAX)
        return sparse_leave(h, element);
    if (element.index < h->resume_register)
        resume_reset(h);
    struct sparse_place p = {.at = h->resume_at, .first = h->resume_register};
    bool found = sparse_find(hll_slice(h), element.index, &p);
    if (found && p.before == 0 && p.at != HLL_HEADER_BYTES) { /* what is ahead of it matters, too */
        resume_reset(h);
        p = (struct sparse_place){.at = h->resume_at};
        found = sparse_find(hll_slice(h), element.index, &p);
    }
    if (!found)
        return HLL_CORRUPT;
    /* The run two ahead stays where it is, even if runs are joined. */
    if (p.before2) {
        h->resume_at = (uint32_t)p.before2;
        h->resume_register = p.before2_register;
    }
    if (p.run.value >= element.value)
        return HLL_UNCHANGED;
    if (!sparse_split(h, &p, element, bytes_max < sizeof(h->bytes) ? bytes_max : sizeof(h->bytes)))
        return sparse_leave(h, element);
    sparse_join(h, p.before ? p.before : HLL_HEADER_BYTES);
    hll_cache_invalidate(h);
    return HLL_CHANGED;
}

enum hll_result hll_raise(struct hll *h, struct hll_element element, size_t sparse_bytes_max)
{
    CHECK_DEBUG(element.index < HLL_REGISTERS && element.value > 0 && element.value < 64);
    return hll_is_dense(hll_slice(h)) ? dense_raise(h, element)
                                      : sparse_raise(h, element, sparse_bytes_max);
}

enum hll_result hll_look(struct slice hll, struct hll_element element)
{
    if (hll_is_dense(hll))
        return hll_dense_register(hll.data, element.index) < element.value ? HLL_CHANGED
                                                                           : HLL_UNCHANGED;
    struct sparse_place p = {.at = HLL_HEADER_BYTES};
    if (element.value <= VALUE_SPARSE_MAX && !sparse_find(hll, element.index, &p))
        return HLL_CORRUPT;
    return p.run.value < element.value ? HLL_CHANGED : HLL_UNCHANGED;
}

void hll_begin(struct hll *h, size_t len)
{
    CHECK(len >= HLL_HEADER_BYTES && len <= sizeof(h->bytes));
    h->len = len;
    resume_reset(h);
}

void hll_init(struct hll *h)
{
    hll_begin(h, HLL_HEADER_BYTES);
    memset(h->bytes, 0, HLL_HEADER_BYTES);
    memcpy(h->bytes, magic, sizeof(magic));
    h->bytes[ENCODING_OFFSET] = SPARSE;
    h->len += run_write(h->bytes + h->len, 0, HLL_REGISTERS);
}

/* ---- the estimate ---- */

/* How many registers have each value. */
struct histogram {
    uint32_t of[64];
};

#define COUNT_STEP (128 * BYTE_BLOCK) /* registers after which no byte counter has overflowed */

/* Adds the number of registers that equal first + i to counts[i]. */
static void count_four_values(const uint8_t *registers, uint8_t first, uint32_t counts[4])
{
    const byte_vector value = (byte_vector){0} + first;
    for (size_t step = 0; step < HLL_REGISTERS; step += COUNT_STEP) {
        byte_vector a = {0}, b = {0}, c = {0}, d = {0};
#pragma GCC unroll 2
        for (size_t i = 0; i < COUNT_STEP; i += BYTE_BLOCK) {
            byte_vector some = byte_vector_load(registers + step + i);
            a -= (byte_vector)(some == value);
            b -= (byte_vector)(some == value + 1);
            c -= (byte_vector)(some == value + 2);
            d -= (byte_vector)(some == value + 3);
        }
        counts[0] += byte_vector_sum(a);
        counts[1] += byte_vector_sum(b);
        counts[2] += byte_vector_sum(c);
        counts[3] += byte_vector_sum(d);
    }
}

/* With no more registers left, finding each of them costs less than further passes. */
#define RARE_REGISTERS_MAX 128

/* Counts the registers whose value is at least `first`, one by one. */
static void count_rare_values(const uint8_t *registers, uint8_t first, struct histogram *h)
{
    for (size_t i = 0; i < HLL_REGISTERS; i += BYTE_BLOCK) {
        byte_block some = (byte_block)byte_vector_load(registers + i);
        for (uint32_t found = byte_mask(some >= (int8_t)first); found != 0; found &= found - 1)
            h->of[registers[i + (size_t)__builtin_ctz(found)]]++;
    }
}

/* Only about 20 small values occur, so a few vector passes cost less than one scalar pass. */
static struct histogram histogram_make(const uint8_t registers[HLL_REGISTERS])
{
    struct histogram h = {{0}};
    uint32_t left = HLL_REGISTERS;
    unsigned first = 0;
    for (; first < 64 && left > RARE_REGISTERS_MAX; first += 4) {
        uint32_t *counts = h.of + first;
        count_four_values(registers, (uint8_t)first, counts);
        left -= counts[0] + counts[1] + counts[2] + counts[3];
    }
    if (left > 0)
        count_rare_values(registers, (uint8_t)first, &h);
    return h;
}

/* False: corrupt. */
static bool histogram_sparse(struct slice hll, struct histogram *h)
{
    struct hll_run run;
    uint32_t index = 0;
    *h = (struct histogram){{0}};
    for (size_t at = HLL_HEADER_BYTES; hll_run_next(hll, &at, &run); index += run.len) {
        if (run.len > HLL_REGISTERS - index)
            return false;
        h->of[run.value] += run.len;
    }
    return index == HLL_REGISTERS;
}

static double sigma(double x)
{
    if (x == 1.0)
        return INFINITY;
    double y = 1, z = x, before;
    do {
        x *= x;
        before = z;
        z += x * y;
        y += y;
    } while (before != z);
    return z;
}

static double tau(double x)
{
    if (x == 0.0 || x == 1.0)
        return 0.0;
    double y = 1, z = 1 - x, before;
    do {
        x = sqrt(x);
        before = z;
        y *= 0.5;
        z -= (1 - x) * (1 - x) * y;
    } while (before != z);
    return z / 3;
}

static uint64_t estimate(const struct histogram *h)
{
    const double alpha = 0.721347520444481703680, m = HLL_REGISTERS;
    double z = m * tau((m - h->of[HASH_BITS + 1]) / m);
    for (unsigned i = HASH_BITS; i >= 1; i--)
        z = (z + h->of[i]) * 0.5;
    z += m * sigma(h->of[0] / m);
    return (uint64_t)llround(alpha * m * m / z);
}

bool hll_count(struct slice hll, uint64_t *cardinality)
{
    struct histogram h;
    if (hll_is_dense(hll)) {
        _Alignas(64) uint8_t registers[HLL_REGISTERS] = {0};
        hll_merge_dense(registers, &hll.data, 1);
        h = histogram_make(registers);
    } else if (!histogram_sparse(hll, &h)) {
        return false;
    }
    *cardinality = estimate(&h);
    return true;
}

uint64_t hll_count_registers(const uint8_t registers[HLL_REGISTERS])
{
    struct histogram h = histogram_make(registers);
    return estimate(&h);
}

bool hll_merge(uint8_t registers[HLL_REGISTERS], struct slice hll)
{
    if (hll_is_dense(hll)) {
        hll_merge_dense(registers, &hll.data, 1);
        return true;
    }
    struct hll_run run;
    uint32_t index = 0;
    for (size_t at = HLL_HEADER_BYTES; hll_run_next(hll, &at, &run); index += run.len) {
        if (run.len > HLL_REGISTERS - index)
            return false;
        for (uint32_t i = index; run.value > 0 && i < index + run.len; i++)
            registers[i] = run.value > registers[i] ? run.value : registers[i];
    }
    return index == HLL_REGISTERS;
}
