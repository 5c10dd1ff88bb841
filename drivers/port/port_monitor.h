/* The thread that makes all control calls to a running port: link state, statistics, filters, bond
 * polling and resets. Any of them can wait for firmware, a PF or the kernel's RTNL lock, which the
 * control thread must not, because it runs the cluster's failure detection.
 *
 * The functions belong to the control thread. Only the first and the last one wait for the driver.
 * In between, no other thread may call the functions that port_open.h marks as blocking. */
#pragma once
#include "port_open.h"

struct port_monitor_options {
    struct port *port;
    bool xstats; /* sample them from the start, not only after the first request */
    /* Runs on the monitor thread after each port_poll(). It must not block. */
    void (*polled)(void *arg, uint64_t now_us);
    void *arg;
};

/* Returns NULL if there is no memory or no thread. The monitor takes over the caller's EAL lcore
 * ID, because a driver's timers run only under the ID that started the device. */
struct port_monitor *port_monitor_new(const struct port_monitor_options *options);
/* Schedules port_floating_follow(). */
void port_monitor_floating_set(struct port_monitor *m, const char *floating_ip);
/* These two return samples that are up to a second old, unless the driver blocks. */
struct port_stats port_monitor_stats(struct port_monitor *m);
void port_monitor_xstats_each(struct port_monitor *m,
                              void (*each)(void *arg, const char *name, uint64_t value), void *arg);
/* Returns how long the thread has been in the driver, or 0 if that is less than a second. */
uint64_t port_monitor_blocked_ms(struct port_monitor *m, uint64_t now_us);
/* Asks the thread to exit. `polled` does not run after this returns. */
void port_monitor_stop(struct port_monitor *m);
/* Stops the thread and waits for it. The caller must not be an online QSBR reader, because a reset
 * waits for those. Accepts NULL. */
void port_monitor_free(struct port_monitor *m);
