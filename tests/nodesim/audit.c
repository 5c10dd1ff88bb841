#include "audit.h"
#include <stdlib.h>
#include <string.h>
#include "audit_traffic.h"
#include "check.h"
#include "copies.h"

#define ROUNDS_PER_EPISODE 6
#define WAIT_MAX_NS (30 * SECONDS)

struct member {
    struct server server;
    struct client client;
};

/* The loader receives files and DUMP payloads. */
static struct member members[3], *primary = &members[0], *replica = &members[1];
static struct member *const loader = &members[2];
static struct rng rng;

static uint64_t below(uint64_t limit)
{
    return rng_below(&rng, limit);
}

/* ---- nodes ---- */

static const redisReply *reply_require(struct member *m, const char *what, const redisReply *reply)
{
    if (!reply_is_good(reply))
        fail("a command has failed", "%s: %s: %s", m->server.name, what, reply_summary(reply));
    return reply;
}

#define call(m, format, ...) \
    reply_require(m, format, client_call(&(m)->client, (m)->server.host, format, ##__VA_ARGS__))

static bool info_has(struct member *m, const char *text)
{
    return reply_contains(client_call(&m->client, m->server.host, "INFO persistence replication"),
                          text);
}

static void info_await(struct member *m, const char *text)
{
    for (uint64_t start_ns = now_ns; !info_has(m, text); sleep_ns(MS + (now_ns - start_ns) / 2))
        if (now_ns > start_ns + WAIT_MAX_NS)
            fail("no service", "%s does not reach %s", m->server.name, text);
}

static void member_start(struct member *m, bool has_aof)
{
    static const char *const argv[] = {"slotwire", "/slotwire.conf", NULL};
    struct server *n = &m->server;
    struct text t = {0};
    directives_draw(&t, &rng);
    text_printf(&t,
                "nic kernel\nbind 0.0.0.0\nprotected-mode no\nenable-debug-command yes\n"
                "maxclients 20\ndatabases 3\nsave \"\"\n"
                "repl-diskless-sync-delay 0\nauto-aof-rewrite-percentage 0\nscrub-interval 0\n"
                "empty-primary-restart serve\nlcores %d\nappendonly %s\n",
                below(3) == 0 ? 2 : 1, has_aof ? "yes" : "no");
    if (m == replica)
        text_printf(&t, "replicaof %s 6379\n", primary->server.host->ip);
    disk_put(n->host, "/slotwire.conf", t.data);
    free(t.data);
    n->env[0] = below(2) ? "SLOTWIRE_APPLY_FORCE=1" : NULL;
    struct process_options options = {n->host, n->name, argv, n->env, .tiny_slices = below(3) == 0};
    options.tiny_thresholds = (below(m == loader ? 2 : 8) > 0) * thresholds_draw(&rng);
    options.view_item_us = 10u << below(5);
    n->process = process_start(&options);
    client_close(&m->client);
    info_await(m, "\nloading:0");
}

static void member_stop(struct member *m)
{
    client_close(&m->client);
    if (!node_stop(&m->server) || process_status(m->server.process) != EXIT_SUCCESS)
        fail("no shutdown", "%s", m->server.name);
}

static void writes_run(const char *first, unsigned batches, uint64_t pause_max_ns)
{
    for (unsigned i = 0; i < batches; i++) {
        audit_traffic_write(&primary->server, i == 0 ? first : NULL);
        sleep_ns(below(pause_max_ns + 1));
    }
}

/* ---- checks ---- */

/* The primary's data at the last replica_check(). */
static struct text expected;

static void data_check(const char *kind, struct member *m)
{
    struct text found = copy_describe(m->server.host);
    copy_compare(kind, (const char *[]){"expected", m->server.name}, expected.data, found.data);
    free(found.data);
}

static long long offset_of(struct member *m)
{
    return atoll(reply_field(call(m, "INFO replication"), "master_repl_offset"));
}

static void replica_check(void)
{
    long long offset = offset_of(primary);
    info_await(replica, "master_link_status:up");
    for (uint64_t start_ns = now_ns; offset_of(replica) < offset;) {
        if (now_ns > start_ns + WAIT_MAX_NS)
            fail("a replica differs", "%s does not reach offset %lld", replica->server.name,
                 offset);
        sleep_ns(MS + (now_ns - start_ns) / 2);
    }
    info_await(replica, "master_link_status:up");
    free(expected.data);
    expected = copy_describe(primary->server.host);
    data_check("a replica differs", replica);
}

static void files_copy(const struct member *from, const char *prefix)
{
    struct host *host = loader->server.host;
    disk_remove(host->disk, prefix);
    disk_copy(host, host->disk, from->server.host->disk, prefix);
}

/* ---- events ---- */

static void snapshots_await(struct member *m)
{
    info_await(m, "aof_rewrite_scheduled:0");
    info_await(m, "aof_rewrite_in_progress:0");
    info_await(m, "rdb_bgsave_in_progress:0");
}

static void save(void)
{
    snapshots_await(primary);
    writes_run("BGSAVE", 5, MS);
    info_await(primary, "rdb_bgsave_in_progress:0");
    files_copy(primary, "/dump.rdb");
    call(loader, "DEBUG RELOAD NOSAVE");
    data_check("a snapshot differs", loader);
    if (below(4) == 0)
        audit_traffic_read(&loader->server, NULL);
}

static void rewrite(void)
{
    struct member *m = below(3) > 0 ? primary : replica;
    snapshots_await(m);
    call(m, "BGREWRITEAOF");
    writes_run(NULL, 10, 20 * MS);
    snapshots_await(m);
    replica_check();
    sleep_ns(200 * MS);
    process_kill(loader->server.process);
    files_copy(m, "/appendonlydir");
    member_start(loader, true);
    data_check("the AOF differs", loader);
    call(loader, "CONFIG SET appendonly no");
}

static void resync(void)
{
    call(replica, "REPLICAOF NO ONE");
    call(replica, "%s", below(2) ? "FLUSHALL" : "SET stale 1");
    call(replica, "REPLICAOF %s 6379", primary->server.host->ip);
    writes_run(NULL, 8, 4 * MS + 4 * plan.tuning.latency_ns);
}

static void reconnect(void)
{
    writes_run("CLIENT KILL TYPE replica", 4, 4 * MS);
}

static void restart(void)
{
    struct member *m = below(2) ? primary : replica;
    info_await(m, "aof_has_dataset:1");
    member_stop(m);
    if (m == replica)
        writes_run(NULL, 2, 0);
    member_start(m, true);
    if (m == primary)
        data_check("the AOF differs", m);
    writes_run(NULL, 2, 0);
}

/* The old primary may get further writes, which it must then discard. */
static void promote(void)
{
    struct member *old = primary;
    call(replica, "REPLICAOF NO ONE");
    writes_run(NULL, (unsigned)below(2), 0);
    primary = replica;
    replica = old;
    writes_run(NULL, 2, 0);
    call(replica, "REPLICAOF %s 6379", primary->server.host->ip);
    writes_run(NULL, 2, 4 * MS);
}

/* Every value passes through DUMP, RESTORE, COPY and RENAME. */
static void dump(void)
{
    struct client *c = &loader->client;
    call(loader, "FLUSHALL");
    for (unsigned database = 0; database < 3; database++) {
        call(loader, "SELECT %u", database);
        redisReply *keys = keys_fetch(&primary->client, primary->server.host, database);
        for (size_t i = 0; i < reply_require(primary, "KEYS", keys)->elements; i++) {
            char *key = keys->element[i]->str, *bytes;
            long long expiry_ms = call(primary, "PEXPIRETIME %s", key)->integer;
            const redisReply *payload = call(primary, "DUMP %s", key);
            int len = redisFormatCommand(&bytes, "RESTORE %s %lld %b ABSTTL", key,
                                         expiry_ms < 0 ? 0 : expiry_ms, payload->str, payload->len);
            client_send(c, bytes, (size_t)len);
            free(bytes);
            reply_require(loader, "RESTORE", client_receive(c, WAIT_MAX_NS));
            call(loader, "COPY %s copy", key);
            call(loader, "RENAME copy %s", key);
        }
        freeReplyObject(keys);
    }
    char *bytes;
    const redisReply *payload = call(primary, "FUNCTION DUMP");
    int len = redisFormatCommand(&bytes, "FUNCTION RESTORE %b FLUSH", payload->str, payload->len);
    client_send(c, bytes, (size_t)len);
    free(bytes);
    reply_require(loader, "FUNCTION RESTORE", client_receive(c, WAIT_MAX_NS));
    data_check("a restored value differs", loader);
    audit_traffic_read(&loader->server, &primary->server);
}

static void encodings_set(struct member *m, bool small)
{
    call(m,
         "CONFIG SET hash-max-listpack-entries %1$u zset-max-listpack-entries %1$u "
         "set-max-listpack-entries %1$u set-max-intset-entries %1$u "
         "list-max-listpack-size %1$u stream-node-max-entries %1$u",
         small ? 1 + (unsigned)below(5) : 128);
}

static void round_run(void)
{
#define EVENT(run) \
    {              \
        #run, run  \
    }
    static const struct {
        const char *name;
        void (*run)(void);
    } events[] = {EVENT(save),   EVENT(dump),      EVENT(dump),    EVENT(rewrite), EVENT(resync),
                  EVENT(resync), EVENT(reconnect), EVENT(restart), EVENT(promote)};
    history_episode_begin();
    encodings_set(primary, below(5) > 0);
    encodings_set(replica, below(3) == 0);
    audit_traffic_store(&primary->server);
    writes_run(NULL, (unsigned)below(4), 0);
    replica_check();
    save();
    replica_check();
    audit_traffic_read(&primary->server, &replica->server);
    if (below(2))
        return;
    size_t event = below(count_of(events));
    note("audit: %s, with the primary %s", events[event].name, primary->server.name);
    events[event].run();
    replica_check();
    audit_traffic_read(&primary->server, &replica->server);
}

void audit_run(void)
{
    plan_rng(&rng, RNG_AUDIT);
    audit_traffic_seed(rng_next(&rng));
    for (unsigned i = 0; i < count_of(members); i++) {
        struct member *m = &members[i];
        snprintf(m->server.name, sizeof(m->server.name), "audit%u", i + 1);
        m->server.host = SPARE_HOST - i;
        member_start(m, m != loader);
    }
    replica_check();
    audit_traffic_sweep(&primary->server);
    replica_check();
    for (unsigned i = 0; i < ROUNDS_PER_EPISODE * plan.episodes; i++)
        round_run();
    for (struct member *m = members; m < members + count_of(members); m++) {
        member_stop(m);
        disk_remove(m->server.host->disk, "/");
    }
}
