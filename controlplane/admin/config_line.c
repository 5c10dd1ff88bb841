/* Lines of a configuration file, and their words. */
#include "config_file.h"
#include <stdlib.h>
#include "check.h"
#include "reserve.h"
#include "words.h"

static bool is_around(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static struct slice trim(struct slice s)
{
    while (s.len > 0 && is_around(s.data[0])) {
        s.data++;
        s.len--;
    }
    while (s.len > 0 && is_around(s.data[s.len - 1]))
        s.len--;
    return s;
}

/* What some editors put before the first line. */
static struct slice mark_skip(struct slice line)
{
    static const char mark[] = "\xef\xbb\xbf";
    size_t len = sizeof(mark) - 1;
    if (line.len < len || memcmp(line.data, mark, len) != 0)
        return line;
    return slice_from(line.data + len, line.len - len);
}

struct slice config_line_take(struct slice *text)
{
    const uint8_t *end = text->len > 0 ? memchr(text->data, '\n', text->len) : NULL;
    struct slice line = slice_from(text->data, end ? (size_t)(end - text->data) : text->len);
    size_t taken = line.len + (end ? 1 : 0);
    *text = slice_from(taken > 0 ? text->data + taken : text->data, text->len - taken);
    return trim(mark_skip(line));
}

int config_line_split(struct slice line, struct slice **words)
{
    size_t room = line.len / 2 + 1; /* something stands between two of them */
    struct slice *all = must_malloc(room * sizeof(*all) + line.len);
    struct words split = {
        .line = line, .unquoted = (uint8_t *)(all + room), .unquoted_size = line.len};
    int count = 0;
    enum words_result result;
    while ((result = words_next(&split, &all[count])) == WORDS_ONE)
        CHECK((size_t)++count <= room);
    *words = all;
    return result == WORDS_END ? count : -1;
}
