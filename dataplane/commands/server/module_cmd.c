/* MODULE. The node has no modules, but monitoring tools and client libraries ask for the list. */
#include "families.h"

void cmd_module_list(struct call *c)
{
    reply_array(c->reply, 0);
}

void cmd_module_load(struct call *c)
{
    reply_error(c->reply, "ERR Error loading the extension: this node does not support modules");
}

void cmd_module_unload(struct call *c)
{
    reply_error(c->reply, "ERR Error unloading module: no such module with that name");
}

void cmd_module_help(struct call *c)
{
    static const char *const lines[] = {
        "LIST",
        "    Return the loaded modules. The list is always empty.",
        "LOAD <path> [<arg> ...]",
        "    Fails, because modules are not supported.",
        "LOADEX <path> [CONFIG <name> <value> ...] [ARGS <arg> ...]",
        "    Fails, because modules are not supported.",
        "UNLOAD <name>",
        "    Fails, because no module is loaded.",
        NULL};
    command_reply_help(c, lines);
}
