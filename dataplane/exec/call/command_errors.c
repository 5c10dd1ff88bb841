/* Error and help texts that name a command. */
#include <stdio.h>
#include <string.h>
#include "command.h"

#define ERROR_ARGS_MAX 128

/* Arguments as text, cut at a NUL as C strings are, and at what is left of max bytes. */
static int text_length(struct slice s, size_t max)
{
    size_t len = s.len < max ? s.len : max;
    const uint8_t *nul = len ? memchr(s.data, '\0', len) : NULL;
    return (int)(nul ? (size_t)(nul - s.data) : len);
}

static void upper_case(const char *name, char *to, size_t size)
{
    size_t i = 0;
    for (; name[i] && name[i] != '|' && i + 1 < size; i++)
        to[i] = name[i] >= 'a' && name[i] <= 'z' ? (char)(name[i] - 'a' + 'A') : name[i];
    to[i] = '\0';
}

/* rename-command can make these commands unknown, while clients still send them passwords. */
static bool may_carry_secret(struct slice name)
{
    static const char *const names[] = {"auth",   "hello",   "migrate", "acl",
                                        "config", "command", "cluster"};
    for (size_t i = 0; i < count_of(names); i++) {
        if (slice_equal_word(name, names[i]))
            return true;
    }
    return false;
}

void command_unknown_text(const struct call *c, char text[COMMAND_UNKNOWN_SIZE])
{
    char name[32], args[ERROR_ARGS_MAX + 8] = "";
    if (c->command) {
        upper_case(c->command->name, name, sizeof(name));
        snprintf(text, COMMAND_UNKNOWN_SIZE, "ERR unknown subcommand '%.*s'. Try %s HELP.",
                 text_length(c->argv[1], ERROR_ARGS_MAX), (const char *)c->argv[1].data, name);
        return;
    }
    size_t used = 0;
    uint32_t shown = may_carry_secret(c->argv[0]) ? 1 : c->argc;
    for (uint32_t i = 1; i < shown && used < ERROR_ARGS_MAX; i++)
        used += (size_t)snprintf(args + used, sizeof(args) - used, "'%.*s' ",
                                 text_length(c->argv[i], ERROR_ARGS_MAX - used),
                                 (const char *)c->argv[i].data);
    snprintf(text, COMMAND_UNKNOWN_SIZE, "ERR unknown command '%.*s', with args beginning with: %s",
             text_length(c->argv[0], ERROR_ARGS_MAX), (const char *)c->argv[0].data, args);
}

void command_reply_arity(struct call *c)
{
    reply_errorf(c->reply, "ERR wrong number of arguments for '%s' command", c->command->full_name);
}

void command_reply_unknown_sub(struct call *c)
{
    char name[32];
    upper_case(c->command->full_name, name, sizeof(name));
    reply_errorf(c->reply,
                 "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try %s HELP.",
                 text_length(c->argv[1], ERROR_ARGS_MAX), (const char *)c->argv[1].data, name);
}

void command_reply_help(struct call *c, const char *const *lines)
{
    char name[32], first[96];
    uint64_t count = 0;
    while (lines[count])
        count++;
    upper_case(c->command->full_name, name, sizeof(name));
    snprintf(first, sizeof(first),
             "%s <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", name);
    reply_array(c->reply, count + 3);
    reply_status(c->reply, first);
    for (uint64_t i = 0; i < count; i++)
        reply_status(c->reply, lines[i]);
    reply_status(c->reply, "HELP");
    reply_status(c->reply, "    Prints this help.");
}
