/* Doubles as Redis 7.2 and later print them: with the fewest digits that parse back to the same
 * value. Pure. Stored formats and DEBUG DIGEST use format_double() of numbers.h. */
#pragma once
#include <stddef.h>
#include "numbers.h"

/* Writes the text without a NUL, and returns its length. Integers up to 2^62 have all their digits.
 * The special values are "inf", "-inf", "-0" and "nan". */
size_t format_double_shortest(char buf[NUMBER_TEXT_SIZE], double value);
/* The same for a finite value in RedisJSON's notation, which always has a fraction or an exponent:
 * "1.0", "1e16", "1e-6". */
size_t format_double_json(char buf[NUMBER_TEXT_SIZE], double value);
