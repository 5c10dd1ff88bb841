/* Classifies each command of the replication stream before execution: a change to keys, a message
 * for the link itself, or a change to the function libraries. */
#include <errno.h>
#include <string.h>
#include "barrier.h"
#include "cluster_view.h"
#include "follower_private.h"
#include "functions.h"
#include "keyspace.h"
#include "log.h"
#include "numbers.h"
#include "persistence_worker.h"
#include "qsbr.h"
#include "repl_log.h"
#include "site_record_log.h"

/* ---- function libraries, which change only in a write barrier ---- */

/* Runs in a write barrier. */
static void function_run(void *arg, uint64_t log_end)
{
    struct follower *f = arg;
    const struct slice *argv = f->function.argv;
    if (!functions_apply_node(f->worker->node->persistence, argv, f->function_argc)) {
        f->running_end = 0;
        if (errno == ENOMEM)
            follower_fail(f, FOLLOWER_GOES_ON, "no memory for a function library");
        else
            follower_fail(f, FOLLOWER_STUCK,
                          "cannot apply FUNCTION %s: unknown subcommand or invalid arguments",
                          f->function_argc > 1 ? LOG_BYTES(argv[1]) : "");
    }
    kept_args_free(&f->function);
}

static enum inspected function_wait(struct follower *f, const struct command_hint *c)
{
    if (!kept_args_copy(c->argv, c->argc, &f->function)) {
        follower_fail(f, FOLLOWER_GOES_ON, "no memory for a function library");
        return INSPECTED_STOP;
    }
    f->function_argc = c->argc;
    f->running_end = c->offset;
    write_barrier(f->worker, function_run, f);
    return INSPECTED_WAIT;
}

/* ---- databases ---- */

void follower_select(struct follower *f, uint16_t database)
{
    f->foreign = database >= ks_databases(f->worker->ks->shared);
    f->foreign_database = database;
}

/* Selecting a database that this node does not have is an error only once keys are written to it:
 * PUBLISH, too, is propagated in its client's database. */
static enum inspected select_inspect(struct follower *f, const struct command_hint *c)
{
    int64_t database;
    if (c->argc != 2 || !parse_i64(c->argv[1], &database) || database < 0 ||
        database >= REPL_SAME_DATABASE) {
        follower_fail(f, FOLLOWER_STUCK, "invalid database in SELECT %s",
                      c->argc > 1 ? log_user_data(LOG_BYTES(c->argv[1])) : "?");
        return INSPECTED_STOP;
    }
    follower_select(f, (uint16_t)database);
    return f->foreign ? INSPECTED_DONE : INSPECTED_RUN;
}

bool follower_writes(const struct command *command)
{
    bool writes = command->flags & CMD_WRITE;
    for (const struct command *sub = command->subcommands; sub && sub->name && !writes; sub++)
        writes = sub->flags & CMD_WRITE;
    return writes;
}

/* Returns true for a script call. Primaries before Redis 7.0 propagate the script instead of its
 * effects. */
static bool is_script(const struct command_hint *c)
{
    const struct command *command = c->command;
    return command->acl & ACL_SCRIPTING && command->flags & CMD_MAY_REPLICATE;
}

static bool keeps_scripts(const struct command_hint *c)
{
    return c->argc > 1 && slice_equal_word(c->argv[0], "script") &&
           (slice_equal_word(c->argv[1], "load") || slice_equal_word(c->argv[1], "flush"));
}

/* Classifies a known command while the stream has selected a database that this node does not
 * have. */
static enum inspected foreign_inspect(struct follower *f, const struct command_hint *c)
{
    const struct command *command = c->command;
    bool writes = follower_writes(command) || is_script(c);
    if (command->flags & CMD_PUBSUB) /* channels belong to no database */
        return INSPECTED_RUN;
    if (command->keys[0].begin == 0 &&
        !command->subcommands) /* FLUSHDB is skipped: that database never had keys */
        return slice_equal_word(c->argv[0], "flushdb") ? INSPECTED_DONE : INSPECTED_RUN;
    if (!writes)
        return INSPECTED_DONE;
    follower_fail(f, FOLLOWER_STUCK,
                  "the command stream writes to database %u, which this node does not have: "
                  "increase 'databases' (in a cluster, 'cluster-databases')",
                  f->foreign_database);
    return INSPECTED_STOP;
}

/* ---- other commands ---- */

/* Returns true if a known command is to be executed: writes, MULTI, EXEC, DISCARD and the other
 * commands that primaries propagate. The rest concern a client or this node: QUIT would close the
 * link, and CONFIG SET in an imported AOF is not data. */
static bool is_for_us(const struct command_hint *c)
{
    const struct command *command = c->command;
    if (follower_writes(command))
        return true;
    if (command->flags & CMD_MAY_REPLICATE || strcmp(command->name, "spublish") == 0)
        return command->arity >= 0 ? c->argc == (uint32_t)command->arity
                                   : c->argc >= (uint32_t)-command->arity;
    return command->flags & CMD_EXEC || slice_equal_word(c->argv[0], "multi") ||
           slice_equal_word(c->argv[0], "discard");
}

/* Returns true for the commands whose subcommands never change data, in any version. */
static bool is_container_without_data(const struct command *command)
{
    static const char *const names[] = {"acl",    "client", "command", "config",  "latency",
                                        "memory", "object", "pubsub",  "slowlog", "xinfo"};
    for (size_t i = 0; i < count_of(names); i++) {
        if (strcmp(command->name, names[i]) == 0)
            return true;
    }
    return false;
}

/* Valkey 9 and Redis 8.4 send CLUSTER SYNCSLOTS during an atomic slot migration. That only records
 * its state: the keys, and their deletion, come as ordinary commands. */
static bool is_migration_state(const struct command_hint *c)
{
    return strcmp(c->command->name, "cluster") == 0 && slice_equal_word(c->argv[1], "syncslots");
}

/* For SHUTDOWN FAILOVER, Valkey 9 sends all replicas CLUSTER FAILOVER FORCE REPLICAID <id>. In an
 * AOF, the command concerns an earlier shutdown and is ignored. */
static void successor_note(const struct follower *f, const struct command_hint *c)
{
    struct cluster_shared *shared = f->worker->node->cluster;
    const struct cluster_view *view = shared ? cluster_view_get(shared) : NULL;
    const struct slice *argv = c->argv;
    if (view && !f->link->file && c->argc == 5 && slice_equal_word(argv[0], "cluster") &&
        slice_equal_word(argv[1], "failover") && slice_equal_word(argv[2], "force") &&
        slice_equal_word(argv[3], "replicaid") &&
        slice_equal(argv[4], slice_str(view->nodes[CLUSTER_VIEW_SELF].id)))
        atomic_store_explicit(&shared->named_successor_us, f->worker->now_us, memory_order_relaxed);
}

static enum inspected subcommand_inspect(struct follower *f, const struct command_hint *c)
{
    const struct command *container = c->command;
    const struct command *sub = command_sub_lookup(container, c->argv[1]);
    if (sub != NULL && sub->flags & CMD_WRITE) /* CLUSTER FLUSHSLOT is for all databases */
        return f->foreign && sub->keys[0].begin != 0 ? foreign_inspect(f, c) : INSPECTED_RUN;
    if (is_migration_state(c))
        return follower_moves_inspect(f, c);
    successor_note(f, c);
    if (sub != NULL || is_container_without_data(container))
        return INSPECTED_DONE;
    follower_fail(f, FOLLOWER_STUCK, "unknown subcommand '%s %s' in the command stream",
                  container->name, LOG_BYTES(c->argv[1]));
    return INSPECTED_STOP;
}

/* PING with an argument may be a stamp, a record of a standby's slot table, or a scrub's mark. */
static enum inspected ping_inspect(struct follower *f, const struct command_hint *c)
{
    struct site_position position;
    struct hash_slot_set slots;
    struct site_stamp stamp;
    if (site_stamp_parse(c->argv[1], &stamp)) {
        site_stamp_set(&f->worker->node->persistence->site, &stamp);
        return INSPECTED_DONE;
    }
    if (!f->worker->node->cluster || !site_record_parse(c->argv[1], &position, slots.words))
        return follower_scrub_inspect(f, c);
    if (f->session->flags & SESSION_MULTI) {
        if (site_record_queue(f->session, c->argv[1]))
            return INSPECTED_DONE;
        follower_fail(f, FOLLOWER_GOES_ON, "no memory to apply a transaction");
        return INSPECTED_STOP;
    }
    site_slots_put(&f->worker->node->persistence->site, &position, slots.words);
    if (position.state != SITE_SLOT_NONE || f->link->file)
        return INSPECTED_DONE;
    /* Reads that were admitted before must end before the slots change. */
    if (!f->hiding)
        f->hiding = qsbr_grace_begin();
    if (!qsbr_grace_passed(f->hiding))
        return INSPECTED_WAIT;
    qsbr_grace_free(f->hiding);
    f->hiding = NULL;
    return INSPECTED_DONE;
}

/* A line of an AOF that is no command, such as a timestamp. */
static enum inspected annotation_inspect(struct follower *f, const struct command_hint *c)
{
    if (f->link->cursor) {
        copy_cursor_advance(f->link->cursor, f->offset + f->next);
        copy_cursor_annotate(f->link->cursor, c->argv[0], f->offset + c->offset);
    }
    return INSPECTED_DONE;
}

/* Classifies a command that is neither a write nor SELECT. */
static enum inspected others_inspect(struct follower *f, const struct command_hint *c)
{
    const struct slice *argv = c->argv;
    if (slice_equal_word(argv[0], "ping"))
        return c->argc == 2 ? ping_inspect(f, c) : INSPECTED_DONE;
    if (slice_equal_word(argv[0], "replconf")) {
        if (c->argc > 1 && slice_equal_word(argv[1], "getack"))
            follower_acknowledge(f);
        return INSPECTED_DONE;
    }
    if (slice_equal_word(argv[0], "function")) {
        follower_will_change(f, NULL);
        return function_wait(f, c);
    }
    if (keeps_scripts(c))
        return INSPECTED_RUN; /* EVALSHA may follow */
    if (c->command && c->command->subcommands && c->argc > 1)
        return subcommand_inspect(f, c);
    if (c->command && !is_for_us(c))
        return INSPECTED_DONE;
    if (c->command)
        return f->foreign ? foreign_inspect(f, c) : INSPECTED_RUN;
    if (argv[0].len > 0 && argv[0].data[0] == '#')
        return annotation_inspect(f, c);
    follower_fail(f, FOLLOWER_STUCK, "unknown command '%s' in the command stream",
                  LOG_BYTES(argv[0]));
    return INSPECTED_STOP;
}

/* Returns true if the command needs nothing but the keyspace. */
static bool suits_payload(const struct command_hint *c)
{
    const struct command *command = c->command;
    if (command && command->subcommands && c->argc > 1)
        command = command_sub_lookup(command, c->argv[1]);
    if (!command)
        return false;
    if ((command->flags & (CMD_WRITE | CMD_BLOCKING | CMD_PARKS)) == CMD_WRITE &&
        command->keys[0].begin != 0)
        return true;
    return command->role == ROLE_SELECT || strcmp(command->name, "pfcount") == 0 ||
           strcmp(command->name, "flushall") == 0 || strcmp(command->name, "flushdb") == 0;
}

enum inspected follower_inspect(struct follower *f, const struct command_hint *c)
{
    const struct command *command = c->command;
    if (likely_false(f->link->payload) && !suits_payload(c)) {
        follower_fail(f, FOLLOWER_LOST, "unexpected command '%s'", LOG_BYTES(c->argv[0]));
        return INSPECTED_STOP;
    }
    if (likely_true(command != NULL && command->flags & CMD_WRITE))
        return likely_false(f->foreign) ? foreign_inspect(f, c) : INSPECTED_RUN;
    if (command != NULL && command->role == ROLE_SELECT)
        return select_inspect(f, c);
    return others_inspect(f, c);
}
