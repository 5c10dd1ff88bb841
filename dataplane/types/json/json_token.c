#include "json_token.h"
#include <math.h>
#include "bytes_copy.h"
#include "json_text.h"

const char JSON_EOF_IN_VALUE[] = "EOF while parsing a value";
const char JSON_EOF_IN_STRING[] = "EOF while parsing a string";

static struct json_token valid(size_t read, size_t written, bool at_end)
{
    return (struct json_token){NULL, (uint16_t)read, (uint16_t)written, at_end};
}

static struct json_token invalid(const char *error, size_t read)
{
    return (struct json_token){error, (uint16_t)read, 0,
                               error == JSON_EOF_IN_VALUE || error == JSON_EOF_IN_STRING};
}

struct json_token json_token_literal(struct slice in, uint8_t *to)
{
    uint8_t first = in.data[0];
    const char *word = first == 't' ? "true" : first == 'f' ? "false" : "null";
    size_t len = first == 'f' ? 5 : 4;
    for (size_t i = 0; i < len; i++) {
        if (i == in.len)
            return invalid(JSON_EOF_IN_VALUE, i);
        if (in.data[i] != (uint8_t)word[i])
            return invalid(i == 0 ? "expected value" : "expected ident", i + 1);
    }
    memcpy(to, word, 5);
    return valid(len, len, false);
}

/* ---- numbers ---- */

/* Advances over digits. Returns false if there is none. */
static inline bool digits_skip(struct slice in, size_t *at)
{
    size_t start = *at;
    while (*at < in.len && (unsigned)(in.data[*at] - '0') <= 9)
        ++*at;
    return *at > start;
}

static __attribute__((noinline)) struct json_token number_convert(struct slice text, uint8_t *to,
                                                                  enum json_precision precision)
{
    static const char *const range_errors[] = {"number out of range", "value out of range for F16",
                                               "value out of range for BF16",
                                               "value out of range for F32", "number out of range"};
    uint64_t natural;
    if (precision == JSON_AS_GIVEN && parse_u64(text, &natural))
        return valid(text.len, format_u64((char *)to, natural), false);
    struct json_number n = json_number_of(text);
    if (precision != JSON_AS_GIVEN)
        n = (struct json_number){.real = json_number_round(n.real, precision)};
    if (isinf(n.real))
        return invalid(range_errors[precision], text.len);
    return valid(text.len, json_number_format((char *)to, n), false);
}

/* A decimal of up to 15 digits is the shortest form of its double, apart from trailing zeros. */
static inline bool fraction_is_canonical(const uint8_t *digits, size_t point, size_t len)
{
    return len <= 16 && (digits[len - 1] != '0' || len == point + 2) &&
           (len < 7 || memcmp(digits, "0.00000", 7) != 0);
}

struct json_token json_token_number(struct slice in, uint8_t *to, enum json_precision precision)
{
    size_t sign = in.data[0] == '-', at = sign;
    bool complete = digits_skip(in, &at);
    if (at > sign + 1 && in.data[sign] == '0')
        return invalid("invalid number", sign + 2);
    bool canonical = complete && at <= 18 && !(sign && in.data[1] == '0');
    if (complete && at < in.len && in.data[at] == '.') {
        size_t point = at++;
        complete = digits_skip(in, &at);
        canonical = fraction_is_canonical(in.data + sign, point - sign, at - sign);
    }
    if (complete && at < in.len && (in.data[at] | 0x20) == 'e') {
        at++;
        at += at < in.len && (in.data[at] == '+' || in.data[at] == '-');
        complete = digits_skip(in, &at);
        canonical = false;
    }
    if (at > JSON_NUMBER_MAX)
        return invalid("number has more than 2000 characters", JSON_NUMBER_MAX);
    if (!complete)
        return at == in.len ? invalid(JSON_EOF_IN_VALUE, at) : invalid("invalid number", at + 1);
    if (canonical && precision == JSON_AS_GIVEN) {
        bytes_copy(to, in.data, at);
        return valid(at, at, at == in.len);
    }
    struct json_token token = number_convert(slice_from(in.data, at), to, precision);
    token.at_end = at == in.len;
    return token;
}

/* ---- characters ---- */

/* Returns the value of four hexadecimal digits, or -1. */
static int hex4(const uint8_t *at)
{
    int value = 0;
    for (int i = 0; i < 4; i++) {
        unsigned digit = (unsigned)(at[i] - '0'), letter = (unsigned)((at[i] | 0x20) - 'a');
        if (digit > 9 && letter > 5)
            return -1;
        value = value * 16 + (int)(digit <= 9 ? digit : letter + 10);
    }
    return value;
}

static size_t code_point_write(uint8_t *to, int code)
{
    if (code < 0x80)
        return json_escape(to, slice_from(&(uint8_t){(uint8_t)code}, 1));
    size_t len = code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;
    for (size_t i = len - 1; i > 0; i--, code >>= 6)
        to[i] = (uint8_t)(0x80 | (code & 0x3f));
    to[0] = (uint8_t)(0xf00 >> len | code);
    return len;
}

static struct json_token unicode_escape(struct slice in, uint8_t *to)
{
    static const char lone[] = "lone leading surrogate in hex escape";
    if (in.len < 6)
        return invalid(JSON_EOF_IN_STRING, in.len);
    int high = hex4(in.data + 2);
    if (high < 0 || (high & 0xfc00) == 0xdc00)
        return invalid(high < 0 ? "invalid escape" : lone, 6);
    if ((high & 0xfc00) != 0xd800)
        return valid(6, code_point_write(to, high), false);
    for (size_t i = 6; i < 8 && i < in.len; i++)
        if (in.data[i] != in.data[i - 6])
            return invalid("unexpected end of hex escape", i + 1);
    if (in.len < 12)
        return invalid(JSON_EOF_IN_STRING, in.len);
    int low = hex4(in.data + 8);
    if (low < 0 || (low & 0xfc00) != 0xdc00)
        return invalid(low < 0 ? "invalid escape" : lone, 12);
    return valid(12, code_point_write(to, 0x10000 + ((high & 0x3ff) << 10 | (low & 0x3ff))), false);
}

static struct json_token non_ascii(struct slice in, uint8_t *to)
{
    size_t len = 0, next = 1;
    for (; next > 0 && len < in.len && len + 4 <= NUMBER_TEXT_SIZE; len += next)
        next = json_utf8_len(json_text_from(in, len));
    if (len == 0)
        return (struct json_token){"invalid UTF-8", 1, 0, in.len < 4};
    bytes_copy(to, in.data, len);
    return valid(len, len, false);
}

struct json_token json_token_special(struct slice in, uint8_t *to)
{
    if (in.data[0] >= 0x80)
        return non_ascii(in, to);
    if (in.data[0] != '\\')
        return invalid("control character (\\u0000-\\u001F) found while parsing a string", 1);
    if (in.len < 2)
        return invalid(JSON_EOF_IN_STRING, 1);
    if (in.data[1] == 'u')
        return unicode_escape(in, to);
    uint8_t byte = json_escape_letter(in.data[1]);
    return byte ? valid(2, code_point_write(to, byte), false) : invalid("invalid escape", 2);
}
