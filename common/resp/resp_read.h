/* Reads RESP2 and RESP3 replies, from a peer or for a script. Pure; it allocates nothing.
 *
 * An aggregate is read as its header, and its elements follow as separate values, so nesting needs
 * no state. A line ends with LF or CRLF. The caller's buffer bounds a line, and the caller must
 * check a string's length before it waits for that string. */
#pragma once
#include "check.h"
#include "hot.h"
#include "slice.h"

struct stream;

enum resp_read {
    READ_MORE,    /* the input has ended before the result */
    READ_PART,    /* a string's header or one of its lines; more lines follow */
    READ_DONE,    /* a value, or the last line of a string */
    READ_INVALID, /* not RESP, or a line that is too long; reading cannot continue */
};

struct resp_value {
    uint8_t type;      /* the first byte */
    bool is_string;    /* it has a body of `number` bytes */
    int64_t number;    /* an integer modulo 2^64, a length or a count; -1 for RESP2's nulls */
    struct slice text; /* the body, or else the line after the type */
};

/* ---- contiguous input, which advances only with READ_DONE; inline for redis.call() ---- */

/* Reads the line of a type that has a number, from the first digit on. */
static hot_inline enum resp_read resp_number_take(struct slice *in, struct resp_value *v,
                                                  bool negative)
{
    size_t first = 1 + (size_t)negative, at = first;
    uint64_t n = 0;
    for (uint64_t digit; (digit = in->data[at] - (uint64_t)'0') < 10; n = n * 10 + digit)
        if (likely_false(++at == in->len))
            return READ_MORE;
    if (likely_false(at - first - 1 >= (v->type == ':' ? 20u : 18u)))
        return READ_INVALID;
    v->text = slice_from(in->data + 1, at - 1);
    if (likely_true(in->data[at] == '\r') && likely_false(++at == in->len))
        return READ_MORE;
    if (likely_false(in->data[at] != '\n' || (negative && v->type != ':' && n != 1)))
        return READ_INVALID;
    v->number = (int64_t)(negative ? -n : n);
    v->is_string = !negative && (v->type == '$' || v->type == '=');
    *in = slice_from(in->data + at + 1, in->len - at - 1);
    return READ_DONE;
}

static hot_inline enum resp_read resp_header_take(struct slice *in, struct resp_value *v)
{
    if (likely_false(in->len < 2))
        return READ_MORE;
    uint8_t type = in->data[0];
    *v = (struct resp_value){.type = type};
    if (type == '$' || type == ':' || type == '*' || type == '=' || type == '%' || type == '~' ||
        type == '>') {
        if (likely_true(in->data[1] != '-'))
            return resp_number_take(in, v, false);
        return in->len > 2 ? resp_number_take(in, v, true) : READ_MORE;
    }
    if (type != '+' && type != '-' && type != '_' && type != '#' && type != ',' && type != '(')
        return READ_INVALID;
    const uint8_t *text = in->data + 1, *lf = memchr(text, '\n', in->len - 1);
    if (!lf)
        return READ_MORE;
    v->text = slice_from(text, (size_t)(lf - text) - (lf[-1] == '\r'));
    *in = slice_from(lf + 1, in->len - (size_t)(lf + 1 - in->data));
    return READ_DONE;
}

/* Reads a header and, for a string, its body. v->text points into the input. */
static hot_inline enum resp_read resp_value_take(struct slice *in, struct resp_value *v)
{
    struct slice rest = *in;
    enum resp_read result = resp_header_take(&rest, v);
    if (result == READ_DONE && v->is_string) {
        size_t len = (size_t)v->number;
        if (likely_false(rest.len < len + 2))
            return READ_MORE;
        if (likely_false(memcmp(rest.data + len, "\r\n", 2) != 0))
            return READ_INVALID;
        v->text = slice_from(rest.data, len);
        rest = slice_from(rest.data + len + 2, rest.len - len - 2);
    }
    *in = rest;
    return result;
}

/* ---- input that is split anywhere ----
 *
 * Pass the same `line` of `size` bytes to each call. After any result but READ_MORE it has the line
 * without its end, NUL-terminated. No byte after that line has been consumed. */

/* Initially zero. */
struct resp_reader {
    struct resp_value value; /* its text is in `line` */
    size_t len;              /* of the line */
    size_t pending;          /* bytes of an incomplete line */
    uint64_t string_left;    /* bytes, with the CRLF */
};

/* Reads any line, for replication: its keep-alives, "$EOF:" and "$ENDOFF:" are not RESP. */
enum resp_read resp_line_take(struct resp_reader *r, char *line, size_t size, struct slice *in);
/* Reads r->value. A string arrives line by line, and its long lines are truncated. */
enum resp_read resp_reader_take(struct resp_reader *r, char *line, size_t size, struct slice *in);
/* The same from *stream, which is NULL once it has ended. */
enum resp_read resp_stream_take(struct resp_reader *r, char *line, size_t size,
                                struct stream *const *stream);
