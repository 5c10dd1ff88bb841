#include "script_header.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "script_flags.h"
#include "script_store.h"
#include "words.h"

static bool word_equals(struct slice word, const char *text)
{
    return word.len == strlen(text) && memcmp(word.data, text, word.len) == 0;
}

/* Returns the text before the first mark, and advances *text past the mark. */
static struct slice next_field(struct slice *text, char mark)
{
    const uint8_t *end = text->len ? memchr(text->data, mark, text->len) : NULL;
    size_t len = end ? (size_t)(end - text->data) : text->len;
    struct slice word = slice_from(text->data, len);
    *text = slice_from(text->data + len + (end != NULL), text->len - len - (end != NULL));
    return word;
}

static bool fail(char *error, size_t size, const char *what, struct slice word)
{
    snprintf(error, size, "%s: %.*s", what, (int)(word.len < 128 ? word.len : 128),
             (const char *)word.data);
    return false;
}

static bool flags_parse(struct slice list, uint32_t *into, char *error, size_t size)
{
    for (bool more = list.len > 0; more;) {
        more = memchr(list.data, ',', list.len) != NULL;
        struct slice word = next_field(&list, ',');
        uint32_t found = 0;
        for (const struct script_flag *f = script_flags; f->name; f++)
            if (word_equals(word, f->name))
                found = f->flag;
        if (!found)
            return fail(error, size, "Unexpected flag in script shebang", word);
        *into |= found;
    }
    return true;
}

static bool options_parse(struct words *words, uint32_t *flags, char *error, size_t size)
{
    struct slice word;
    if (words_next(words, &word) != WORDS_ONE) {
        snprintf(error, size, "Invalid engine in script shebang");
        return false;
    }
    if (!word_equals(word, "#!lua"))
        return fail(error, size, "Unexpected engine in script shebang", word);
    while (words_next(words, &word) == WORDS_ONE) {
        if (word.len < 6 || memcmp(word.data, "flags=", 6) != 0)
            return fail(error, size, "Unknown lua shebang option", word);
        if (!flags_parse(slice_from(word.data + 6, word.len - 6), flags, error, size))
            return false;
    }
    return true;
}

/* Returns false if the line has an unbalanced quote, which invalidates all of it. */
static bool is_balanced(struct words words)
{
    struct slice word;
    enum words_result result;
    while ((result = words_next(&words, &word)) == WORDS_ONE) {
    }
    return result == WORDS_END;
}

bool script_header_parse(struct slice text, struct script_header *header, char *error,
                         size_t error_size)
{
    *header = (struct script_header){.flags = SCRIPT_PLAIN};
    if (text.len < 2 || memcmp(text.data, "#!", 2) != 0)
        return true;
    const uint8_t *end = memchr(text.data, '\n', text.len);
    if (!end || memchr(text.data, '\0', (size_t)(end - text.data))) {
        snprintf(error, error_size, "Invalid script shebang");
        return false;
    }
    header->body_at = (uint32_t)(end - text.data);
    header->flags = 0;
    uint8_t storage[256];
    struct words words = {.line = slice_from(text.data, header->body_at),
                          .unquoted = header->body_at <= sizeof(storage) ? storage
                                                                         : malloc(header->body_at),
                          .unquoted_size = header->body_at};
    if (!words.unquoted) {
        snprintf(error, error_size, "not enough memory");
        return false;
    }
    if (!is_balanced(words))
        words.line.len = 0;
    bool good = options_parse(&words, &header->flags, error, error_size);
    if (words.unquoted != storage)
        free(words.unquoted);
    return good;
}
