/* CONFIG: reading happens here, changing on the control thread. */
#include <stdlib.h>
#include "admin_ask.h"
#include "call_glob.h"
#include "check.h"
#include "config.h"
#include "families.h"

/* A long one fits no name either way; as a pattern it is looked at in pieces. */
#define PLAIN_NAME_MAX 4096

static bool has_glob(struct slice pattern)
{
    if (pattern.len > PLAIN_NAME_MAX)
        return true;
    for (size_t i = 0; i < pattern.len; i++) {
        if (pattern.data[i] == '[' || pattern.data[i] == '*' || pattern.data[i] == '?')
            return true;
    }
    return false;
}

static bool config_matches(struct call *c, struct slice pattern, int option)
{
    const char *name = config_option_name(option);
    call_pace(c, work_cost(pattern.len < PLAIN_NAME_MAX ? pattern.len : PLAIN_NAME_MAX));
    if (!has_glob(pattern))
        return slice_equal_word(pattern, name);
    return !(config_option_flags(option) & HIDDEN) && call_glob(c, pattern, slice_str(name));
}

/* The first pattern that wants an option; 0: none does. A plain name comes back as it was written.
 */
static uint32_t config_wanted_by(struct call *c, int option)
{
    for (uint32_t i = 2; i < c->argc; i++) {
        if (config_matches(c, c->argv[i], option))
            return i;
    }
    return 0;
}

void cmd_config_get(struct call *c)
{
    uint64_t count = 0, bytes = 0;
    for (uint32_t i = 2; i < c->argc; i++)
        bytes += c->argv[i].len;
    if (bytes > CALL_GLOB_SHORT_BYTES && call_is_long(c, UINT64_MAX))
        return;
    for (int o = 0; o < config_option_count(); o++)
        count += config_wanted_by(c, o) != 0;
    reply_map(c->reply, count);
    for (int o = 0; o < config_option_count(); o++) {
        uint32_t by = config_wanted_by(c, o);
        if (by == 0)
            continue;
        if (has_glob(c->argv[by]))
            reply_bulk_str(c->reply, config_option_name(o));
        else
            reply_bulk(c->reply, c->argv[by]);
        /* Another one than at the beginning, perhaps. */
        size_t len;
        char *value = config_option_print_bytes(c->worker->config, o, &len);
        reply_bulk(c->reply, slice_from(value, len));
        free(value);
    }
}

void cmd_config_set(struct call *c)
{
    if (c->argc % 2 != 0) {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    admin_ask(c, ADMIN_CONFIG_SET, c->argv + 2, c->argc - 2);
}

void cmd_config_rewrite(struct call *c)
{
    admin_ask(c, ADMIN_CONFIG_REWRITE, NULL, 0);
}

void cmd_config_resetstat(struct call *c)
{
    admin_ask(c, ADMIN_CONFIG_RESETSTAT, NULL, 0);
}

void cmd_config_help(struct call *c)
{
    static const char *const lines[] = {
        "GET <pattern> [<pattern> ...]",
        "    Return the directives that match the patterns, with their values.",
        "SET <directive> <value> [<directive> <value> ...]",
        "    Set one or more directives. If one of them fails, none is changed.",
        "RESETSTAT",
        "    Reset the statistics counters.",
        "REWRITE",
        "    Write the current settings to the configuration file.",
        NULL};
    command_reply_help(c, lines);
}
