#include "config_file.h"
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include "config_clamp.h"
#include "config_users.h"
#include "large_text.h"
#include "redis_directives.h"
#include "reserve.h"

#define READ_BYTES 32768
#define SHOWN_BYTES 200 /* of a line in an error */

/* One load: what all its files share. */
struct loading {
    struct config *config;
    struct config_trace *trace;
    int depth;
    int files;
    size_t users_len; /* for config_users_add() */
    char *err;
};

/* One file being read. */
struct source {
    struct loading *loading;
    const char *name; /* its path */
    int line;
    int64_t port_seen; /* -1: no port in this file yet */
    int port_line;
};

/* ---- errors ---- */

static void error_begin(char err[CONFIG_FILE_ERROR_SIZE], const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static void error_begin(char err[CONFIG_FILE_ERROR_SIZE], const char *format, ...)
{
    static const char head[] = "*** FATAL CONFIG FILE ERROR ***\n";
    memcpy(err, head, sizeof(head));
    va_list args;
    va_start(args, format);
    vsnprintf(err + sizeof(head) - 1, CONFIG_FILE_ERROR_SIZE - sizeof(head) + 1, format, args);
    va_end(args);
}

/* What the operator sees of a line: never a secret, never control characters, never a megabyte. */
static void line_show(struct slice line, char shown[SHOWN_BYTES + 4])
{
    size_t name_len = 0;
    while (name_len < line.len && line.data[name_len] > ' ')
        name_len++;
    struct slice name = slice_from(line.data, name_len);
    int index = config_option_find(name);
    bool hide =
        index >= 0 ? (config_option_flags(index) & SECRET) != 0 : redis_directive_is_secret(name);
    size_t len = hide ? name_len : line.len;
    bool cut = hide || len > SHOWN_BYTES;
    if (len > SHOWN_BYTES)
        len = SHOWN_BYTES;
    for (size_t i = 0; i < len; i++)
        shown[i] = (char)(line.data[i] < ' ' || line.data[i] == 0x7f ? '?' : line.data[i]);
    memcpy(shown + len, cut ? "..." : "", cut ? 4 : 1);
}

static bool refuse_line(const struct source *source, struct slice line, const char *reason)
{
    char shown[SHOWN_BYTES + 4];
    line_show(line, shown);
    error_begin(source->loading->err,
                "Reading the configuration file %.300s, at line %d\n>>> '%s'\n%.300s", source->name,
                source->line, shown, reason);
    return false;
}

/* ---- directives ---- */

static void note_accepted(const struct loading *loading, struct slice name)
{
    char text[CONFIG_ERROR_SIZE];
    int index = config_option_find(name);
    if (!(config_option_flags(index) & ACCEPTED) ||
        config_option_is_default(loading->config, index))
        return;
    snprintf(text, sizeof(text), "accepted, without effect: %s: %s", config_option_name(index),
             config_option_help(index));
    config_trace_note(loading->trace, text);
}

/* Sets a directive that has one argument. Without a shell, as in a container's argument list, the
 * quotes of --save "" are part of that argument. */
static bool value_set(const struct loading *loading, struct slice name, struct slice value,
                      char reason[CONFIG_ERROR_SIZE])
{
    char warning[CONFIG_ERROR_SIZE];
    struct slice *words = NULL;
    int count = redis_directive_is_list(name) ? config_line_split(value, &words) : 0;
    value = config_clamp(name, value, warning);
    if (warning[0] != '\0')
        config_trace_note(loading->trace, warning);
    bool set = count > 0 ? config_set(loading->config, name, words, count, true, reason)
                         : config_set(loading->config, name, &value, 1, true, reason);
    free(words);
    return set;
}

/* words: its name first. */
static bool directive_set(struct loading *loading, const struct slice *words, int count,
                          char reason[CONFIG_ERROR_SIZE])
{
    if (count == 3 && slice_equal_word(words[0], "rename-command"))
        return config_rename_add(loading->config, words[1], words[2], reason);
    if (slice_equal_word(words[0], "user"))
        return config_users_add(loading->config, &loading->users_len, words + 1, count - 1, reason);
    switch (redis_directive_judge(words[0], words + 1, count - 1, reason)) {
    case REDIS_DIRECTIVE_ACCEPTED:
        config_trace_note(loading->trace, reason);
        return true;
    case REDIS_DIRECTIVE_REFUSED:
        return false;
    case REDIS_DIRECTIVE_NOT:
        break;
    }
    if (count == 2 ? !value_set(loading, words[0], words[1], reason)
                   : !config_set(loading->config, words[0], words + 1, count - 1, true, reason))
        return false;
    note_accepted(loading, words[0]);
    return true;
}

/* ---- files ---- */

static char *read_all(int fd, size_t *len)
{
    struct text text = {};
    int error = 0;
    for (ssize_t got = -1; got != 0 && error == 0;) {
        if (!large_text_grow(&text, READ_BYTES))
            error = ENOMEM;
        else if ((got = read(fd, text.data + text.len, READ_BYTES)) < 0)
            error = errno == EINTR ? 0 : errno;
        else if ((text.len += (size_t)got) > CONFIG_FILE_MAX)
            error = EFBIG;
    }
    *len = text.len;
    if (error == 0) {
        text.data[text.len] = '\0';
        return text.data;
    }
    free(text.data);
    errno = error;
    return NULL;
}

char *config_file_read(const char *path, size_t *len)
{
    bool standard_input = strcmp(path, "-") == 0;
    int fd = standard_input ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return NULL;
    char *text = read_all(fd, len);
    int why = errno;
    if (!standard_input)
        close(fd);
    errno = why;
    return text;
}

static bool load_text(struct loading *loading, const char *name, struct slice text);

/* at: the include line, NULL for the first file. */
static bool load_file(struct loading *loading, const char *path, const struct source *at,
                      struct slice line)
{
    char reason[CONFIG_FILE_ERROR_SIZE];
    if (++loading->files > CONFIG_FILES_MAX) {
        snprintf(reason, sizeof(reason), "more than %d files are included", CONFIG_FILES_MAX);
        return refuse_line(at, line, reason);
    }
    size_t len;
    char *text = config_file_read(path, &len);
    if (text) {
        bool loaded = load_text(loading, path, slice_from(text, len));
        free(text);
        return loaded;
    }
    snprintf(reason, sizeof(reason), "Can't open config file '%.300s': %s", path, strerror(errno));
    if (at)
        return refuse_line(at, line, reason);
    error_begin(loading->err, "%s", reason);
    return false;
}

/* Where an include of source points to; false: too long. */
static bool include_path(const struct source *source, struct slice word, char path[PATH_MAX])
{
    const char *slash = strrchr(source->name, '/');
    size_t folder_len = word.data[0] == '/' || !slash ? 0 : (size_t)(slash - source->name) + 1;
    if (folder_len + word.len >= PATH_MAX)
        return false;
    memcpy(path, source->name, folder_len);
    memcpy(path + folder_len, word.data, word.len);
    path[folder_len + word.len] = '\0';
    return true;
}

static bool include_matches(const struct source *source, const char *pattern, struct slice line)
{
    glob_t found;
    int status = glob(pattern, 0, NULL, &found);
    if (status == GLOB_NOMATCH)
        return true;
    if (status != 0)
        return refuse_line(source, line, "can't read the directory of the included files");
    bool loaded = true;
    for (size_t i = 0; loaded && i < found.gl_pathc; i++)
        loaded = load_file(source->loading, found.gl_pathv[i], source, line);
    globfree(&found);
    return loaded;
}

static bool include(const struct source *source, const struct slice *words, int count,
                    struct slice line)
{
    char path[PATH_MAX];
    if (count != 2 || words[1].len == 0)
        return refuse_line(source, line, "wrong number of arguments");
    if (source->loading->depth == CONFIG_INCLUDE_DEPTH_MAX)
        return refuse_line(source, line,
                           "includes are nested too deeply: does a file include itself?");
    if (memchr(words[1].data, '\0', words[1].len) || !include_path(source, words[1], path))
        return refuse_line(source, line, "the path is too long or contains a zero byte");
    if (strpbrk(path, "*?["))
        return include_matches(source, path, line);
    return load_file(source->loading, path, source, line);
}

/* ---- lines ---- */

static bool port_is_single(struct source *source, struct slice line)
{
    int64_t port = source->loading->config->port;
    if (source->port_seen >= 0 && source->port_seen != port) {
        char reason[96];
        snprintf(reason, sizeof(reason), "port is already set at line %d of this file",
                 source->port_line);
        return refuse_line(source, line, reason);
    }
    source->port_seen = port;
    source->port_line = source->line;
    return true;
}

static bool set_words(struct source *source, const struct slice *words, int count,
                      struct slice line)
{
    char reason[CONFIG_ERROR_SIZE];
    if (slice_equal_word(words[0], "include"))
        return include(source, words, count, line);
    if (!directive_set(source->loading, words, count, reason))
        return refuse_line(source, line, reason);
    config_trace_set(source->loading->trace, source->loading->config, words[0],
                     source->name, source->line);
    return !slice_equal_word(words[0], "port") || port_is_single(source, line);
}

static bool load_line(struct source *source, struct slice line)
{
    if (line.len == 0 || line.data[0] == '#')
        return true;
    if (line.len > CONFIG_LINE_MAX)
        return refuse_line(source, line, "the line is longer than 320 KB");
    if (memchr(line.data, '\0', line.len))
        return refuse_line(source, line, "the line contains a zero byte: is the file in UTF-16?");
    struct slice *words;
    int count = config_line_split(line, &words);
    bool taken = count > 0 ? set_words(source, words, count, line)
                           : refuse_line(source, line, "Unbalanced quotes in configuration line");
    free(words);
    return taken;
}

static bool load_text(struct loading *loading, const char *name, struct slice text)
{
    struct source source = {.loading = loading, .name = name, .port_seen = -1};
    bool loaded = true;
    loading->depth++;
    while (loaded && text.len > 0) {
        source.line++;
        loaded = load_line(&source, config_line_take(&text));
    }
    loading->depth--;
    return loaded;
}

bool config_text_load(struct config *config, const char *name, struct slice text,
                      char err[CONFIG_FILE_ERROR_SIZE])
{
    struct loading loading = {.config = config, .files = 1, .err = err};
    err[0] = '\0';
    return load_text(&loading, name, text);
}

bool config_file_load(struct config *config, const char *path, struct config_trace *trace,
                      char err[CONFIG_FILE_ERROR_SIZE])
{
    struct loading loading = {.config = config, .trace = trace, .err = err};
    err[0] = '\0';
    return load_file(&loading, path, NULL, slice_from(NULL, 0));
}

/* ---- the command line ---- */

static bool is_directive(const char *word)
{
    return word[0] == '-' && word[1] == '-' && word[2] != '\0';
}

static bool refuse_word(char err[CONFIG_FILE_ERROR_SIZE], const char *word, const char *reason)
{
    error_begin(err, "Reading the command line\n>>> '%.200s'\n%.300s", word, reason);
    return false;
}

/* words: the directive, without its --, first. */
static bool refuse_args(char err[CONFIG_FILE_ERROR_SIZE], const struct slice *words, int count,
                        const char *reason)
{
    char line[SHOWN_BYTES + 1], shown[SHOWN_BYTES + 4];
    size_t len = 0;
    for (int i = 0; i < count && len < sizeof(line); i++) {
        size_t room = sizeof(line) - len;
        int written =
            snprintf(line + len, room, "%s%.*s", i > 0 ? " " : "",
                     (int)(words[i].len < room ? words[i].len : room), (const char *)words[i].data);
        len += (size_t)written < room ? (size_t)written : room;
    }
    line_show(slice_from(line, len), shown);
    error_begin(err, "Reading the command line\n>>> '--%s'\n%.300s", shown, reason);
    return false;
}

/* Loads the file of --include, or if there is none, the files that match its wildcards. */
static bool args_include(const struct loading *loading, const char *path)
{
    glob_t found;
    if (strpbrk(path, "*?[") == NULL || access(path, F_OK) == 0)
        return config_file_load(loading->config, path, loading->trace, loading->err);
    /* A missing file whose name only has brackets is more likely a mistake than a pattern. */
    int status = glob(path, strpbrk(path, "*?") ? 0 : GLOB_NOCHECK, NULL, &found);
    if (status == GLOB_NOMATCH)
        return true;
    if (status != 0) {
        error_begin(loading->err, "Can't read the directory of the included files '%.300s'", path);
        return false;
    }
    bool loaded = true;
    for (size_t i = 0; loaded && i < found.gl_pathc; i++)
        loaded = config_file_load(loading->config, found.gl_pathv[i], loading->trace, loading->err);
    globfree(&found);
    return loaded;
}

/* Applies one directive of the command line. words: its name, without --, first. */
static bool args_set(struct loading *loading, const struct slice *words, int count)
{
    char reason[CONFIG_ERROR_SIZE], path[PATH_MAX];
    if (!slice_equal_word(words[0], "include")) {
        if (!directive_set(loading, words, count, reason))
            return refuse_args(loading->err, words, count, reason);
        config_trace_set(loading->trace, loading->config, words[0], NULL, 0);
        return true;
    }
    if (count != 2)
        return refuse_args(loading->err, words, count, "wrong number of arguments");
    if (words[1].len >= PATH_MAX)
        return refuse_args(loading->err, words, count, "the path is too long");
    snprintf(path, sizeof(path), "%.*s", (int)words[1].len, (const char *)words[1].data);
    return args_include(loading, path);
}

/* Applies the directive at argv[*at], and advances *at past its values. */
static bool args_take(struct loading *loading, int argc, char *const *argv, int *at)
{
    struct slice words[CONFIG_WORDS_MAX], *split;
    struct slice first = slice_str(argv[(*at)++] + 2);
    int count = config_line_split(first, &split);
    bool fits = count > 0 && count < CONFIG_WORDS_MAX;
    if (fits)
        memcpy(words, split, (size_t)count * sizeof(*words));
    if (count == 1 && *at < argc && !slice_equal_word(words[0], "save"))
        words[count++] = slice_str(argv[(*at)++]); /* the first value may begin with -- */
    for (; fits && *at < argc && !is_directive(argv[*at]); (*at)++) {
        fits = count < CONFIG_WORDS_MAX;
        if (fits)
            words[count++] = slice_str(argv[*at]);
    }
    if (count == 1 && slice_equal_word(words[0], "save"))
        words[count++] = slice_str(""); /* a shell or a YAML parser has dropped the "" */
    bool taken = fits ? args_set(loading, words, count)
                      : refuse_args(loading->err, &first, 1,
                                    count < 0 ? "Unbalanced quotes in configuration line"
                                              : "wrong number of arguments");
    free(split);
    return taken;
}

bool config_args_load(struct config *config, int argc, char *const *argv,
                      struct config_trace *trace, char err[CONFIG_FILE_ERROR_SIZE])
{
    struct loading loading = {.config = config, .trace = trace, .err = err};
    err[0] = '\0';
    for (int i = 0; i < argc;) {
        if (!is_directive(argv[i]))
            return refuse_word(err, argv[i], "expected a directive that begins with --");
        if (!args_take(&loading, argc, argv, &i))
            return false;
    }
    return true;
}

void config_args_hide(int argc, char **argv)
{
    bool is_secret = false, awaits_value = false;
    for (int i = 0; i < argc; i++) {
        char *value = argv[i];
        if (is_directive(value) && !awaits_value) {
            const struct slice name = slice_from(value + 2, strcspn(value + 2, " \t"));
            int index = config_option_find(name);
            is_secret = slice_equal_word(name, "user") ||
                        (index >= 0 && config_option_flags(index) & SECRET);
            value += 2 + name.len;
        }
        awaits_value = is_secret && value != argv[i] && *value == '\0';
        if (is_secret)
            memset(value, ' ', strlen(value));
    }
}
