/* Conversions of doubles by libstdc++'s <charconv>, which has the results of strtod() and printf()
 * at a fraction of their cost (ADR 23). Pure.
 *
 * Debian has such conversions only in C++ libraries. A wrapper in C++ would make every build need
 * a C++ compiler, and the node the libstdc++ of that compiler instead of Debian's. The functions
 * are therefore declared by their symbols, which the Itanium C++ ABI fixes. It passes these types
 * as C does, and the functions neither allocate nor throw. */
#pragma once
#include <float.h>
#include <math.h>
#include "check.h"
#include "slice.h"

/* std::chars_format: printf()'s %e, %f and %g. */
enum charconv_format { CHARCONV_SCIENTIFIC = 1, CHARCONV_FIXED = 2, CHARCONV_GENERAL = 3 };

struct charconv_result {
    const char *end;
    int error;
};

struct charconv_result std_to_chars(char *first, char *last, double value,
                                    int format) __asm__("_ZSt8to_charsPcS_dSt12chars_format");
struct charconv_result
std_to_chars_precision(char *first, char *last, double value, int format,
                       int precision) __asm__("_ZSt8to_charsPcS_dSt12chars_formati");
struct charconv_result
std_from_chars(const char *first, const char *last, double *value,
               int format) __asm__("_ZSt10from_charsPKcS0_RdSt12chars_format");

/* As a precision: the fewest digits that parse back to the value. */
#define CHARCONV_SHORTEST (-1)

/* Writes the text, which must fit into size bytes, without a NUL. Returns its length. */
static inline size_t charconv_print(char *buf, size_t size, double value,
                                    enum charconv_format format, int precision)
{
    struct charconv_result result =
        precision == CHARCONV_SHORTEST
            ? std_to_chars(buf, buf + size, value, (int)format)
            : std_to_chars_precision(buf, buf + size, value, (int)format, precision);
    CHECK(result.error == 0);
    return (size_t)(result.end - buf);
}

/* Parses a text that is one ordinary decimal number. Returns false for all others, which the caller
 * passes to strtod(): those with a blank, a leading '+' or "0x", and zero, subnormal and infinite
 * values, whose range errors differ between the two libraries. */
static inline bool charconv_parse(struct slice text, double *out)
{
    enum { TEXT_MAX = 64 }; /* GCC 11's library allocates memory for long texts */
    if (text.len == 0 || text.len > TEXT_MAX)
        return false;
    const char *first = (const char *)text.data, *last = first + text.len;
    double value;
    struct charconv_result result = std_from_chars(first, last, &value, CHARCONV_GENERAL);
    if (result.error != 0 || result.end != last || !isfinite(value) || fabs(value) <= DBL_MIN)
        return false;
    *out = value;
    return true;
}
