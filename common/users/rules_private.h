/* Shared by the files of rules: how a set of rules that nobody else sees yet changes. */
#pragma once
#include "rules.h"

/* Room for one more behind count elements. */
void *rules_grow(void *array, uint32_t count, size_t size);

/* One that is there already gets the rights, too. */
void patterns_add(struct rules_patterns *patterns, struct slice text, uint8_t perms);
void selector_drop_keys(struct rules_selector *selector);
void selector_drop_channels(struct rules_selector *selector);

void selector_add_first_arg(struct rules_selector *selector, uint16_t command, struct slice text);
void selector_drop_first_arg(struct rules_selector *selector, uint32_t at);
void selector_drop_first_args(struct rules_selector *selector);

/* A copy of from; NULL: one that allows nothing. */
struct rules_selector *rules_add_selector(struct rules *rules, const struct rules_selector *from);
/* All but the first ones. */
void rules_drop_selectors(struct rules *rules, uint32_t keep);

void rules_add_password(struct rules *rules, const struct password_hash *hash);
/* False: there is none like it. */
bool rules_remove_password(struct rules *rules, const struct password_hash *hash);
void rules_drop_passwords(struct rules *rules);

/* After each change: rules->everything and rules->text. */
void rules_compile(struct rules *rules);
/* ---- rules_print.c ---- */
char *rules_print(const struct rules *rules);

/* ---- rules_commands.c ---- */
/* All of them, and those to come. */
void selector_set_all_commands(struct rules_selector *selector, bool allowed);
bool selector_has_all_commands(const struct rules_selector *selector);
/* "get", "@read", "config|get", "select|0", without the sign. */
enum rules_error selector_set_commands(struct rules_selector *selector, struct slice what,
                                       bool allowed);
