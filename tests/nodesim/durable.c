#include "durable.h"
#include <stdlib.h>
#include <string.h>
#include "disk.h"
#include "roles.h"
#include "stored.h"
#include "votes.h"

#define EVERYSEC_BOUND_NS (2 * SECONDS)

static struct text scratch;

static void files_require(const struct server *n, const char *damage)
{
    if (damage != NULL && !n->files_lost && !n->has_changed_bit)
        fail("the files would not load", "after a power cut of %s now: %s", n->name, damage);
}

void evidence_take(void *evidence)
{
    struct evidence *e = evidence;
    e->resynced = e->node->resynced;
    e->files_lost = e->node->files_lost;
    e->members = shards_are_protected() ? votes_members(e->node) : 0;
    each_node (n) {
        struct text *list = &e->synced[n - nodes];
        list->len = 0;
        e->promised_since_ns[n - nodes] = n->promised_since_ns;
        if (n->files_replaced)
            e->members &= ~(1u << (n - nodes));
        if (!node_may_share_shard(n, e->node) || (!e->of_rdb && !has(aof)))
            continue;
        files_require(
            n, (e->of_rdb ? stored_in_rdb : stored_in_aof)(n, AFTER_POWER_CUT, e->tag, list));
        list_observe_files(n, e->tag, list);
    }
    if (has(aof) && has(written) && !has(always))
        stored_in_aof(e->node, AFTER_KILL, e->tag, &e->written);
}

void evidence_free(struct evidence *e)
{
    for (unsigned i = 0; i < NODES_MAX; i++)
        free(e->synced[i].data);
    free(e->written.data);
}

/* A migration can delete the list between a command and its reply. */
static bool is_stored(const struct text *list, const struct operation *op)
{
    return list_contains(list, op) || (slots_migrate && list->len == 0);
}

static void require(const char *kind, const struct server *n, const struct text *list,
                    const struct operation *op)
{
    if (!is_stored(list, op))
        fail(kind, "%s: %s has %s %u at position %zu, but the files of %s had %zu elements",
             list_subject(op->tag), op->node->name, op->appends ? "acknowledged" : "shown",
             op->value, op->length, n->name, list->len / DIGITS);
}

void durable_check_reply(const struct evidence *e, const struct operation *op)
{
    if (!has(aof) || op->start_ns < e->promised_since_ns[op->node - nodes])
        return;
    if (!has(always)) {
        if (has(written) && op->appends)
            require("reply before the write", op->node, &e->written, op);
        return;
    }
    if (!op->appends && e->files_lost)
        return; /* reads continue while the node restores its files */
    if (!op->appends && e->resynced && !has(sync))
        return; /* a promoted replica serves reads while it waits for its new base */
    require("reply before the sync", op->node, &e->synced[op->node - nodes], op);
    each_node (n) {
        if (n == op->node || !(e->members >> (n - nodes) & 1) ||
            op->start_ns < e->promised_since_ns[n - nodes])
            continue;
        situation_note("checked: an in-sync replica");
        require("reply before a member's sync", n, &e->synced[n - nodes], op);
    }
}

void durable_check_replica(const struct evidence *e, const struct operation *op)
{
    if (has(always) && !is_clustered() && allowed_loss == LOSES_NOTHING &&
        e->promised_since_ns[leader - nodes] < episode_start_ns)
        require("replicated before the sync", leader, &e->synced[leader - nodes], op);
}

void durable_check_claim(const struct evidence *e, const struct operation *op, bool local,
                         unsigned replicas)
{
    unsigned copies = 0;
    if (op->node->replaced_ns > op->start_ns)
        return;
    if (e->files_lost && op->start_ns < e->promised_since_ns[op->node - nodes])
        return;
    situation_note(e->of_rdb ? "checked: SAVE" : "checked: WAITAOF");
    if (local)
        require(e->of_rdb ? "false SAVE" : "false WAITAOF", op->node, &e->synced[op->node - nodes],
                op);
    each_node (n) {
        copies += n != op->node && (n->files_replaced || is_stored(&e->synced[n - nodes], op));
    }
    if (copies < replicas)
        fail("false WAITAOF", "%s: %s reports %u on the disks of %u replicas, but %u had it",
             list_subject(op->tag), op->node->name, op->value, replicas, copies);
}

void durable_await(const struct operation *op)
{
    each_node (n) {
        for (; has(aof) && n->is_listed && n->shard == op->node->shard; sleep_ns(50 * MS)) {
            stored_in_aof(n, AFTER_POWER_CUT, op->tag, &scratch);
            if (is_stored(&scratch, op))
                break;
            if (now_ns > op->end_ns + EVERYSEC_BOUND_NS * (n == op->node ? 1 : 10))
                require("never synced", n, &scratch, op);
        }
    }
}

void durable_check_shutdown(const struct server *n)
{
    for (unsigned tag = 0; tag < TAGS && (has(aof) || has(rdb)); tag++) {
        size_t len[2];
        for (enum crash crash = AFTER_KILL; crash <= AFTER_POWER_CUT; crash++) {
            files_require(n, (has(aof) ? stored_in_aof : stored_in_rdb)(n, crash, tag, &scratch));
            len[crash] = scratch.len / DIGITS;
        }
        if (len[AFTER_POWER_CUT] != len[AFTER_KILL] && n->has_loaded)
            fail("unsynced after a shutdown", "%s: %s has written %zu elements, and synced %zu",
                 list_subject(tag), n->name, len[AFTER_KILL], len[AFTER_POWER_CUT]);
    }
}

void durable_check_files(const struct host *host)
{
    struct server *n = node_on(host);
    if (n == NULL)
        return;
    files_require(n, stored_in_aof(n, AFTER_POWER_CUT, 0, &scratch));
    files_require(n, stored_in_rdb(n, AFTER_POWER_CUT, 0, &scratch));
    const struct inode *conf = disk_find(host->disk, "/nodes.conf");
    if (conf != NULL && inode_durable_len(conf) < conf->data.len)
        files_require(n, "nodes.conf is incomplete");
    const char *text = stored_nodes_conf(n, AFTER_KILL);
    if (text != NULL && has(reconcile))
        roles_note_conf(n, text);
    else if (text != NULL)
        node_role_note(n, strstr(text, "myself,master") != NULL);
}
