#include "bus_port.h"
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include "check.h"
#include "config.h"
#include "log.h"
#include "metrics.h"
#include "peer_names.h"
#include "reserve.h"

#define TABLE_SIZE 1024 /* chains of links by id */
#define LOST_LOG_US 10000000
#define NAMES_POLL_US 20000
#define RESETS_MAX 64
#define RESET_RECENT_US 3000000 /* longer than the backoff before the next connection */

enum conn_state {
    CONN_OPENING,
    CONN_UP,
    CONN_CUT,   /* of no use any more; the user is still to be told */
    CONN_ENDED, /* the user hears no more; it waits for its lcore */
};

/* One frame on its way. */
struct port_send {
    struct bus_send send; /* first */
    struct port_send *next, *prev;
    struct cluster_frame *frame;
};

struct bus_conn {
    struct bus_conn *next; /* of its chain */
    struct bus_port *port;
    struct bus_link *link;
    struct peer_name *name; /* NULL unless it was opened to a host name */
    cluster_link_id id;
    enum conn_state state;
    uint64_t died_us; /* see down() in bus_port.h */
    bool was_up;
    bool end_posted;
    struct port_send *sends; /* that the lcore has not given back … */
    uint64_t queued_bytes;   /* … and their bytes … */
    uint64_t client_bytes;   /* … and those of clients' messages among them */
    TAILQ_ENTRY(bus_conn) in_behind;
    bool behind;            /* it is in that list … */
    uint64_t behind_ran_us; /* … since then, by its lcore's time */
};

TAILQ_HEAD(bus_conn_queue, bus_conn);

struct bus_port {
    const struct bus_port_user *user;
    void *arg;
    struct bus_path paths[LCORES_MAX]; /* one per lcore */
    unsigned lcore_count, lcore_next;
    uint64_t accepted;             /* the newest inbound id */
    uint64_t now_us;               /* of this round */
    uint64_t queued_bytes;         /* of all links */
    unsigned cut_count;            /* connections in state CUT */
    struct bus_conn_queue behind;  /* with half of their limit queued, and maybe less by now */
    uint64_t lost, lost_logged_us; /* clients' messages since that line of the log */
    bool stopped;
    cluster_link_id shard[BUS_PORT_SHARD_MAX]; /* the links with in_shard set */
    unsigned shard_count;
    struct bus_reset {
        uint8_t address[BUS_ADDRESS_SIZE];
        uint16_t port;
        uint64_t at_us;
    } resets[RESETS_MAX]; /* a ring of the peers that last reset a link of ours */
    unsigned reset_next;
    uint64_t names_due_us;
    struct bus_conn *table[TABLE_SIZE];
};

/* ---- the table ---- */

static struct bus_conn *const *conn_find(const struct bus_port *p, cluster_link_id id)
{
    struct bus_conn *const *at = &p->table[id % TABLE_SIZE];
    while (*at != NULL && (*at)->id != id)
        at = &(*at)->next;
    return at;
}

static struct bus_conn *conn_get(const struct bus_port *p, cluster_link_id id)
{
    return *conn_find(p, id);
}

/* link NULL: none could be made; it is cut already. */
static struct bus_conn *conn_new(struct bus_port *p, cluster_link_id id, struct bus_link *link)
{
    struct bus_conn *c = must_calloc(1, sizeof(*c));
    CHECK(conn_get(p, id) == NULL);
    *c = (struct bus_conn){.port = p, .id = id, .link = link, .next = p->table[id % TABLE_SIZE]};
    p->table[id % TABLE_SIZE] = c;
    if (link != NULL)
        link->control_state = c;
    return c;
}

static void send_free(struct bus_conn *c, struct port_send *send)
{
    if (send->prev != NULL)
        send->prev->next = send->next;
    else
        c->sends = send->next;
    if (send->next != NULL)
        send->next->prev = send->prev;
    c->queued_bytes -= send->frame->len;
    c->port->queued_bytes -= send->frame->len;
    c->client_bytes -= send->send.from_client ? send->frame->len : 0;
    cluster_frame_put(send->frame);
    free(send);
}

static void behind_leave(struct bus_conn *c)
{
    if (c->behind)
        TAILQ_REMOVE(&c->port->behind, c, in_behind);
    c->behind = false;
}

static void conn_free(struct bus_conn *c)
{
    behind_leave(c);
    while (c->sends != NULL)
        send_free(c, c->sends);
    struct bus_conn **at = (struct bus_conn **)(uintptr_t)conn_find(c->port, c->id);
    CHECK(*at == c);
    *at = c->next;
    if (c->name != NULL)
        peer_name_put(c->name, c->link != NULL && !c->was_up);
    free(c->link);
    free(c);
}

static void conn_cut(struct bus_conn *c)
{
    if (c->state == CONN_CUT || c->state == CONN_ENDED)
        return;
    behind_leave(c);
    c->state = CONN_CUT;
    c->port->cut_count++;
}

/* The lcore answers with released; without one there is nothing to wait for. */
static void conn_end(struct bus_conn *c, bool aborted)
{
    if (c->state == CONN_CUT)
        c->port->cut_count--;
    behind_leave(c);
    c->state = CONN_ENDED;
    if (c->link == NULL) {
        conn_free(c);
    } else if (!c->end_posted) {
        c->end_posted = true;
        c->link->aborted = aborted;
        bus_link_post_lcore(&c->link->end);
    }
}

/* Its lcore has run for so long (bus_mail.h). */
static uint64_t ran_us(const struct bus_conn *c)
{
    return atomic_load_explicit(&c->link->path->ran_us, memory_order_relaxed);
}

/* ---- what lcores tell ---- */

static void tell_up(struct bus_conn *c)
{
    const struct bus_link *link = c->link;
    c->state = CONN_UP;
    c->was_up = true;
    c->port->user->up(c->port->arg, c->id, slice_from(link->local_ip, strlen(link->local_ip)),
                      slice_from(link->peer_ip, strlen(link->peer_ip)));
}

static void link_connected(struct bus_port *p, struct bus_link *link)
{
    struct bus_conn *c = link->control_state;
    if (c == NULL)
        c = conn_new(p, CLUSTER_LINK_INBOUND | ++p->accepted, link);
    if (p->stopped)
        conn_end(c, true);
    else if (c->state == CONN_OPENING)
        tell_up(c);
}

/* Returns true if the peer has reset our last link and now refuses this one (bus_port.h). */
static bool death_infer(struct bus_port *p, const struct bus_conn *c)
{
    const struct bus_link *link = c->link;
    if (c->id & CLUSTER_LINK_INBOUND || !config_get()->kernel_sockets)
        return false;
    if (link->why == STREAM_END_RESET && c->was_up) {
        struct bus_reset *reset = &p->resets[p->reset_next++ % RESETS_MAX];
        *reset = (struct bus_reset){.port = link->port, .at_us = p->now_us};
        memcpy(reset->address, link->address, sizeof(reset->address));
    }
    for (unsigned i = 0; link->why == STREAM_END_REFUSED && i < RESETS_MAX; i++) {
        const struct bus_reset *reset = &p->resets[i];
        if (reset->port == link->port && p->now_us - reset->at_us < RESET_RECENT_US &&
            memcmp(reset->address, link->address, sizeof(reset->address)) == 0)
            return true;
    }
    return false;
}

static void link_gone(const struct bus_link *link)
{
    struct bus_conn *c = link->control_state;
    if (link->why == STREAM_END_DIED || death_infer(c->port, c))
        c->died_us = link->gone_us;
    conn_cut(c);
}

static void on_link(struct bus_link *link, struct bus_link_mail *mail, void *control_end)
{
    struct bus_port *p = control_end;
    if (mail == &link->connected)
        link_connected(p, link);
    else if (mail == &link->gone)
        link_gone(link);
    else if (mail == &link->released)
        conn_free(link->control_state);
}

static void on_frame(struct bus_frame *frame, void *control_end)
{
    struct bus_port *p = control_end;
    struct bus_conn *c = frame->link->control_state;
    if (c->state == CONN_UP && !p->stopped)
        frame->known = p->user->frame(p->arg, c->id, frame);
    frame->returns_lazily &= c->state == CONN_UP; /* otherwise its release waits for the frame */
    bus_frame_give_back(frame);
}

void bus_port_lost(struct bus_port *p, uint64_t messages)
{
    metric_add(bus_messages_lost, messages);
    p->lost += messages;
}

static void on_sent(struct bus_send *send, void *control_end)
{
    struct bus_port *p = control_end;
    if (send->dropped && send->from_client && !p->stopped)
        bus_port_lost(p, 1);
    send_free(send->link->control_state, (struct port_send *)send);
}

/* ---- the port ---- */

struct bus_port *bus_port_new(struct mailbox *control, const struct bus_port_user *user, void *arg)
{
    struct bus_port *p;
    MUST(p = aligned_alloc(alignof(struct bus_port), sizeof(*p)));
    memset(p, 0, sizeof(*p));
    p->user = user;
    p->arg = arg;
    TAILQ_INIT(&p->behind);
    for (unsigned i = 0; i < LCORES_MAX; i++) {
        p->paths[i] = (struct bus_path){.control = control,
                                        .control_end = p,
                                        .on_link = on_link,
                                        .on_frame = on_frame,
                                        .on_sent = on_sent};
    }
    return p;
}

struct bus_path *bus_port_path(struct bus_port *p, unsigned lcore)
{
    return &p->paths[lcore];
}

void bus_port_start(struct bus_port *p, unsigned lcore_count)
{
    p->lcore_count = lcore_count;
}

static struct bus_conn *find_cut(const struct bus_port *p)
{
    for (unsigned i = 0; i < TABLE_SIZE; i++) {
        for (struct bus_conn *c = p->table[i]; c != NULL; c = c->next) {
            if (c->state == CONN_CUT)
                return c;
        }
    }
    return NULL;
}

/* A line now and then, however many there are. */
static void lost_tell(struct bus_port *p)
{
    if (p->lost == 0 || (p->lost_logged_us > 0 && p->now_us - p->lost_logged_us < LOST_LOG_US))
        return;
    log_warning("Cluster bus: %llu Pub/Sub messages for other nodes were dropped because a link "
                "closed or memory ran out",
                (unsigned long long)p->lost);
    p->lost = 0;
    p->lost_logged_us = p->now_us;
}

/* What lcores have sent meanwhile is not given back yet. */
static void stall_forgive(struct bus_port *p, uint64_t late_us)
{
    struct bus_conn *c;
    if (late_us < BUS_PORT_PATIENCE_US / 4)
        return;
    TAILQ_FOREACH(c, &p->behind, in_behind)
    {
        c->behind_ran_us = ran_us(c);
    }
}

/* Cuts each connection attempt whose name has moved, so that it does not wait for its timeout. */
static void names_follow(struct bus_port *p)
{
    if (p->now_us < p->names_due_us || !peer_names_tick(p->now_us))
        return;
    p->names_due_us = p->now_us + NAMES_POLL_US;
    for (unsigned i = 0; i < TABLE_SIZE; i++) {
        for (struct bus_conn *c = p->table[i]; c != NULL; c = c->next) {
            if (c->name && c->state == CONN_OPENING &&
                !peer_name_confirm(c->name, c->link->address))
                conn_cut(c);
        }
    }
}

void bus_port_tick(struct bus_port *p, uint64_t now_us)
{
    uint64_t late_us = now_us - p->now_us;
    p->now_us = now_us;
    stall_forgive(p, late_us);
    lost_tell(p);
    names_follow(p);
    while (p->cut_count > 0 && !p->stopped) {
        struct bus_conn *c = find_cut(p);
        cluster_link_id id = c->id;
        bool was_up = c->was_up;
        uint64_t died_us = c->died_us;
        conn_end(c, true);
        if (was_up || died_us != 0)
            p->user->down(p->arg, id, died_us);
        else
            p->user->failed(p->arg, id);
    }
}

void bus_port_stop(struct bus_port *p)
{
    p->stopped = true;
    for (unsigned i = 0; i < TABLE_SIZE; i++) {
        for (struct bus_conn *c = p->table[i], *next; c != NULL; c = next) {
            next = c->next;
            conn_end(c, false);
        }
    }
}

void bus_port_free(struct bus_port *p)
{
    for (unsigned i = 0; i < TABLE_SIZE; i++) {
        while (p->table[i] != NULL)
            conn_free(p->table[i]);
    }
    peer_names_free();
    free(p);
}

void bus_port_open(struct bus_port *p, cluster_link_id id, const char *ip, uint16_t port)
{
    uint8_t address[BUS_ADDRESS_SIZE];
    struct bus_link *link = NULL;
    if (p->lcore_count > 0 && peer_names_address(ip, address))
        link = bus_link_new(&p->paths[p->lcore_next++ % p->lcore_count], false);
    struct bus_conn *c = conn_new(p, id, link);
    c->name = peer_name_get(ip);
    if (link == NULL) {
        conn_cut(c);
        return;
    }
    memcpy(link->address, address, sizeof(address));
    link->port = port;
    bus_link_post_lcore(&link->open);
}

void bus_port_close(struct bus_port *p, cluster_link_id id)
{
    struct bus_conn *c = conn_get(p, id);
    if (c != NULL)
        conn_end(c, false);
}

static uint64_t queue_max(void)
{
    return bus_queue_max(config_get()->cluster_link_sendbuf_limit_bytes);
}

void bus_port_moved(const struct bus_port *p, cluster_link_id id, uint64_t *taken_us,
                    uint64_t *heard_us)
{
    const struct bus_conn *c = conn_get(p, id);
    const struct bus_link *link = c != NULL ? c->link : NULL;
    uint64_t taken_ran_us =
        link ? atomic_load_explicit(&link->taken_ran_us, memory_order_relaxed) : 0;
    *taken_us = taken_ran_us > 0 ? p->now_us - (ran_us(c) - taken_ran_us) : 0;
    *heard_us = link ? atomic_load_explicit(&link->heard_us, memory_order_relaxed) : 0;
}

static bool conn_moves(const struct bus_conn *c)
{
    uint64_t taken_us = atomic_load_explicit(&c->link->taken_ran_us, memory_order_relaxed);
    uint64_t since_us = taken_us > c->behind_ran_us ? taken_us : c->behind_ran_us;
    return !c->behind || ran_us(c) < since_us + BUS_PORT_PATIENCE_US;
}

bool bus_port_is_behind(struct bus_port *p)
{
    for (struct bus_conn *c = TAILQ_FIRST(&p->behind), *next; c != NULL; c = next) {
        next = TAILQ_NEXT(c, in_behind);
        if (c->queued_bytes <= queue_max() / 2)
            behind_leave(c);
        else if (conn_moves(c))
            return true;
    }
    return false;
}

/* One message may be larger than the limit. It and those behind it end with the link only when the
 * peer takes nothing; frames of the cluster itself in any case. */
static bool conn_is_full(const struct bus_conn *c)
{
    uint64_t max = queue_max();
    return c->queued_bytes > max && (!conn_moves(c) || c->queued_bytes - c->client_bytes > max);
}

static void behind_note(struct bus_conn *c)
{
    if (c->behind || c->queued_bytes <= queue_max() / 2)
        return;
    c->behind = true;
    c->behind_ran_us = ran_us(c);
    TAILQ_INSERT_TAIL(&c->port->behind, c, in_behind);
}

void bus_port_send(struct bus_port *p, cluster_link_id id, struct cluster_frame *frame)
{
    struct bus_conn *c = conn_get(p, id);
    bool from_client = bus_type_is_publish(bus_load16(frame->bytes + BUS_AT_TYPE));
    if (c != NULL && c->state == CONN_UP && conn_is_full(c)) {
        metric_inc(bus_links_overrun);
        log_warning("Closing a cluster bus link: its send queue holds %llu bytes, the limit is "
                    "%llu (cluster-link-sendbuf-limit)",
                    (unsigned long long)c->queued_bytes, (unsigned long long)queue_max());
        conn_cut(c);
    }
    struct port_send *send = NULL;
    if (c != NULL && c->state == CONN_UP)
        send = from_client ? malloc(sizeof(*send)) : must_malloc(sizeof(*send));
    if (send == NULL) {
        bus_port_lost(p, from_client);
        return;
    }
    *send = (struct port_send){
        .send = {.link = c->link,
                 .data = frame->bytes,
                 .len = frame->len,
                 .from_client = from_client},
        .next = c->sends,
        .frame = frame,
    };
    if (c->sends != NULL)
        c->sends->prev = send;
    c->sends = send;
    c->queued_bytes += frame->len;
    c->port->queued_bytes += frame->len;
    c->client_bytes += send->send.from_client ? frame->len : 0;
    frame->refs++;
    behind_note(c);
    /* Publishers wait only for a link that is behind, and then for this send or a later one. */
    send->send.returns_lazily = !c->behind && !from_client;
    bus_send_post(&send->send);
}

static bool shard_has(const cluster_link_id *ids, unsigned count, cluster_link_id id)
{
    while (count > 0 && ids[count - 1] != id)
        count--;
    return count > 0;
}

void bus_port_shard_set(struct bus_port *p, struct cluster_shared *shared,
                        const cluster_link_id *ids, unsigned count, bool complete)
{
    uint64_t route = complete ? CLUSTER_SHARD_DIRECT : 0;
    for (unsigned i = 0; i < p->shard_count; i++) {
        const struct bus_conn *c = conn_get(p, p->shard[i]);
        if (c != NULL && c->link != NULL && !shard_has(ids, count, c->id))
            atomic_store_explicit(&c->link->in_shard, false, memory_order_relaxed);
    }
    for (unsigned i = 0; i < count; i++) {
        const struct bus_conn *c = conn_get(p, ids[i]);
        if (c == NULL || c->state != CONN_UP) {
            route &= ~CLUSTER_SHARD_DIRECT;
            continue;
        }
        atomic_store_explicit(&c->link->in_shard, true, memory_order_relaxed);
        route |= UINT64_C(1) << (c->link->path - p->paths);
    }
    if (count != p->shard_count || memcmp(ids, p->shard, count * sizeof(*ids)) != 0)
        atomic_fetch_add_explicit(&shared->shard_version, 1, memory_order_release);
    memcpy(p->shard, ids, count * sizeof(*ids));
    p->shard_count = count;
    if (route != atomic_load_explicit(&shared->shard_route, memory_order_relaxed))
        atomic_store_explicit(&shared->shard_route, route, memory_order_release);
}

static uint64_t count_take(_Atomic(uint64_t) *count)
{
    return atomic_exchange_explicit(count, 0, memory_order_relaxed);
}

void bus_port_counts_take(struct bus_port *p, uint64_t *sent, uint64_t *received)
{
    for (struct bus_path *path = p->paths; path < p->paths + p->lcore_count; path++) {
        sent[BUS_PUBLISHSHARD] += count_take(&path->shard_sent);
        received[BUS_PUBLISHSHARD] += count_take(&path->shard_received);
        received[BUS_PUBLISH] += count_take(&path->publish_received);
        bus_port_lost(p, count_take(&path->lost));
    }
}

uint64_t bus_port_queued(const struct bus_port *p, cluster_link_id id)
{
    const struct bus_conn *c = conn_get(p, id);
    if (c == NULL || c->link == NULL)
        return 0;
    return c->queued_bytes + atomic_load_explicit(&c->link->shard_bytes, memory_order_relaxed);
}

uint64_t bus_port_queued_all(const struct bus_port *p)
{
    uint64_t bytes = p->queued_bytes;
    for (unsigned i = 0; i < p->lcore_count; i++)
        bytes += atomic_load_explicit(&p->paths[i].shard_bytes, memory_order_relaxed);
    return bytes;
}
