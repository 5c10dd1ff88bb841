/* COMMAND GETKEYS and GETKEYSANDFLAGS: what the key specifications find in given words. */
#include <stdlib.h>
#include "check.h"
#include "families.h"
#include "introspect.h"
#include "reserve.h"

/* The channels of SPUBLISH and its kind have a specification, but are no keys. */
static bool has_keys(const struct command *cmd)
{
    for (unsigned i = 0; i < key_spec_count(cmd); i++) {
        if (!(cmd->keys[i].flags & KEY_NOT_KEY))
            return true;
    }
    return false;
}

/* The command in argv[2 …] or NULL after an error reply. */
static const struct command *getkeys_command(struct call *c)
{
    const struct command *cmd = command_lookup_called(c->argv[2]);
    uint32_t argc = c->argc - 2;
    if (cmd && cmd->subcommands && argc > 1)
        cmd = command_sub_lookup(cmd, c->argv[3]);
    if (!cmd) {
        reply_error(c->reply, "ERR Invalid command specified");
        return NULL;
    }
    if (!has_keys(cmd)) {
        reply_error(c->reply, "ERR The command has no key arguments");
        return NULL;
    }
    if (command_arity_fits(cmd, argc))
        return cmd;
    reply_error(c->reply, "ERR Invalid number of arguments specified for command");
    return NULL;
}

/* Indexes of keys, relative to argv[2]; *count < 0: an error was replied. */
static uint32_t *getkeys_find(struct call *c, const struct command *cmd, int *count)
{
    uint32_t *at = must_malloc(c->argc * sizeof(*at));
    *count = command_keys(cmd, c->argv + 2, c->argc - 2, at, c->argc);
    if (*count <= 0 && cmd->flags & CMD_NO_MANDATORY_KEYS) {
        *count = 0; /* also for an invalid number of keys, as in Redis */
    } else if (*count <= 0) {
        reply_error(c->reply, "ERR Invalid arguments specified for command");
        *count = -1;
    }
    return at;
}

void cmd_command_getkeys(struct call *c)
{
    int count;
    const struct command *cmd = getkeys_command(c);
    if (!cmd)
        return;
    uint32_t *at = getkeys_find(c, cmd, &count);
    if (count >= 0)
        reply_array(c->reply, (uint64_t)count);
    for (int i = 0; i < count; i++)
        reply_bulk(c->reply, c->argv[2 + at[i]]);
    free(at);
}

void cmd_command_getkeysandflags(struct call *c)
{
    int count;
    const struct command *cmd = getkeys_command(c);
    if (!cmd)
        return;
    uint32_t *at = getkeys_find(c, cmd, &count);
    uint16_t *flags = must_malloc(c->argc * sizeof(*flags));
    if (count >= 0) {
        reply_array(c->reply, (uint64_t)count);
        command_keys_flags(cmd, c->argv + 2, c->argc - 2, at, (uint32_t)count, flags);
    }
    for (int i = 0; i < count; i++) {
        reply_array(c->reply, 2);
        reply_bulk(c->reply, c->argv[2 + at[i]]);
        reply_key_flags(c->reply, flags[i]);
    }
    free(flags);
    free(at);
}
