#include "double_shortest.h"
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include "charconv.h"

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
    const char *end =
        text + charconv_print(text, sizeof(text), value, CHARCONV_SCIENTIFIC, CHARCONV_SHORTEST);
    const char *at = text;
    for (; *at != 'e'; at++)
        if (*at != '.')
            d.digits[d.count++] = *at;
    int sign = at[1] == '-' ? -1 : 1;
    for (at += 2; at < end; at++)
        d.exponent = d.exponent * 10 + sign * (*at - '0');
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

/* Writes a fraction with up to 15 digits and FIXED_DECIMALS_MAX decimals, such as a price. Returns
 * NULL for other values. Ryu is slowest for these, because it removes unneeded digits in a loop.
 * The division rounds as parsing does, and no other text of up to 15 digits has the same value. */
static char *put_short_fraction(char *to, double value)
{
    enum { SCALE = 1000000 };
    if (value >= 1e15 / SCALE)
        return NULL;
    int64_t scaled = (int64_t)(value * SCALE + 0.5);
    if ((double)scaled / SCALE != value)
        return NULL;
    char *point = to + format_u64(to, (uint64_t)scaled / SCALE);
    to = point + format_u64(point, SCALE + (uint64_t)scaled % SCALE);
    *point = '.'; /* replaces the 1 that has kept the leading zeros */
    while (to[-1] == '0')
        to--;
    return to;
}

static char *put_positive(char *to, double value)
{
    if (isinf(value))
        return mempcpy(to, "inf", 3);
    if (value <= INTEGER_MAX && value == (double)(int64_t)value)
        return to + format_i64(to, (int64_t)value);
    char *end = put_short_fraction(to, value);
    if (end)
        return end;
    if (value >= 1e-3 && value < 1e4) /* within FIXED_EXPONENT_MAX, whatever the digits are */
        return to +
               charconv_print(to, NUMBER_TEXT_SIZE - 1, value, CHARCONV_FIXED, CHARCONV_SHORTEST);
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
