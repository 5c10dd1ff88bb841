#include "numbers.h"
#include <endian.h>
#include <errno.h>
#include <math.h>
#include <stdckdint.h>
#include <stdlib.h>
#include "charconv.h"
#include "check.h"
#include "hot.h"
#include "reserve.h"

#define DIGITS_MAX 20 /* of 2^64 - 1; fewer always fit */

#define EACH_BYTE UINT64_C(0x0101010101010101)

/* Converts 8 digits together, by joining neighbours three times. Returns false for other bytes. */
static inline bool eight_digits_parse(const uint8_t *at, uint64_t *value)
{
    uint64_t digits = le64toh(bytes_load64(at)) ^ '0' * EACH_BYTE;
    if ((digits | (digits + (0x80 - 10) * EACH_BYTE)) & 0x80 * EACH_BYTE)
        return false;
    uint64_t twos = (digits * 10 + (digits >> 8)) & UINT64_C(0x00FF00FF00FF00FF);
    uint64_t fours = (twos * 100 + (twos >> 16)) & UINT64_C(0x0000FFFF0000FFFF);
    *value = (uint32_t)(fours * 10000 + (fours >> 32));
    return true;
}

bool parse_u64(struct slice s, uint64_t *out)
{
    if (s.len == 0 || s.len > DIGITS_MAX || (s.data[0] == '0' && s.len > 1))
        return false;
    const uint8_t *at = s.data, *end = at + s.len, *safe = s.len == DIGITS_MAX ? end - 1 : end;
    uint64_t value = 0, digit;
    for (uint64_t eight; safe - at > 8; at += 8) {
        if (!eight_digits_parse(at, &eight))
            return false;
        value = value * 100000000 + eight;
    }
    do {
        digit = (uint64_t)*at - '0';
        if (digit > 9)
            return false;
        value = value * 10 + digit;
    } while (++at < safe);
    if (at < end) {
        digit = (uint64_t)*at - '0';
        if (digit > 9 || ckd_mul(&value, value, (uint64_t)10) || ckd_add(&value, value, digit))
            return false;
    }
    *out = value;
    return true;
}

bool parse_i64(struct slice s, int64_t *out)
{
    if (s.len == 0)
        return false;
    bool negative = s.data[0] == '-';
    uint64_t value;
    if (!parse_u64(slice_from(s.data + negative, s.len - negative), &value))
        return false;
    if (!negative) {
        if (value > INT64_MAX)
            return false;
        *out = (int64_t)value;
        return true;
    }
    if (value == 0 || value > (uint64_t)INT64_MAX + 1)
        return false;
    *out = (int64_t)(0 - value);
    return true;
}

static bool is_blank(uint8_t c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}

/* Redis keeps 5 KB for the text of a long double and refuses longer ones. */
#define FLOAT_TEXT_SIZE 5120

/* Parses up to 19 digits with an optional point. A long double holds both the digits and the power
 * of ten exactly, so one division rounds as strtold() does (Clinger, 1990). */
static bool parse_short_decimal(struct slice s, long double *out)
{
    static_assert(LDBL_MANT_DIG >= 64, "a long double holds any uint64_t");
    bool negative = s.len > 0 && s.data[0] == '-', point = false;
    uint64_t digits = 0, scale = 1, count = 0;
    for (size_t i = negative; i < s.len; i++) {
        uint64_t digit = (uint64_t)s.data[i] - '0';
        if (s.data[i] == '.' && !point) {
            point = true;
            continue;
        }
        if (digit > 9 || ++count == DIGITS_MAX)
            return false;
        digits = digits * 10 + digit;
        scale *= point ? 10 : 1;
    }
    if (count == 0)
        return false;
    long double value = (long double)digits / (long double)scale;
    *out = negative ? -value : value;
    return true;
}

bool parse_long_double(struct slice s, long double *out)
{
    char text[FLOAT_TEXT_SIZE];
    if (parse_short_decimal(s, out))
        return true;
    if (s.len == 0 || s.len >= sizeof(text) || is_blank(s.data[0]))
        return false;
    memcpy(text, s.data, s.len);
    text[s.len] = '\0';
    char *end;
    errno = 0;
    long double value = strtold(text, &end);
    if ((size_t)(end - text) != s.len || isnan(value))
        return false;
    if (errno == ERANGE && (isinf(value) || value == 0))
        return false;
    *out = value;
    return true;
}

/* strtod needs the NUL that a slice has not; numbers longer than this are rare but legal. */
#define DOUBLE_STACK_SIZE 256

/* Integers up to here are doubles as they are. */
#define DOUBLE_INTEGER_MAX (UINT64_C(1) << 53)

/* Appends the digits from at on to *value, modulo 2^64. Returns their end. */
static inline const uint8_t *digits_append(const uint8_t *at, const uint8_t *end, uint64_t *value)
{
    for (uint64_t eight; end - at >= 8 && eight_digits_parse(at, &eight); at += 8)
        *value = *value * 100000000 + eight;
    for (; at < end && *at >= '0' && *at <= '9'; at++)
        *value = *value * 10 + (uint64_t)(*at - '0');
    return at;
}

struct power_of_ten {
    double value;
    uint64_t inverse; /* 62 bits, rounded down */
    double unit;      /* 1 / value is about inverse * unit / 2^64 */
};
#define LEADING_ZEROS(p) __builtin_clzll((uint64_t)(p))
#define POWER(p)                                                                             \
    {                                                                                        \
        (p), (uint64_t)(((unsigned __int128)1 << (125 - LEADING_ZEROS(p))) / (uint64_t)(p)), \
            0x1p-61 * (double)(UINT64_C(1) << LEADING_ZEROS(p))                              \
    }
static const struct power_of_ten powers_of_ten[DIGITS_MAX] = {
    POWER(1e0),  POWER(1e1),  POWER(1e2),  POWER(1e3),  POWER(1e4),  POWER(1e5),  POWER(1e6),
    POWER(1e7),  POWER(1e8),  POWER(1e9),  POWER(1e10), POWER(1e11), POWER(1e12), POWER(1e13),
    POWER(1e14), POWER(1e15), POWER(1e16), POWER(1e17), POWER(1e18), POWER(1e19)};

/* Parses up to 19 digits with an optional point, as most scores are written. Returns false for
 * other texts, and for the few that are too close to the midpoint of two doubles. */
static inline bool parse_plain_decimal(const uint8_t *at, const uint8_t *end, double *out)
{
    if (at == end || end - at > DIGITS_MAX + 1)
        return false;
    uint64_t digits = 0;
    const uint8_t *first = at + (*at == '0'), *point = digits_append(first, end, &digits);
    size_t decimals = 0;
    if (point < end) {
        if (*point != '.' || point == at || digits_append(point + 1, end, &digits) != end)
            return false;
        decimals = (size_t)(end - point - 1);
    }
    if ((size_t)(point - first) + decimals >= DIGITS_MAX)
        return false;
    const struct power_of_ten *power = &powers_of_ten[decimals];
    if (digits <= DOUBLE_INTEGER_MAX) { /* both operands are exact */
        *out = (double)(int64_t)digits / power->value;
        return true;
    }
    /* The exact product lies between low and low + 2. It must round as both do (Lemire, 2021). */
    int zeros = __builtin_clzll(digits);
    int64_t low = (int64_t)((unsigned __int128)(digits << zeros) * power->inverse >> 64);
    if ((double)low != (double)(low + 2))
        return false;
    *out = (double)low * power->unit / (1 << zeros);
    return true;
}

static inline bool is_hex_digit(uint8_t c)
{
    return ((uint8_t)(c - '0') <= 9) | ((uint8_t)((c | 0x20) - 'a') <= 'f' - 'a');
}

static inline bool are_eight_hex_digits(uint64_t bytes)
{
    uint64_t lower = bytes | 0x20 * EACH_BYTE;
    uint64_t digits = (bytes + (0x80 - '0') * EACH_BYTE) & ~(bytes + (0x7F - '9') * EACH_BYTE);
    uint64_t letters = (lower + (0x80 - 'a') * EACH_BYTE) & ~(lower + (0x7F - 'f') * EACH_BYTE);
    return ((digits | letters) & ~bytes & 0x80 * EACH_BYTE) == 0x80 * EACH_BYTE;
}

/* Appends hexadecimal digits to *bits, and adds the number of bits that do not fit to *dropped. The
 * lowest bit records whether one of those was set, which decides a tie. Returns the digits' end. */
static const uint8_t *hex_digits_append(const uint8_t *at, const uint8_t *end, int64_t *bits,
                                        int64_t *dropped)
{
    int64_t value = *bits;
    for (; at < end && value < INT64_C(1) << 58 && is_hex_digit(*at); at++)
        value = value * 16 + (*at & 0xF) + (*at > '9' ? 9 : 0);
    const uint8_t *rest = at;
    uint64_t differences = 0;
    for (; end - at >= 8 && are_eight_hex_digits(bytes_load64(at)); at += 8)
        differences |= bytes_load64(at) ^ '0' * EACH_BYTE;
    for (; at < end && is_hex_digit(*at); at++)
        differences |= *at ^ '0';
    *bits = value | (differences != 0);
    *dropped += 4 * (at - rest);
    return at;
}

/* Parses the output of "%a" without its sign. Returns false for other texts, and unless the value
 * is a normal double. */
static bool parse_hexadecimal(const uint8_t *at, const uint8_t *end, double *out)
{
    if (end - at < 3 || memcmp(at, "0x", 2) != 0 || !is_hex_digit(at[2]))
        return false;
    int64_t bits = 0, shift = 0, exponent;
    at = hex_digits_append(at + 2, end, &bits, &shift);
    if (at < end && *at == '.') {
        const uint8_t *fraction = at + 1;
        at = hex_digits_append(fraction, end, &bits, &shift);
        shift -= 4 * (at - fraction);
    }
    if (end - at < 2 || *at++ != 'p')
        return false;
    at += end - at > 1 && at[0] == '+' && at[1] != '-';
    if (!parse_i64(slice_from(at, (size_t)(end - at)), &exponent) ||
        ckd_add(&exponent, exponent, shift) || exponent != (int)exponent)
        return false;
    double value = ldexp((double)bits, (int)exponent);
    if (value <= DBL_MIN || isinf(value))
        return false;
    *out = value;
    return true;
}

static hot_noinline bool parse_any_double(struct slice s, double *out)
{
    if (charconv_parse(s, out))
        return true;
    if (is_blank(s.data[0]))
        return false;
    char stack[DOUBLE_STACK_SIZE];
    char *text = stack;
    if (s.len >= sizeof(stack)) {
        text = reserve_malloc(s.len + 1);
        if (!text)
            return false;
    }
    memcpy(text, s.data, s.len);
    text[s.len] = '\0';
    char *end;
    errno = 0;
    double value = strtod(text, &end);
    bool whole = (size_t)(end - text) == s.len;
    bool lost = errno == ERANGE && (isinf(value) || value == 0);
    if (text != stack)
        free(text);
    if (!whole || lost || isnan(value))
        return false;
    *out = value;
    return true;
}

bool parse_double(struct slice s, double *out)
{
    if (s.len == 0)
        return false;
    bool negative = s.data[0] == '-';
    const uint8_t *at = s.data + negative, *end = s.data + s.len;
    if (!parse_plain_decimal(at, end, out) && !parse_hexadecimal(at, end, out))
        return parse_any_double(s, out);
    if (negative)
        *out = -*out;
    return true;
}

bool parse_memory(struct slice s, uint64_t *out_bytes)
{
    static const struct {
        const char *unit;
        uint64_t bytes;
    } units[] = {
        {"", 1},        {"b", 1},         {"k", 1000},       {"kb", 1024},
        {"m", 1000000}, {"mb", 1u << 20}, {"g", 1000000000}, {"gb", 1u << 30},
    };
    size_t digits = 0;
    uint64_t value = 0;
    while (digits < s.len && s.data[digits] >= '0' && s.data[digits] <= '9') {
        if (ckd_mul(&value, value, (uint64_t)10))
            return false;
        if (ckd_add(&value, value, (uint64_t)(s.data[digits] - '0')))
            return false;
        digits++;
    }
    if (digits == 0)
        return false;
    struct slice unit = slice_from(s.data + digits, s.len - digits);
    for (size_t i = 0; i < count_of(units); i++) {
        if (slice_equal_word(unit, units[i].unit))
            return !ckd_mul(out_bytes, value, units[i].bytes);
    }
    return false;
}
