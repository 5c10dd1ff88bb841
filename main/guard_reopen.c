#include "guard_reopen.h"
#include <poll.h>
#include <unistd.h>
#include "clock.h"
#include "config_log.h"
#include "log.h"

/* A service manager restarts the node within this time. The guard stays out of its way, because
 * each opening resets the device and takes the link down. */
#define RESTART_US 500000
#define RETRY_US 1000000
#define ATTEMPTS 3

/* Waits until fd is readable, or until the time until_us. fd may be -1. Returns false if a
 * successor has appeared. */
static bool wait_for(const struct guard_reopen *plan, int fd, uint64_t until_us)
{
    struct pollfd event = {.fd = fd, .events = POLLIN};
    while (!plan->has_successor()) {
        if (event.revents != 0 || clock_now_us() >= until_us)
            return true;
        (void)poll(&event, 1, GUARD_SUCCESSOR_POLL_MS);
    }
    return false;
}

/* Returns false if a successor has appeared. */
static bool attempt_run(const struct guard_reopen *plan, int attempt, struct port_relay *relay)
{
    uint8_t ignored[PORT_ERROR_SIZE];
    uint16_t vlan;
    struct port_relay_options options = plan->relay;
    /* Hugepages are left to other nodes, unless the driver does not work without them. */
    options.hugepages &= plan->needs_hugepages || attempt > 0;
    port_relay_start(relay, &options);
    while (!relay->opened && port_relay_works(relay)) {
        if (!wait_for(plan, relay->fd, clock_now_us() + RETRY_US))
            return false;
        (void)port_relay_receive(relay, ignored, sizeof(ignored), &vlan);
    }
    return true;
}

/* The log is open only for this line, so that the guard keeps no file system busy. */
static void outcome_log(const struct config *config, const struct port_relay *relay)
{
    const char *cause = relay->ended ? "the driver has crashed" : "it is busy or does not respond";
    if (chdir(config->dir) == 0 && config_log_open(config)) {
        if (relay->opened)
            log_notice("slotwire-guard has reopened the port to reset the dead node's connections");
        else
            log_warning("slotwire-guard cannot reopen the port: %s",
                        relay->error[0] != '\0' ? relay->error : cause);
        log_close();
    }
    (void)!chdir("/");
}

bool guard_reopen(const struct guard_reopen *plan, struct port_relay *relay)
{
    /* The kernel frees all of the node's memory before it releases the device. */
    if (!wait_for(plan, plan->node_socket, plan->end_us) || clock_now_us() >= plan->end_us)
        return false;
    for (int attempt = 0;; attempt++) {
        if (!wait_for(plan, -1, clock_now_us() + (attempt == 0 ? RESTART_US : RETRY_US)) ||
            !attempt_run(plan, attempt, relay))
            return false;
        if (relay->opened || !relay->ended || attempt + 1 == ATTEMPTS)
            break;
        close(relay->fd);
    }
    outcome_log(plan->relay.config, relay);
    return relay->opened;
}
