#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include "check.h"
#include "config_durability.h"
#include "config_kernel.h"
#include "config_table.h"
#include "notify_class.h"
#include "numbers.h"
#include "reserve.h"

static bool parse_octal(struct slice word, int64_t *out)
{
    /* Eight digits are far more than any mode has, and cannot overflow. */
    if (word.len == 0 || word.len > 8)
        return false;
    int64_t value = 0;
    for (size_t i = 0; i < word.len; i++) {
        if (word.data[i] < '0' || word.data[i] > '7')
            return false;
        value = value * 8 + (word.data[i] - '0');
    }
    *out = value;
    return true;
}

/* These two are integers because of their value -1, but take a unit as in Valkey. */
static bool parse_size(const struct option *option, struct slice word, int64_t *out)
{
    uint64_t bytes;
    bool is_size = option->offset == offsetof(struct config, commandlog_request_bytes) ||
                   option->offset == offsetof(struct config, commandlog_reply_bytes);
    if (!is_size || !parse_memory(word, &bytes) || bytes > INT64_MAX)
        return false;
    *out = (int64_t)bytes;
    return true;
}

static bool set_int(struct config *config, const struct option *option, struct slice word,
                    char *err)
{
    const struct option_range *range = &option->range;
    int64_t value;
    if (option->flags & OCTAL) {
        if (!parse_octal(word, &value))
            return refuse(err, "argument couldn't be parsed as an octal number");
    } else if (!parse_i64(word, &value) && !parse_size(option, word, &value)) {
        return refuse(err, "argument couldn't be parsed into an integer");
    }
    if (value < range->int_min || value > range->int_max) {
        const char *format = option->flags & OCTAL
                                 ? "argument must be between %" PRIo64 " and %" PRIo64 " inclusive"
                                 : "argument must be between %" PRId64 " and %" PRId64 " inclusive";
        snprintf(err, CONFIG_ERROR_SIZE, format, range->int_min, range->int_max);
        return false;
    }
    *(int64_t *)option_field(config, option) = value;
    return true;
}

/* Of maxmemory: "5%". */
static bool set_percent(struct config *config, const struct option *option, struct slice word,
                        char *err)
{
    int64_t value;
    if (!parse_i64(slice_from(word.data, word.len - 1), &value) || value < 0 || value > 100)
        return refuse(err, "argument must be a memory or percent value");
    *(uint64_t *)option_field(config, option) = value > 0 ? CONFIG_PERCENT | (uint64_t)value : 0;
    return true;
}

static bool set_mem(struct config *config, const struct option *option, struct slice word,
                    char *err)
{
    const struct option_range *range = &option->range;
    uint64_t value;
    if (option->flags & PERCENT && word.len > 0 && word.data[word.len - 1] == '%')
        return set_percent(config, option, word, err);
    if (!parse_memory(word, &value))
        return refuse(err, "argument must be a memory %svalue",
                      option->flags & PERCENT ? "or percent " : "");
    if (value < range->mem_min || value > range->mem_max)
        return refuse(err, "argument must be between %" PRIu64 " and %" PRIu64 " inclusive",
                      range->mem_min, range->mem_max);
    *(uint64_t *)option_field(config, option) = value;
    return true;
}

static bool set_bool(struct config *config, const struct option *option, struct slice word,
                     char *err)
{
    bool yes = slice_equal_word(word, "yes");
    if (!yes && !slice_equal_word(word, "no"))
        return refuse(err, "argument must be 'yes' or 'no'");
    *(bool *)option_field(config, option) = yes;
    return true;
}

static bool slice_equal_ignoring_case(struct slice a, struct slice b)
{
    char word[64];
    if (b.len >= sizeof(word))
        return false;
    memcpy(word, b.data, b.len);
    word[b.len] = '\0';
    return slice_equal_word(a, word);
}

static bool set_enum(struct config *config, const struct option *option, struct slice word,
                     char *err)
{
    for (int i = 0;; i++) {
        struct slice name = option_enum_word(option, i);
        if (!name.data)
            break;
        if (slice_equal_ignoring_case(word, name)) {
            *(int *)option_field(config, option) = i;
            return true;
        }
    }
    if (option_field(config, option) == &config->redis_compatibility &&
        slice_equal_word(word, "7.0"))
        return refuse(err,
                      "level 7.0 was removed after slotwire 0.6.0; check that your clients accept "
                      "the replies of Redis 7.4, then set 7.4 or delete the directive");
    size_t len =
        (size_t)snprintf(err, CONFIG_ERROR_SIZE, "argument(s) must be one of the following: ");
    for (int i = 0; len < CONFIG_ERROR_SIZE; i++) {
        struct slice name = option_enum_word(option, i);
        if (!name.data)
            break;
        len += (size_t)snprintf(err + len, CONFIG_ERROR_SIZE - len, "%s%.*s", i > 0 ? ", " : "",
                                (int)name.len, (const char *)name.data);
    }
    return false;
}

static bool set_events(struct config *config, const struct option *option, struct slice letters,
                       char *err)
{
    char text[NOTIFY_TEXT_SIZE];
    const char *reason = notify_classes_parse(letters, &config->notify_events);
    if (reason)
        return refuse(err, "%s", reason);
    notify_classes_print(config->notify_events, text);
    char **field = option_field(config, option);
    free(*field);
    *field = must_strdup(text);
    return true;
}

static bool set_str(struct config *config, const struct option *option, const struct slice *words,
                    int word_count, char *err)
{
    size_t len = (size_t)word_count - 1;
    for (int i = 0; i < word_count; i++) {
        if (words[i].len > CONFIG_STRING_MAX - len)
            return refuse(err, "argument is longer than %d bytes", CONFIG_STRING_MAX);
        if (words[i].len > 0 && memchr(words[i].data, '\0', words[i].len))
            return refuse(err, "argument must not contain a zero byte");
        len += words[i].len;
    }
    char *text = must_malloc(len + 1);
    char *at = text;
    for (int i = 0; i < word_count; i++) {
        if (i > 0)
            *at++ = ' ';
        if (words[i].len > 0)
            memcpy(at, words[i].data, words[i].len);
        at += words[i].len;
    }
    *at = '\0';
    char **field = option_field(config, option);
    free(*field);
    *field = text;
    return true;
}

static bool set_error_rate(struct config *config, const struct option *option, struct slice word,
                           char *err)
{
    double rate;
    if (!parse_double(word, &rate) || rate <= 0 || rate >= 1)
        return refuse(err, "argument must be a number between 0 and 1, exclusive");
    if (rate > 0.25)
        word = slice_str("0.25");
    return set_str(config, option, &word, 1, err);
}

static bool set_bytes(struct config *config, const struct option *option, struct slice word,
                      char *err)
{
    if (word.len > CONFIG_STRING_MAX)
        return refuse(err, "argument is longer than %d bytes", CONFIG_STRING_MAX);
    struct slice *field = option_field(config, option);
    struct slice old = *field;
    *field = option_bytes_copy(word);
    free((void *)(uintptr_t)old.data);
    return true;
}

static bool set_option(struct config *config, int index, const struct slice *words, int word_count,
                       bool booting, char *err)
{
    const struct option *option = option_resolve(index);
    if (!booting && (option->flags & FIXED))
        return refuse(err, "%s", config_option_fixed(index));
    bool many = option->kind == OPTION_SPECIAL || (option->flags & WORDS);
    const char *more = word_count > 1 ? config_option_more(index) : NULL;
    if ((word_count < 1 && !(option->flags & SAVES)) || (word_count > 1 && !many))
        return refuse(err, "wrong number of arguments%s%s", more ? "; " : "", more ? more : "");
    if (word_count > CONFIG_STRING_MAX)
        return refuse(err, "wrong number of arguments");
    switch (option->kind) {
    case OPTION_INT:
        return set_int(config, option, words[0], err);
    case OPTION_MEM:
        return set_mem(config, option, words[0], err);
    case OPTION_BOOL:
        return set_bool(config, option, words[0], err);
    case OPTION_ENUM:
        return set_enum(config, option, words[0], err);
    case OPTION_STR:
        if (option->flags & EVENTS)
            return set_events(config, option, words[0], err);
        if (option->flags & SAVES)
            return save_points_set(config, words, word_count, booting, err);
        if (option->flags & ENDS)
            return end_words_set(option_field(config, option), words, word_count, err);
        if (option_field(config, option) == &config->bf_error_rate)
            return set_error_rate(config, option, words[0], err);
        if (option_field(config, option) == &config->latency_percentiles)
            return percentiles_set(config, words, word_count, err);
        if (option->flags & FLOATING)
            return floating_ip_set(config, words, word_count, booting, err);
        return set_str(config, option, words, word_count, err);
    case OPTION_BYTES:
        return set_bytes(config, option, words[0], err);
    case OPTION_SPECIAL:
        return output_limit_set(config, words, word_count, err);
    }
    return refuse(err, "unknown kind of directive");
}

bool config_set(struct config *config, struct slice name, const struct slice *words, int word_count,
                bool booting, char err[CONFIG_ERROR_SIZE])
{
    err[0] = '\0';
    int index = config_option_find(name);
    if (index < 0)
        return refuse(err, "Bad directive or wrong number of arguments");
    if (!set_option(config, index, words, word_count, booting, err))
        return false;
    config_kernel_follow(config, option_resolve(index)->name);
    if (booting)
        config_durability_follow(config, option_resolve(index)->name);
    return true;
}
