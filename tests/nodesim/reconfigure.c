/* What an operator changes on a running node: its role, how it persists its data, and its files. */
#include <stdio.h>
#include <string.h>
#include "disk.h"
#include "faults.h"
#include "lists.h"
#include "stored.h"

#define MOVED_DIRECTORY "/moved"
#define LINK_TIMEOUT_NS (3 * SECONDS)
#define NOTICE_BOUND_NS SECONDS /* for a lost file */
#define FOREIGN_MANIFEST "file appendonly.aof.999999.base.rdb seq 999999 type b\n"
#define MANIFEST_PATH "/appendonlydir/appendonly.aof.manifest"

static uint64_t below(uint64_t limit)
{
    return rng_below(&fault_rng, limit);
}

bool reply_await(const struct server *n, const char *command, const char *text, uint64_t timeout_ns)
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

void insist(struct server *n, const char *command, const char *text)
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

/* ---- accidents with files ---- */

/* Deletes the files in the AOF's directory whose names contain that text. */
static void aof_files_delete(const struct server *n, const char *text)
{
    const struct names names = n->host->disk->current;
    for (const struct name *name = names.list; name < names.list + names.count; name++) {
        if (path_is_in(name->path, "/appendonlydir") && strstr(name->path, text) != NULL)
            disk_remove(n->host->disk, name->path);
    }
}

/* Another AOF has the place of the node's for a while, and must not be changed. */
static void aof_replace(struct server *n, uint64_t ns)
{
    struct disk *disk = n->host->disk;
    note("%s: another AOF replaces its own for %.3f s", n->name, (double)ns / SECONDS);
    disk_remove(disk, "/appendonlydir");
    disk_mkdir(n->host, "/appendonlydir");
    disk_put(n->host, MANIFEST_PATH, FOREIGN_MANIFEST);
    const struct inode *manifest = disk_find(disk, MANIFEST_PATH);
    const uint64_t overwrites = manifest->overwrites;
    sleep_ns(ns);
    unsigned count = 0;
    for (unsigned i = 0; i < disk->current.count; i++)
        count += path_is_in(disk->current.list[i].path, "/appendonlydir") &&
                 strstr(disk->current.list[i].path, ".incarnation") == NULL;
    if (disk_find(disk, MANIFEST_PATH) != manifest || manifest->overwrites != overwrites ||
        count != 1)
        fail("other files changed", "%s has written to a directory that is not its own", n->name);
    disk_remove(disk, below(2) ? "/appendonlydir" : MANIFEST_PATH);
}

static void files_delete(struct server *n, bool has_aof)
{
    static const char *const parts[] = {".base.", ".incr.", ".manifest", ".lock", "appendonly."};
    if (is_clustered() && (!has_aof || below(2))) {
        note("%s: nodes.conf is deleted", n->name);
        disk_remove(n->host->disk, below(2) ? "/nodes.conf" : "/nodes.conf.lock");
    }
    uint64_t choice = below(count_of(parts) + 2);
    if (has_aof && choice < count_of(parts)) {
        note("%s: the AOF's files *%s* are deleted", n->name, parts[choice]);
        aof_files_delete(n, parts[choice]);
    } else if (has_aof) {
        note("%s: appendonlydir is deleted", n->name);
        disk_remove(n->host->disk, "/appendonlydir");
    }
}

static bool files_are_whole(const struct server *n, bool has_aof)
{
    static struct text list;
    const struct disk *disk = n->host->disk;
    bool aof_whole = disk_find_after(disk, 0, "/appendonlydir") != NULL &&
                     disk_find_after(disk, 0, MANIFEST_PATH) != NULL &&
                     disk_find(disk, "/appendonlydir/appendonly.aof.lock") != NULL &&
                     stored_in_aof(n, AFTER_POWER_CUT, 0, &list) == NULL;
    bool conf_whole = disk_find_after(disk, 0, "/nodes.conf") != NULL &&
                      disk_find(disk, "/nodes.conf.lock") != NULL;
    return (aof_whole || !has_aof) && (conf_whole || !is_clustered());
}

/* The node has a second to notice. Every write that it acknowledges later must be in its files. */
void files_lose(struct server *n, uint64_t ns)
{
    bool has_aof = has(aof) && !n->is_arbiter;
    if (n->may_exit || !reply_await(n, "INFO persistence", "\nloading:0", MS) ||
        !files_are_whole(n, has_aof))
        return; /* a start would be refused until the files are whole */
    n->files_lost = n->files_replaced = true;
    n->deleted_conf = disk_find(n->host->disk, "/nodes.conf");
    n->promised_since_ns = now_ns + NOTICE_BOUND_NS;
    if (has_aof && below(4) == 0)
        aof_replace(n, NOTICE_BOUND_NS + ns);
    else
        files_delete(n, has_aof);
    sleep_ns(NOTICE_BOUND_NS);
    clients_rush(n);
    for (uint64_t end_ns = now_ns + 2 * SERVICE_BOUND_NS; !files_are_whole(n, has_aof);) {
        if (now_ns > end_ns)
            fail("files not restored", "%s", n->name);
        sleep_ns(10 * MS);
    }
    if (has_aof)
        insist(n, "INFO persistence", "aof_has_dataset:1");
    note("%s has restored its files", n->name);
    n->files_lost = false;
}

/* ---- roles outside a cluster ---- */

void follow(struct server *n, const struct server *upstream)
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
    if (upstream == n) {
        n->resynced = false; /* FAILOVER has waited for its base */
        leader_set(n);
    } else {
        follow(n, leader);
    }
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
