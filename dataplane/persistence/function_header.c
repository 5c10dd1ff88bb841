#include "function_header.h"
#include <stdio.h>
#include <string.h>
#include "words.h"

static struct slice first_line(struct slice code)
{
    const uint8_t *end = code.len > 0 ? memchr(code.data, '\n', code.len) : NULL;
    return slice_from(code.data, end ? (size_t)(end - code.data) : code.len);
}

size_t function_header_scratch_bytes(struct slice code)
{
    return first_line(code).len;
}

static struct slice skip_prefix(struct slice word, size_t len)
{
    return slice_from(word.data + len, word.len - len);
}

static void error_set(struct function_header *header, const char *text)
{
    snprintf(header->error, sizeof(header->error), "%s", text);
}

/* Parses the arguments after the engine name and keeps the first error. Returns false at an
 * unbalanced quote. */
static bool arguments_parse(struct words *words, struct function_header *header)
{
    static const char name[] = "name=";
    enum { NAME = sizeof(name) - 1 };
    struct slice word;
    enum words_result result;
    bool named = false;
    while ((result = words_next(words, &word)) == WORDS_ONE) {
        bool names = word.len >= NAME && slice_equal_word(slice_from(word.data, NAME), name);
        if (names && !named)
            header->name = skip_prefix(word, NAME);
        else if (names && !header->error[0])
            error_set(header, "Invalid metadata value, name argument was given multiple times");
        else if (!header->error[0])
            snprintf(header->error, sizeof(header->error), "Invalid metadata value given: %.*s",
                     (int)(word.len < 128 ? word.len : 128), (const char *)word.data);
        named |= names;
    }
    if (!named && !header->error[0])
        error_set(header, "Library name was not given");
    return result == WORDS_END;
}

void function_header_parse(struct slice code, uint8_t *scratch, struct function_header *header)
{
    *header = (struct function_header){.name = slice_from(code.data, 0)};
    if (code.len < 2 || memcmp(code.data, "#!", 2) != 0) {
        error_set(header, "Missing library metadata");
        return;
    }
    struct slice line = first_line(code), word;
    struct words words = {.line = line, .unquoted = scratch, .unquoted_size = line.len};
    header->body_at = (uint32_t)line.len;
    bool balanced = words_next(&words, &word) == WORDS_ONE;
    if (balanced) {
        header->engine = skip_prefix(word, 2);
        balanced = arguments_parse(&words, header);
    }
    if (!balanced || line.len == code.len)
        error_set(header, "Invalid library metadata");
}

bool function_name_valid(struct slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.data[i] | 0x20;
        bool letter = c >= 'a' && c <= 'z';
        bool digit = name.data[i] >= '0' && name.data[i] <= '9';
        if (!letter && !digit && name.data[i] != '_')
            return false;
    }
    return name.len > 0;
}
