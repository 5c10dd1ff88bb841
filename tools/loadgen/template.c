#include "template.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "numbers.h"
#include "words.h"

#define KEY_MARK "__key__"
#define KEY_MARK_LEN (sizeof(KEY_MARK) - 1)
#define FRAMING_MAX (NUMBER_TEXT_SIZE + 5) /* an argument's length line and its last CRLF */

struct writer {
    struct template_part *part; /* the one that receives bytes */
    uint8_t *end;               /* of its bytes */
};

static void bytes_add(struct writer *w, const void *bytes, size_t len)
{
    memcpy(w->end, bytes, len);
    w->end += len;
    w->part->bytes.len += len;
}

static void head_add(struct writer *w, char kind, size_t number)
{
    char line[FRAMING_MAX];
    bytes_add(w, line, (size_t)snprintf(line, sizeof(line), "%c%zu\r\n", kind, number));
}

static void gap_add(struct writer *w, enum template_gap gap)
{
    w->part->gap = gap;
    w->part++;
    w->part->bytes = slice_from(w->end, 0);
}

/* Splits the text at its first KEY_MARK. Returns false if it has none. */
static bool key_split(struct slice *text, struct slice *before)
{
    const uint8_t *mark = memmem(text->data, text->len, KEY_MARK, KEY_MARK_LEN);
    if (mark == NULL)
        return false;
    *before = slice_from(text->data, (size_t)(mark - text->data));
    *text = slice_from(mark + KEY_MARK_LEN, text->len - before->len - KEY_MARK_LEN);
    return true;
}

static unsigned keys_count(struct slice word)
{
    unsigned count = 0;
    for (struct slice before; key_split(&word, &before);)
        count++;
    return count;
}

static void word_add(struct writer *w, struct slice word)
{
    unsigned key_count = keys_count(word);
    if (slice_equal(word, slice_str("__data__"))) {
        gap_add(w, TEMPLATE_VALUE);
    } else if (key_count == 0) {
        head_add(w, '$', word.len);
        bytes_add(w, word.data, word.len);
    } else {
        w->part->key_count = key_count;
        w->part->constant_len = word.len - key_count * KEY_MARK_LEN;
        gap_add(w, TEMPLATE_KEY_HEAD);
        for (struct slice before; key_split(&word, &before);) {
            bytes_add(w, before.data, before.len);
            gap_add(w, TEMPLATE_KEY);
        }
        bytes_add(w, word.data, word.len);
    }
    bytes_add(w, "\r\n", 2);
}

/* Reads the words twice, first for the sizes. Each pass uses its own copy of `text`. */
static const char *words_compile(struct template_parts *t, struct words text)
{
    struct words words = text;
    struct slice word;
    enum words_result result;
    size_t word_count = 0, gaps_max = 0;
    while ((result = words_next(&words, &word)) == WORDS_ONE) {
        unsigned key_count = keys_count(word);
        if (key_count > TEMPLATE_WORD_KEYS_MAX)
            return "an argument of a --template has more than 16 numbers";
        word_count++;
        gaps_max += 1 + key_count;
    }
    if (result == WORDS_UNBALANCED)
        return "a --template has unbalanced quotes";
    if (word_count == 0)
        return "a --template is empty";
    t->parts = calloc(gaps_max + 1, sizeof(*t->parts));
    t->bytes = malloc(text.line.len + (word_count + 1) * FRAMING_MAX);
    if (t->parts == NULL || t->bytes == NULL)
        return "out of memory";
    struct writer w = {.part = t->parts, .end = t->bytes};
    w.part->bytes = slice_from(w.end, 0);
    head_add(&w, '*', word_count);
    while (words_next(&text, &word) == WORDS_ONE)
        word_add(&w, word);
    return NULL;
}

const char *template_compile(struct template_parts *t, const char *text)
{
    size_t size = strlen(text) + 1;
    struct words words = {.line = slice_str(text), .unquoted = malloc(size), .unquoted_size = size};
    *t = (struct template_parts){0};
    const char *failure = words.unquoted != NULL ? words_compile(t, words) : "out of memory";
    free(words.unquoted);
    return failure;
}

void template_free(struct template_parts *t)
{
    free(t->parts);
    free(t->bytes);
}
