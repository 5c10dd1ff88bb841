#include "json_cbor.h"
#include <math.h>
#include "json_number.h"
#include "json_text.h"
#include "rdb_read.h"

#define STRING_STEP 16
enum major { UNSIGNED, NEGATIVE, BYTES, TEXT, ARRAY, MAP, TAG, SIMPLE };

static const struct json_cbor_element {
    uint32_t tag;
    uint8_t bytes;
    bool is_signed;
    enum json_precision precision; /* JSON_AS_GIVEN for an integer */
} elements[] = {
    {64, 1, false, 0},       {69, 2, false, 0},       {70, 4, false, 0},
    {71, 8, false, 0},       {72, 1, true, 0},        {77, 2, true, 0},
    {78, 4, true, 0},        {79, 8, true, 0},        {84, 2, true, JSON_F16},
    {85, 4, true, JSON_F32}, {86, 8, true, JSON_F64}, {65536, 2, true, JSON_BF16},
};

static double real_of(uint64_t bits, enum json_precision precision)
{
    union {
        uint64_t bits;
        double wide;
        float narrow;
    } as = {precision == JSON_BF16 ? bits << 16 : bits};
    if (precision != JSON_F16)
        return precision == JSON_F64 ? as.wide : as.narrow;
    int exponent = bits >> 10 & 31, fraction = bits & 1023;
    double value = exponent == 0 ? ldexp(fraction, -24) : ldexp(fraction + 1024, exponent - 25);
    return exponent == 31 ? INFINITY : bits >> 15 ? -value : value;
}

static uint8_t *real_write(uint8_t *to, double real)
{
    if (!isfinite(real))
        return mempcpy(to, "null", 4);
    return to + json_number_format((char *)to, (struct json_number){.real = real});
}

/* Writes what follows a complete item: closing brackets and a separator. */
static uint8_t *item_end(struct json_cbor *c, uint8_t *to)
{
    for (; c->depth > 0; c->depth--) {
        bool is_map = c->open[c->depth - 1].is_map;
        uint64_t left = --c->open[c->depth - 1].items_left;
        if (left > 0) {
            *to++ = is_map && left % 2 ? ':' : ',';
            return to;
        }
        *to++ = is_map ? '}' : ']';
    }
    c->complete = true;
    return to;
}

/* Closes a string or typed array if all its bytes are read. */
static uint8_t *bytes_end(struct json_cbor *c, uint8_t *to)
{
    if (c->bytes_left > 0)
        return to;
    *to++ = c->element ? ']' : '"';
    c->element = NULL;
    return item_end(c, to);
}

static uint8_t *element_write(struct json_cbor *c, uint8_t *to)
{
    const struct json_cbor_element *e = c->element;
    uint64_t bits = rdb_load_le(c->atom, e->bytes);
    unsigned unused = 64 - 8u * e->bytes;
    if (e->precision != JSON_AS_GIVEN)
        to = real_write(to, real_of(bits, e->precision));
    else if (e->is_signed)
        to += format_i64((char *)to, (int64_t)(bits << unused) >> unused);
    else
        to += format_u64((char *)to, bits);
    c->bytes_left -= e->bytes;
    if (c->bytes_left > 0)
        *to++ = ',';
    return bytes_end(c, to);
}

/* These return NULL for invalid input. */
static uint8_t *simple_write(struct json_cbor *c, uint8_t *to, unsigned info, uint64_t bits)
{
    static const char *const words[] = {"false", "true", "null"};
    static const enum json_precision widths[] = {JSON_F16, JSON_F32, JSON_F64};
    if (info >= 20 && info <= 22)
        return item_end(c, mempcpy(to, words[info - 20], strlen(words[info - 20])));
    return info >= 25 ? item_end(c, real_write(to, real_of(bits, widths[info - 25]))) : NULL;
}

static uint8_t *container_write(struct json_cbor *c, uint8_t *to, bool is_map, uint64_t count)
{
    if (count == 0)
        return item_end(c, mempcpy(to, is_map ? "{}" : "[]", 2));
    if (c->depth == JSON_DEPTH_MAX || count > INT64_MAX)
        return NULL;
    c->open[c->depth].is_map = is_map;
    c->open[c->depth++].items_left = count << is_map;
    *to++ = is_map ? '{' : '[';
    return to;
}

static uint8_t *head_write(struct json_cbor *c, uint8_t *to)
{
    enum major major = c->atom[0] >> 5;
    unsigned info = c->atom[0] & 31;
    uint64_t value = info < 24 ? info : 0;
    for (size_t i = 1; i < c->atom_len; i++)
        value = value << 8 | c->atom[i];
    if (info > 27 || (major == BYTES) != (c->element != NULL) ||
        (c->element && value % c->element->bytes != 0))
        return NULL;
    switch (major) {
    case UNSIGNED:
        return item_end(c, to + format_u64((char *)to, value));
    case NEGATIVE:
        return value > INT64_MAX ? NULL : item_end(c, to + format_i64((char *)to, ~(int64_t)value));
    case BYTES:
    case TEXT:
        *to++ = major == TEXT ? '"' : '[';
        c->bytes_left = value;
        return bytes_end(c, to);
    case TAG:
        for (size_t i = 0; i < count_of(elements); i++)
            if (elements[i].tag == value)
                c->element = &elements[i];
        return c->element ? to : NULL;
    case SIMPLE:
        return simple_write(c, to, info, value);
    default:
        return container_write(c, to, major == MAP, value);
    }
}

uint8_t *json_cbor_step(struct json_cbor *c, struct slice *in, uint8_t *to)
{
    if (c->bytes_left > 0 && !c->element) {
        size_t len = in->len < STRING_STEP ? in->len : STRING_STEP;
        len = len < c->bytes_left ? len : c->bytes_left;
        to += json_escape(to, slice_from(in->data, len));
        *in = json_text_from(*in, len);
        c->bytes_left -= len;
        return bytes_end(c, to);
    }
    c->invalid |= c->complete;
    c->atom[c->atom_len++] = in->data[0];
    *in = json_text_from(*in, 1);
    unsigned info = c->atom[0] & 31,
             head_len = info >= 24 && info <= 27 ? 1 + (1u << (info - 24)) : 1;
    if (c->atom_len < (c->bytes_left > 0 ? c->element->bytes : head_len))
        return to;
    uint8_t *end = c->bytes_left > 0 ? element_write(c, to) : head_write(c, to);
    c->atom_len = 0;
    c->invalid |= !end;
    return end ? end : to;
}
