#include "command_revisions.h"
#include <string.h>
#include "check.h"
#include "compat.h"

#define ON_ALL_NODES "request_policy:all_nodes", "response_policy:all_succeeded"

static const struct {
    const char *name;
    const char *tips[4];
} tips_in_7_4[] = {
    {"acl|deluser", {ON_ALL_NODES}},
    {"acl|save", {ON_ALL_NODES}},
    {"acl|setuser", {ON_ALL_NODES}},
    {"client|setname", {ON_ALL_NODES}},
    {"config|resetstat", {ON_ALL_NODES}},
    {"config|rewrite", {ON_ALL_NODES}},
    {"latency|reset", {"request_policy:all_nodes", "response_policy:agg_sum"}},
    {"msetnx", {NULL}},
    {"randomkey",
     {"request_policy:all_shards", "response_policy:special", "nondeterministic_output"}},
    {"scan", {"nondeterministic_output", "request_policy:special", "response_policy:special"}},
};

static bool is_named(const struct command *cmd, const char *name)
{
    return strcmp(cmd->full_name, name) == 0;
}

struct command_description command_described(const struct command *cmd)
{
    struct command_description d = {.flags = cmd->flags, .tips = cmd->tips};
    if (d.flags & CMD_LOADING_UNSAID)
        d.flags &= ~(uint32_t)CMD_LOADING;
    if (!compat(COMPAT_COMMAND_INFO))
        return d;

    if (is_named(cmd, "cluster|shards") || is_named(cmd, "cluster|slots"))
        d.flags |= CMD_LOADING;
    if (is_named(cmd, "wait"))
        d.flags |= CMD_BLOCKING;
    if (d.flags & CMD_BLOCKING)
        d.flags &= ~(uint32_t)CMD_NOSCRIPT;
    for (unsigned i = 0; i < count_of(tips_in_7_4); i++) {
        if (is_named(cmd, tips_in_7_4[i].name))
            d.tips = tips_in_7_4[i].tips;
    }
    return d;
}
