/* RX notifications that wake an idle lcore, and pausing a queue during a device reset. */
#include <errno.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>
#include <rte_ethdev.h>
#include "check.h"
#include "clock.h"
#include "ethdev_setup.h"
#include "log.h"

#define IDLE_MAX_US 500              /* longest sleep without RX interrupts */
#define IDLE_MAX_WAKEABLE_US 1000000 /* with RX interrupts, in case a driver loses one */
#define MISSES_MAX 3                 /* an interrupt may also be merely late */
#define MISSES_WINDOW_US 600000000

static struct ethdev_queue *queue_of(struct port_queue *q)
{
    return container_from(q, struct ethdev_queue, base);
}

static bool wake_none(struct port_queue *base)
{
    return false;
}

/* Refuses to sleep while staged TX frames are waiting for a retry. */
static bool wake_fd_arm(struct port_queue *base)
{
    return queue_of(base)->stage.count == 0;
}

static void wake_ignore(struct port_queue *base)
{
}

/* Clears the socket error that an interface leaves when it goes down; the error would keep waking
 * the lcore. */
static bool wake_socket_arm(struct port_queue *base)
{
    int error;
    socklen_t len = sizeof(error);
    (void)getsockopt(base->wake_fd, SOL_SOCKET, SO_ERROR, &error, &len);
    return wake_fd_arm(base);
}

static pthread_mutex_t *arm_lock(struct ethdev_queue *q)
{
    bool shared = q->port->kind->vdev == NULL && !q->port->quirks.independent_interrupts;
    return shared ? &q->port->device_lock : &q->arm_lock;
}

static bool wake_interrupt_arm(struct port_queue *base)
{
    struct ethdev_queue *q = queue_of(base);
    pthread_mutex_lock(arm_lock(q));
    rte_eth_dev_rx_intr_enable(q->port->port_id, base->id);
    pthread_mutex_unlock(arm_lock(q));
    /* No interrupt announces room in the TX ring. */
    bool polls =
        q->uses_timer || (q->stage.count > 0 && __atomic_load_n(&base->link_up, __ATOMIC_RELAXED));
    __atomic_store_n(&base->idle_max_us, polls ? IDLE_MAX_US : IDLE_MAX_WAKEABLE_US,
                     __ATOMIC_RELAXED);
    return !polls;
}

void ethdev_wake_missed(struct port_queue *base)
{
    struct ethdev_queue *q = queue_of(base);
    uint64_t now_us = clock_now_us();
    if (q->missed_interrupts == 0 || now_us - q->first_miss_us > MISSES_WINDOW_US) {
        q->first_miss_us = now_us;
        q->missed_interrupts = 0;
    }
    if (++q->missed_interrupts < MISSES_MAX)
        return;
    q->uses_timer = true;
    base->wake_missed = NULL;
    __atomic_fetch_add(&q->port->interrupt_fallbacks, 1, __ATOMIC_RELAXED);
    log_warning("port %s: queue %u receives packets without an RX interrupt. Its lcore now polls "
                "every %d us when it is idle",
                q->port->info.name, base->id, IDLE_MAX_US);
}

static void wake_interrupt_disarm(struct port_queue *base)
{
    struct ethdev_queue *q = queue_of(base);
    struct epoll_event events[2];
    uint64_t pokes;
    pthread_mutex_lock(arm_lock(q));
    rte_eth_dev_rx_intr_disable(q->port->port_id, base->id);
    pthread_mutex_unlock(arm_lock(q));
    if (epoll_wait(base->wake_fd, events, 2, 0) > 0)
        if (read(q->poke_fd, &pokes, sizeof(pokes)) < 0)
            return;
}

static bool wake_epoll_open(struct ethdev_queue *q, int driver_fd)
{
    struct epoll_event edge = {.events = EPOLLIN | EPOLLET};
    q->poke_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    q->base.wake_fd = epoll_create1(EPOLL_CLOEXEC);
    return q->poke_fd >= 0 && q->base.wake_fd >= 0 &&
           epoll_ctl(q->base.wake_fd, EPOLL_CTL_ADD, q->poke_fd, &edge) == 0 &&
           epoll_ctl(q->base.wake_fd, EPOLL_CTL_ADD, driver_fd, &edge) == 0;
}

/* Returns true if this queue can rely on its RX interrupt. A driver may not implement interrupt
 * control. If several queues share an interrupt, disabling it affects all of them, so only the
 * first queue uses it and the others poll. */
static bool device_wakes(const struct ethdev_queue *q, int fd)
{
    uint16_t port = q->port->port_id, armable = q->port->quirks.interrupt_queues;
    if (armable != 0 && q->base.id >= armable)
        return false;
    for (uint16_t i = 0; i < q->base.id; i++)
        if (rte_eth_dev_rx_intr_ctl_q_get_fd(port, i) == fd)
            return false;
    int code = rte_eth_dev_rx_intr_disable(port, q->base.id);
    return code == 0 || code == -EAGAIN; /* -EAGAIN: no interrupt has fired yet */
}

/* Returns the packet socket of a net_af_packet queue, or -1. The driver has no accessor, but the
 * descriptor is the first member of its private struct pkt_rx_queue. To guard against a layout
 * change, verify that it is a packet socket on this interface. */
static int packet_socket(const struct ethdev_queue *q)
{
    const struct ethdev_port *port = q->port;
    const int *fd = rte_eth_fp_ops[port->port_id].rxq.data[q->base.id];
    struct sockaddr_ll at = {0};
    socklen_t len = sizeof(at);
    if (*fd < 0 || getsockname(*fd, (struct sockaddr *)&at, &len) != 0 ||
        at.sll_family != AF_PACKET || at.sll_ifindex != (int)if_nametoindex(port->spec.target))
        return -1;
    return *fd;
}

bool ethdev_wake_open(struct ethdev_queue *q)
{
    const struct ethdev_port *port = q->port;
    q->base.idle_max_us = IDLE_MAX_US;
    q->base.wake_arm = wake_none;
    q->base.wake_disarm = wake_ignore;
    if (port->kind->wake == PORT_WAKE_SOCKET) {
        q->base.wake_fd = packet_socket(q);
        if (q->base.wake_fd >= 0)
            q->base.wake_arm = wake_socket_arm;
        return true;
    }
    if (port->kind->wake == PORT_WAKE_NONE || !port->wakes)
        return true;
    int fd = rte_eth_dev_rx_intr_ctl_q_get_fd(port->port_id, q->base.id);
    if (fd < 0 || (port->kind->vdev == NULL && !device_wakes(q, fd)))
        return true;
    if (port->kind->wake == PORT_WAKE_FD) {
        q->base.wake_fd = fd;
        q->base.wake_arm = wake_fd_arm;
        return true;
    }
    q->base.idle_max_us = IDLE_MAX_WAKEABLE_US;
    q->base.wake_arm = wake_interrupt_arm;
    q->base.wake_disarm = wake_interrupt_disarm;
    if (port->kind->vdev == NULL)
        q->base.wake_missed = ethdev_wake_missed;
    return wake_epoll_open(q, fd);
}

static uint16_t paused_burst(struct port_queue *base, struct rte_mbuf **pkts, uint16_t n)
{
    return 0;
}

static bool paused_arm(struct port_queue *base)
{
    __atomic_store_n(&base->idle_max_us, IDLE_MAX_US, __ATOMIC_RELAXED);
    return false;
}

/* The functions can be replaced one by one, because the lcore loads each of them once per call. It
 * may replace rx itself, and it owns the queue's other fields. */
static void calls_set(struct port_queue *to, const struct port_queue *from)
{
    __atomic_store_n(&to->wake_arm, from->wake_arm, __ATOMIC_RELAXED);
    __atomic_store_n(&to->wake_disarm, from->wake_disarm, __ATOMIC_RELAXED);
    __atomic_store_n(&to->tx_flush, from->tx_flush, __ATOMIC_RELAXED);
    __atomic_store_n(&to->tx, from->tx, __ATOMIC_RELAXED);
    __atomic_store_n(&to->rx, __atomic_load_n(&from->rx, __ATOMIC_RELAXED), __ATOMIC_RELEASE);
}

void ethdev_queue_pause(struct ethdev_queue *q)
{
    static const struct port_queue paused = {.wake_arm = paused_arm,
                                             .wake_disarm = wake_ignore,
                                             .tx_flush = wake_ignore,
                                             .tx = paused_burst,
                                             .rx = paused_burst};
    if (__atomic_load_n(&q->base.rx, __ATOMIC_RELAXED) != paused_burst)
        calls_set(&q->before, &q->base);
    calls_set(&q->base, &paused);
}

void ethdev_queue_resume(struct ethdev_queue *q)
{
    struct epoll_event edge = {.events = EPOLLIN | EPOLLET};
    int fd = q->poke_fd < 0 ? -1 : rte_eth_dev_rx_intr_ctl_q_get_fd(q->port->port_id, q->base.id);
    if (fd >= 0 && epoll_ctl(q->base.wake_fd, EPOLL_CTL_ADD, fd, &edge) != 0 && errno != EEXIST)
        log_warning("port %s: cannot re-arm the RX interrupt of queue %u: %s", q->port->info.name,
                    q->base.id, strerror(errno));
    calls_set(&q->base, &q->before);
    /* The reset has disarmed the interrupt, on which the lcore may be sleeping. */
    if (q->poke_fd >= 0)
        (void)eventfd_write(q->poke_fd, 1);
}
