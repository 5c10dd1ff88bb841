#include "machine_shared.h"
#include <stdio.h>
#include "bind_list.h"
#include "config_kernel.h"
#include "control.h"
#include "host_mail.h"
#include "host_watch.h"
#include "local_mail.h"
#include "log.h"
#include "machine_kernel.h"
#include "port_privileges.h"
#include "shared_interface.h"

static_assert(XDP_LISTENERS_MAX >= LOCAL_SERVICES * BIND_ADDRESSES_MAX, "all kernel listeners");

/* How long a node may load its data before it attaches the program. */
#define ATTACH_DELAY_US 500000
#define CONNECTIONS_FLOOR (1u << 20)

/* maxclients limits the sum, although the table of each lcore has room for all clients. The map
 * takes 16 bytes for each possible entry, so it follows those tables only up to a point. */
static uint32_t connections_max(unsigned lcore_count, uint32_t lcore_connections)
{
    uint64_t all = (uint64_t)lcore_count * lcore_connections;
    uint32_t ample = lcore_connections > CONNECTIONS_FLOOR ? lcore_connections : CONNECTIONS_FLOOR;
    return all < ample ? (uint32_t)all : ample;
}

bool machine_shared_open(struct machine *m, const struct port_spec *spec, unsigned lcore_count,
                         uint32_t lcore_connections, char err[MACHINE_ERROR_SIZE])
{
    char why[SHARED_ERROR_SIZE];
    const struct shared_options options = {.name = spec->target,
                                           .lcore_count = lcore_count,
                                           .connections_max =
                                               connections_max(lcore_count, lcore_connections),
                                           .metrics_port = (uint16_t)config_get()->metrics_port,
                                           .mode = (int)config_get()->xdp_mode};
    uint64_t missing = port_privileges_missing(spec, 0);
    if (missing != 0)
        port_privileges_explain(spec, 0, missing, why, sizeof(why));
    else
        m->shared = shared_interface_open(&options, why);
    machine_kernel_drop_capabilities();
    bool opened = m->shared != NULL && shared_check_bpf(why);
    if (!opened)
        snprintf(err, MACHINE_ERROR_SIZE, "nic af_xdp:%s,shared: %s", spec->target, why);
    return opened;
}

static void lcores_notify(void *machine)
{
    struct machine *m = machine;
    for (unsigned i = 0; i < m->lcore_count; i++)
        host_mail_post(m->lcores[i]);
}

bool machine_shared_begin(struct machine *m, char err[MACHINE_ERROR_SIZE])
{
    if (m->shared == NULL)
        return true;
    if (host_watch_start(port_host_watch(m->port), lcores_notify, m))
        return true;
    snprintf(err, MACHINE_ERROR_SIZE,
             "cannot start the thread that follows the host's network: raise the limit on "
             "processes");
    return false;
}

void machine_shared_attach(struct machine *m)
{
    if (m->shared != NULL && shared_path_get(m->shared).obstacle == SHARED_STARTING)
        host_watch_attach(port_host_watch(m->port));
}

void machine_shared_tick(struct machine *m, uint64_t now_us)
{
    if (m->shared_attach_us == 0)
        m->shared_attach_us = now_us + ATTACH_DELAY_US;
    if (now_us >= m->shared_attach_us)
        machine_shared_attach(m);
}

const char *machine_shared_driver(const struct machine *m)
{
    if (m->shared == NULL)
        return NULL;
    const struct shared_path_state path = shared_path_get(m->shared);
    if (path.obstacle != SHARED_NO_OBSTACLE)
        return "kernel";
    return path.native ? "xdp_native" : "xdp_generic";
}

void machine_shared_info(const struct machine *m, FILE *out)
{
    if (m->shared == NULL)
        return;
    enum shared_obstacle obstacle = shared_path_get(m->shared).obstacle;
    fprintf(out, "shared_bypass:%d\r\nshared_obstacle:%s\r\n", obstacle == SHARED_NO_OBSTACLE,
            shared_obstacle_name(obstacle));
}

struct listener_list {
    const struct xdp_gate *gate;
    unsigned count;
    struct xdp_listener at[XDP_LISTENERS_MAX];
};

/* An address with a zone does not parse. It is link-local, so the kernel serves it. The kernel
 * also serves a listener without the gate, which the next tick tries to attach again. */
static void listener_add(void *arg, const char *address, uint16_t port, int fd)
{
    struct listener_list *list = arg;
    struct xdp_listener *listener = &list->at[list->count];
    listener->port = port;
    if (ip_addr_parse(address, &listener->address, NULL) && xdp_gate_attach(list->gate, fd))
        list->count++;
}

void machine_shared_follow_listeners(struct machine *m, const struct control *control)
{
    if (m->shared == NULL)
        return;
    struct listener_list list = {.gate = m->shared->gate};
    control_listeners_each(control, listener_add, &list);
    xdp_endpoints_set_listeners(&m->shared->endpoints, list.at, list.count);
}

void machine_shared_halt(struct machine *m)
{
    if (m->shared != NULL)
        host_watch_stop(port_host_watch(m->port));
}
