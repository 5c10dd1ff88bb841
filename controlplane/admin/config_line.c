/* Lines of a configuration file, and their words. */
#include "config_file.h"
#include <stdlib.h>
#include "check.h"
#include "file_line.h"
#include "reserve.h"
#include "words.h"

static bool is_around(uint8_t c)
{
    return c == ' ' || c == '\t';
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

struct slice config_line_take(struct slice *text)
{
    return trim(file_line_take(text));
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
