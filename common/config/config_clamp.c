#include "config_clamp.h"
#include <string.h>
#include "check.h"
#include "config_table.h"
#include "numbers.h"

/* The range of Redis 7.4 or Valkey, for each directive whose range in options.def is narrower. */
static const struct {
    const char *name;
    int64_t min;
    uint64_t max;
} ranges[] = {
    {"cluster-link-sendbuf-limit", 0, UINT64_MAX},
    {"cluster-manual-failover-timeout", 1, INT32_MAX},
    {"cluster-node-timeout", 0, INT64_MAX},
    {"hz", 0, INT32_MAX},
    {"key-load-delay", INT32_MIN, INT32_MAX},
    {"list-max-listpack-size", INT32_MIN, INT32_MAX},
    {"maxclients", 1, UINT32_MAX},
    {"repl-backlog-ttl", 0, INT64_MAX},
    {"tcp-backlog", 0, INT32_MAX},
    {"tcp-keepalive", 0, INT32_MAX},
};

/* Keywords of Redis 8 and Valkey 9 for directives that the node has, and the nearest value here. */
static const struct {
    const char *name, *keyword, *nearest;
} keywords[] = {
    {"cluster-replica-no-failover", "if-empty", "no"}, /* an unsynchronised replica never runs */
    {"cluster-slot-stats-enabled", "cpu", "yes"},
    {"cluster-slot-stats-enabled", "mem", "yes"},
    {"cluster-slot-stats-enabled", "net", "yes"},
    {"rdbcompression", "lz4", "yes"},
    {"rdbcompression", "lzf", "yes"},
    {"rdbcompression", "zstd", "yes"},
    {"repl-diskless-load", "flush-before-load", "disabled"},
    {"repl-diskless-load", "flushdb", "disabled"},
};

static const char *keyword_nearest(const struct option *option, struct slice value)
{
    for (size_t i = 0; i < count_of(keywords); i++)
        if (strcmp(keywords[i].name, option->name) == 0 &&
            slice_equal_word(value, keywords[i].keyword))
            return keywords[i].nearest;
    return nullptr;
}

/* Returns false unless the value is outside the node's range, but inside Redis's. */
static bool nearest_find(const struct option *option, struct slice value, int64_t *nearest)
{
    const struct option_range *ours = &option->range;
    size_t i = 0;
    uint64_t bytes;
    int64_t number;
    while (i < count_of(ranges) && strcmp(ranges[i].name, option->name) != 0)
        i++;
    if (i == count_of(ranges))
        return false;
    if (option->kind == OPTION_MEM) {
        *nearest = (int64_t)ours->mem_max;
        return parse_memory(value, &bytes) && bytes > ours->mem_max && bytes <= ranges[i].max;
    }
    if (!parse_i64(value, &number) || number < ranges[i].min || number > (int64_t)ranges[i].max)
        return false;
    *nearest = number < ours->int_min ? ours->int_min : ours->int_max;
    return number < ours->int_min || number > ours->int_max;
}

struct slice config_clamp(struct slice name, struct slice value, char text[CONFIG_ERROR_SIZE])
{
    int index = config_option_find(name);
    int64_t nearest;
    text[0] = '\0';
    const char *keyword = index < 0 ? nullptr : keyword_nearest(option_resolve(index), value);
    if (keyword) {
        snprintf(text, CONFIG_ERROR_SIZE, "WARNING: %s %.*s is not supported: using %s",
                 config_option_name(index), (int)value.len, (const char *)value.data, keyword);
        return slice_str(strrchr(text, ' ') + 1);
    }
    if (index < 0 || !nearest_find(option_resolve(index), value, &nearest))
        return value;
    snprintf(text, CONFIG_ERROR_SIZE, "WARNING: %s %.*s is outside the supported range: using %lld",
             config_option_name(index), (int)(value.len < 32 ? value.len : 32),
             (const char *)value.data, (long long)nearest);
    return slice_str(strrchr(text, ' ') + 1);
}
