#include "redis_directives.h"
#include <stdio.h>
#include "check.h"

enum row_kind { ROW_ANY, ROW_ONLY, ROW_NEVER };

static const struct row {
    const char *name;
    enum row_kind kind;
    const char *value; /* ROW_ONLY: Redis' default */
    const char *why;
} rows[] = {
#define ANY(name, why) {name, ROW_ANY, NULL, why},
#define ONLY(name, value, why) {name, ROW_ONLY, value, why},
#define NEVER(name, why) {name, ROW_NEVER, NULL, why},
#include "redis_directives.def"
#undef ANY
#undef ONLY
#undef NEVER
};

static const struct row *row_find(struct slice name)
{
    for (size_t i = 0; i < count_of(rows); i++) {
        if (slice_equal_word(name, rows[i].name))
            return &rows[i];
    }
    return NULL;
}

static enum redis_directive refuse(const struct row *row, char text[CONFIG_ERROR_SIZE])
{
    int len = snprintf(text, CONFIG_ERROR_SIZE, "%s is not available: %s", row->name, row->why);
    if (row->kind == ROW_ONLY && len > 0 && len < CONFIG_ERROR_SIZE)
        snprintf(text + len, CONFIG_ERROR_SIZE - (size_t)len, "; only %s is accepted",
                 row->value[0] ? row->value : "\"\"");
    return REDIS_DIRECTIVE_REFUSED;
}

/* Returns true if the file name is that of RedisJSON or RedisBloom. */
static bool module_is_built_in(struct slice path)
{
    static const char *const names[] = {"rejson", "redisjson", "rebloom", "redisbloom"};
    size_t start = path.len;
    while (start > 0 && path.data[start - 1] != '/')
        start--;
    for (size_t i = 0; i < count_of(names) && start < path.len; i++)
        if (memmem(path.data + start, path.len - start, names[i], strlen(names[i])))
            return true;
    return false;
}

/* A module's arguments set the defaults of new filters, so they are unsafe to ignore. */
static enum redis_directive module_judge(int word_count, char text[CONFIG_ERROR_SIZE])
{
    snprintf(text, CONFIG_ERROR_SIZE, "%s",
             word_count > 1 ? "loadmodule takes no module arguments: use bf-error-rate and "
                              "bf-initial-size"
                            : "accepted, without effect: loadmodule: JSON.* and BF.* are built "
                              "in, but RedisBloom's other types are not supported");
    return word_count > 1 ? REDIS_DIRECTIVE_REFUSED : REDIS_DIRECTIVE_ACCEPTED;
}

enum redis_directive redis_directive_judge(struct slice name, const struct slice *words,
                                           int word_count, char text[CONFIG_ERROR_SIZE])
{
    text[0] = '\0';
    const struct row *row = config_option_find(name) < 0 ? row_find(name) : NULL;
    if (!row)
        return REDIS_DIRECTIVE_NOT;
    if (word_count < 1) {
        snprintf(text, CONFIG_ERROR_SIZE, "wrong number of arguments");
        return REDIS_DIRECTIVE_REFUSED;
    }
    if (slice_equal_word(name, "loadmodule") && module_is_built_in(words[0]))
        return module_judge(word_count, text);
    if (row->kind == ROW_NEVER ||
        (row->kind == ROW_ONLY && !(word_count == 1 && slice_equal_word(words[0], row->value))))
        return refuse(row, text);
    snprintf(text, CONFIG_ERROR_SIZE, "accepted, without effect: %s: %s", row->name, row->why);
    return REDIS_DIRECTIVE_ACCEPTED;
}

bool redis_directive_is_list(struct slice name)
{
    static const char *const lists[] = {"bind",
                                        "client-output-buffer-limit",
                                        "replicaof",
                                        "save",
                                        "shutdown-on-sigint",
                                        "shutdown-on-sigterm",
                                        "slaveof",
                                        "latency-tracking-info-percentiles"};
    for (size_t i = 0; i < count_of(lists); i++) {
        if (slice_equal_word(name, lists[i]))
            return true;
    }
    return false;
}

unsigned redis_directive_count(void)
{
    return count_of(rows);
}

bool redis_directive_is_secret(struct slice name)
{
    static const char *const secrets[] = {"masterauth", "tls-alt-key-file-pass",
                                          "tls-client-key-file-pass", "tls-key-file-pass", "user"};
    for (size_t i = 0; i < count_of(secrets); i++) {
        if (slice_equal_word(name, secrets[i]))
            return true;
    }
    return false;
}
