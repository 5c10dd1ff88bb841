#include "double_shortest.h"
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"

/* std::to_chars(char *, char *, double, std::chars_format) of libstdc++ 11 and later, which
 * implements Ryu. It neither allocates nor throws. The Itanium C++ ABI fixes its symbol and passes
 * these types as C does, so calling it needs no C++ compiler (ADR 0023). */
struct to_chars_result {
    char *end;
    int error;
};
enum { CHARS_FORMAT_SCIENTIFIC = 1 };
struct to_chars_result std_to_chars(char *first, char *last, double value,
                                    int format) __asm__("_ZSt8to_charsPcS_dSt12chars_format");

/* Redis prints integers up to this magnitude exactly. */
#define INTEGER_MAX 0x1p62
/* Redis uses an exponent for an integer that ends in more zeros than this. */
#define FIXED_ZEROS_MAX 7
/* It also uses one for a number with more decimals than this, unless the exponent is small. */
#define FIXED_DECIMALS_MAX 6
#define FIXED_EXPONENT_MAX 3

/* A positive number: digits[0].digits[1]... times ten to the exponent. */
struct decimal {
    char digits[NUMBER_TEXT_SIZE];
    int count, exponent;
};

static struct decimal decimal_of(double value)
{
    struct decimal d = {0};
    char text[NUMBER_TEXT_SIZE];
    struct to_chars_result result =
        std_to_chars(text, text + sizeof(text) - 1, value, CHARS_FORMAT_SCIENTIFIC);
    CHECK(result.error == 0);
    *result.end = '\0';
    const char *at = text;
    for (; *at != 'e'; at++)
        if (*at != '.')
            d.digits[d.count++] = *at;
    d.exponent = (int)strtol(at + 1, NULL, 10);
    return d;
}

/* Writes the digits from index first to last, with zeros outside those that d has. */
static char *put_digits(char *to, const struct decimal *d, int first, int last)
{
    for (int i = first; i <= last; i++)
        *to++ = i >= 0 && i < d->count ? d->digits[i] : '0';
    return to;
}

/* Writes the digits, with the decimal point after the one at index units. */
static char *put_number(char *to, const struct decimal *d, int units)
{
    to = put_digits(to, d, units < 0 ? units : 0, units);
    if (units + 1 < d->count)
        *to++ = '.';
    return put_digits(to, d, units + 1, d->count - 1);
}

static bool needs_exponent(const struct decimal *d)
{
    int decimals = d->count - 1 - d->exponent;
    if (decimals <= 0)
        return -decimals > FIXED_ZEROS_MAX;
    return decimals > FIXED_DECIMALS_MAX && abs(d->exponent) > FIXED_EXPONENT_MAX;
}

static char *put_positive(char *to, double value)
{
    if (isinf(value))
        return mempcpy(to, "inf", 3);
    if (value <= INTEGER_MAX && value == (double)(int64_t)value)
        return to + format_i64(to, (int64_t)value);
    struct decimal d = decimal_of(value);
    if (!needs_exponent(&d))
        return put_number(to, &d, d.exponent);
    to = put_number(to, &d, 0);
    *to++ = 'e';
    if (d.exponent >= 0)
        *to++ = '+';
    return to + format_i64(to, d.exponent);
}

size_t format_double_shortest(char buf[NUMBER_TEXT_SIZE], double value)
{
    char *to = buf;
    if (isnan(value))
        return (size_t)((char *)mempcpy(to, "nan", 3) - buf);
    if (signbit(value))
        *to++ = '-';
    return (size_t)(put_positive(to, fabs(value)) - buf);
}

size_t format_double_json(char buf[NUMBER_TEXT_SIZE], double value)
{
    char *to = buf;
    if (signbit(value))
        *to++ = '-';
    struct decimal d = decimal_of(fabs(value));
    bool is_fixed = d.exponent >= -5 && d.exponent <= 15;
    to = put_number(to, &d, is_fixed ? d.exponent : 0);
    if (!is_fixed) {
        char exponent[NUMBER_TEXT_SIZE];
        *to++ = 'e';
        to = mempcpy(to, exponent, format_i64(exponent, d.exponent));
    } else if (d.count <= d.exponent + 1) {
        to = mempcpy(to, ".0", 2);
    }
    return (size_t)(to - buf);
}
