#include "rules.h"
#include <stdlib.h>
#include <string.h>
#include "array_grow.h"
#include "check.h"
#include "reserve.h"
#include "rules_private.h"
#include "text.h"

static void patterns_free(struct rules_patterns *patterns)
{
    for (uint32_t i = 0; i < patterns->count; i++)
        free((void *)(uintptr_t)patterns->at[i].text.data);
    free(patterns->at);
    *patterns = (struct rules_patterns){0};
}

void selector_drop_keys(struct rules_selector *selector)
{
    patterns_free(&selector->keys);
}

void selector_drop_channels(struct rules_selector *selector)
{
    patterns_free(&selector->channels);
}

void patterns_add(struct rules_patterns *patterns, struct slice text, uint8_t perms)
{
    for (uint32_t i = 0; i < patterns->count; i++) {
        if (slice_equal(patterns->at[i].text, text)) {
            patterns->at[i].perms |= perms;
            return;
        }
    }
    patterns->at = array_grow(patterns->at, patterns->count, sizeof(*patterns->at));
    struct rules_pattern *added = &patterns->at[patterns->count++];
    added->text = slice_from(text_copy(text.data, text.len), text.len);
    added->perms = perms;
    added->has_shape = pattern_shape_of(added->text, &added->shape);
}

static void patterns_copy(struct rules_patterns *to, const struct rules_patterns *from)
{
    *to = (struct rules_patterns){0};
    for (uint32_t i = 0; i < from->count; i++)
        patterns_add(to, from->at[i].text, from->at[i].perms);
}

/* ---- first arguments ---- */

void selector_add_first_arg(struct rules_selector *selector, uint16_t command, struct slice text)
{
    for (uint32_t i = 0; i < selector->first_arg_count; i++) {
        const struct rules_first_arg *known = &selector->first_args[i];
        if (known->command == command && slice_equal_word(text, known->text))
            return;
    }
    selector->first_args =
        array_grow(selector->first_args, selector->first_arg_count, sizeof(*selector->first_args));
    selector->first_args[selector->first_arg_count++] =
        (struct rules_first_arg){command, text_copy(text.data, text.len)};
}

void selector_drop_first_arg(struct rules_selector *selector, uint32_t at)
{
    free(selector->first_args[at].text);
    selector->first_arg_count--;
    memmove(&selector->first_args[at], &selector->first_args[at + 1],
            (selector->first_arg_count - at) * sizeof(*selector->first_args));
}

void selector_drop_first_args(struct rules_selector *selector)
{
    while (selector->first_arg_count > 0)
        free(selector->first_args[--selector->first_arg_count].text);
    free(selector->first_args);
    selector->first_args = NULL;
}

/* ---- selectors ---- */

static void selector_drop(struct rules_selector *selector)
{
    selector_drop_keys(selector);
    selector_drop_channels(selector);
    selector_drop_first_args(selector);
    free(selector->databases.at);
    free(selector->given);
}

static struct rules_selector selector_copy(const struct rules_selector *from)
{
    struct rules_selector copy = *from;
    patterns_copy(&copy.keys, &from->keys);
    patterns_copy(&copy.channels, &from->channels);
    copy.databases = rules_databases_copy(&from->databases);
    copy.given = from->given ? must_strdup(from->given) : NULL;
    copy.first_args = NULL;
    copy.first_arg_count = 0;
    for (uint32_t i = 0; i < from->first_arg_count; i++)
        selector_add_first_arg(&copy, from->first_args[i].command,
                               slice_str(from->first_args[i].text));
    return copy;
}

struct rules_selector *rules_add_selector(struct rules *rules, const struct rules_selector *from)
{
    rules->selectors =
        array_grow(rules->selectors, rules->selector_count, sizeof(*rules->selectors));
    struct rules_selector *added = &rules->selectors[rules->selector_count++];
    *added =
        from ? selector_copy(from) : (struct rules_selector){.all_channels = rules->open_channels};
    return added;
}

void rules_drop_selectors(struct rules *rules, uint32_t keep)
{
    while (rules->selector_count > keep)
        selector_drop(&rules->selectors[--rules->selector_count]);
}

/* ---- rules ---- */

struct rules *rules_edit(const struct rules *from, bool open_channels)
{
    struct rules *rules = must_malloc(sizeof(*rules));
    *rules = from ? *from : (struct rules){0};
    rules->open_channels = open_channels;
    rules->fast = (struct rules_fast){0};
    rules->passwords = NULL;
    rules->selectors = NULL;
    rules->quota = NULL;
    rules->text = NULL;
    rules->password_count = rules->selector_count = 0;
    for (uint32_t i = 0; from && i < from->password_count; i++)
        rules_add_password(rules, &from->passwords[i]);
    for (uint32_t i = 0; from && i < from->selector_count; i++)
        rules_add_selector(rules, &from->selectors[i]);
    if (!from)
        rules_add_selector(rules, NULL);
    return rules;
}

void rules_free(struct rules *rules)
{
    if (!rules)
        return;
    rules_drop_selectors(rules, 0);
    quota_put(rules->quota);
    free(rules->selectors);
    free(rules->passwords);
    free(rules->text);
    free(rules);
}

/* ---- passwords ---- */

static uint32_t password_find(const struct rules *rules, const struct password_hash *hash)
{
    uint32_t at = 0;
    while (at < rules->password_count && !password_hash_equal(&rules->passwords[at], hash))
        at++;
    return at;
}

void rules_add_password(struct rules *rules, const struct password_hash *hash)
{
    if (password_find(rules, hash) < rules->password_count)
        return;
    rules->passwords =
        array_grow(rules->passwords, rules->password_count, sizeof(*rules->passwords));
    rules->passwords[rules->password_count++] = *hash;
}

bool rules_remove_password(struct rules *rules, const struct password_hash *hash)
{
    uint32_t at = password_find(rules, hash);
    if (at == rules->password_count)
        return false;
    rules->password_count--;
    memmove(&rules->passwords[at], &rules->passwords[at + 1],
            (rules->password_count - at) * sizeof(*rules->passwords));
    return true;
}

void rules_drop_passwords(struct rules *rules)
{
    free(rules->passwords);
    rules->passwords = NULL;
    rules->password_count = 0;
}

static struct rules_fast fast_of(const struct rules_selector *root)
{
    struct rules_fast fast = {.all_keys = root->all_keys, .keys = root->keys};
    memcpy(fast.commands, root->commands, sizeof(fast.commands));
    return fast;
}

void rules_compile(struct rules *rules)
{
    rules->everything = false;
    for (uint32_t i = 0; i < rules->selector_count; i++) {
        const struct rules_selector *selector = &rules->selectors[i];
        rules->everything |= selector->all_keys && selector->all_channels &&
                             !selector->databases.restricted && selector_has_all_commands(selector);
    }
    rules->fast = (struct rules_fast){0};
    if (!rules->everything && !rules->selectors[0].databases.restricted)
        rules->fast = fast_of(&rules->selectors[0]);
    free(rules->text);
    rules->text = rules_print(rules);
}
