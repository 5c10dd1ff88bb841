#include <stdlib.h>
#include <string.h>
#include <rte_errno.h>
#include <rte_lcore.h>
#include <rte_mbuf.h>
#include <rte_ring.h>
#include "addresses.h"
#include "batch.h"
#include "bus_auth.h"
#include "clock.h"
#include "check.h"
#include "cluster_secret.h"
#include "export.h"
#include "host.h"
#include "idle.h"
#include "job.h"
#include "lcore.h"
#include "link_stream.h"
#include "listeners.h"
#include "log.h"
#include "node_stream.h"
#include "no_port.h"
#include "one_lcore.h"
#include "repl_log.h"
#include "session.h"
#include "steer.h"
#include "subscribe.h"
#include "slot_drop.h"
#include "snapshot.h"
#include "tls_stream.h"
#include "turn.h"
#include "upcalls_register.h"
#include "work.h"
#include "worker_tables.h"

#define LAST_MAIL_BURST 256

struct neighbour_mail {
    struct mail mail;
    struct ip_addr addr;
    uint8_t mac[6];
};

static void neighbour_mail_run(struct mail *mail, void *receiver)
{
    struct neighbour_mail *m = container_from(mail, struct neighbour_mail, mail);
    struct lcore *l = container_from((struct worker *)receiver, struct lcore, worker);
    netif_neighbour_set(l->net, &m->addr, m->mac);
    free(m);
}

/* ARP and ND answers arrive on one lcore: the others hear of them by mail. */
static void lcore_neighbour_learned(void *arg, const struct ip_addr *a, const uint8_t mac[6])
{
    struct lcore *l = arg;
    for (unsigned i = 0; i < l->config.node->lcore_count; i++) {
        struct neighbour_mail *m = i == l->config.id ? NULL : malloc(sizeof(*m));
        if (m == NULL)
            continue; /* short of memory: that lcore asks for itself */
        m->mail.run = neighbour_mail_run;
        m->addr = *a;
        memcpy(m->mac, mac, 6);
        mail_post(&l->peers[i]->worker.mailbox, &m->mail);
    }
}

static void lcore_wake_session(struct session *s)
{
    batch_ready(container_from(s->worker, struct lcore, worker), s);
}

static bool lcore_build_port(struct lcore *l)
{
    char name[RTE_RING_NAMESIZE];
    snprintf(name, sizeof(name), "steered%u", l->config.id);
    l->no_port = l->config.queue == NULL;
    if (!l->no_port) {
        l->steered = rte_ring_create(name, STEER_RING_SIZE, (int)rte_socket_id(), RING_F_SC_DEQ);
    } else if ((l->config.queue = no_port_new()) != NULL) {
        l->steered = no_port_ring(l->config.queue);
        l->config.tcp.conns_max = l->config.tcp.backlog = 1;
    }
    return l->steered != NULL;
}

static bool lcore_build_network(struct lcore *l)
{
    const struct lcore_config *c = &l->config;
    l->net = netif_new(c->queue, &c->net, tcp_l4_ops(), NULL);
    if (l->net == NULL || (c->host != NULL && !host_begin(l->net, c->host)))
        return false;
    l->net->neighbour_learned = lcore_neighbour_learned;
    l->net->neighbour_arg = l;
    l->net->foreign = steer_foreign;
    l->net->foreign_arg = l;
    addresses_begin(l);
    l->tcp = tcp_new(l->net, &c->tcp);
    if (l->tcp == NULL)
        return false;
    l->net->l4_arg = l->tcp;
    return listeners_begin(l);
}

static struct stream *bus_connect(void *ctx, const uint8_t address[BUS_ADDRESS_SIZE], uint16_t port,
                                  const struct stream_user_ops *user_ops, void *user)
{
    struct lcore *l = ctx;
    struct ip_addr peer;
    memcpy(peer.b, address, sizeof(peer.b));
    if (cluster_bus_is_confined(l->worker.config) && !ip_addr_is_loopback(&peer))
        return nullptr;
    struct node_target to = {address, port, l->worker.config->tls_cluster, TRAFFIC_BUS};
    return node_stream_open(l, &to, user_ops, user);
}

/* A replica without a state of its primary's has nothing that could be counted. */
static uint64_t bus_offset(void *ctx)
{
    struct node *node = ((struct lcore *)ctx)->worker.node;
    const struct repl_view *view = repl_view_get(&node->repl);
    if (view != NULL && view->role == REPL_ROLE_REPLICA &&
        (!view->copied ||
         (view->link == REPL_LINK_SYNC && load_state_get(&node->load) == LOAD_ALL)))
        return 0;
    return repl_log_end(node->repl_log);
}

static bool bus_deliver(void *ctx, const struct bus_message *m, uint64_t arrived_us)
{
    const struct publication pub = {.channel = m->publish.channel,
                                    .message = m->publish.message,
                                    .sharded = m->header.type == BUS_PUBLISHSHARD};
    return publish_from_cluster(&((struct lcore *)ctx)->worker, &pub, arrived_us);
}

static void shard_publish(struct mail *mail, void *worker)
{
    bus_links_publish(container_from(worker, struct lcore, worker)->bus,
                      container_from(mail, struct cluster_publication, mail));
}

static bool lcore_build_bus(struct lcore *l)
{
    const struct lcore_config *c = &l->config;
    if (c->bus_path == NULL)
        return true;
    struct bus_links_config bus = {.path = c->bus_path,
                                   .worker = &l->worker,
                                   .shared = c->node->cluster,
                                   .publish_max = c->bus_publish_max,
                                   .connect = bus_connect,
                                   .offset = bus_offset,
                                   .deliver = bus_deliver,
                                   .ctx = l};
    c->node->shard_publish = shard_publish;
    l->bus = bus_links_new(&bus);
    if (l->bus == NULL || (l->bus_auth = bus_auth_new(&l->worker, l->bus)) == NULL)
        return false;
    c->bus_path->lcore = &l->worker.mailbox;
    bus_links_path(l->bus, c->bus_path);
    if (!tcp_listen(l->tcp, c->bus_port, bus_auth_accept, l->bus_auth))
        return false;
    tcp_listen_classify(l->tcp, c->bus_port, TRAFFIC_BUS);
    return true;
}

static struct stream *lcore_connect(struct worker *w, const uint8_t address[16], uint16_t port,
                                    const struct stream_user_ops *user_ops, void *user)
{
    struct lcore *l = container_from(w, struct lcore, worker);
    struct node_target to = {address, port, w->config->tls_cluster, TRAFFIC_CLIENTS};
    return node_stream_open(l, &to, user_ops, user);
}

static struct stream *lcore_connect_replication(struct worker *w, const uint8_t address[16],
                                                uint16_t port,
                                                const struct stream_user_ops *user_ops, void *user)
{
    struct lcore *l = container_from(w, struct lcore, worker);
    struct node_target to = {address, port, w->config->tls_replication, TRAFFIC_REPLICATION};
    return node_stream_open(l, &to, user_ops, user);
}

static bool lcore_build_worker(struct lcore *l)
{
    struct worker *w = &l->worker;
    w->connect = lcore_connect;
    w->connect_replication = lcore_connect_replication;
    w->connect_site = node_stream_open_site;
    w->id = l->config.id;
    w->node = l->config.node;
    w->config = config_get();
    CHECK(w->id < BACKLOG_CLUSTER);
    if (w->node->lcore_count > 1)
        w->recent.clock = clock_now_us;
    rng_seed(&w->rng, l->config.seed);
    w->ks = ks_new(l->config.keyspace, w->id, l->config.seed ^ 0x9e3779b97f4a7c15u);
    if (w->ks != NULL)
        w->ks->follows_clock = true;
    if (w->ks != NULL && w->node->lcore_count == 1)
        ks_declare_alone(w->ks);
    w->tls = tls_new(&(struct tls_options){
        .home = &w->mailbox, .now_us = &w->now_us, .waits = &w->tls_waits, .config = &w->config});
    return w->ks != NULL && w->tls != NULL && mailbox_init(&w->mailbox) && worker_tables_new(w) &&
           ks_turns_start(w->ks, &w->mailbox);
}

struct lcore *lcore_new(const struct lcore_config *config)
{
    struct lcore *l =
        aligned_alloc(CACHE_LINE, (sizeof(*l) + CACHE_LINE - 1) / CACHE_LINE * CACHE_LINE);
    if (l == NULL)
        return NULL;
    memset(l, 0, sizeof(*l));
    l->config = *config;
    l->config.net.lcore = (uint16_t)config->id;
    l->config.net.steering = l->config.tcp.steering = config->steering;
    defrag_cycle_init(&l->defrag);
    upcalls_register(lcore_wake_session, lcore_follow_view);
    l->batch = batch_new();
    if (!lcore_build_port(l) || l->batch == NULL || !lcore_build_worker(l) ||
        !lcore_build_network(l) || !lcore_build_bus(l) || (l->idle = idle_new(l)) == NULL ||
        !local_streams_init(&l->local, &l->worker, idle_epoll_fd(l->idle))) {
        log_warning("Cannot create lcore %u: out of memory or file descriptors, or two listeners "
                    "have the same TCP port",
                    config->id);
        lcore_free(l);
        return NULL;
    }
    return l;
}

void lcore_link(struct lcore **all, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        all[i]->peers = all;
        all[i]->config.node->workers[i] = &all[i]->worker;
    }
}

bool lcores_read_mail(struct lcore **all, unsigned count)
{
    uint32_t ran = 0;
    for (unsigned i = 0; i < count; i++) {
        struct worker *w = &all[i]->worker;
        w->config = config_get(); /* the lcore's own may be gone since it left */
        while (work_drop_waiting(w))
            ran++;
        ran += jobs_any(w); /* they may write to an lcore that had its turn */
        jobs_finish(w);
        ran += mailbox_run(&w->mailbox, w, LAST_MAIL_BURST);
        ran += snapshot_stop(w);
        exports_stop(w);
        if (w->exports) /* their fibers may have waited for that mail */
            ran += exports_run(w, 0) || !w->exports;
    }
    return ran > 0;
}

static void lcore_free_port(struct lcore *l)
{
    struct rte_mbuf *frame;
    if (l->no_port) {
        no_port_free(l->config.queue);
        return;
    }
    while (l->steered != NULL && rte_ring_sc_dequeue(l->steered, (void **)&frame) == 0)
        rte_pktmbuf_free(frame);
    rte_ring_free(l->steered);
}

void lcore_free(struct lcore *l)
{
    while (session_reap(&l->worker))
        continue;
    exports_free(&l->worker);
    ticket_fetch_cancel(&l->ticket_fetch);
    link_streams_free(l);
    bus_auth_free(l->bus_auth);
    local_streams_fini(&l->local);
    if (l->bus != NULL)
        bus_links_free(l->bus);
    if (l->tcp != NULL)
        tcp_free(l->tcp);
    while (session_reap(&l->worker))
        continue;
    if (l->net != NULL)
        netif_free(l->net);
    lcore_free_port(l);
    session_queue_free(&l->ready);
    idle_free(l->idle);
    batch_free(l->batch);
    worker_tables_free(&l->worker);
    tls_free(l->worker.tls);
    if (l->worker.ks != NULL)
        ks_free(l->worker.ks);
    slot_drops_free(&l->worker); /* last, because the first of them may be in the mailbox */
    mailbox_fini(&l->worker.mailbox);
    free(l);
}
