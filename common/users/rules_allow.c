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

bool rules_allow_reading(const struct rules *rules, uint32_t database, struct slice key,
                         enum rules_match match)
{
    for (uint32_t i = 0; i < rules->selector_count; i++) {
        const struct rules_selector *selector = &rules->selectors[i];
        if (selector_allows_database(selector, database) &&
            selector_allows_key(selector, key, RULES_READ, match))
            return true;
    }
    return false;
}

static bool selectors_have_same_keys(const struct rules_selector *a, const struct rules_selector *b)
{
    bool same = a->all_keys == b->all_keys && a->keys.count == b->keys.count &&
                a->databases.restricted == b->databases.restricted &&
                a->databases.count == b->databases.count;
    for (uint32_t i = 0; same && i < a->keys.count; i++)
        same = a->keys.at[i].perms == b->keys.at[i].perms &&
               slice_equal(a->keys.at[i].text, b->keys.at[i].text);
    for (uint32_t i = 0; same && i < a->databases.count; i++)
        same = a->databases.at[i] == b->databases.at[i];
    return same;
}

bool rules_have_same_keys(const struct rules *a, const struct rules *b)
{
    bool same = a->selector_count == b->selector_count;
    for (uint32_t i = 0; same && i < a->selector_count; i++)
        same = selectors_have_same_keys(&a->selectors[i], &b->selectors[i]);
    return same;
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
