/* Measures the lcore cost of requests by running the node's loop on ports with built-in clients
 * (engine_port.h). This file sets up the node; engine_samples.h describes the measurement and the
 * output. */
#include <stdio.h>
#include <stdlib.h>
#include "check.h"
#include "clock.h"
#include "cluster_view.h"
#include "config.h"
#include "eal.h"
#include "engine_samples.h"
#include "flow.h"
#include "keyhash.h"
#include "keyspace.h"
#include "lcore.h"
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

static int fail(const char *why)
{
    fprintf(stderr, "engine-bench: %s\n", why);
    return EXIT_FAILURE;
}

static void setting(struct config *config, const char *name, const char *value)
{
    char err[CONFIG_ERROR_SIZE];
    struct slice word = slice_str(value);
    if (!config_set(config, slice_str(name), &word, 1, true, err))
        exit(fail(err));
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
        exit(fail(err));
    tls_contexts_publish(&contexts);
}

static void workload_begin(struct config *config, const struct engine_options *o)
{
    struct workload *w = workload_new(&o->workload);
    if (w == NULL)
        exit(fail("unknown --workload, or too few --keys for it"));
    if (workload_evicts(w)) {
        setting(config, "maxmemory", "128mb");
        setting(config, "maxmemory-policy", o->policy);
    }
    workload_free(w);
}

static void config_begin(const struct engine_options *o)
{
    char clients[16];
    unsigned connections = o->connections * o->lcores;
    struct config *config = config_new();
    setting(config, "save", "");
    if (connections + CLIENTS_SPARE > (unsigned)config->maxclients) {
        snprintf(clients, sizeof(clients), "%u", connections + CLIENTS_SPARE);
        setting(config, "maxclients", clients);
    }
    if (o->tls != NULL)
        tls_begin(config, o->tls);
    if (o->workload.name != NULL)
        workload_begin(config, o);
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

static struct engine_port *port_new(struct engine_lcore *s, const struct engine_options *o,
                                    const struct flow_steering *steering, struct rte_mempool *pool)
{
    struct engine_port_options port = {.clients = {.connections = o->connections,
                                                   .keys = o->keys,
                                                   .value_bytes = o->value_bytes,
                                                   .node_mac = {2, 0, 0, 0, 0, 1},
                                                   .mac = {2, 0, 0, 0, 0, 2},
                                                   .node_ip = NODE_IP,
                                                   .ip = CLIENTS_IP,
                                                   .node_port = NODE_PORT,
                                                   .port = CLIENTS_PORT_MIN,
                                                   .steering = steering,
                                                   .lcore = (uint16_t)s->lcore,
                                                   .seed = s->lcore},
                                       .lcores = o->lcores,
                                       .pool = pool,
                                       .tls = o->tls != NULL,
                                       .on_idle = engine_lcore_idle,
                                       .arg = s};
    if (o->workload.name != NULL)
        port.clients.workload = &o->workload;
    return engine_port_new(&port);
}

static struct lcore *node_new(const struct engine_lcore *s, struct node *node,
                              struct keyspace *keyspace, const struct flow_steering *steering)
{
    struct port_queue *queue = engine_port_queue(s->port);
    struct lcore_config c = {.id = s->lcore,
                             .node = node,
                             .keyspace = keyspace,
                             .queue = queue,
                             .steering = steering,
                             .net = {.steering = steering,
                                     .ip4 = ip_addr_from4(wire32(NODE_IP)),
                                     .prefix4 = NODE_PREFIX4,
                                     .mtu = CLIENTS_MTU},
                             .tcp = {.conns_max = (uint32_t)(config_get()->maxclients + 1024) * 2,
                                     .backlog = CLIENTS_MAX,
                                     .keepalive_s = 300,
                                     .rx_memory_bytes = config_get()->tcp_memory_bytes,
                                     .cc = TCP_CC_CUBIC,
                                     .lcore = (uint16_t)s->lcore,
                                     .steering = steering},
                             .seed = s->lcore + 1};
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

static int bench_run(struct engine_samples *p, struct eal *eal)
{
    const struct engine_options *o = p->options;
    static struct flow_steering steering;
    static struct mailbox control;
    static struct node node = {.next_client_id = 1, .control = &control};
    static struct lcore *lcores[EAL_LCORES_MAX];
    static struct cluster_shared cluster;
    node.lcore_count = o->lcores;
    if (o->cluster) {
        cluster_begin(&cluster, o->sync);
        node.cluster = &cluster;
    }
    steering_init(&steering, o->lcores);
    CHECK(mailbox_init(&control));
    commands_init();
    if (o->user && !user_limit(o->user))
        return EXIT_FAILURE;
    struct keyspace *keyspace = keyspace_new(object_ops, 1);
    for (unsigned i = 0; keyspace != NULL && i < o->lcores; i++) {
        struct engine_lcore *s = &p->lcores[i];
        s->port = port_new(s, o, &steering, eal->lcore[i].pool);
        lcores[i] = s->port != NULL ? node_new(s, &node, keyspace, &steering) : NULL;
        if (lcores[i] == NULL)
            return fail("out of memory");
    }
    if (o->log)
        repl_log_switch(node.repl_log, true);
    lcore_link(lcores, o->lcores);
    for (unsigned i = 0; i < o->lcores; i++)
        eal_lcore_launch(eal, (int)i, lcore_run, lcores[i]);
    for (unsigned i = 0; i < o->lcores; i++)
        while (sem_wait(&p->done) != 0)
            continue;
    for (unsigned i = 0; i < o->lcores; i++)
        lcore_stop(lcores[i]);
    eal_lcores_join(eal);
    for (unsigned i = 0; i < o->lcores; i++)
        lcore_free(lcores[i]);
    keyspace_free(keyspace);
    if (o->cluster)
        free(cluster_view_publish(&cluster, NULL));
    for (unsigned i = 0; i < o->lcores; i++)
        engine_port_free(p->lcores[i].port);
    return EXIT_SUCCESS;
}

int main(int argc, char **argv)
{
    static struct engine_options o;
    static struct engine_samples samples;
    static struct eal eal;
    char err[EAL_ERROR_SIZE], lcores[16];
    if (!engine_options_parse(argc, argv, &o))
        return EXIT_FAILURE;
    static struct requests requests;
    if (o.workload.name == NULL && !requests_init(&requests, o.keys, o.value_bytes, 1))
        return fail("--value-bytes is too large: a request must fit in one TCP segment");
    clock_init();
    metrics_attach(LCORES_MAX - 1);
    config_begin(&o);
    key_hash_seed_set(1);
    qsbr_register();
    CHECK(engine_samples_init(&samples, &o));
    struct eal_options options = eal_options_from(config_get());
    snprintf(lcores, sizeof(lcores), "%u", o.lcores);
    options.lcores = lcores;
    options.hugepages = HUGEPAGES_NO;
    if (!eal_start(&options, &eal, err))
        return fail(err);
    qsbr_offline();
    int status = bench_run(&samples, &eal);
    eal_stop(&eal);
    return status;
}
