/* CONFIG: reading happens here, changing on the control thread. */
#include <stdlib.h>
#include "admin_ask.h"
#include "call_glob.h"
#include "check.h"
#include "config.h"
#include "families.h"
#include "reserve.h"
#include "session.h"

/* A long one fits no name either way; as a pattern it is looked at in pieces. */
#define PLAIN_NAME_MAX 4096
#define NAME_LOOKUP_COST 16 /* in elements (work.h) */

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

/* Sets wanted_by to the argument's index for each directive that it is the first to match. Returns
 * their number. */
static uint32_t directives_select(struct call *c, uint32_t argument, uint32_t *wanted_by)
{
    struct slice pattern = c->argv[argument];
    uint32_t count = 0;
    if (!has_glob(pattern)) {
        int o = config_option_find(pattern);
        call_pace(c, NAME_LOOKUP_COST + work_cost(pattern.len));
        if (o < 0 || wanted_by[o] != 0)
            return 0;
        wanted_by[o] = argument;
        return 1;
    }
    for (int o = 0; o < config_option_count(); o++) {
        call_pace(c, work_cost(pattern.len < PLAIN_NAME_MAX ? pattern.len : PLAIN_NAME_MAX));
        if (wanted_by[o] == 0 && !(config_option_flags(o) & HIDDEN) &&
            call_glob(c, pattern, slice_str(config_option_name(o)))) {
            wanted_by[o] = argument;
            count++;
        }
    }
    return count;
}

void cmd_config_get(struct call *c)
{
    uint64_t count = 0, bytes = 0;
    for (uint32_t i = 2; i < c->argc; i++)
        bytes += c->argv[i].len;
    /* valkey-cli asks this before it moves a slot, and selects no database before the second. */
    if (slice_equal_word(c->argv[2], "cluster-databases") ||
        slice_equal_word(c->argv[2], "databases"))
        c->session->flags |= SESSION_KNOWS_DATABASES;
    if (bytes > CALL_GLOB_SHORT_BYTES && call_is_long(c, UINT64_MAX))
        return;
    uint32_t *wanted_by = must_calloc((size_t)config_option_count(), sizeof(*wanted_by));
    for (uint32_t i = 2; i < c->argc; i++)
        count += directives_select(c, i, wanted_by);
    reply_map(c->reply, count);
    for (int o = 0; count > 0; o++) {
        uint32_t by = wanted_by[o];
        if (by == 0)
            continue;
        count--;
        call_pace(c, 1);
        /* A plain name is returned as the client wrote it. */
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
    free(wanted_by);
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
