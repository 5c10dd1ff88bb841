#include "numbers.h"
#include <math.h>
#include <stdio.h>
#include "charconv.h"
#include "check.h"

static size_t digit_count(uint64_t value)
{
    /* A double holds each of these powers exactly. */
    static const uint64_t least[] = {0,    1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,  1e8,  1e9,
                                     1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19};
    unsigned bits = 64 - (unsigned)__builtin_clzll(value | 1);
    size_t estimate = bits * 1233 / 4096; /* bits * log10(2) */
    return estimate + (value >= least[estimate]);
}

size_t format_u64(char *buf, uint64_t value)
{
    static const char pairs[] = "00010203040506070809101112131415161718192021222324"
                                "25262728293031323334353637383940414243444546474849"
                                "50515253545556575859606162636465666768697071727374"
                                "75767778798081828384858687888990919293949596979899";
    size_t len = digit_count(value);
    for (char *at = buf + len; value >= 100; value /= 100) {
        at -= 2;
        memcpy(at, pairs + value % 100 * 2, 2);
    }
    /* One or two digits are left; a branch on that would often be mispredicted. */
    bool two = value >= 10;
    buf[0] = pairs[value * 2];
    buf[two] = pairs[value * 2 + 1];
    return len;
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

size_t format_double(char *buf, double value)
{
    if (isinf(value))
        return format_infinity(buf, value < 0);
    /* Seventeen digits print every integer below 10^17 in full: the usual scores take the short
     * way. Only the long way keeps the sign of -0. */
    if (value > -1e15 && value < 1e15 && value == (double)(int64_t)value &&
        (value != 0 || !signbit(value)))
        return format_i64(buf, (int64_t)value);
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
