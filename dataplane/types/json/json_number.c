#include "json_number.h"
#include <math.h>
#include <stdlib.h>
#include "charconv.h"
#include "check.h"
#include "double_shortest.h"

struct json_number json_number_of(struct slice text)
{
    int64_t integer;
    if (parse_i64(text, &integer))
        return (struct json_number){true, integer, (double)integer};
    double real;
    if (charconv_parse(text, &real))
        return (struct json_number){.real = real};
    char terminated[JSON_NUMBER_MAX + 1];
    CHECK(text.len <= JSON_NUMBER_MAX);
    *(char *)mempcpy(terminated, text.data, text.len) = '\0';
    return (struct json_number){.real = strtod(terminated, NULL)};
}

size_t json_number_format(char to[NUMBER_TEXT_SIZE], struct json_number n)
{
    return n.is_integer ? format_i64(to, n.integer) : format_double_json(to, n.real);
}

int json_number_compare(struct json_number a, struct json_number b)
{
    if (a.is_integer && b.is_integer)
        return (a.integer > b.integer) - (a.integer < b.integer);
    return (a.real > b.real) - (a.real < b.real);
}

/* Rounds to the nearest value of the type, with ties to even. */
static double narrow(double value, enum json_precision precision)
{
    static const struct {
        int bits, exponent_min; /* as FLT_MANT_DIG and FLT_MIN_EXP */
        double overflow;
    } types[] = {[JSON_F16] = {11, -13, 0x1p16},
                 [JSON_BF16] = {8, -125, 0x1p128},
                 [JSON_F32] = {24, -125, 0x1p128}};
    int exponent;
    frexp(value, &exponent);
    if (exponent < types[precision].exponent_min)
        exponent = types[precision].exponent_min;
    int unit = exponent - types[precision].bits;
    double rounded = ldexp(rint(ldexp(value, -unit)), unit);
    return fabs(rounded) < types[precision].overflow ? rounded : INFINITY;
}

/* Rounds to a multiple of ten to the exponent. */
static double round_decimal(double value, int exponent)
{
    double scale = pow(10, abs(exponent));
    double digits = round(exponent < 0 ? value * scale : value / scale);
    if (abs(exponent) <= 22) /* the scale is exact */
        return exponent < 0 ? digits / scale : digits * scale;
    char text[2 * NUMBER_TEXT_SIZE];
    size_t len = format_i64(text, (int64_t)digits);
    text[len++] = 'e';
    len += format_i64(text + len, exponent);
    return json_number_of(slice_from(text, len)).real;
}

double json_number_round(double value, enum json_precision precision)
{
    if (precision == JSON_AS_GIVEN || precision == JSON_F64 || !isfinite(value))
        return value;
    double exact = narrow(value, precision);
    if (exact == 0 || isinf(exact))
        return exact;
    if (precision != JSON_F32 && (exact == value || exact == trunc(exact)))
        return exact;
    int first = (int)floor(log10(fabs(exact)));
    for (int exponent = first; exponent > first - 10; exponent--) {
        double decimal = round_decimal(exact, exponent);
        if (narrow(decimal, precision) == exact)
            return decimal;
    }
    return exact;
}

unsigned json_number_types(struct slice text)
{
    struct json_number n = json_number_of(text);
    unsigned types = n.is_integer ? JSON_TYPE_INT64 : 0;
    if (parse_u64(text, &(uint64_t){0}))
        types |= JSON_TYPE_UINT64;
    for (unsigned i = 0; i < 3 && n.is_integer; i++) {
        int64_t half = INT64_C(1) << ((8 << i) - 1);
        types |= (unsigned)(n.integer >= -half && n.integer < half) << 2 * i;
        types |= (unsigned)(n.integer >= 0 && n.integer < 2 * half) << (2 * i + 1);
    }
    for (enum json_precision p = JSON_F16; p <= JSON_F64; p++)
        if (p == JSON_F64 || narrow(n.real, p) == n.real)
            types |= JSON_TYPE_UINT64 << p;
    return types;
}
