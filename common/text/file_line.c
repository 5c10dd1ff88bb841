#include "file_line.h"
#include <string.h>

/* Any line can begin with a mark, because files are also concatenated. */
static struct slice mark_skip(struct slice line)
{
    static const char mark[] = "\xef\xbb\xbf";
    size_t len = sizeof(mark) - 1;
    if (line.len < len || memcmp(line.data, mark, len) != 0)
        return line;
    return slice_from(line.data + len, line.len - len);
}

struct slice file_line_take(struct slice *text)
{
    const uint8_t *start = text->data;
    size_t len = 0;
    while (len < text->len && start[len] != '\r' && start[len] != '\n')
        len++;
    size_t taken = len;
    if (taken < text->len && start[taken] == '\r')
        taken++;
    if (taken < text->len && start[taken] == '\n')
        taken++;
    if (taken > 0)
        *text = slice_from(start + taken, text->len - taken);
    return mark_skip(slice_from(start, len));
}
