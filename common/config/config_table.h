/* The rows of options.def as data, shared by the files of config: what a row is and where its value
 * stands in struct config. Private to config*.c. */
#pragma once
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include "config.h"

enum option_kind {
    OPTION_INT,
    OPTION_MEM,
    OPTION_BOOL,
    OPTION_ENUM,
    OPTION_STR,
    OPTION_BYTES,
    OPTION_SPECIAL
};

struct option_range {
    int64_t int_default, int_min, int_max;
    uint64_t mem_default, mem_min, mem_max;
};

struct option {
    const char *name;
    enum option_kind kind;
    int flags;
    size_t offset; /* of the field in struct config */
    struct option_range range;
    const char *text; /* OPTION_STR: the default; OPTION_ENUM: the words, "a|b|c" */
    const char *help;
};

/* Says why a value is not taken: false. */
static inline bool __attribute__((format(printf, 2, 3)))
refuse(char err[CONFIG_ERROR_SIZE], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(err, CONFIG_ERROR_SIZE, format, args);
    va_end(args);
    return false;
}

/* The row itself, also of an alias. */
const struct option *option_row(int index);
/* The row whose value counts: that of an alias is its directive's. */
const struct option *option_resolve(int index);

static inline void *option_field(struct config *config, const struct option *option)
{
    return (char *)config + option->offset;
}

static inline const void *option_value(const struct config *config, const struct option *option)
{
    return (const char *)config + option->offset;
}

/* A copy of an OPTION_BYTES, with a zero byte behind it. */
struct slice option_bytes_copy(struct slice from);

/* Word number index of an enum; data NULL past the last. */
struct slice option_enum_word(const struct option *option, int index);

/* Redis' names of the client classes; "slave" is what it prints, "replica" is read too. */
extern const char *const client_class_names[CLIENT_CLASSES];
extern const struct output_limit client_output_limit_defaults[CLIENT_CLASSES];

/* config_special.c: client-output-buffer-limit. */
bool output_limit_set(struct config *config, const struct slice *words, int word_count,
                      char err[CONFIG_ERROR_SIZE]);
char *output_limit_print(const struct config *config, bool for_file);

/* Bytes as Redis prints them: by CONFIG GET as a number, in a file with the largest unit that
 * divides them ("100mb"). */
#define MEMORY_TEXT_SIZE 32
const char *memory_text(char text[MEMORY_TEXT_SIZE], uint64_t bytes, bool for_file);
bool output_limit_is_default(const struct config *config);
#define CONFIG_RENAME_MAX 128 /* bytes of a command's name */
/* The same file: save; and shutdown-on-sigterm and -sigint, whose value is *text. */
bool save_points_set(struct config *config, const struct slice *words, int word_count, bool booting,
                     char err[CONFIG_ERROR_SIZE]);
bool end_words_set(char **text, const struct slice *words, int word_count,
                   char err[CONFIG_ERROR_SIZE]);
/* latency-tracking-info-percentiles. Stores the numbers as INFO names them, separated by spaces. */
bool percentiles_set(struct config *config, const struct slice *words, int word_count,
                     char err[CONFIG_ERROR_SIZE]);
/* config_floating.c: floating-ip; and whether it goes with the node's own addresses. */
bool floating_ip_set(struct config *config, const struct slice *words, int word_count, bool booting,
                     char err[CONFIG_ERROR_SIZE]);
struct networks;
bool floating_ip_fits(const struct config *config, const struct networks *networks,
                      char err[CONFIG_ERROR_SIZE]);
