#include "ethdev_reset.h"
#include <errno.h>
#include <rte_ethdev.h>
#include "check.h"
#include "dpdk_log.h"
#include "ethdev_bond.h"
#include "ethdev_error.h"
#include "ethdev_setup.h"
#include "log.h"
#include "qsbr.h"

void ethdev_reset_request(struct ethdev_port *port)
{
    __atomic_store_n(&port->reset_asked, true, __ATOMIC_RELEASE);
}

static bool set_up(struct ethdev_port *port, bool thorough)
{
    char err[PORT_ERROR_SIZE];
    dpdk_log_collect();
    int code = thorough ? rte_eth_dev_reset(port->port_id) : -ENOTSUP;
    port->abandoned = code != 0 && code != -ENOTSUP && port->quirks.fatal_reset;
    if (code == -ENOTSUP)
        code = rte_eth_dev_stop(port->port_id);
    bool done = code == 0 && ethdev_start(port, err);
    if (code != 0)
        ethdev_fail_code(port, err, "cannot reset the device", code);
    dpdk_log_collected((char[8]){0}, 8);
    if (port->abandoned)
        log_warning("%s. With this driver, the device cannot be reset again: restart the node",
                    err);
    else if (!done && !port->reset_failed)
        log_warning("%s; retrying", err);
    __atomic_store_n(&port->reset_failed, !done, __ATOMIC_RELAXED); /* link events read it */
    return done;
}

void ethdev_reset(struct ethdev_port *port, unsigned members, bool thorough)
{
    for (int i = 0; i < port->queue_count; i++)
        ethdev_queue_pause(&port->queue[i]);
    qsbr_synchronize(); /* wait until no lcore is inside the driver */
    /* Staged packets may use offloads that the device no longer has. */
    for (int i = 0; i < port->queue_count; i++)
        tx_stage_drop(&port->queue[i].stage);
    if (port->bond != NULL) {
        ethdev_bond_restart(port, members);
    } else if (!set_up(port, thorough)) {
        ethdev_reset_request(port);
        return;
    }
    for (int i = 0; i < port->queue_count; i++)
        ethdev_queue_watch(&port->queue[i]);
    /* Lcores load the queues' functions without acquire. The grace period makes the driver's new
     * state visible to them before they can call it. */
    qsbr_synchronize();
    for (int i = 0; i < port->queue_count; i++)
        ethdev_queue_resume(&port->queue[i]);
    __atomic_fetch_add(&port->resets, 1, __ATOMIC_RELAXED);
    log_notice("port %s: device reset complete; connections were kept", port->info.name);
}

void ethdev_reset_run(struct ethdev_port *port)
{
    if (port->abandoned ||
        likely_true(!__atomic_exchange_n(&port->reset_asked, false, __ATOMIC_ACQUIRE)))
        return;
    if (!port->reset_failed)
        log_warning("port %s: the device requested a reset", port->info.name);
    ethdev_reset(port, 0, true);
}
