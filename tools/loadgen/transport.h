/* The generator's lcores and their network: the node's own stack on a DPDK port, or the node's
 * streams on kernel sockets. A process opens one transport, once. */
#pragma once
#include <time.h>
#include "load.h"
#include "options.h"

struct transport {
    /* ---- The main thread ---- */
    /* Both return false after printing the cause. */
    bool (*open)(const struct loadgen_options *o, unsigned lcores);
    bool (*launch)(unsigned lcore, int (*run)(void *), void *arg);
    /* Follows the link, and returns true if it is up. Call every 100 ms. */
    bool (*link_poll)(void);
    /* Returns the counters that lcore_losses() does not include. May block. */
    struct losses (*shared_losses)(void);
    /* Returns true if the packet buffers are in hugepages. NULL if there are no such buffers. */
    bool (*has_hugepages)(void);
    /* Waits for the lcores to return, and frees everything. */
    void (*close)(void);

    /* ---- The lcore itself ---- */
    struct stream *(*connect)(unsigned lcore, const struct ip_addr *address, uint16_t port);
    /* Receives, calls load_poll(), transmits and sets the load's time. Returns the nanoseconds for
     * which the lcore was idle. */
    uint64_t (*iterate)(struct load *l);
    struct losses (*lcore_losses)(unsigned lcore);
    /* Ends the lcore's streams, after its last iteration. */
    void (*leave)(unsigned lcore);
};

extern const struct transport transport_dpdk, transport_kernel;

static inline uint64_t system_clock_ns(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

/* Returns the time of the loads. It starts at one second, so that a double resolves nanoseconds.
 * The main thread must make the first call before it launches an lcore. */
uint64_t loadgen_now_ns(void);
