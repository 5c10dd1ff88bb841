/* RESTORE-ASKING, with the two requests that MIGRATE sends only to slotwire nodes:
 *
 *   RESTORE-ASKING key 0 "" CONFIRM ms   waits until the replicas have the connection's writes
 *   RESTORE-ASKING key 0 "" DISCARD      deletes a key that they did not confirm
 *
 * They are forms of this command so that an ACL user for MIGRATE needs no further permission.
 * Other servers reject them as a syntax error. See docs/internals/cluster-rules.md, 12. */
#include "aggregate.h"
#include "cluster_view.h"
#include "families.h"
#include "hash_slots.h"
#include "numbers.h"
#include "propagate.h"
#include "replica_wait.h"

static void confirm(struct call *c)
{
    int64_t limit_ms, own_ms = c->worker->config->migrate_replica_timeout_ms;
    if (!parse_i64(c->argv[5], &limit_ms) || limit_ms <= 0)
        reply_error(c->reply, REPLY_SYNTAX);
    else if (own_ms == 0)
        reply_ok(c->reply);
    else
        replica_wait_shard(c, limit_ms < own_ms ? limit_ms : own_ms);
}

/* If this node owns the slot, clients use its copy of the key, so that copy stays. */
static void discard(struct call *c, const struct cluster_view *view)
{
    const struct key *key = &c->keys[0];
    if (cluster_view_entry(view, key_hash_slot(key)) & CLUSTER_VIEW_IMPORTING) {
        if (!call_enter(c))
            return;
        if (ks_delete(c->ks, key)) {
            call_says(c, SAY_DEL(c->worker->config->lazyfree_lazy_server_del), key->name);
            call_notify_del(c, key);
        }
        call_leave(c);
    }
    reply_ok(c->reply);
}

void cmd_restore_asking(struct call *c)
{
    struct cluster_shared *shared = c->worker->node->cluster;
    const struct cluster_view *view = shared ? cluster_view_get(shared) : NULL;
    bool request = view && c->argv[3].len == 0 && !call_is_nested(c) && !call_is_applied(c);
    if (request && c->argc == 6 && slice_equal_word(c->argv[4], "confirm"))
        confirm(c);
    else if (request && c->argc == 5 && slice_equal_word(c->argv[4], "discard"))
        discard(c, view);
    else
        cmd_restore(c);
}
