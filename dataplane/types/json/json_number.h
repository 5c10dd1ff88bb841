/* JSON numbers as RedisJSON has them: an integer from -2^63 to 2^64 - 1, or a finite double. Pure.
 */
#pragma once
#include "numbers.h"

#define JSON_NUMBER_MAX 2000 /* characters of a number in the input */

/* An integer above INT64_MAX is a double here. */
struct json_number {
    bool is_integer;
    int64_t integer;
    double real; /* also set for an integer; infinite if the text is out of range */
};

/* text has JSON's number syntax and at most JSON_NUMBER_MAX characters. */
struct json_number json_number_of(struct slice text);
/* Writes the canonical text of a finite number, and returns its length. */
size_t json_number_format(char to[NUMBER_TEXT_SIZE], struct json_number n);
/* Returns -1, 0 or 1. */
int json_number_compare(struct json_number a, struct json_number b);

/* The element types of RedisJSON's floating-point arrays. */
enum json_precision { JSON_AS_GIVEN, JSON_F16, JSON_BF16, JSON_F32, JSON_F64 };
/* Rounds the value to that type, and returns the shortest decimal that rounds to the same result.
 * A 16-bit result that is whole, or equal to the value, is not shortened.
 * Returns an infinity if the value is out of the type's range. */
double json_number_round(double value, enum json_precision precision);

/* Returns a mask of RedisJSON's element types that hold the number exactly, in its order of
 * preference from bit 0: int8, uint8 and so on to uint64, then the floating-point types. */
#define JSON_TYPE_INT64 0x40u
#define JSON_TYPE_UINT64 0x80u
#define JSON_TYPES_INTEGER 0xffu
unsigned json_number_types(struct slice text);
