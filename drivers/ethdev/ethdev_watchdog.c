#include "ethdev_watchdog.h"
#include <stdio.h>
#include <string.h>
#include <rte_ethdev.h>
#include <rte_mbuf.h>
#include "clock.h"
#include "ethdev_bond.h"
#include "ethdev_fallback.h"
#include "ethdev_reset.h"
#include "log.h"

#define PROBE_AFTER_US 20000
#define EXTRA_DESCRIPTORS 2 /* that a packet with offloads may need beyond its mbufs */
#define REFUSALS_MIN 3 /* consecutive ones, because a full ring may drain just before a probe */
#define STALL_US 3000000ull /* longer than the second between updates of some pause counters */
#define BACKOFF_MAX 5       /* doublings of the timeout, for a device that resets do not help */
#define BLIND_STALL_US 30000000ull /* without a pause counter, flow control looks like a stall */
#define RECURRENCE_US 120000000
#define SAMPLE_US 1000000
#define UNSENT_PACKETS_MIN 8
#define ERROR_SAMPLES 3

/* ---- the lcore ---- */

enum probe_result { PROBE_TAKES_NOTHING, PROBE_TAKES_SOME, PROBE_HAS_ROOM };

/* The ring had room for the packet if it takes at least its bytes and its descriptors. The peer
 * discards the duplicates. */
static enum probe_result device_probe(struct ethdev_queue *q, uint16_t device,
                                      const struct rte_mbuf *packet)
{
    unsigned mbufs = 0;
    while (ethdev_plain_send(q, device, packet, &mbufs))
        if (mbufs >= (unsigned)packet->nb_segs + EXTRA_DESCRIPTORS)
            return PROBE_HAS_ROOM;
    return mbufs > 0 ? PROBE_TAKES_SOME : PROBE_TAKES_NOTHING;
}

/* Returns the devices that carry traffic, as a mask of members. A single device is member 0. */
static unsigned devices_active(const struct ethdev_port *port)
{
    unsigned mask = port->bond == NULL;
    for (int i = 0; port->bond != NULL && i < PORT_BOND_MEMBERS; i++)
        if (__atomic_load_n(&port->bond->member[i].state, __ATOMIC_RELAXED) == PORT_MEMBER_ACTIVE)
            mask |= 1u << i;
    return mask;
}

static uint16_t device_id(const struct ethdev_port *port, int member)
{
    return port->bond == NULL ? port->port_id : port->bond->member[member].port->port_id;
}

/* The lcore does not wait for the lock, because the next probe reports again. */
static void stall_report(struct ethdev_queue *q, const struct rte_mbuf *packet, unsigned devices,
                         uint64_t now_us)
{
    struct ethdev_watchdog *w = &q->port->watchdog;
    char shape[ETHDEV_SHAPE_SIZE];
    if (q->stalled_since_us == 0)
        q->stalled_since_us = now_us;
    ethdev_packet_describe(packet, shape);
    if (pthread_mutex_trylock(&w->lock) != 0)
        return;
    if (w->report.devices == 0 || now_us - q->stalled_since_us > w->report.duration_us) {
        w->report.devices = devices;
        w->report.duration_us = now_us - q->stalled_since_us;
        snprintf(w->report.text, sizeof(w->report.text),
                 "TX queue %u is stalled, and does not take its next packet (%s)", q->base.id,
                 shape);
    }
    pthread_mutex_unlock(&w->lock);
}

static void queue_probe(struct ethdev_queue *q, struct rte_mbuf *packet, uint64_t now_us)
{
    struct ethdev_port *port = q->port;
    unsigned active = devices_active(port), stalled = 0;
    bool has_room = active != 0;
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        if (!(active >> i & 1))
            continue;
        enum probe_result result = device_probe(q, device_id(port, i), packet);
        has_room &= result == PROBE_HAS_ROOM;
        stalled |= result == PROBE_TAKES_NOTHING ? 1u << i : 0;
    }
    /* While LACP renegotiates, the bond takes nothing although its members have room. */
    if (has_room && port->bond != NULL)
        has_room = ethdev_plain_send(q, port->port_id, packet, &(unsigned){0});
    if (stalled != 0)
        stall_report(q, packet, stalled, now_us);
    else
        q->stalled_since_us = 0;
    q->refusals = has_room ? q->refusals + 1 : 0;
    if (q->refusals == REFUSALS_MIN) {
        q->refusals = 0;
        if (ethdev_fallback_blame(q, packet))
            __atomic_fetch_add(&port->tx_stalls, 1, __ATOMIC_RELAXED);
    }
    q->stage.offload.dropped += !has_room;
    rte_pktmbuf_free(packet);
}

bool ethdev_watchdog_blocked(struct ethdev_queue *q, struct rte_mbuf *packet)
{
    if (q->port->kind->vdev != NULL)
        return false; /* the peer or the kernel sets the pace */
    if (ethdev_fallback_covers(q, packet)) {
        ethdev_fallback_resend(q, packet);
        return true;
    }
    uint64_t now_us = clock_now_us();
    if (q->tx_packets != q->blocked_at_packets || q->blocked_since_us == 0 ||
        !__atomic_load_n(&q->base.link_up, __ATOMIC_RELAXED)) {
        q->blocked_at_packets = q->tx_packets;
        q->blocked_since_us = now_us;
        q->stalled_since_us = 0;
    }
    if (now_us - q->blocked_since_us < PROBE_AFTER_US)
        return false;
    queue_probe(q, packet, now_us);
    q->blocked_since_us = clock_now_us();
    return true;
}

/* ---- the monitor thread ---- */

struct pauses {
    uint64_t frames;
    unsigned devices; /* a mask of those that count pause frames */
    int member;       /* that is being read */
};

static void pause_counter_add(void *arg, const char *name, uint64_t value)
{
    struct pauses *pauses = arg;
    if (strncmp(name, "rx_", 3) == 0 &&
        (strstr(name, "xoff") || strstr(name, "pause") || strstr(name, "pfc"))) {
        pauses->frames += value;
        pauses->devices |= 1u << pauses->member;
    }
}

static struct pauses pauses_read(const struct ethdev_port *port)
{
    struct pauses pauses = {0};
    for (; pauses.member < PORT_BOND_MEMBERS; pauses.member++)
        if (devices_active(port) >> pauses.member & 1)
            ethdev_xstats_each(device_id(port, pauses.member), pause_counter_add, &pauses);
    return pauses;
}

/* Some drivers free a TSO packet that they cannot send, and count only an error. */
static void errors_follow(struct ethdev_port *port, uint64_t errors)
{
    struct ethdev_watchdog *w = &port->watchdog;
    w->error_samples = errors > w->errors ? w->error_samples + 1 : 0;
    w->errors = errors;
    if (w->error_samples == ERROR_SAMPLES && (port->tx_offloads & RTE_ETH_TX_OFFLOAD_TCP_TSO))
        (void)ethdev_fallback_set(port, OFFLOAD_TSO, "the driver keeps reporting TX errors");
}

/* Adds a report if the driver takes packets that the device does not send. Counters that have never
 * advanced prove nothing, and others get twice the time, because they may be updated rarely. */
static void counters_follow(struct ethdev_port *port, struct ethdev_stall *stall, uint64_t now_us)
{
    struct ethdev_watchdog *w = &port->watchdog;
    struct rte_eth_stats stats;
    uint64_t taken = 0;
    int counted = port->quirks.counted_queues;
    for (int i = 0; i < port->queue_count && (counted == 0 || i < counted); i++)
        taken += __atomic_load_n(&port->queue[i].tx_packets, __ATOMIC_RELAXED);
    if (now_us < w->sample_due_us || taken == w->taken)
        return;
    w->sample_due_us = now_us + SAMPLE_US;
    if (rte_eth_stats_get(port->port_id, &stats) != 0)
        return;
    errors_follow(port, stats.oerrors);
    if (stats.opackets + stats.oerrors != w->counted || stats.opackets == 0) {
        w->counted = stats.opackets + stats.oerrors;
        w->taken = taken;
        w->unsent_since_us = 0;
    }
    if (taken - w->taken < UNSENT_PACKETS_MIN)
        return;
    if (w->unsent_since_us == 0)
        w->unsent_since_us = now_us;
    if (stall->devices != 0)
        return;
    stall->devices = devices_active(port);
    stall->duration_us = (now_us - w->unsent_since_us) / 2;
    snprintf(stall->text, sizeof(stall->text),
             "the device is stalled, and has sent none of the last %lu packets", taken - w->taken);
}

/* Forgets old stalls, and doubles base_us for each repeated stall of these devices. */
static uint64_t stall_timeout_us(struct ethdev_watchdog *w, unsigned devices, uint64_t base_us,
                                 uint64_t now_us)
{
    unsigned stalls = 1;
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        if (now_us - w->last_stall_us[i] > RECURRENCE_US + (base_us << BACKOFF_MAX))
            w->recent_stalls[i] = 0;
        if ((devices >> i & 1) && w->recent_stalls[i] > stalls)
            stalls = w->recent_stalls[i];
    }
    return base_us << (stalls - 1 < BACKOFF_MAX ? stalls - 1 : BACKOFF_MAX);
}

/* If a reset has not helped, an offload may be what hangs the device. Steps that last until the
 * node restarts are taken only if flow control is ruled out. */
static void recover(struct ethdev_port *port, const struct ethdev_stall *stall, bool may_be_paused,
                    uint64_t now_us)
{
    struct ethdev_watchdog *w = &port->watchdog;
    unsigned repeated = 0;
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        if (!(stall->devices >> i & 1))
            continue;
        repeated |= w->recent_stalls[i]++ > 0 ? 1u << i : 0;
        w->last_stall_us[i] = now_us;
    }
    __atomic_fetch_add(&port->tx_stalls, 1, __ATOMIC_RELAXED);
    log_warning("port %s: %s", port->info.name, stall->text);
    if (port->quirks.unsafe_stop) {
        log_warning("port %s: the driver cannot restart the device safely. Restart the node if the "
                    "stall continues",
                    port->info.name);
        return;
    }
    if (repeated != 0 && !may_be_paused) {
        if (port->bond != NULL && ethdev_bond_retire(port, repeated))
            return;
        (void)ethdev_fallback_set(port, OFFLOAD_ALL, "the device has stalled again");
    }
    ethdev_reset(port, stall->devices, repeated != 0);
}

void ethdev_watchdog_poll(struct ethdev_port *port)
{
    struct ethdev_watchdog *w = &port->watchdog;
    uint64_t now_us = clock_now_us();
    pthread_mutex_lock(&w->lock);
    struct ethdev_stall stall = w->report;
    w->report.devices = 0;
    pthread_mutex_unlock(&w->lock);
    if (__atomic_load_n(&port->link, __ATOMIC_RELAXED) <= 0) {
        w->excused_us = now_us;
        w->counted = w->error_samples = 0; /* the next sample starts afresh */
        return;
    }
    counters_follow(port, &stall, now_us);
    stall.devices &= devices_active(port);
    if (stall.devices == 0)
        return;
    const struct pauses pauses = pauses_read(port);
    if (pauses.frames != w->pause_frames)
        w->excused_us = now_us;
    w->pause_frames = pauses.frames;
    bool may_be_paused = (stall.devices & ~pauses.devices) != 0;
    uint64_t timeout_us =
        stall_timeout_us(w, stall.devices, may_be_paused ? BLIND_STALL_US : STALL_US, now_us);
    if (stall.duration_us < timeout_us || now_us - w->excused_us < timeout_us)
        return;
    recover(port, &stall, may_be_paused, now_us);
    w->excused_us = clock_now_us();
    w->counted = 0;
}
