#include "numbers.h"
#include "rules_private.h"

bool selector_allows_command(const struct rules_selector *selector, unsigned command,
                             struct slice first_arg)
{
    if (selector_grants_command(selector, command))
        return true;
    for (uint32_t i = 0; i < selector->first_arg_count && first_arg.data; i++) {
        if (selector->first_args[i].command == command &&
            slice_equal_word(first_arg, selector->first_args[i].text))
            return true;
    }
    return false;
}

static bool pattern_fits(const struct rules_pattern *pattern, struct slice text,
                         struct text_ends ends, enum rules_match match)
{
    return pattern->has_shape && match == RULES_MATCH_COMPILED
               ? pattern_shape_matches(&pattern->shape, text, ends)
               : glob_match(pattern->text, text, false);
}

bool selector_allows_key(const struct rules_selector *selector, struct slice key, unsigned perms,
                         enum rules_match match)
{
    if (selector->all_keys)
        return true;
    struct text_ends ends = text_ends_of(key);
    for (uint32_t i = 0; i < selector->keys.count; i++) {
        const struct rules_pattern *pattern = &selector->keys.at[i];
        if ((pattern->perms & perms) == perms && pattern_fits(pattern, key, ends, match))
            return true;
    }
    return false;
}

bool selector_reads_all_keys(const struct rules_selector *selector)
{
    for (uint32_t i = 0; i < selector->keys.count; i++) {
        const struct rules_pattern *pattern = &selector->keys.at[i];
        if (pattern->perms & RULES_READ && slice_equal(pattern->text, slice_str("*")))
            return true;
    }
    return selector->all_keys;
}

bool selector_allows_channel(const struct rules_selector *selector, struct slice channel,
                             bool is_pattern, enum rules_match match)
{
    if (selector->all_channels)
        return true;
    struct text_ends ends = text_ends_of(channel);
    for (uint32_t i = 0; i < selector->channels.count; i++) {
        const struct rules_pattern *pattern = &selector->channels.at[i];
        if (is_pattern ? slice_equal(pattern->text, channel)
                       : pattern_fits(pattern, channel, ends, match))
            return true;
    }
    return false;
}

bool rules_allow_channel(const struct rules *rules, struct slice channel, bool is_pattern)
{
    for (uint32_t i = 0; i < rules->selector_count; i++) {
        if (selector_allows_channel(&rules->selectors[i], channel, is_pattern, RULES_MATCH_GLOB))
            return true;
    }
    return false;
}
