#include "resp_read.h"
#include "stream.h"

/* Consumes input up to the next LF, but not beyond a string. Returns true if it has found the LF.
 */
static bool line_fill(struct resp_reader *r, char *line, size_t size, struct slice *in)
{
    size_t len = r->string_left > 0 && r->string_left < in->len ? r->string_left : in->len;
    if (len == 0)
        return false;
    const uint8_t *lf = memchr(in->data, '\n', len);
    len = lf ? (size_t)(lf + 1 - in->data) : len;
    size_t kept = len < size - r->pending ? len : size - r->pending;
    memcpy(line + r->pending, in->data, kept);
    r->pending += kept;
    r->string_left -= r->string_left > 0 ? len : 0;
    *in = slice_from(in->data + len, in->len - len);
    return lf != NULL;
}

/* Returns READ_INVALID if the line is truncated. */
static enum resp_read line_finish(struct resp_reader *r, char *line)
{
    size_t last = r->pending - 1;
    bool whole = line[last] == '\n';
    r->len = last - (last > 0 && line[last - 1] == '\r');
    r->pending = 0;
    line[r->len] = '\0';
    return whole ? READ_DONE : READ_INVALID;
}

enum resp_read resp_line_take(struct resp_reader *r, char *line, size_t size, struct slice *in)
{
    return line_fill(r, line, size, in) || r->pending == size ? line_finish(r, line) : READ_MORE;
}

enum resp_read resp_reader_take(struct resp_reader *r, char *line, size_t size, struct slice *in)
{
    bool in_string = r->string_left > 0, valid = line_fill(r, line, size, in);
    if (!valid && (in_string ? r->string_left > 0 : r->pending < size))
        return READ_MORE;
    if (!in_string)
        valid =
            resp_header_take(&(struct slice){(uint8_t *)line, r->pending}, &r->value) == READ_DONE;
    (void)line_finish(r, line);
    if (in_string)
        r->value.text = slice_from(line, r->len);
    else if (valid && r->value.is_string)
        r->string_left = (uint64_t)r->value.number + 2;
    return !valid ? READ_INVALID : r->string_left > 0 ? READ_PART : READ_DONE;
}

enum resp_read resp_stream_take(struct resp_reader *r, char *line, size_t size,
                                struct stream *const *stream)
{
    enum resp_read result = READ_MORE;
    struct slice in;
    while (result == READ_MORE && *stream && (in = (*stream)->ops->peek(*stream)).len > 0) {
        size_t len = in.len;
        result = resp_reader_take(r, line, size, &in);
        (*stream)->ops->consume(*stream, len - in.len);
    }
    return result;
}
