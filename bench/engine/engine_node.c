#include "engine_node.h"
#include <stdio.h>
#include <stdlib.h>
#include "check.h"
#include "clock.h"
#include "cluster_mail.h"
#include "config.h"
#include "keyhash.h"
#include "keyspace.h"
#include "log.h"
#include "metrics.h"
#include "net_wire.h"
#include "object.h"
#include "qsbr.h"
#include "repl_log.h"
#include "rng.h"
#include "table.h"
#include "tls_context.h"
#include "users_change.h"
#include "words.h"

#define NODE_IP 0x0a4d0001    /* 10.77.0.1 */
#define CLIENTS_IP 0x0a4d0002 /* first client address */
#define NODE_PREFIX4 16
#define NODE_PORT 6379
#define NODE_PORT_TEXT "6379"
#define CLIENTS_SPARE 1000
#define USER_WORDS_MAX 32
#define MAIL_BURST 256

/* Reports an error and returns false. */
static bool fail(const char *why)
{
    fprintf(stderr, "engine-bench: %s\n", why);
    return false;
}

[[noreturn]] static void die(const char *why)
{
    fail(why);
    exit(EXIT_FAILURE);
}

static void setting(struct config *config, const char *name, const char *value)
{
    char err[CONFIG_ERROR_SIZE];
    struct slice word = slice_str(value);
    if (!config_set(config, slice_str(name), &word, 1, true, err))
        die(err);
}

static void tls_begin(struct config *config, const char *dir)
{
    char err[CONFIG_ERROR_SIZE], path[4096];
    struct tls_contexts contexts;
    setting(config, "port", "0");
    setting(config, "tls-port", NODE_PORT_TEXT);
    setting(config, "tls-auth-clients", "no");
    snprintf(path, sizeof(path), "%s/node.crt", dir);
    setting(config, "tls-cert-file", path);
    snprintf(path, sizeof(path), "%s/node.key", dir);
    setting(config, "tls-key-file", path);
    if (!tls_contexts_make(config, &contexts, err))
        die(err);
    tls_contexts_publish(&contexts);
}

static void limit_set(struct config *config, const char *maxmemory, const char *policy)
{
    setting(config, "maxmemory", maxmemory);
    setting(config, "maxmemory-policy", policy);
}

static void workload_begin(struct config *config, const struct engine_options *o)
{
    struct workload *w = workload_new(&o->workload);
    if (w == NULL)
        die("unknown --workload, or too few --keys or --connections for it");
    if (workload_evicts(w))
        limit_set(config, "128mb", o->policy);
    workload_free(w);
}

static void config_begin(const struct engine_options *o)
{
    char clients[16];
    unsigned connections = o->connections * o->lcores;
    struct config *config = config_new();
    setting(config, "save", "");
    setting(config, "protected-mode", "no");
    if (connections + CLIENTS_SPARE > (unsigned)config->maxclients) {
        snprintf(clients, sizeof(clients), "%u", connections + CLIENTS_SPARE);
        setting(config, "maxclients", clients);
    }
    if (o->tls != NULL)
        tls_begin(config, o->tls);
    if (o->workload.name != NULL)
        workload_begin(config, o);
    if (o->maxmemory != NULL)
        limit_set(config, o->maxmemory, o->policy);
    if (o->busy)
        setting(config, "idle", "busy");
    if (o->replica)
        setting(config, "repl-timeout", "86400"); /* it sends no REPLCONF ACK */
    if (o->aof != NULL) {
        setting(config, "appendonly", "yes");
        setting(config, "appendfsync", "no");
        setting(config, "aof-write-before-reply", "no");
        setting(config, "auto-aof-rewrite-percentage", "0");
    }
    config_publish(config);
}

/* Applies ACL rules to the default user. Returns false, with a message, if they are invalid. */
static bool user_limit(const char *rules)
{
    struct slice limited[USER_WORDS_MAX];
    struct words words = {.line = slice_str(rules)};
    char err[USERS_ERROR_SIZE] = "--user has too many ACL rules";
    uint32_t count = 0;
    users_publish(users_draft());
    while (count < USER_WORDS_MAX && words_next(&words, &limited[count]) == WORDS_ONE)
        count++;
    bool taken = count < USER_WORDS_MAX &&
                 users_change(slice_str(USERS_DEFAULT), limited, count, false, err);
    free(words.unquoted);
    if (!taken)
        fail(err);
    return taken;
}

static struct engine_port *port_new(struct engine_node *n, unsigned lcore)
{
    const struct engine_options *o = n->options;
    struct engine_port_options port = {.clients = {.connections = o->connections,
                                                   .keys = o->keys,
                                                   .value_bytes = o->value_bytes,
                                                   .node_mac = {2, 0, 0, 0, 0, 1},
                                                   .mac = {2, 0, 0, 0, 0, 2},
                                                   .node_ip = NODE_IP,
                                                   .ip = CLIENTS_IP,
                                                   .node_port = NODE_PORT,
                                                   .port = CLIENTS_PORT_MIN,
                                                   .steering = &n->steering,
                                                   .lcore = (uint16_t)lcore,
                                                   .seed = lcore},
                                       .lcores = o->lcores,
                                       .pool = n->eal.lcore[lcore].pool,
                                       .tls = o->tls != NULL,
                                       .on_idle = n->on_idle,
                                       .arg = n->idle_args[lcore]};
    if (o->workload.name != NULL) {
        n->workloads[lcore] = o->workload;
        n->workloads[lcore].part = lcore;
        port.clients.workload = &n->workloads[lcore];
    }
    return engine_port_new(&port);
}

static struct lcore *lcore_build(struct engine_node *n, unsigned lcore)
{
    const struct flow_steering *steering = &n->steering;
    struct port_queue *queue = engine_port_queue(n->ports[lcore]);
    struct lcore_config c = {.id = lcore,
                             .node = &n->node,
                             .keyspace = n->keyspace,
                             .queue = queue,
                             .steering = steering,
                             .net = {.steering = steering,
                                     .ip4 = ip_addr_from4(wire32(NODE_IP)),
                                     .prefix4 = NODE_PREFIX4,
                                     .mtu = CLIENTS_MTU},
                             .tcp = {.conns_max = (uint32_t)(config_get()->maxclients + 1024) * 2,
                                     .backlog = CLIENTS_MAX,
                                     .keepalive_s = 300,
                                     .rx_memory_bytes = 256u << 20,
                                     .cc = TCP_CC_CUBIC,
                                     .lcore = (uint16_t)lcore,
                                     .steering = steering},
                             .seed = lcore + 1};
    memcpy(c.net.mac, queue->info->mac, sizeof(c.net.mac));
    return lcore_new(&c);
}

static void steering_init(struct flow_steering *steering, unsigned lcores)
{
    struct rng rng;
    uint64_t key[RSS_KEY_SIZE / sizeof(uint64_t)];
    rng_seed(&rng, 1);
    for (unsigned i = 0; i < count_of(key); i++)
        key[i] = rng_next(&rng);
    flow_init(steering, (const uint8_t *)key, (uint16_t)lcores);
}

/* Publishes a cluster view in which this node owns all slots and a second node owns none. */
static void cluster_begin(struct cluster_shared *shared, bool sync)
{
    enum { NODES = 3 }; /* index 0 means no node */
    char *text;
    struct cluster_view *view = cluster_view_alloc(NODES, 0, 0, &text);
    view->version = 1;
    view->ok = view->primary = true;
    view->self_primary = CLUSTER_VIEW_SELF;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        view->slots[slot] = CLUSTER_VIEW_SELF;
    view->sync = (struct sync_policy){.holds = sync, .tenure = sync};
    atomic_store(&shared->lease_until_us, UINT64_MAX);
    atomic_store(&shared->sync_lease_until_us, UINT64_MAX);
    cluster_view_publish(shared, view);
}

static void publication_drop(struct mail *mail, void *control)
{
    cluster_publication_free(container_from(mail, struct cluster_publication, mail));
}

static bool process_begin(struct engine_node *n)
{
    const struct engine_options *o = n->options;
    static struct requests requests;
    char err[EAL_ERROR_SIZE], lcores[16];
    if (o->workload.name == NULL && !requests_init(&requests, o->keys, o->value_bytes, 1))
        return fail("--value-bytes is too large: a request must fit in one TCP segment");
    clock_init();
    metrics_attach(LCORES_MAX - 1);
    config_begin(o);
    key_hash_seed_set(1);
    qsbr_register();
    struct eal_options options = eal_options_from(config_get());
    snprintf(lcores, sizeof(lcores), "%u", o->lcores);
    options.lcores = lcores;
    options.hugepages = HUGEPAGES_NO;
    if (n->packet_buffers > 0)
        options.packet_buffers = n->packet_buffers;
    if (!eal_start(&options, &n->eal, err))
        return fail(err);
    qsbr_offline();
    return true;
}

static bool lcores_build(struct engine_node *n)
{
    const struct engine_options *o = n->options;
    n->node.next_client_id = 1;
    n->node.control = &n->control;
    n->node.cluster_publish = publication_drop;
    n->node.lcore_count = o->lcores;
    if (o->cluster) {
        cluster_begin(&n->cluster, o->sync);
        n->node.cluster = &n->cluster;
#if __has_include("catch_up.h") /* --against also builds this file in older trees */
        n->cluster.shard_route = CLUSTER_SHARD_DIRECT; /* as on a node without bus links */
#endif
    }
    steering_init(&n->steering, o->lcores);
    CHECK(mailbox_init(&n->control));
    commands_init();
    if (o->user && !user_limit(o->user))
        return false;
    n->keyspace = keyspace_new(object_ops, 1);
    for (unsigned i = 0; i < o->lcores; i++) {
        n->ports[i] = n->keyspace != NULL ? port_new(n, i) : NULL;
        n->lcores[i] = n->ports[i] != NULL ? lcore_build(n, i) : NULL;
        if (n->lcores[i] == NULL)
            return fail("out of memory");
    }
    if (o->log)
        repl_log_switch(n->node.repl_log, true);
    lcore_link(n->lcores, o->lcores);
    return true;
}

bool engine_node_build(struct engine_node *n)
{
    if (!process_begin(n))
        return false;
    if (lcores_build(n))
        return true;
    eal_stop(&n->eal);
    return false;
}

bool engine_node_read_mail(struct engine_node *n)
{
    return mailbox_run(&n->control, NULL, MAIL_BURST) == MAIL_BURST;
}

void engine_node_stop(struct engine_node *n)
{
    const struct engine_options *o = n->options;
    for (unsigned i = 0; i < o->lcores; i++)
        lcore_stop(n->lcores[i]);
    eal_lcores_join(&n->eal);
    for (unsigned i = 0; i < o->lcores; i++)
        lcore_free(n->lcores[i]);
    keyspace_free(n->keyspace);
    if (o->cluster)
        free(cluster_view_publish(&n->cluster, NULL));
    for (unsigned i = 0; i < o->lcores; i++)
        engine_port_free(n->ports[i]);
    eal_stop(&n->eal);
}
