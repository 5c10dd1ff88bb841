#include <sys/epoll.h>
#include <rte_ethdev.h>
#include <rte_mbuf.h>
#include "check.h"
#include "dpdk_bond.h"
#include "ethdev_bond.h"
#include "ethdev_fallback.h"
#include "ethdev_setup.h"
#include "ethdev_watchdog.h"

#define RETRY_US 500      /* longest sleep while frames wait for a TX descriptor */
#define LACP_TX_US 100000 /* the driver sends LACPDUs only within a TX burst */
#define DISCARD_BURST 32

static struct ethdev_queue *queue_of(struct port_queue *q)
{
    return container_from(q, struct ethdev_queue, base);
}

static uint16_t member_id(const struct ethdev_queue *q, int index)
{
    return q->port->bond->member[index].port->port_id;
}

static struct port_queue *member_queue(const struct ethdev_queue *q, int index)
{
    return &q->port->bond->member[index].port->queue[q->base.id].base;
}

/* Frames that stay in a ring would keep the lcore awake, and reach the stack long outdated. */
static void discard(const struct ethdev_queue *q, int index)
{
    struct rte_mbuf *frames[DISCARD_BURST];
    uint16_t count = rte_eth_rx_burst(member_id(q, index), q->base.id, frames, DISCARD_BURST);
    if (count > 0)
        rte_pktmbuf_free_bulk(frames, count);
}

void ethdev_bond_serve(struct ethdev_queue *q)
{
    const struct ethdev_port *port = q->port;
    bool lacp = port->spec.bond == PORT_BOND_LACP;
    int active_id = lacp ? -1 : rte_eth_bond_primary_get(port->port_id);
    if (lacp)
        rte_eth_tx_burst(port->port_id, q->base.id, NULL, 0);
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        enum port_member_state state =
            __atomic_load_n(&port->bond->member[i].state, __ATOMIC_RELAXED);
        if (lacp ? state == PORT_MEMBER_DOWN
                 : state != PORT_MEMBER_FAILED && member_id(q, i) != active_id)
            discard(q, i);
    }
}

/* Such a member may be stopped. */
static bool has_failed(const struct ethdev_queue *q, int index)
{
    return __atomic_load_n(&q->port->bond->member[index].state, __ATOMIC_RELAXED) ==
           PORT_MEMBER_FAILED;
}

static bool is_refused(const struct ethdev_queue *q, struct rte_mbuf *frame)
{
    for (int i = 0; i < PORT_BOND_MEMBERS; i++)
        if (!has_failed(q, i) && rte_eth_tx_prepare(member_id(q, i), q->base.id, &frame, 1) == 0)
            return true;
    return false;
}

/* The driver returns the same for a full ring, for a frame that a member refuses, and for a bond
 * without a link. Only in the first case is a retry useful. */
static uint16_t frames_send(void *arg, struct rte_mbuf **frames, uint16_t count)
{
    struct ethdev_queue *q = arg;
    uint16_t sent = rte_eth_tx_burst(q->port->port_id, q->base.id, frames, count);
    ethdev_watchdog_sent(q, sent);
    if (likely(sent == count))
        return count;
    if (!ethdev_bond_is_up(q->port)) {
        rte_pktmbuf_free_bulk(frames + sent, (unsigned)(count - sent));
        return count;
    }
    if (is_refused(q, frames[sent]))
        ethdev_fallback_resend(q, frames[sent++]);
    else if (ethdev_watchdog_blocked(q, frames[sent]))
        sent++;
    return sent;
}

static void tx_flush(struct port_queue *base)
{
    struct ethdev_queue *q = queue_of(base);
    tx_stage_retry(&q->stage);
    for (int i = 0; i < PORT_BOND_MEMBERS; i++)
        if (!has_failed(q, i))
            ethdev_tx_reclaim(q->port->bond->member[i].port, base->id);
}

/* Every lcore sends LACPDUs while it runs, but only the first one wakes up for them. */
static bool wake_arm(struct port_queue *base)
{
    struct ethdev_queue *q = queue_of(base);
    uint32_t limit_us = UINT32_MAX;
    if (q->port->spec.bond == PORT_BOND_LACP && base->id == 0)
        limit_us = LACP_TX_US;
    if (q->stage.count > 0 || q->uses_timer)
        limit_us = RETRY_US;
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        struct port_queue *member = member_queue(q, i);
        if (!member->wake_arm(member))
            limit_us = RTE_MIN(limit_us, member->idle_max_us);
    }
    base->idle_max_us = RTE_MIN(limit_us, (uint32_t)LACP_TX_US);
    return limit_us == UINT32_MAX;
}

static void wake_disarm(struct port_queue *base)
{
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        struct port_queue *member = member_queue(queue_of(base), i);
        member->wake_disarm(member);
    }
}

bool ethdev_bond_wake_open(struct ethdev_queue *q)
{
    bool wakes = true;
    q->stage.send = frames_send;
    q->base.tx_flush = tx_flush;
    q->base.wake_arm = wake_arm;
    q->base.wake_disarm = wake_disarm;
    q->base.idle_max_us = RETRY_US;
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        if (!ethdev_wake_open(queue_of(member_queue(q, i))))
            return false;
        wakes &= member_queue(q, i)->wake_fd >= 0;
    }
    if (!wakes)
        return true;
    if (q->port->kind->vdev == NULL)
        q->base.wake_missed = ethdev_wake_missed;
    q->base.wake_fd = epoll_create1(EPOLL_CLOEXEC);
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        struct epoll_event event = {.events = EPOLLIN};
        if (q->base.wake_fd < 0 ||
            epoll_ctl(q->base.wake_fd, EPOLL_CTL_ADD, member_queue(q, i)->wake_fd, &event) != 0)
            return false;
    }
    return true;
}
