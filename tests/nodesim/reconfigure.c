/* What an operator changes on a running node: its role, and how it persists its data. */
#include <stdio.h>
#include "faults.h"
#include "lists.h"

#define MOVED_DIRECTORY "/moved"
#define LINK_TIMEOUT_NS (3 * SECONDS)

static uint64_t below(uint64_t limit)
{
    return rng_below(&fault_rng, limit);
}

/* Repeats the command until its reply contains the text. Returns false at the timeout, or if the
 * node has exited. */
static bool reply_await(const struct server *n, const char *command, const char *text,
                        uint64_t timeout_ns)
{
    struct client c = {0};
    bool found = false;
    for (uint64_t start_ns = now_ns; node_is_running(n) && now_ns < start_ns + timeout_ns;) {
        if ((found = reply_contains(client_call(&c, n->host, "%s", command), text)))
            break;
        sleep_ns(200 * US + (now_ns - start_ns) / 32);
    }
    client_close(&c);
    return found;
}

static void insist(struct server *n, const char *command, const char *text)
{
    while (!reply_await(n, command, text, 2 * SERVICE_BOUND_NS)) {
        if (node_is_running(n))
            fail("no service", "%s never answers %s with %s", n->name, command, text);
        node_revive(n);
    }
}

/* ---- persistence ---- */

/* The first write that is acknowledged after the switch back makes the earlier ones durable. */
void fsync_relax(struct server *n, uint64_t ns)
{
    note("%s has appendfsync everysec for %.3f s", n->name, (double)ns / SECONDS);
    n->promised_since_ns = NEVER;
    insist(n, "CONFIG SET appendfsync everysec", "OK");
    sleep_ns(ns);
    insist(n, "CONFIG SET appendfsync always", "OK");
    n->promised_since_ns = now_ns;
    if (!node_may_lead(n) || !lists_append_at(n))
        rollback_allow(n);
}

void aof_switch(struct server *n, uint64_t ns)
{
    note("%s has appendonly no for %.3f s", n->name, (double)ns / SECONDS);
    n->promised_since_ns = NEVER;
    insist(n, "CONFIG SET appendonly no", "OK");
    sleep_ns(ns);
    insist(n, "CONFIG SET appendonly yes", "OK");
    insist(n, "INFO persistence", "aof_has_dataset:1");
    note("%s has its dataset in the AOF again", n->name);
    n->promised_since_ns = now_ns;
    clients_rush(n);
}

#define NO_REWRITE "aof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0"

static void files_move(struct server *n, const char *directory)
{
    char text[64];
    snprintf(text, sizeof(text), "%s/appendonlydir", directory);
    if (below(2))
        disk_remove(n->host->disk, text);
    snprintf(text, sizeof(text), "CONFIG SET dir %s/", directory);
    note("%s: %s, and BGREWRITEAOF", n->name, text);
    n->next_directory = directory;
    insist(n, text, "OK");
    sleep_ns(rng_magnitude(&fault_rng, 100 * MS));
    do {
        insist(n, "BGREWRITEAOF", "rewriting s"); /* started or scheduled */
        insist(n, "INFO persistence", NO_REWRITE);
    } while (!reply_await(n, "INFO persistence", "aof_last_bgrewrite_status:ok", MS));
    note("%s has moved its AOF", n->name);
    n->directory = directory;
    n->next_directory = NULL;
    clients_rush(n);
}

/* The files return, because the other faults and checks expect them in the root directory. */
void directory_change(struct server *n, uint64_t ns)
{
    if (n->may_exit)
        return; /* the operator would have to find out where the files are */
    disk_mkdir(n->host, MOVED_DIRECTORY);
    files_move(n, MOVED_DIRECTORY);
    sleep_ns(10 * MS + ns / 4);
    if (has(kill) && below(2))
        kill_node(n, 0);
    insist(n, "INFO persistence", "\nloading:0");
    files_move(n, "");
}

/* ---- roles outside a cluster ---- */

static void follow(struct server *n, const struct server *upstream)
{
    char command[64];
    snprintf(command, sizeof(command), "REPLICAOF %s 6379", upstream->host->ip);
    n->upstream = upstream;
    insist(n, command, "OK");
}

/* A promotion gives the replica another history, so it needs a full resync to follow again. */
void resync(struct server *n, uint64_t ns)
{
    struct client c = {0};
    note("%s is promoted, and then follows %s again", n->name, n->upstream->name);
    each_node (other) {
        other->files_replaced |= other == n || other->upstream == n;
    }
    client_call(&c, n->host, "REPLICAOF NO ONE");
    if (below(4) > 0) /* with on-empty-db, only an empty replica resyncs by slot */
        client_call(&c, n->host, "FLUSHALL");
    client_close(&c);
    follow(n, n->upstream);
    sleep_ns(ns / 4);
}

static void leader_set(struct server *n)
{
    node_role_note(leader, false);
    node_role_note(n, true);
    leader->upstream = n;
    n->upstream = NULL;
    leader = n;
    clients_rush(n);
}

/* The old primary accepts writes until it learns of its successor. */
static void promote(struct server *n, uint64_t ns)
{
    struct server *old = leader;
    note("%s is promoted, and %s follows it after %.3f s", n->name, old->name,
         (double)ns / SECONDS);
    loss_allow(LOSES_RECENT);
    insist(n, "REPLICAOF NO ONE", "OK");
    leader_set(n);
    if (below(4) > 0) /* both histories grow, so that the old one's offset exists in the new */
        for (unsigned i = 0; i < 10; i++)
            lists_append_at(i < 2 ? old : n);
    sleep_ns(ns);
    follow(old, n);
    old->replaced_ns = now_ns;
}

static void hand_over(struct server *n)
{
    struct client c = {0};
    leader_changes = true;
    const redisReply *reply =
        client_call(&c, leader->host, "FAILOVER TO %s 6379 TIMEOUT 500", n->host->ip);
    note("%s: FAILOVER to %s: %s", leader->name, n->name, reply_summary(reply));
    client_close(&c);
    insist(leader, "INFO replication", "master_failover_state:no-failover");
    const struct server *upstream;
    while ((upstream = node_upstream(leader)) == NULL)
        sleep_ns(10 * MS);
    if (upstream == n)
        leader_set(n);
    else
        follow(n, leader);
    leader_changes = false;
}

void leader_replace(struct server *n, uint64_t ns)
{
    struct server *old = leader;
    if (old->busy || old->may_exit || n->may_exit)
        return;
    old->busy = true;
    follow(n, old);
    if (below(2))
        resync(n, 0);
    if (reply_await(n, "INFO replication", "master_link_status:up", LINK_TIMEOUT_NS)) {
        if (below(3) == 0)
            hand_over(n);
        else
            promote(n, ns / 8);
    }
    old->busy = false;
    each_node (other) {
        if (other->upstream == old && !other->busy && below(2)) {
            other->busy = true;
            follow(other, leader);
            other->busy = false;
        }
    }
}
