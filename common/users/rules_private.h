/* Internal functions that modify a rule set before it is published. */
#pragma once
#include "rules.h"

/* Adds a pattern. If it already exists, perms is added to its permissions. */
void patterns_add(struct rules_patterns *patterns, struct slice text, uint8_t perms);
void selector_drop_keys(struct rules_selector *selector);
void selector_drop_channels(struct rules_selector *selector);

void selector_add_first_arg(struct rules_selector *selector, uint16_t command, struct slice text);
void selector_drop_first_arg(struct rules_selector *selector, uint32_t at);
void selector_drop_first_args(struct rules_selector *selector);

/* Appends a copy of from or, if from is NULL, a selector that allows no commands. */
struct rules_selector *rules_add_selector(struct rules *rules, const struct rules_selector *from);
/* Drops all but the first keep selectors. */
void rules_drop_selectors(struct rules *rules, uint32_t keep);

void rules_add_password(struct rules *rules, const struct password_hash *hash);
/* Returns false if the user has no such password. */
bool rules_remove_password(struct rules *rules, const struct password_hash *hash);
void rules_drop_passwords(struct rules *rules);

/* Recomputes rules->everything, rules->fast and rules->text. Call after each change. */
void rules_compile(struct rules *rules);
/* ---- rules_print.c ---- */
char *rules_print(const struct rules *rules);

/* ---- rules_commands.c ---- */
/* Allows or denies all commands, including those added by future versions. */
void selector_set_all_commands(struct rules_selector *selector, bool allowed);
bool selector_has_all_commands(const struct rules_selector *selector);
/* Like selector_has_command(), but COMMANDLOG GET, LEN and RESET also need the same subcommand of
 * SLOWLOG unless a rule allows them by name. Rules that predate COMMANDLOG thus keep the slow log
 * closed. */
bool selector_grants_command(const struct rules_selector *selector, unsigned command);
/* Applies a command rule without its sign: "get", "@read", "config|get", "select|0". */
enum rules_error selector_set_commands(struct rules_selector *selector, struct slice what,
                                       bool allowed);

/* ---- rules_databases.c ---- */
/* Allows all databases, or none. */
void selector_set_all_databases(struct rules_selector *selector, bool allowed);
/* Replaces the allowed databases with a list such as "0,2". */
enum rules_error selector_set_databases(struct rules_selector *selector, struct slice list);
struct rules_databases rules_databases_copy(const struct rules_databases *from);

/* ---- rules_limits.c ---- */
/* Applies a rule such as "max-connections=100". */
enum rules_error rules_set_limit(struct rules *rules, struct slice word);
