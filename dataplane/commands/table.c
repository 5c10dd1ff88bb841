#include "table.h"
#include "check.h"
#include "command.h"
#include "databases.h"
#include "function.h"
#include "families.h"
#include "transaction_run.h"
#include "eval.h"

/* The rows: each *.def uses these words (command.h describes them). */
#define COMMAND(...) {__VA_ARGS__},
#define SUB(...) {__VA_ARGS__},
#define SUBCOMMANDS(...) \
    (struct command[])   \
    {                    \
        __VA_ARGS__      \
        {                \
            .name = NULL \
        }                \
    }
/* The type is the first of the rest: a row nests, so no ## may keep its words from expansion. */
#define ARG(name_, ...)                    \
    {                                      \
        .name = name_, .type = __VA_ARGS__ \
    }
#define ARGS(...)                \
    (const struct command_arg[]) \
    {                            \
        __VA_ARGS__,             \
        {                        \
            .name = NULL         \
        }                        \
    }
#define TIPS(...)         \
    (const char *const[]) \
    {                     \
        __VA_ARGS__, NULL \
    }
#define TIPS_ALL_NODES TIPS("request_policy:all_nodes", "response_policy:all_succeeded")

static struct command commands[] = {
#include "capture.def"
#include "connection.def"
#include "acl.def"
#include "server.def"
#include "function.def"
#include "dump.def"
#include "migrate.def"
#include "replication.def"
#include "generic.def"
#include "string.def"
#include "bitmap.def"
#include "hyperloglog.def"
#include "sort.def"
#include "hash.def"
#include "field_ttl.def"
#include "list.def"
#include "set.def"
#include "zset.def"
#include "geo.def"
#include "json.def"
#include "stream.def"
#include "transactions.def"
#include "eval.def"
#include "cluster.def"
#include "pubsub.def"
/* Last, so that ACL LIST keeps the order of rules that earlier versions had. */
#include "server/module.def"
#include "hotkeys.def"
#include "scrub.def"
#include "bloom.def"
};

void commands_init(void)
{
    command_table_set(commands, count_of(commands));
}
