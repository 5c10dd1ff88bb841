/* What COMMAND INFO and COMMAND DOCS share. Any lcore: the table never changes after the start. */
#pragma once
#include "command.h"

unsigned key_spec_count(const struct command *cmd);
/* The flags of a key specification, as a set of words. */
void reply_key_flags(struct reply *r, uint32_t flags);
uint64_t subcommand_count(const struct command *cmd);
/* The table's commands, each followed by its subcommands; begins all zero. NULL: that was all. */
struct command_walk {
    unsigned id; /* the next one */
};
const struct command *command_walk_next(struct command_walk *walk);
/* How many commands can be called; the others are left out of every list. */
unsigned callable_count(void);
/* "get", or "config|set", as clients call it; NULL: unknown. */
const struct command *command_lookup_full(struct slice name);
