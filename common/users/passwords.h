/* Password hashes. Only the SHA-256 is stored; in ACL rules it is written as 64 lower-case
 * hexadecimal digits, as in Redis. Pure. */
#pragma once
#include <stdint.h>
#include "slice.h"

#define PASSWORD_BYTES_MAX 65536 /* longer passwords are rejected */
#define PASSWORD_HASH_BYTES 32
#define PASSWORD_HASH_DIGITS (2 * PASSWORD_HASH_BYTES)

struct password_hash {
    uint8_t bytes[PASSWORD_HASH_BYTES];
};

struct password_hash password_hash_of(struct slice password);
/* Returns false unless digits is exactly 64 lower-case hexadecimal digits. */
bool password_hash_parse(struct slice digits, struct password_hash *hash);
void password_hash_print(const struct password_hash *hash, char digits[PASSWORD_HASH_DIGITS]);
/* Compares in constant time. */
bool password_hash_equal(const struct password_hash *a, const struct password_hash *b);
/* Writes 2 * count lower-case hexadecimal digits, without a terminating NUL. */
void hex_digits(const uint8_t *bytes, size_t count, char *digits);
