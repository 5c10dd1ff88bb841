#include <inttypes.h>
#include <stdlib.h>
#include "check.h"
#include "config_table.h"
#include "reserve.h"
#include "text_format.h"

static char *text_copy(const char *data, size_t len)
{
    char *text = must_malloc(len + 1);
    memcpy(text, data, len);
    text[len] = '\0';
    return text;
}

static char *print_int(const struct config *config, const struct option *option)
{
    char text[32];
    int64_t value = *(const int64_t *)option_value(config, option);
    int len = option->flags & OCTAL ? text_format(text, sizeof(text), "%" PRIo64, (uint64_t)value)
                                    : text_format(text, sizeof(text), "%" PRId64, value);
    return text_copy(text, (size_t)len);
}

const char *memory_text(char text[MEMORY_TEXT_SIZE], uint64_t bytes, bool for_file)
{
    static const char *const units[] = {"", "kb", "mb", "gb"};
    unsigned unit = 0;
    while (for_file && bytes > 0 && bytes % 1024 == 0 && unit + 1 < count_of(units)) {
        bytes /= 1024;
        unit++;
    }
    text_format(text, MEMORY_TEXT_SIZE, "%" PRIu64 "%s", bytes, units[unit]);
    return text;
}

static char *print_mem(const struct config *config, const struct option *option, bool for_file)
{
    char text[MEMORY_TEXT_SIZE];
    uint64_t value = *(const uint64_t *)option_value(config, option);
    if (option->flags & PERCENT && value & CONFIG_PERCENT)
        text_format(text, sizeof(text), "%d%%", (int)(value & ~CONFIG_PERCENT));
    else
        memory_text(text, value, for_file);
    return text_copy(text, strlen(text));
}

static char *option_print(const struct config *config, const struct option *option, bool for_file)
{
    const void *value = option_value(config, option);
    switch (option->kind) {
    case OPTION_INT:
        return print_int(config, option);
    case OPTION_MEM:
        return print_mem(config, option, for_file);
    case OPTION_BOOL:
        return *(const bool *)value ? text_copy("yes", 3) : text_copy("no", 2);
    case OPTION_ENUM: {
        struct slice word = option_enum_word(option, *(const int *)value);
        CHECK(word.data);
        return text_copy((const char *)word.data, word.len);
    }
    case OPTION_STR: {
        const char *text = *(char *const *)value;
        return text_copy(text, strlen(text));
    }
    case OPTION_BYTES: {
        const struct slice *bytes = value;
        return text_copy((const char *)bytes->data, bytes->len);
    }
    case OPTION_SPECIAL:
        return output_limit_print(config, for_file);
    }
    check_failed(__FILE__, __LINE__, "a kind of directive without a printer");
}

/* Of what option_print() has made. */
static size_t printed_len(const struct config *config, const struct option *option,
                          const char *text)
{
    if (option->kind != OPTION_BYTES)
        return strlen(text);
    return ((const struct slice *)option_value(config, option))->len;
}

char *config_option_print(const struct config *config, int index)
{
    return option_print(config, option_resolve(index), false);
}

char *config_option_print_bytes(const struct config *config, int index, size_t *len)
{
    char *text = config_option_print(config, index);
    *len = printed_len(config, option_resolve(index), text);
    return text;
}

/* Bytes that mean themselves in a configuration file; a comment sign and quotes do not. */
static bool is_plain(unsigned char c)
{
    return c > ' ' && c < 0x7f && c != '"' && c != '\'' && c != '\\' && c != '#';
}

static char *text_quote(const char *text, size_t len)
{
    static const char hex[] = "0123456789abcdef";
    char *quoted = must_malloc(4 * len + 3);
    char *at = quoted;
    *at++ = '"';
    for (size_t i = 0; i < len; i++) {
        unsigned char c = (unsigned char)text[i];
        if (c == '"' || c == '\\') {
            *at++ = '\\';
            *at++ = (char)c;
        } else if (c >= ' ' && c < 0x7f) {
            *at++ = (char)c;
        } else {
            *at++ = '\\';
            *at++ = 'x';
            *at++ = hex[c >> 4];
            *at++ = hex[c & 15];
        }
    }
    *at++ = '"';
    *at = '\0';
    return quoted;
}

/* Without quotes the same is read again. words: several may stand there, as in Redis's own files,
 * which scripts look through. */
static bool text_is_plain(const char *text, size_t len, bool words)
{
    for (const char *at = text; at < text + len; at++) {
        bool between = words && *at == ' ' && at > text && at[-1] != ' ' && at[1] != '\0';
        if (!between && !is_plain((unsigned char)*at))
            return false;
    }
    return len > 0;
}

char *config_word_print(struct slice word)
{
    const char *text = (const char *)word.data;
    bool plain = word.len > 0;
    for (size_t i = 0; i < word.len && plain; i++)
        plain = is_plain(word.data[i]) || word.data[i] == '#';
    char *printed = plain ? must_strndup(text, word.len) : text_quote(text, word.len);
    return printed;
}

char *config_option_print_file(const struct config *config, int index)
{
    const struct option *option = option_resolve(index);
    char *text = option_print(config, option, true);
    size_t len = printed_len(config, option, text);
    /* Only strings can need quotes; the words of the others are ours. */
    bool quotes = option->kind == OPTION_STR || option->kind == OPTION_BYTES;
    if (!quotes || text_is_plain(text, len, (option->flags & WORDS) != 0))
        return text;
    char *quoted = text_quote(text, len);
    free(text);
    return quoted;
}

bool config_option_is_default(const struct config *config, int index)
{
    const struct option *option = option_resolve(index);
    const void *value = option_value(config, option);
    switch (option->kind) {
    case OPTION_INT:
        return *(const int64_t *)value == option->range.int_default;
    case OPTION_MEM:
        return *(const uint64_t *)value == option->range.mem_default;
    case OPTION_BOOL:
        return *(const bool *)value == (bool)option->range.int_default;
    case OPTION_ENUM:
        return *(const int *)value == (int)option->range.int_default;
    case OPTION_STR:
        return strcmp(*(char *const *)value, option->text) == 0;
    case OPTION_BYTES:
        return ((const struct slice *)value)->len == 0;
    case OPTION_SPECIAL:
        return output_limit_is_default(config);
    }
    check_failed(__FILE__, __LINE__, "a kind of directive without a default");
}
