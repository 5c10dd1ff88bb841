#include <stdlib.h>
#include "rules_private.h"
#include "text.h"

static void add_pattern(struct text *text, const char *sign, struct slice pattern)
{
    text_printf(text, "%s%s", text->len > 0 ? " " : "", sign);
    text_append(text, (const char *)pattern.data, pattern.len);
}

static const char *key_sign(uint8_t perms)
{
    static const char *const signs[] = {"%~", "%R~", "%W~", "~"};
    return signs[perms & (RULES_READ | RULES_WRITE)];
}

char *rules_print_keys(const struct rules_selector *selector)
{
    struct text text = {0};
    text_append(&text, "~*", selector->all_keys ? 2 : 0);
    for (uint32_t i = 0; i < selector->keys.count; i++)
        add_pattern(&text, key_sign(selector->keys.at[i].perms), selector->keys.at[i].text);
    return text.data;
}

char *rules_print_channels(const struct rules_selector *selector)
{
    struct text text = {0};
    text_append(&text, "&*", selector->all_channels ? 2 : 0);
    for (uint32_t i = 0; i < selector->channels.count; i++)
        add_pattern(&text, "&", selector->channels.at[i].text);
    return text.data;
}

/* Appends part and frees it. */
static void add_part(struct text *text, char *part)
{
    text_printf(text, "%s%s", part, part[0] ? " " : "");
    free(part);
}

char *rules_print_commands(const struct rules_selector *selector)
{
    struct text text = {0};
    text_printf(&text, "%s%s", selector->later_commands ? "+@all" : "-@all",
                selector->given ? selector->given : "");
    return text.data;
}

static void add_selector(struct text *text, const struct rules_selector *selector)
{
    add_part(text, rules_print_keys(selector));
    if (!selector->all_channels)
        text_printf(text, "resetchannels ");
    add_part(text, rules_print_channels(selector));
    /* Unlike Valkey, omit alldbs, which Redis cannot read. */
    if (selector->databases.count > 0)
        add_part(text, rules_print_databases(selector));
    else if (selector->databases.restricted)
        text_printf(text, "resetdbs ");
    char *commands = rules_print_commands(selector);
    text_printf(text, "%s", commands);
    free(commands);
}

char *rules_print(const struct rules *rules)
{
    struct text text = {0};
    text_printf(&text, "%s%s%s", rules->enabled ? "on " : "off ",
                rules->any_password ? "nopass " : "",
                rules->skips_sanitizing ? "skip-sanitize-payload " : "sanitize-payload ");
    for (uint32_t i = 0; i < rules->password_count; i++) {
        char digits[PASSWORD_HASH_DIGITS];
        password_hash_print(&rules->passwords[i], digits);
        text_printf(&text, "#%.*s ", PASSWORD_HASH_DIGITS, digits);
    }
    add_part(&text, rules_print_limits(rules));
    add_selector(&text, &rules->selectors[0]);
    for (uint32_t i = 1; i < rules->selector_count; i++) {
        text_printf(&text, " (");
        add_selector(&text, &rules->selectors[i]);
        text_printf(&text, ")");
    }
    return text.data;
}
