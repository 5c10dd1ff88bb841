#include "member_prefetch.h"
#include "session.h"
#include "shared_read.h"
#include "worker.h"
#include "zset.h"
#include "zset_tree.h"

#define RUN_MIN THRESHOLD(STEPS, 4u, 1u) /* fewer members do not pay for the lock */
#define RUN_MAX 16u
static_assert(RUN_MAX <= DICT_BATCH && RUN_MAX <= ZSET_BATCH, "a run is one batch");

struct run {
    const struct ks_lookup *key;
    const struct entry *cached; /* has turned out to be too small to gain */
    unsigned count;
    struct slice members[RUN_MAX];
};

static void members_fetch(const struct entry *e, void *arg)
{
    struct run *run = arg;
    enum obj_type type = entry_type(e);
    if (type != OBJ_ZSET && type != OBJ_HASH && type != OBJ_SET)
        return;
    struct container c = container_get(entry_object(e));
    if (c.form == FORM_TABLE && type != OBJ_ZSET && dict_is_large(c.body))
        dict_prefetch(c.body, run->members, run->count, 1);
    else if (c.form == FORM_TABLE && type == OBJ_ZSET && zset_tree_count(c.body) > TREE_CACHED_MAX)
        zset_tree_scores(c.body, run->members, run->count, NULL);
    else
        run->cached = e;
}

static void run_end(struct ks *ks, struct run *run)
{
    if (run->count >= RUN_MIN)
        ks_peek(ks, &run->key->key, members_fetch, run);
    run->count = 0;
}

/* Returns the argument that is probably a member, or NULL. A wrong guess wastes one lookup. */
static const struct slice *member_of(const struct command_hint *hint)
{
    if (hint->argc < 3 || hint->argc > 4 || !command_hint_has_key(hint) || !hint->first.seen)
        return NULL;
    const struct command *cmd = hint->command;
    if (!(cmd->flags & CMD_FAST) || !(cmd->acl & (ACL_HASH | ACL_SET | ACL_SORTEDSET)))
        return NULL;
    bool follows_score = cmd->acl & ACL_SORTEDSET && cmd->flags & CMD_WRITE;
    const struct slice *member = &hint->argv[follows_score ? hint->argc - 1 : 2];
    return member->len <= DICT_PACKED_MAX ? member : NULL; /* it is hashed twice */
}

void member_prefetch(const struct command_hint *first, uint32_t count)
{
    struct ks *ks = first->session->worker->ks;
    struct run run;
    run.key = &first->first;
    run.cached = NULL;
    run.count = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct command_hint *hint = &first[i];
        const struct slice *member = hint->first.seen != run.cached ? member_of(hint) : NULL;
        if (!member)
            continue;
        if (hint->first.seen != run.key->seen || run.count == RUN_MAX)
            run_end(ks, &run);
        run.key = &hint->first;
        run.members[run.count++] = *member;
    }
    run_end(ks, &run);
}
