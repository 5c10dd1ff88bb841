#include "users_file.h"
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include "array_grow.h"
#include "check.h"
#include "file_line.h"
#include "large_text.h"
#include "rules_private.h"
#include "users_private.h"

/* ---- reading ---- */

#define NO_ROLES                                                                                 \
    "ACL roles of Valkey 9.2 are not supported; give each user the role's rules as a selector, " \
    "in parentheses."

struct reading {
    const char *place;
    unsigned line;
    bool open_channels;
    bool no_memory;
    char *err; /* the errors so far */
};

static void __attribute__((format(printf, 2, 3))) complain(struct reading *r, const char *format,
                                                           ...)
{
    size_t len = strlen(r->err);
    va_list args;
    len += (size_t)snprintf(r->err + len, USERS_ERROR_SIZE - len,
                            "%s%.100s:%u: ", len > 0 ? " " : "", r->place, r->line);
    if (len >= USERS_ERROR_SIZE)
        return;
    va_start(args, format);
    vsnprintf(r->err + len, USERS_ERROR_SIZE - len, format, args);
    va_end(args);
}

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t';
}

/* Removes and returns the first word of line; empty at the end of the line. */
static struct slice word_take(struct slice *line)
{
    while (line->len > 0 && is_blank(line->data[0]))
        *line = slice_from(line->data + 1, line->len - 1);
    size_t len = 0;
    while (len < line->len && !is_blank(line->data[len]))
        len++;
    struct slice word = slice_from(line->data, len);
    *line = slice_from(line->data + len, line->len - len);
    return word;
}

static struct slice *words_of(struct slice line, uint32_t *count)
{
    struct slice *words = NULL, word;
    *count = 0;
    while ((word = word_take(&line)).len > 0) {
        words = array_grow(words, *count, sizeof(*words));
        words[(*count)++] = word;
    }
    return words;
}

static int row_compare(const void *a, const void *b)
{
    const struct users_file_row *one = a, *other = b;
    int order = slice_compare(one->name, other->name);
    return order != 0 ? order : (one->line > other->line) - (one->line < other->line);
}

static int row_compare_name(const void *name, const void *row)
{
    return slice_compare(*(const struct slice *)name, ((const struct users_file_row *)row)->name);
}

bool users_file_has(const struct users_file *file, struct slice name)
{
    return file->count > 0 &&
           bsearch(&name, file->rows, file->count, sizeof(*file->rows), row_compare_name);
}

static void row_add(struct users_file *file, struct slice name, struct rules *rules, unsigned line)
{
    uint8_t *copy = must_malloc(name.len);
    memcpy(copy, name.data, name.len);
    file->rows = array_grow(file->rows, file->count, sizeof(*file->rows));
    file->rows[file->count++] = (struct users_file_row){slice_from(copy, name.len), rules, line};
}

static bool assigns_role(struct slice rule)
{
    return rule.len >= 5 && slice_equal_word(slice_from(rule.data, 5), "role=");
}

/* words: name, rules. */
static void user_read(struct reading *r, struct users_file *file, const struct slice *words,
                      uint32_t count)
{
    struct rules_place place;
    char fault_text[USERS_ERROR_SIZE];
    // NOLINTNEXTLINE(*NullDereference): config_users_add() stores no user without a name
    if (rules_has_space(words[0])) {
        complain(r, "the username contains invalid characters.");
        return;
    }
    struct rules *rules = rules_edit(NULL, r->open_channels);
    enum rules_error fault = rules_set(rules, words + 1, count - 1, &place);
    if (fault == RULES_SYNTAX && assigns_role(words[1 + place.at])) {
        complain(r, NO_ROLES);
    } else if (fault != RULES_OK) {
        users_format_error(fault, words + 1, place, fault_text);
        complain(r, "%s.", fault_text);
    }
    row_add(file, words[0], rules, r->line);
}

/* Sorts the rows by name and reports duplicates. */
static void rows_sort(struct reading *r, struct users_file *file)
{
    if (file->count > 0)
        qsort(file->rows, file->count, sizeof(*file->rows), row_compare);
    for (uint32_t i = 1; i < file->count; i++) {
        struct slice name = file->rows[i].name;
        if (!slice_equal(file->rows[i - 1].name, name))
            continue;
        r->line = file->rows[i].line;
        complain(r, "Duplicate user '%.*s'.", name.len < 64 ? (int)name.len : 64,
                 (const char *)name.data);
    }
}

/* Returns false if reading must stop before a line of that length. */
static bool reading_continues(struct reading *r, const struct users_file *file, size_t line_bytes)
{
    if (file->count > USERS_MAX)
        return false;
    r->no_memory = line_bytes > 0 && !users_memory_suffices(line_bytes, file->count);
    if (r->no_memory)
        complain(r, "not enough memory for the users.");
    return !r->no_memory;
}

static bool reading_end(struct reading *r, struct users_file *file)
{
    rows_sort(r, file);
    if (file->count - users_file_has(file, slice_str(USERS_DEFAULT)) >= USERS_MAX)
        complain(r, "there are more than %d users besides the default user.", USERS_MAX - 1);
    if (r->err[0] == '\0')
        return true;
    users_file_free(file);
    errno = r->no_memory ? ENOMEM : EINVAL;
    return false;
}

bool users_file_read(struct slice text, const char *place, bool open_channels,
                     struct users_file *file, char err[USERS_ERROR_SIZE])
{
    struct reading r = {.place = place, .open_channels = open_channels, .err = err};
    *file = (struct users_file){0};
    err[0] = '\0';
    if (text.len >= 4 && memchr(text.data, '\0', 4)) {
        r.line++;
        complain(&r, "the line contains a zero byte: is the file in UTF-16?");
        return false;
    }
    while (text.len > 0) {
        struct slice line = file_line_take(&text);
        r.line++;
        if (!reading_continues(&r, file, line.len))
            break;
        uint32_t count;
        struct slice *words = words_of(line, &count);
        if (count >= 2 && slice_equal(words[0], slice_str("user")))
            user_read(&r, file, words + 1, count - 1);
        else if (count >= 2 && slice_equal_word(words[0], "role"))
            complain(&r, NO_ROLES);
        else if (count > 0 && words[0].data[0] != '#')
            complain(&r, "the line must start with 'user' followed by the username.");
        free(words);
    }
    return reading_end(&r, file);
}

bool users_file_read_words(const char *words, bool open_channels, struct users_file *file,
                           char err[USERS_ERROR_SIZE])
{
    struct reading r = {.place = "user", .open_channels = open_channels, .err = err};
    struct slice *list = NULL;
    uint32_t count = 0;
    size_t bytes = 0;
    *file = (struct users_file){0};
    err[0] = '\0';
    for (const char *at = words; *at; at++) {
        size_t len = strcspn(at, "\n");
        if (len > 0) {
            list = array_grow(list, count, sizeof(*list));
            list[count++] = slice_from(at, len);
            at += len;
            bytes += len + 1;
            continue;
        }
        r.line++;
        if (!reading_continues(&r, file, bytes))
            break;
        user_read(&r, file, list, count);
        free(list);
        list = NULL;
        count = 0;
        bytes = 0;
    }
    free(list);
    return reading_end(&r, file);
}

void users_file_free(struct users_file *file)
{
    for (uint32_t i = 0; i < file->count; i++) {
        free((void *)(uintptr_t)file->rows[i].name.data);
        rules_free(file->rows[i].rules);
    }
    free(file->rows);
    *file = (struct users_file){0};
}

/* ---- applying ---- */

void users_file_apply(struct users_file *file, struct slice default_password)
{
    struct users *draft = users_draft_of(file);
    if (!users_file_has(file, slice_str(USERS_DEFAULT)))
        users_set(&draft, slice_str(USERS_DEFAULT), users_default_rules(default_password));
    users_publish(draft);
    users_file_free(file);
}

/* ---- printing ---- */

/* Returns the complete text, or NULL. */
static char *text_end(struct text *text)
{
    large_text_append(text, slice_str(""));
    if (!text->failed)
        return text->data;
    free(text->data);
    return NULL;
}

char *users_print(const struct users *users)
{
    struct text text = {0};
    for (uint32_t i = 0; i < users->count && !text.failed; i++) {
        const struct users_row *row = &users->rows[users->by_name[i]];
        const struct slice parts[] = {slice_str("user "), row->name, slice_str(" "),
                                      slice_str(row->rules->text), slice_str("\n")};
        for (size_t part = 0; part < count_of(parts); part++)
            large_text_append(&text, parts[part]);
    }
    return text_end(&text);
}

/* Printed rules contain spaces only between words, so each space becomes a newline. */
static void print_words(struct text *text, struct slice name, const struct rules *rules,
                        const struct rules *of_default)
{
    if (slice_equal(name, slice_str(USERS_DEFAULT)) && strcmp(rules->text, of_default->text) == 0)
        return;
    large_text_append(text, name);
    large_text_append(text, slice_str("\n"));
    size_t from = text->len;
    large_text_append(text, slice_str(rules->text));
    large_text_append(text, slice_str("\n\n"));
    for (size_t i = from; i < text->len; i++) {
        if (text->data[i] == ' ')
            text->data[i] = '\n';
    }
}

char *users_print_words(const struct users *users, struct slice default_password)
{
    struct text text = {0};
    struct rules *of_default = users_default_rules(default_password);
    for (uint32_t i = 0; i < users->count && !text.failed; i++) {
        const struct users_row *row = &users->rows[users->by_name[i]];
        print_words(&text, row->name, row->rules, of_default);
    }
    rules_free(of_default);
    return text_end(&text);
}
