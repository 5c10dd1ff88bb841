/* Parses the arguments of ACL SETUSER. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "reserve.h"
#include "rules_private.h"
#include "words.h"

const char *rules_error_text(enum rules_error fault)
{
    static const char *const texts[] = {
        [RULES_OK] = "",
        [RULES_SYNTAX] = "Syntax error",
        [RULES_UNKNOWN] = "Unknown command or category name in ACL",
        [RULES_KEYS_OPEN] = "Adding a pattern after the * pattern (or the 'allkeys' flag) is not "
                            "valid and does not have any effect. Try 'resetkeys' to start with an "
                            "empty list of patterns",
        [RULES_CHANNELS_OPEN] =
            "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and "
            "does not have any effect. Try 'resetchannels' to start with an empty list of channels",
        [RULES_NO_PASSWORD] = "The password you are trying to remove from the user does not exist",
        [RULES_BAD_HASH] = "The password hash must be exactly 64 characters and contain only "
                           "lowercase hexadecimal characters",
        [RULES_SUB_ARGUMENT] = "Allowing first-arg of a subcommand is not supported",
        [RULES_UNMATCHED] = "Unmatched parenthesis in acl selector",
        [RULES_DATABASE_RANGE] = "The provided database ID is out of range",
        [RULES_BAD_LIMIT] = "The limit must be an integer from 0 (unlimited) to 2^40",
    };
    return texts[fault];
}

bool rules_has_space(struct slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] == '\0' || isspace(text.data[i]))
            return true;
    }
    return false;
}

static struct slice rest(struct slice word, size_t from)
{
    return slice_from(word.data + from, word.len - from);
}

/* ---- keys and channels ---- */

/* Adds "~a*" or "%R~a*". As in Redis, "%R" alone is the pattern for the empty key. */
static enum rules_error add_keys(struct rules_selector *selector, struct slice word)
{
    uint8_t perms = 0;
    size_t at = 1;
    if (selector->all_keys)
        return RULES_KEYS_OPEN;
    while (word.data[0] == '%' && at < word.len && word.data[at] != '~') {
        int letter = toupper(word.data[at++]);
        uint8_t perm = letter == 'R' ? RULES_READ : letter == 'W' ? RULES_WRITE : 0;
        if (!perm || perms & perm)
            return RULES_SYNTAX;
        perms |= perm;
    }
    if (word.data[0] == '%' && perms == 0)
        return RULES_SYNTAX;
    if (word.data[0] == '%' && at < word.len)
        at++;
    if (rules_has_space(rest(word, at)))
        return RULES_SYNTAX;
    patterns_add(&selector->keys, rest(word, at),
                 word.data[0] == '%' ? perms : RULES_READ | RULES_WRITE);
    return RULES_OK;
}

static enum rules_error add_channel(struct rules_selector *selector, struct slice word)
{
    if (selector->all_channels)
        return RULES_CHANNELS_OPEN;
    if (rules_has_space(rest(word, 1)))
        return RULES_SYNTAX;
    patterns_add(&selector->channels, rest(word, 1), 0);
    return RULES_OK;
}

static void set_keys(struct rules_selector *selector, bool all)
{
    selector->all_keys = all;
    selector_drop_keys(selector);
}

static void set_channels(struct rules_selector *selector, bool all)
{
    selector->all_channels = all;
    selector_drop_channels(selector);
}

/* ---- selectors ---- */

static enum rules_error selector_set(struct rules_selector *selector, struct slice word)
{
    if (slice_equal_word(word, "allkeys") || slice_equal_word(word, "~*"))
        set_keys(selector, true);
    else if (slice_equal_word(word, "resetkeys"))
        set_keys(selector, false);
    else if (slice_equal_word(word, "allchannels") || slice_equal_word(word, "&*"))
        set_channels(selector, true);
    else if (slice_equal_word(word, "resetchannels"))
        set_channels(selector, false);
    else if (slice_equal_word(word, "allcommands") || slice_equal_word(word, "+@all"))
        selector_set_all_commands(selector, true);
    else if (slice_equal_word(word, "nocommands") || slice_equal_word(word, "-@all"))
        selector_set_all_commands(selector, false);
    else if (slice_equal_word(word, "alldbs"))
        selector_set_all_databases(selector, true);
    else if (slice_equal_word(word, "resetdbs"))
        selector_set_all_databases(selector, false);
    else if (word.len >= 3 && slice_equal_word(slice_from(word.data, 3), "db="))
        return selector_set_databases(selector, rest(word, 3));
    else if (word.data[0] == '~' || word.data[0] == '%')
        return add_keys(selector, word);
    else if (word.data[0] == '&')
        return add_channel(selector, word);
    else if (word.data[0] == '+' || word.data[0] == '-')
        return selector_set_commands(selector, rest(word, 1), word.data[0] == '+');
    else
        return RULES_SYNTAX;
    return RULES_OK;
}

/* Returns false if word could not be read back from a file: it is empty, contains a quote, or ends
 * like a selector. */
static bool is_printable(struct slice word)
{
    return word.len > 0 && !memchr(word.data, '"', word.len) &&
           !memchr(word.data, '\'', word.len) && word.data[word.len - 1] != ')';
}

/* "(~a* +get)" */
static enum rules_error selector_add(struct rules *rules, struct slice word)
{
    struct words words = {.line = slice_from(word.data + 1, word.len - 2)};
    struct slice inner;
    enum words_result result;
    enum rules_error fault = RULES_OK;
    struct rules_selector *selector = rules_add_selector(rules, NULL);
    while (fault == RULES_OK && (result = words_next(&words, &inner)) != WORDS_END)
        fault = result == WORDS_ONE && is_printable(inner) ? selector_set(selector, inner)
                                                           : RULES_SYNTAX;
    free(words.unquoted);
    return fault;
}

/* ---- the user ---- */

/* ">secret", "#hash", "<secret", "!hash" */
static enum rules_error password_set(struct rules *rules, struct slice word)
{
    struct password_hash hash;
    if (word.len > PASSWORD_BYTES_MAX)
        return RULES_SYNTAX;
    if (word.data[0] == '>' || word.data[0] == '<')
        hash = password_hash_of(rest(word, 1));
    else if (!password_hash_parse(rest(word, 1), &hash))
        return RULES_BAD_HASH;
    if (word.data[0] == '<' || word.data[0] == '!')
        return rules_remove_password(rules, &hash) ? RULES_OK : RULES_NO_PASSWORD;
    rules_add_password(rules, &hash);
    rules->any_password = false;
    return RULES_OK;
}

static void set_any_password(struct rules *rules, bool any)
{
    rules->any_password = any;
    rules_drop_passwords(rules);
}

static void reset(struct rules *rules)
{
    set_any_password(rules, false);
    rules->enabled = false;
    rules->limits = (struct quota_limits){0};
    rules->skips_sanitizing = false;
    rules_drop_selectors(rules, 1);
    set_keys(&rules->selectors[0], false);
    set_channels(&rules->selectors[0], rules->open_channels);
    selector_set_all_commands(&rules->selectors[0], false);
    selector_set_all_databases(&rules->selectors[0], true);
}

static enum rules_error word_set(struct rules *rules, struct slice word)
{
    if (word.len == 0)
        return RULES_OK;
    if (slice_equal_word(word, "on") || slice_equal_word(word, "off"))
        rules->enabled = word.len == 2;
    else if (slice_equal_word(word, "skip-sanitize-payload"))
        rules->skips_sanitizing = true;
    else if (slice_equal_word(word, "sanitize-payload"))
        rules->skips_sanitizing = false;
    else if (slice_equal_word(word, "nopass"))
        set_any_password(rules, true);
    else if (slice_equal_word(word, "resetpass"))
        set_any_password(rules, false);
    else if (rules_word_is_secret(word))
        return password_set(rules, word);
    else if (word.data[0] == '(' && word.data[word.len - 1] == ')')
        return selector_add(rules, word);
    else if (slice_equal_word(word, "clearselectors"))
        rules_drop_selectors(rules, 1);
    else if (word.len >= 4 && slice_equal_word(slice_from(word.data, 4), "max-"))
        return rules_set_limit(rules, word);
    else if (slice_equal_word(word, "resetlimits"))
        rules->limits = (struct quota_limits){0};
    else if (slice_equal_word(word, "reset"))
        reset(rules);
    else
        return selector_set(&rules->selectors[0], word);
    return RULES_OK;
}

bool rules_word_is_secret(struct slice word)
{
    return word.len > 0 && memchr("><#!", word.data[0], 4) != NULL;
}

/* Returns the number of words in the selector that starts at words[0], or 0 if it is not closed. */
static uint32_t selector_words(const struct slice *words, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (words[i].len > 0 && words[i].data[words[i].len - 1] == ')')
            return i + 1;
    }
    return 0;
}

/* Joins the words with spaces and applies the result as one rule. */
static enum rules_error joined_set(struct rules *rules, const struct slice *words, uint32_t count)
{
    size_t len = count - 1, at = 0;
    for (uint32_t i = 0; i < count; i++)
        len += words[i].len;
    uint8_t *joined = must_malloc(len);
    for (uint32_t i = 0; i < count; i++) {
        if (i > 0)
            joined[at++] = ' ';
        if (words[i].len > 0)
            memcpy(joined + at, words[i].data, words[i].len);
        at += words[i].len;
    }
    enum rules_error fault = word_set(rules, slice_from(joined, len));
    free(joined);
    return fault;
}

/* Returns the index of the first selector that is not closed, or count if there is none. */
static uint32_t unmatched_find(const struct slice *words, uint32_t count)
{
    uint32_t at = 0;
    while (at < count) {
        bool opens = words[at].len > 0 && words[at].data[0] == '(';
        uint32_t taken = opens ? selector_words(words + at, count - at) : 1;
        if (taken == 0)
            break;
        at += taken;
    }
    return at;
}

enum rules_error rules_set(struct rules *rules, const struct slice *words, uint32_t count,
                           struct rules_place *place)
{
    enum rules_error fault = RULES_OK;
    *place = (struct rules_place){.at = unmatched_find(words, count)};
    if (place->at < count)
        return RULES_UNMATCHED;
    for (place->at = 0; place->at < count; place->at += place->count) {
        const struct slice *word = &words[place->at];
        bool opens = word->len > 0 && word->data[0] == '(';
        place->count = opens ? selector_words(word, count - place->at) : 1;
        fault = place->count == 1 ? word_set(rules, *word) : joined_set(rules, word, place->count);
        if (fault != RULES_OK)
            return fault;
    }
    rules_compile(rules);
    return RULES_OK;
}
