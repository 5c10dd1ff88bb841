#include "text_format.h"
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include "bytes_copy.h"
#include "check.h"
#include "numbers.h"

#define DECIMALS_MAX 3 /* a mantissa times 1000 fits into 63 bits */

/* The functions below return false or NULL if vsnprintf() must take over. */
struct output {
    char *at, *end; /* one byte always remains for the NUL */
};

static inline bool has_room(const struct output *o, size_t len)
{
    return len < (size_t)(o->end - o->at);
}

static inline bool put_bytes(struct output *o, const char *bytes, size_t len)
{
    if (!has_room(o, len))
        return false;
    bytes_copy((uint8_t *)o->at, (const uint8_t *)bytes, len);
    o->at += len;
    return true;
}

static inline bool put_unsigned(struct output *o, uint64_t value)
{
    char digits[NUMBER_TEXT_SIZE];
    if (!has_room(o, sizeof(digits))) {
        size_t len = format_u64(digits, value);
        CHECK(len <= sizeof(digits)); /* or gcc warns about the copy, with LTO */
        return put_bytes(o, digits, len);
    }
    if (value < 10)
        *o->at++ = (char)('0' + value);
    else
        o->at += format_u64(o->at, value);
    return true;
}

static inline bool put_signed(struct output *o, int64_t value)
{
    if (value >= 0)
        return put_unsigned(o, (uint64_t)value);
    return put_bytes(o, "-", 1) && put_unsigned(o, 0 - (uint64_t)value);
}

/* Rounds the exact binary value, with ties to even, as printf() does. */
static bool put_fixed(struct output *o, double value, unsigned decimals)
{
    static const uint64_t scales[DECIMALS_MAX + 1] = {1, 10, 100, 1000};
    const uint64_t one = UINT64_C(1) << 52, scale = scales[decimals];
    uint64_t bits, scaled = 0;
    memcpy(&bits, &value, sizeof(bits));
    int shift = 1075 - (int)(bits >> 52);
    if (shift < 1)
        return false; /* negative, at least 2^52, or not a number */
    if (shift < 64) {
        uint64_t exact = (one + bits % one) * scale;
        scaled = (exact + (UINT64_C(1) << (shift - 1)) - 1 + (exact >> shift & 1)) >> shift;
    }
    if (!put_unsigned(o, scaled / scale))
        return false;
    if (decimals == 0)
        return true;
    /* The point replaces a leading 1, which preserves the fraction's leading zeros. */
    char *point = o->at;
    bool fits = put_unsigned(o, scale + scaled % scale);
    *point = '.';
    return fits;
}

/* spec follows "%0", and is accepted only as a digit and "lld". */
static bool put_padded(struct output *o, const char *spec, va_list *args)
{
    char digits[NUMBER_TEXT_SIZE];
    if (spec[0] < '1' || spec[0] > '9' || strncmp(spec + 1, "lld", 3) != 0)
        return false;
    long long value = va_arg(*args, long long);
    size_t len = format_i64(digits, value), width = (size_t)(spec[0] - '0');
    CHECK(len <= sizeof(digits)); /* as in put_unsigned() */
    if (value < 0 || !has_room(o, width))
        return false;
    for (; width > len; width--)
        *o->at++ = '0';
    return put_bytes(o, digits, len);
}

/* spec follows "%.", and is accepted only with a length of 2. */
static bool put_with_precision(struct output *o, const char *spec, va_list *args)
{
    if (spec[0] >= '0' && spec[0] <= '0' + DECIMALS_MAX && spec[1] == 'f')
        return put_fixed(o, va_arg(*args, double), (unsigned)(spec[0] - '0'));
    if (spec[0] != '*' || spec[1] != 's')
        return false;
    int most = va_arg(*args, int);
    const char *text = va_arg(*args, const char *);
    return text && most >= 0 && put_bytes(o, text, strnlen(text, (size_t)most));
}

/* spec follows "%". Returns the rest of the format. */
static const char *put_conversion(struct output *o, const char *spec, va_list *args)
{
    switch (spec[0]) {
    case 's': {
        const char *text = va_arg(*args, const char *);
        return text && put_bytes(o, text, strlen(text)) ? spec + 1 : NULL;
    }
    case '%':
        return put_bytes(o, spec, 1) ? spec + 1 : NULL;
    case '.':
        return put_with_precision(o, spec + 1, args) ? spec + 3 : NULL;
    case '0':
        return put_padded(o, spec + 1, args) ? spec + 5 : NULL;
    case 'c': {
        char c = (char)va_arg(*args, int);
        return put_bytes(o, &c, 1) ? spec + 1 : NULL;
    }
    case 'd':
        return put_signed(o, va_arg(*args, int)) ? spec + 1 : NULL;
    case 'u':
        return put_unsigned(o, va_arg(*args, unsigned)) ? spec + 1 : NULL;
    case 'z':
        return spec[1] == 'u' && put_unsigned(o, va_arg(*args, size_t)) ? spec + 2 : NULL;
    case 'l':
        if (spec[1] == 'l' && spec[2] == 'u')
            return put_unsigned(o, va_arg(*args, unsigned long long)) ? spec + 3 : NULL;
        if (spec[1] == 'l' && spec[2] == 'd')
            return put_signed(o, va_arg(*args, long long)) ? spec + 3 : NULL;
        if (spec[1] == 'd')
            return put_signed(o, va_arg(*args, long)) ? spec + 2 : NULL;
        return spec[1] == 'u' && put_unsigned(o, va_arg(*args, unsigned long)) ? spec + 2 : NULL;
    default:
        return NULL;
    }
}

static bool put_all(struct output *o, const char *format, va_list *args)
{
    do {
        if (*format != '%') {
            const char *next = strchrnul(format, '%');
            if (!put_bytes(o, format, (size_t)(next - format)))
                return false;
            if (*next == '\0')
                return true;
            format = next;
        }
        format = put_conversion(o, format + 1, args);
    } while (format);
    return false;
}

int text_vformat(char *buf, size_t size, const char *format, va_list args)
{
    if (size > 0 && size <= INT_MAX) {
        struct output o = {buf, buf + size};
        va_list copy;
        va_copy(copy, args);
        bool done = put_all(&o, format, &copy);
        va_end(copy);
        if (done) {
            *o.at = '\0';
            return (int)(o.at - buf);
        }
    }
    return vsnprintf(buf, size, format, args);
}

int text_format(char *buf, size_t size, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int len = text_vformat(buf, size, format, args);
    va_end(args);
    return len;
}
