#include "no_port.h"
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include <rte_ring.h>
#include "check.h"

#define RING_SIZE 2

struct no_port {
    struct port_queue queue; /* first */
    struct rte_ring ring;
    void *ring_slots[RING_SIZE];
};

/* PORT_SLOW: sending takes the kernel's time, and wake_fd works without being armed. */
static const struct port_info info = {
    .name = "kernel", .driver = "kernel", .caps = PORT_SLOW, .mtu = 1500, .numa_node = -1};

static uint16_t burst_none(struct port_queue *q, struct rte_mbuf **packets, uint16_t count)
{
    return 0;
}

static bool wake_arm(struct port_queue *q)
{
    return true;
}

static void nothing(struct port_queue *q)
{
}

struct port_queue *no_port_new(void)
{
    struct no_port *p = aligned_alloc(alignof(struct no_port), sizeof(*p));
    int fd = eventfd(0, EFD_CLOEXEC); /* never readable */
    if (p == NULL || fd < 0) {
        free(p);
        if (fd >= 0)
            close(fd);
        return NULL;
    }
    p->queue = (struct port_queue){.rx = burst_none,
                                   .tx = burst_none,
                                   .tx_flush = nothing,
                                   .wake_arm = wake_arm,
                                   .wake_disarm = nothing,
                                   .wake_fd = fd,
                                   .info = &info};
    CHECK(rte_ring_init(&p->ring, "none", RING_SIZE, RING_F_SC_DEQ) == 0);
    return &p->queue;
}

struct rte_ring *no_port_ring(struct port_queue *queue)
{
    return &container_from(queue, struct no_port, queue)->ring;
}

void no_port_free(struct port_queue *queue)
{
    if (queue != NULL)
        close(queue->wake_fd);
    free(queue);
}
