#include "numbers.h"
#include <endian.h>
#include <math.h>
#include <stdio.h>
#include "charconv.h"
#include "check.h"

#define EIGHT_DIGITS 100000000u
#define ZERO_CHARACTERS UINT64_C(0x3030303030303030)

/* Returns the 8 digits of a value below EIGHT_DIGITS, one in each byte, with the first in the
 * lowest. Each step halves all groups of digits; it divides by multiplying. */
static inline uint64_t digits_spread(uint32_t value)
{
    uint64_t fours = value / 10000 | (uint64_t)(value % 10000) << 32;
    uint64_t hundreds = fours * 10486 >> 20 & UINT64_C(0x0000007F0000007F);
    uint64_t twos = hundreds | (fours - 100 * hundreds) << 16;
    uint64_t tens = twos * 103 >> 10 & UINT64_C(0x000F000F000F000F);
    return tens | (twos - 10 * tens) << 8;
}

/* Formats a value below EIGHT_DIGITS. The stores overlap, because branches on the exact length
 * would often be mispredicted. */
static inline size_t format_leading_digits(char *buf, uint32_t value)
{
    if (value < 1000) {
        size_t tens_at = value >= 100, units_at = tens_at + (value >= 10);
        buf[0] = (char)('0' + value / 100);
        buf[tens_at] = (char)('0' + value / 10 % 10);
        buf[units_at] = (char)('0' + value % 10);
        return units_at + 1;
    }
    uint64_t digits = digits_spread(value), text = digits | ZERO_CHARACTERS;
    size_t zeros = (size_t)__builtin_ctzll(digits) / 8, len = 8 - zeros;
    uint32_t front = htole32((uint32_t)(text >> 8 * zeros)), back = htole32((uint32_t)(text >> 32));
    memcpy(buf, &front, sizeof(front));
    memcpy(buf + len - sizeof(back), &back, sizeof(back));
    return len;
}

size_t format_u64(char *buf, uint64_t value)
{
    if (value < EIGHT_DIGITS)
        return format_leading_digits(buf, (uint32_t)value);
    uint64_t high = value / EIGHT_DIGITS;
    uint64_t low = htole64(digits_spread((uint32_t)(value % EIGHT_DIGITS)) | ZERO_CHARACTERS);
    size_t len;
    if (high < EIGHT_DIGITS) {
        len = format_leading_digits(buf, (uint32_t)high);
    } else {
        uint64_t middle = htole64(digits_spread((uint32_t)(high % EIGHT_DIGITS)) | ZERO_CHARACTERS);
        len = format_leading_digits(buf, (uint32_t)(high / EIGHT_DIGITS));
        memcpy(buf + len, &middle, sizeof(middle));
        len += sizeof(middle);
    }
    memcpy(buf + len, &low, sizeof(low));
    return len + sizeof(low);
}

size_t format_i64(char *buf, int64_t value)
{
    if (value >= 0)
        return format_u64(buf, (uint64_t)value);
    buf[0] = '-';
    return 1 + format_u64(buf + 1, 0 - (uint64_t)value);
}

static size_t format_infinity(char *buf, bool negative)
{
    const char *text = negative ? "-inf" : "inf";
    size_t len = strlen(text);
    memcpy(buf, text, len);
    return len;
}

/* "%.17g" for a value from 0.001 to 10^15 that is no integer. Its fraction is a multiple of 2^-63,
 * so one multiplication gives the exact decimals. Rounding never carries into another digit
 * position, because 17 digits tell the value from each integer and power of ten. */
static size_t format_17_digits(char *buf, double value)
{
    /* A double holds each of these powers exactly. */
    static const uint64_t powers[] = {1,    1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,  1e8,  1e9,
                                      1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19};
    const uint64_t half = UINT64_C(1) << 63;
    int64_t integer = (int64_t)value;
    uint64_t fraction = 2 * (uint64_t)(int64_t)((value - (double)integer) * 0x1p63);
    size_t point = format_u64(buf, (uint64_t)integer);
    uint64_t scale = powers[17 - point + (value < 1) + (value < 0.1) + (value < 0.01)];
    unsigned __int128 product = (unsigned __int128)fraction * scale;
    bool tie_goes_up = product >> 64 & 1;
    uint64_t decimals = (uint64_t)((product + half - 1 + tie_goes_up) >> 64);
    size_t len = point + format_u64(buf + point, scale + decimals);
    buf[point] = '.'; /* replaces the 1 that has kept the leading zeros */
    while (buf[len - 1] == '0')
        len--;
    return len;
}

size_t format_double(char *buf, double value)
{
    if (isinf(value))
        return format_infinity(buf, value < 0);
    /* Seventeen digits print every integer below 10^17 in full. Only the library keeps the sign of
     * -0. */
    bool is_moderate = fabs(value) < 1e15;
    if (is_moderate && value == (double)(int64_t)value && (value != 0 || !signbit(value)))
        return format_i64(buf, (int64_t)value);
    if (is_moderate && fabs(value) >= 1e-3) {
        size_t sign_len = value < 0;
        buf[0] = '-';
        return sign_len + format_17_digits(buf + sign_len, fabs(value));
    }
    return charconv_print(buf, DOUBLE_TEXT_SIZE, value, CHARCONV_GENERAL, 17);
}

/* "%.17Lf" in exact fixed-point arithmetic, with ties to even. Returns 0 unless the value is below
 * 10^18 and a multiple of 2^-126. */
static size_t format_fixed_point(char *buf, long double value)
{
    const uint64_t scale = 100000000000000000, half = UINT64_C(1) << 63;
    uint64_t parts[3]; /* the integer, and twice 63 bits of the fraction */
    long double rest = fabsl(value);
    if (!(rest < 1e18L))
        return 0;
    for (size_t i = 0; i < count_of(parts); i++) {
        int64_t part = (int64_t)rest;
        parts[i] = (uint64_t)part;
        rest = (rest - (long double)part) * 0x1p63L;
    }
    if (rest != 0)
        return 0;
    unsigned __int128 low = (unsigned __int128)parts[2] * (4 * scale);
    unsigned __int128 high = (unsigned __int128)parts[1] * (2 * scale) + (low >> 64);
    bool tie_goes_up = (uint64_t)low != 0 || (high >> 64 & 1);
    uint64_t decimals = (uint64_t)((high + half - 1 + tie_goes_up) >> 64);
    size_t len = value < 0;
    buf[0] = '-';
    len += format_u64(buf + len, parts[0] + (decimals == scale));
    /* The point replaces a leading digit, which preserves the fraction's leading zeros. */
    size_t fraction_len = format_u64(buf + len, scale + decimals);
    buf[len] = '.';
    return len + fraction_len;
}

static size_t format_17_decimals(char *buf, long double value)
{
    size_t fixed_len = format_fixed_point(buf, value);
    if (fixed_len > 0)
        return fixed_len;
    int len = snprintf(buf, LONG_DOUBLE_TEXT_SIZE, "%.17Lf", value);
    CHECK(len > 0);
    CHECK(len < LONG_DOUBLE_TEXT_SIZE);
    return (size_t)len;
}

size_t format_long_double_human(char *buf, long double value)
{
    if (isinf(value))
        return format_infinity(buf, value < 0);
    size_t len = format_17_decimals(buf, value);
    if (memchr(buf, '.', len)) {
        while (buf[len - 1] == '0')
            len--;
        if (buf[len - 1] == '.')
            len--;
    }
    if (len == 2 && buf[0] == '-' && buf[1] == '0') {
        buf[0] = '0';
        len = 1;
    }
    return len;
}
