/* Strings as arrays of bits, numbered as Redis numbers them: bit 0 is the highest of byte 0. Pure;
 * any thread. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "slice.h"

/* Bits that are set. */
uint64_t bits_count(struct slice bytes);
/* Those of bits first to last, both inclusive, which must be there. */
uint64_t bits_count_range(struct slice bytes, size_t first, size_t last);
/* Position of the first bit that is value; 8 × len: none. */
size_t bits_find(struct slice bytes, bool value);
/* The same among bits first to last, both inclusive, which must be there; last + 1: none. */
size_t bits_find_range(struct slice bytes, size_t first, size_t last, bool value);
bool bits_none_set(struct slice bytes);

enum bits_op { BITS_AND, BITS_OR, BITS_XOR, BITS_NOT, BITS_AND_NOT };
/* to[i] = to[i] op from[i]; BITS_NOT: ~from[i]. */
void bits_combine(enum bits_op op, uint8_t *to, const uint8_t *from, size_t len);
/* once has all bits that were set so far, and again those that were set more than once: the same with
 * from. */
void bits_count_up(uint8_t *once, uint8_t *again, const uint8_t *from, size_t len);

/* ---- numbers of 1 to 64 bits at any position ---- */
#define BITS_FIELD_BYTES 9 /* that a field of 64 bits may lie in */

/* The field has `width` bits, and starts at bit offset `first` (0 to 7). Both functions access
 * BITS_FIELD_BYTES bytes. */
uint64_t bits_field_get(const uint8_t *bytes, unsigned first, unsigned width);
void bits_field_set(uint8_t *bytes, unsigned first, unsigned width, uint64_t value);

/* What a number of so many bits can hold (unsigned: up to 63), and what to do beyond. */
struct bits_type {
    bool is_signed;
    uint8_t width;
};
enum bits_overflow { BITS_WRAP, BITS_SATURATE, BITS_FAIL };
/* The field's bits as a number. */
int64_t bits_value(struct bits_type type, uint64_t field);
/* value + by within the type; false: it does not fit and overflow is BITS_FAIL. An unsigned type
 * takes value as 64 unsigned bits. */
bool bits_add(struct bits_type type, int64_t value, int64_t by, enum bits_overflow overflow,
              int64_t *sum);
