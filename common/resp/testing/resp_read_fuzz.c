/* Replies. The first byte selects the sizes of the segments and of the line buffer. The results
 * must not depend on the segments, and must agree with those for contiguous input and with libc. */
#include <stdlib.h>
#include "check.h"
#include "resp_read.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct run {
    struct resp_reader reader;
    struct slice in;
    char *line;
    size_t size, segment;
};

static enum resp_read next(struct run *r, bool raw)
{
    enum resp_read result = READ_MORE;
    while (result == READ_MORE && r->in.len > 0) {
        size_t len = r->in.len < r->segment ? r->in.len : r->segment;
        struct slice part = slice_from(r->in.data, len);
        result = (raw ? resp_line_take : resp_reader_take)(&r->reader, r->line, r->size, &part);
        CHECK(part.len < len && (result != READ_MORE || part.len == 0));
        r->in = slice_from(part.data, r->in.len - (len - part.len));
    }
    CHECK(result == READ_MORE || (r->reader.len < r->size && r->line[r->reader.len] == '\0'));
    return result;
}

static void segments_check(struct slice in, size_t size, size_t segment, bool raw)
{
    struct run a = {.in = in, .line = malloc(size), .size = size, .segment = segment};
    struct run b = {.in = in, .line = malloc(size), .size = size, .segment = SIZE_MAX};
    for (;;) {
        const uint8_t *start = a.in.data;
        enum resp_read result = next(&a, raw);
        CHECK(next(&b, raw) == result);
        if (result == READ_MORE)
            break;
        CHECK(a.reader.len == b.reader.len && memcmp(a.line, start, a.reader.len) == 0);
        if (result == READ_INVALID)
            break;
        CHECK(a.in.len == b.in.len && a.in.data[-1] == '\n' && !memchr(a.line, '\n', a.reader.len));
    }
    free(a.line);
    free(b.line);
}

static void values_check(struct slice in, size_t segment)
{
    struct run r = {.in = in, .line = malloc(in.len + 1), .size = in.len + 1, .segment = segment};
    const struct resp_value *got = &r.reader.value;
    for (;;) {
        struct resp_value v = {0};
        struct slice before = in;
        enum resp_read whole = resp_value_take(&in, &v), split;
        while ((split = next(&r, false)) == READ_PART)
            CHECK(got->is_string);
        if (whole != READ_DONE) {
            /* Only contiguous input needs the CR after a body. */
            CHECK(in.len == before.len);
            CHECK(whole != READ_MORE || split == READ_MORE || in.len == 1);
            CHECK(split != READ_DONE || (got->is_string && r.in.data[-2] != '\r'));
            break;
        }
        CHECK(split == READ_DONE && r.in.len == in.len && got->type == v.type);
        CHECK(got->number == v.number && (v.type == ':' || v.number >= -1));
        CHECK(v.is_string ? v.text.len == (size_t)v.number : slice_equal(v.text, got->text));
        if (strchr("$=*%~>", v.type) || (v.type == ':' && v.text.len < 19))
            CHECK(v.number == strtoll((const char *)before.data + 1, NULL, 10));
    }
    free(r.line);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    struct slice in = slice_from(data + 1, size - 1);
    size_t segment = 1 + data[0] % 8u, line_size = 1 + data[0] / 4u;
    segments_check(in, line_size, segment, true);
    segments_check(in, line_size, segment, false);
    values_check(in, segment);
    return 0;
}
