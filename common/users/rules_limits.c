/* The rules that set a user's limits, such as max-connections=100. */
#include "numbers.h"
#include "rules_private.h"
#include "text.h"

static const char *const prefixes[QUOTA_KINDS] = {
    [QUOTA_REQUESTS] = "max-requests-per-second=",
    [QUOTA_BYTES] = "max-bytes-per-second=",
    [QUOTA_CONNECTIONS] = "max-connections=",
};

enum rules_error rules_set_limit(struct rules *rules, struct slice word)
{
    for (unsigned kind = 0; kind < QUOTA_KINDS; kind++) {
        size_t len = strlen(prefixes[kind]);
        if (word.len < len || !slice_equal_word(slice_from(word.data, len), prefixes[kind]))
            continue;
        struct slice value = slice_from(word.data + len, word.len - len);
        uint64_t *max = &rules->limits.max[kind];
        bool parsed = kind == QUOTA_BYTES ? parse_memory(value, max) : parse_u64(value, max);
        return parsed && *max <= QUOTA_LIMIT_MAX ? RULES_OK : RULES_BAD_LIMIT;
    }
    return RULES_SYNTAX;
}

char *rules_print_limits(const struct rules *rules)
{
    struct text text = {0};
    text_append(&text, "", 0);
    for (unsigned kind = 0; kind < QUOTA_KINDS; kind++) {
        if (rules->limits.max[kind] > 0)
            text_printf(&text, "%s%s%llu", text.len > 0 ? " " : "", prefixes[kind],
                        (unsigned long long)rules->limits.max[kind]);
    }
    return text.data;
}
