/* MODULE, and the Modules section of INFO. */
#include "families.h"
#include "info.h"
#include "modules.h"

#define MODULE_VERSION 80800 /* 8.8.0, whose commands and replies the types have */

static const struct {
    const char *name;
    uint32_t category;
} modules[] = {{"bf", ACL_BLOOM}, {"ReJSON", ACL_JSON}};

uint32_t module_category(struct slice name)
{
    for (size_t i = 0; i < count_of(modules); i++)
        if (slice_equal_word(name, modules[i].name))
            return modules[i].category;
    return 0;
}

void cmd_module_list(struct call *c)
{
    struct reply *r = c->reply;
    reply_array(r, count_of(modules));
    for (size_t i = 0; i < count_of(modules); i++) {
        reply_map(r, 4);
        reply_bulk_str(r, "name");
        reply_bulk_str(r, modules[i].name);
        reply_bulk_str(r, "ver");
        reply_i64(r, MODULE_VERSION);
        reply_bulk_str(r, "path");
        reply_bulk_str(r, "");
        reply_bulk_str(r, "args");
        reply_array(r, 0);
    }
}

void info_modules(const struct worker *w, struct text *t)
{
    for (size_t i = 0; i < count_of(modules); i++)
        text_printf(t, "module:name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[]\r\n",
                    modules[i].name, MODULE_VERSION);
}

void cmd_module_load(struct call *c)
{
    reply_error(c->reply, "ERR Error loading the extension: this node does not support modules");
}

void cmd_module_unload(struct call *c)
{
    reply_errorf(c->reply, "ERR Error unloading module: %s",
                 module_category(c->argv[2]) ? "it is built in" : "no such module with that name");
}

void cmd_module_help(struct call *c)
{
    static const char *const lines[] = {
        "LIST",
        "    Return the modules whose data types are built in.",
        "LOAD <path> [<arg> ...]",
        "    Fails, because modules are not supported.",
        "LOADEX <path> [CONFIG <name> <value> ...] [ARGS <arg> ...]",
        "    Fails, because modules are not supported.",
        "UNLOAD <name>",
        "    Fails, because the listed modules are built in.",
        NULL};
    command_reply_help(c, lines);
}
