#include "users_change.h"
#include <stdio.h>
#include "users_private.h"

#define SHOWN_BYTES 128
#define RULES_BYTES_MAX 60000 /* the rules must fit on one line of the configuration file */

/* Returns true if word contains a password, including a misplaced one in parentheses or quotes. */
static bool has_secret(struct slice word)
{
    bool begins = true;
    for (size_t i = 0; i < word.len; i++) {
        if (begins && rules_word_is_secret(slice_from(word.data + i, word.len - i)))
            return true;
        begins = word.data[i] != '\0' && strchr("(\"' \t\r\n", word.data[i]) != NULL;
    }
    return false;
}

/* Joins the words with spaces, truncated to SHOWN_BYTES and with passwords redacted. */
static void show(const struct slice *words, uint32_t count, char shown[SHOWN_BYTES + 1])
{
    size_t len = 0;
    shown[0] = '\0';
    for (uint32_t i = 0; i < count && len < SHOWN_BYTES; i++) {
        size_t space = SHOWN_BYTES - len;
        struct slice word = has_secret(words[i]) ? slice_str("(redacted)") : words[i];
        int written = snprintf(shown + len, space + 1, "%s%.*s", i > 0 ? " " : "",
                               (int)(word.len < space ? word.len : space), (const char *)word.data);
        len += (size_t)written < space ? (size_t)written : space;
    }
}

void users_format_error(enum rules_error fault, const struct slice *words, struct rules_place place,
                        char err[USERS_ERROR_SIZE])
{
    char shown[SHOWN_BYTES + 1];
    show(words + place.at, place.count ? place.count : 1, shown);
    if (fault == RULES_UNMATCHED)
        snprintf(err, USERS_ERROR_SIZE, "%s starting at '%s'.", rules_error_text(fault), shown);
    else
        snprintf(err, USERS_ERROR_SIZE, "Error in ACL SETUSER modifier '%s': %s", shown,
                 rules_error_text(fault));
}

bool users_change(struct slice name, const struct slice *words, uint32_t count, bool open_channels,
                  char err[USERS_ERROR_SIZE])
{
    const struct users_row *row = users_find(users_get(), name);
    size_t bytes = row ? strlen(row->rules->text) : 0;
    for (uint32_t i = 0; i < count; i++)
        bytes += words[i].len + 1;
    if (!users_memory_suffices(bytes, users_get()->row_count)) {
        snprintf(err, USERS_ERROR_SIZE, "Not enough memory to change the user");
        return false;
    }
    struct rules *rules = rules_edit(row ? row->rules : NULL, open_channels);
    struct rules_place place;
    enum rules_error fault = rules_set(rules, words, count, &place);
    err[0] = '\0';
    if (fault != RULES_OK) {
        users_format_error(fault, words, place, err);
        rules_free(rules);
        return false;
    }
    if (strlen(rules->text) > RULES_BYTES_MAX) {
        snprintf(err, USERS_ERROR_SIZE, "The user's ACL rules exceed the limit of %d bytes",
                 RULES_BYTES_MAX);
        rules_free(rules);
        return false;
    }
    struct users *draft = users_draft();
    if (!users_set(&draft, name, rules)) {
        snprintf(err, USERS_ERROR_SIZE, "Cannot create the user: the limit of %d users is reached",
                 USERS_MAX);
        users_discard(draft);
        return false;
    }
    users_publish(draft);
    return true;
}

uint32_t users_remove(const struct slice *names, uint32_t count)
{
    struct users *draft = users_draft();
    uint32_t removed = 0;
    for (uint32_t i = 0; i < count; i++)
        removed += users_delete(draft, names[i]);
    users_publish(draft);
    return removed;
}
