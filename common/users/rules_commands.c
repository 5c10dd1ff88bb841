/* A selector's allowed commands, set by command name or category. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include "categories.h"
#include "check.h"
#include "reserve.h"
#include "rules_private.h"

#define WORDS (RULES_COMMANDS_MAX / 64)

static const struct rules_command *rows;
static unsigned row_count;
/* For each category, a bitmap of the commands that a +@ or -@ rule affects. They include the
 * subcommands of member containers. */
static uint64_t category_whole[ACL_CATEGORIES][WORDS];
/* For a subcommand of COMMANDLOG, the id of the same subcommand of SLOWLOG; otherwise 0. */
static uint16_t prerequisites[RULES_COMMANDS_MAX];

/* Returns the command's id, or -1 if it is unknown. */
static int command_find(struct slice name)
{
    for (unsigned i = 0; i < row_count; i++) {
        if (slice_equal_word(name, rows[i].name))
            return (int)i;
    }
    return -1;
}

static void prerequisites_set(void)
{
    static const char *const pairs[][2] = {{"commandlog|get", "slowlog|get"},
                                           {"commandlog|len", "slowlog|len"},
                                           {"commandlog|reset", "slowlog|reset"}};
    memset(prerequisites, 0, sizeof(prerequisites));
    for (size_t i = 0; i < count_of(pairs); i++) {
        int command = command_find(slice_str(pairs[i][0]));
        int needed = command_find(slice_str(pairs[i][1]));
        if (command >= 0 && needed >= 0)
            prerequisites[command] = (uint16_t)needed;
    }
}

void rules_commands_set(const struct rules_command *commands, unsigned count)
{
    CHECK(count <= RULES_COMMANDS_MAX);
    rows = commands;
    row_count = count;
    prerequisites_set();
    memset(category_whole, 0, sizeof(category_whole));
    for (unsigned i = 0; i < count; i++) {
        uint32_t whole = commands[i].categories | commands[commands[i].parent].categories;
        for (unsigned c = 0; c < ACL_CATEGORIES; c++)
            category_whole[c][i / 64] |= (uint64_t)(whole >> c & 1) << (i % 64);
    }
}

const char *rules_command_name(unsigned command)
{
    CHECK(command < row_count);
    return rows[command].name;
}

uint32_t rules_command_categories(unsigned command)
{
    CHECK(command < row_count);
    return rows[command].categories;
}

/* ---- setting ---- */

static void bit_set(struct rules_selector *selector, unsigned command, bool allowed)
{
    uint64_t bit = UINT64_C(1) << (command % 64), *word = &selector->commands[command / 64];
    *word = allowed ? *word | bit : *word & ~bit;
}

/* Allows or denies a command and its subcommands, and drops its first-argument rules. */
static void command_set(struct rules_selector *selector, unsigned command, bool allowed)
{
    bit_set(selector, command, allowed);
    for (uint32_t i = selector->first_arg_count; i > 0; i--) {
        if (selector->first_args[i - 1].command == command)
            selector_drop_first_arg(selector, i - 1);
    }
    for (unsigned sub = command + 1; sub < row_count && rows[sub].parent == command; sub++)
        bit_set(selector, sub, allowed);
}

void selector_set_all_commands(struct rules_selector *selector, bool allowed)
{
    memset(selector->commands, 0, sizeof(selector->commands));
    for (unsigned i = 0; i < row_count && allowed; i++)
        bit_set(selector, i, true);
    selector->later_commands = allowed;
    free(selector->given);
    selector->given = NULL;
    selector_drop_first_args(selector);
}

bool selector_has_all_commands(const struct rules_selector *selector)
{
    unsigned i = 0;
    while (i < row_count && selector_has_command(selector, i))
        i++;
    return selector->later_commands && i == row_count;
}

static void category_set(struct rules_selector *selector, unsigned category, bool allowed)
{
    for (unsigned w = 0; w < WORDS; w++) {
        uint64_t about = category_whole[category][w], *word = &selector->commands[w];
        *word = allowed ? *word | about : *word & ~about;
    }
    for (uint32_t i = selector->first_arg_count; i > 0; i--) {
        unsigned command = selector->first_args[i - 1].command;
        if (category_whole[category][command / 64] >> (command % 64) & 1)
            selector_drop_first_arg(selector, i - 1);
    }
}

static bool is_container(unsigned command)
{
    return command + 1 < row_count && rows[command + 1].parent == command;
}

/* Allows "select|0" or "config|get". bar is the offset of the last "|". */
static enum rules_error argument_allow(struct rules_selector *selector, struct slice what,
                                       size_t bar)
{
    struct slice text = slice_from(what.data + bar + 1, what.len - bar - 1);
    int command = command_find(slice_from(what.data, bar));
    if (command < 0)
        return RULES_UNKNOWN;
    if (rows[command].parent != command)
        return RULES_SUB_ARGUMENT;
    if (text.len == 0 || rules_has_space(text))
        return RULES_SYNTAX;
    if (!is_container((unsigned)command)) {
        selector_add_first_arg(selector, (uint16_t)command, text);
        return RULES_OK;
    }
    command = command_find(what);
    if (command < 0)
        return RULES_UNKNOWN;
    command_set(selector, (unsigned)command, true);
    return RULES_OK;
}

static enum rules_error commands_apply(struct rules_selector *selector, struct slice what,
                                       bool allowed)
{
    if (what.len > 0 && what.data[0] == '@') {
        uint32_t category = acl_category_find(slice_from(what.data + 1, what.len - 1));
        if (category == 0)
            return RULES_UNKNOWN;
        category_set(selector, (unsigned)__builtin_ctz(category), allowed);
        return RULES_OK;
    }
    const uint8_t *bar = allowed && what.len > 0 ? memrchr(what.data, '|', what.len) : NULL;
    if (bar)
        return argument_allow(selector, what, (size_t)(bar - what.data));
    int command = command_find(what);
    if (command < 0)
        return RULES_UNKNOWN;
    command_set(selector, (unsigned)command, allowed);
    return RULES_OK;
}

/* Appends a valid rule to selector->given. Drops the earlier rules that it overrides by name: those
 * for the same command or category, and those for its subcommands or first arguments. */
static void given_add(struct rules_selector *selector, struct slice what, bool allowed)
{
    const char *at = selector->given ? selector->given : "";
    size_t before = strlen(at), len = 0;
    char *given = must_malloc(before + what.len + 3);
    char *name = given + before + 2; /* beyond all rules that are kept */
    for (size_t i = 0; i < what.len; i++)
        name[i] = (char)tolower(what.data[i]);
    while (*at != '\0') {
        size_t name_len = strcspn(at + 2, " ");
        bool overridden = name_len >= what.len && memcmp(at + 2, name, what.len) == 0 &&
                          (name_len == what.len || at[2 + what.len] == '|');
        if (!overridden) {
            memcpy(given + len, at, 2 + name_len);
            len += 2 + name_len;
        }
        at += 2 + name_len;
    }
    given[len++] = ' ';
    given[len++] = allowed ? '+' : '-';
    memmove(given + len, name, what.len);
    given[len + what.len] = '\0';
    free(selector->given);
    selector->given = given;
}

enum rules_error selector_set_commands(struct rules_selector *selector, struct slice what,
                                       bool allowed)
{
    enum rules_error fault = commands_apply(selector, what, allowed);
    if (fault == RULES_OK)
        given_add(selector, what, allowed);
    return fault;
}

/* ---- prerequisites ---- */

/* Returns true if the selector has the rule "+name". */
static bool is_allowed_by_name(const struct rules_selector *selector, const char *name)
{
    size_t len = strlen(name);
    for (const char *at = selector->given; at && (at = strstr(at, " +")) != NULL; at += 2) {
        if (strcspn(at + 2, " ") == len && memcmp(at + 2, name, len) == 0)
            return true;
    }
    return false;
}

bool selector_grants_command(const struct rules_selector *selector, unsigned command)
{
    unsigned needed = prerequisites[command];
    return selector_has_command(selector, command) &&
           (needed == 0 || selector_has_command(selector, needed) ||
            is_allowed_by_name(selector, rows[command].name) ||
            is_allowed_by_name(selector, rows[rows[command].parent].name));
}
