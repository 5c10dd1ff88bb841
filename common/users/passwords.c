#include "passwords.h"
/* Use the deprecated SHA256_*() functions: unlike EVP they do not allocate, so they cannot fail. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/sha.h>
#include "check.h"

struct password_hash password_hash_of(struct slice password)
{
    struct password_hash hash;
    SHA256_CTX context;
    static_assert(sizeof(hash.bytes) == SHA256_DIGEST_LENGTH, "a SHA-256 digest");
    SHA256_Init(&context);
    SHA256_Update(&context, password.data, password.len);
    SHA256_Final(hash.bytes, &context);
    return hash;
}

/* Returns -1 if digit is not a lower-case hexadecimal digit. */
static int digit_value(uint8_t digit)
{
    if (digit >= '0' && digit <= '9')
        return digit - '0';
    return digit >= 'a' && digit <= 'f' ? digit - 'a' + 10 : -1;
}

bool password_hash_parse(struct slice digits, struct password_hash *hash)
{
    if (digits.len != PASSWORD_HASH_DIGITS)
        return false;
    for (size_t i = 0; i < PASSWORD_HASH_BYTES; i++) {
        int high = digit_value(digits.data[2 * i]), low = digit_value(digits.data[2 * i + 1]);
        if (high < 0 || low < 0)
            return false;
        hash->bytes[i] = (uint8_t)(high * 16 + low);
    }
    return true;
}

void hex_digits(const uint8_t *bytes, size_t count, char *digits)
{
    static const char values[] = "0123456789abcdef";
    for (size_t i = 0; i < count; i++) {
        digits[2 * i] = values[bytes[i] >> 4];
        digits[2 * i + 1] = values[bytes[i] & 15];
    }
}

void password_hash_print(const struct password_hash *hash, char digits[PASSWORD_HASH_DIGITS])
{
    hex_digits(hash->bytes, sizeof(hash->bytes), digits);
}

bool password_hash_equal(const struct password_hash *a, const struct password_hash *b)
{
    unsigned differences = 0;
    for (size_t i = 0; i < PASSWORD_HASH_BYTES; i++)
        differences |= a->bytes[i] ^ b->bytes[i];
    return differences == 0;
}
