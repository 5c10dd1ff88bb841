/* HyperLogLogs as strings, byte for byte as Redis 7.0 keeps them: 16,384 registers, of which each
 * holds the longest run of zeros that the hashes of its elements began with. Pure; any thread.
 *
 *   "HYLL" | encoding 1 | 0 0 0 | cached cardinality 8, little endian, highest bit: not valid | ...
 *
 * dense: registers of 6 bits, from the low bits of each byte on. sparse: runs,
 *   00nnnnnn           n + 1 registers that are 0
 *   01nnnnnn nnnnnnnn  the same, up to 16,384
 *   1vvvvvnn           n + 1 registers that are v + 1
 * Such strings come from clients, so nothing in them is believed: what does not add up is corrupt,
 * never a reason to read or write outside. The estimate is Ertl's ("New cardinality estimation
 * algorithms for HyperLogLog sketches", 2017). */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "slice.h"

#define HLL_REGISTERS 16384
#define HLL_HEADER_BYTES 16
#define HLL_DENSE_BYTES (HLL_HEADER_BYTES + HLL_REGISTERS * 6 / 8)
/* No more than two bytes for each register: what is longer is corrupt. */
#define HLL_SPARSE_BYTES_MAX (HLL_HEADER_BYTES + HLL_REGISTERS * 2)

/* Whether a string of len bytes that begins with head may be one: all that can be said without
 * looking at its registers. */
bool hll_is_valid(struct slice head, size_t len);
bool hll_is_dense(struct slice head);
/* Whether it is too long for what its encoding can say. */
bool hll_is_too_long(size_t len);
/* Returns true if a valid string ends with the first byte of a two-byte run. The other functions
 * ignore that byte. */
bool hll_is_truncated(struct slice hll);

/* The cardinality that was stored last; false: it is not valid any more. */
bool hll_cache_get(struct slice head, uint64_t *cardinality);
/* The 8 bytes that say so, for HLL_CACHE_OFFSET. */
#define HLL_CACHE_OFFSET 8
void hll_cache_bytes(uint8_t bytes[8], uint64_t cardinality);

/* Register of an element and what it asks for there. */
struct hll_element {
    uint32_t index;
    uint8_t value;
};
struct hll_element hll_element(struct slice bytes);

enum hll_result { HLL_UNCHANGED, HLL_CHANGED, HLL_CORRUPT };
/* Whether hll_raise() would change a valid string: as far as can be seen, without a copy of it. */
enum hll_result hll_look(struct slice hll, struct hll_element element);

/* One being changed, in the caller's room. */
struct hll {
    size_t len;
    uint32_t resume_at, resume_register; /* where to look for the next register, not below */
    uint8_t bytes[HLL_SPARSE_BYTES_MAX];
};
void hll_init(struct hll *h); /* no elements, sparse */
/* A valid string of len bytes, which the caller copies to h->bytes. */
void hll_begin(struct hll *h, size_t len);
/* Raises a register; the cached cardinality is no longer valid then. A sparse one that would grow
 * beyond sparse_bytes_max becomes dense. Registers of one hll are raised in any order; it is
 * quicker in ascending order. */
enum hll_result hll_raise(struct hll *h, struct hll_element element, size_t sparse_bytes_max);
/* The same for the bytes of a valid dense string. Returns true if the register has changed. */
bool hll_dense_raise(uint8_t *bytes, struct hll_element element);
/* False: it is corrupt. */
bool hll_make_dense(struct hll *h);
/* Overwrites all registers of a valid dense string, and invalidates its cached cardinality. */
void hll_dense_set_registers(uint8_t *bytes, const uint8_t registers[HLL_REGISTERS]);
void hll_cache_invalidate(struct hll *h);

/* Estimates. False: corrupt. */
bool hll_count(struct slice hll, uint64_t *cardinality);
/* registers[i] = the larger of it and hll's. False: corrupt, and registers are garbage. */
bool hll_merge(uint8_t registers[HLL_REGISTERS], struct slice hll);
/* The same for 0 to HLL_MERGE_MAX valid dense strings, in one pass over the registers. */
#define HLL_MERGE_MAX 4
void hll_merge_dense(uint8_t registers[HLL_REGISTERS], const uint8_t *const *strings,
                     unsigned count);
uint64_t hll_count_registers(const uint8_t registers[HLL_REGISTERS]);
/* Of a dense one. */
uint8_t hll_dense_register(const uint8_t *bytes, uint32_t index);

/* The runs of a sparse one, for PFDEBUG. *at: HLL_HEADER_BYTES at first. False: the end, or corrupt
 * from here on. */
struct hll_run {
    uint32_t len;
    uint8_t value; /* 0: no element yet */
    uint8_t bytes; /* that say so */
};
bool hll_run_next(struct slice hll, size_t *at, struct hll_run *run);
