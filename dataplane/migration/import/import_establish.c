#include "import_establish.h"
#include <ctype.h>
#include <string.h>
#include "numbers.h"

#define SYNTAX "ERR syntax error"

/* The name appears in log lines and in RDB files, so it must be plain text. */
static bool id_parse(struct slice word, char id[IMPORT_ID_SIZE])
{
    if (id[0] != '\0' || word.len != IMPORT_ID_SIZE - 1)
        return false;
    for (size_t i = 0; i < word.len; i++)
        if (!isalnum(word.data[i]))
            return false;
    memcpy(id, word.data, word.len);
    return true;
}

static bool is_number(struct slice word)
{
    int64_t number;
    return parse_i64(word, &number);
}

/* Parses the ranges from words[*at] on, and advances *at past them. */
static const char *ranges_parse(const struct slice *words, uint32_t count, uint32_t *at,
                                struct hash_slot_set *slots)
{
    do {
        unsigned first, last;
        if (count - *at < 2)
            return "ERR No end slot for final slot range";
        if (!slot_number_parse(words[*at], &first) || !slot_number_parse(words[*at + 1], &last))
            return "ERR Invalid or out of range slot";
        if (first > last)
            return "ERR A start slot is greater than its end slot";
        for (unsigned slot = first; slot <= last; slot++)
            if (hash_slot_set_has(slots, slot))
                return "ERR Slot ranges in migrations overlap";
        hash_slot_set_add(slots, first, last);
        *at += 2;
    } while (*at < count && is_number(words[*at]));
    return NULL;
}

const char *import_establish_parse(const struct slice *words, uint32_t count,
                                   struct import_request *request)
{
    bool has_ranges = false;
    memset(request, 0, sizeof(*request));
    for (uint32_t at = 0; at < count;) {
        struct slice keyword = words[at++];
        if (at == count)
            return SYNTAX;
        if (slice_equal_word(keyword, "slotsrange") && !has_ranges) {
            const char *error = ranges_parse(words, count, &at, &request->slots);
            if (error)
                return error;
            has_ranges = true;
            continue;
        }
        char *id = slice_equal_word(keyword, "source") ? request->source
                   : slice_equal_word(keyword, "name") ? request->name
                                                       : NULL;
        if (!id || !id_parse(words[at++], id))
            return SYNTAX;
    }
    return has_ranges && request->source[0] && request->name[0] ? NULL : SYNTAX;
}
