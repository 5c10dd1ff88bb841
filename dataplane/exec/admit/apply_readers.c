#include "apply_readers.h"
#include <string.h>

#define KEYS_CHECKED_MAX 64 /* a command with more keys waits for the whole batch */

/* MONITOR and the Pub/Sub commands would observe the order of the remaining changes. CLIENT PAUSE
 * promises that none follow. CLUSTER GETKEYSINSLOT and COUNTKEYSINSLOT read without a flag. */
static bool depends_on_batch_end(const struct command *command)
{
    return command->acl & ACL_PUBSUB || strcmp(command->full_name, "monitor") == 0 ||
           strcmp(command->full_name, "client|pause") == 0 ||
           strstr(command->full_name, "keysinslot") != NULL;
}

static uint64_t partitions_of_keys(const struct call *c)
{
    uint32_t at[KEYS_CHECKED_MAX];
    uint64_t partitions = 0;
    if (c->first_key)
        return UINT64_C(1) << apply_partition(c->first_key->slot);
    int count = command_keys(c->command, c->argv, c->argc, at, KEYS_CHECKED_MAX);
    if (count > KEYS_CHECKED_MAX)
        return UINT64_MAX;
    for (int i = 0; i < count; i++)
        partitions |= UINT64_C(1) << apply_partition(key_slot(c->argv[at[i]]));
    return partitions;
}

/* Returns a bit for each partition that the call may access. */
static uint64_t partitions_needed(const struct call *c)
{
    const struct command *command = c->command;
    if (command->flags & CMD_EXEC)
        return UINT64_MAX;
    /* SCRIPT KILL must get through, because the batch may be waiting for the script's keys. */
    if (c->session->flags & SESSION_MULTI || command->flags & CMD_ALLOW_BUSY)
        return 0;
    if (command->flags & CMD_LOCK_ALL || command->acl & ACL_SCRIPTING || command->any_key ||
        depends_on_batch_end(command))
        return UINT64_MAX;
    if (command->keys[0].begin != 0)
        return partitions_of_keys(c);
    return command->flags & (CMD_READONLY | CMD_WRITE) ? UINT64_MAX : 0;
}

bool apply_holds_call(const struct call *c)
{
    struct worker *w = c->worker;
    struct exec_worker *e = w->exec;
    if ((partitions_needed(c) & apply_pending(w)) == 0)
        return false;
    if (!e->apply_holding)
        atomic_fetch_or_explicit(&e->apply->holding, UINT64_C(1) << w->id, memory_order_relaxed);
    e->apply_holding = e->apply_held_now = true;
    return true;
}

void apply_readers_follow(struct worker *w)
{
    struct exec_worker *e = w->exec;
    if (e->apply_holding && !e->apply_held_now)
        atomic_fetch_and_explicit(&e->apply->holding, ~(UINT64_C(1) << w->id),
                                  memory_order_relaxed);
    e->apply_holding = e->apply_held_now;
    e->apply_held_now = false;
}
