#include "machine_shared.h"
#include <stdio.h>
#include "bind_list.h"
#include "cluster_secret.h"
#include "config_kernel.h"
#include "control.h"
#include "host_mail.h"
#include "host_watch.h"
#include "local_mail.h"
#include "log.h"
#include "machine_kernel.h"
#include "port_privileges.h"
#include "shared_interface.h"

_Static_assert(XDP_LISTENERS_MAX >= LOCAL_SERVICES * BIND_ADDRESSES_MAX, "all kernel listeners");

bool machine_shared_open(struct machine *m, const struct port_spec *spec, unsigned lcore_count,
                         char err[MACHINE_ERROR_SIZE])
{
    char why[SHARED_ERROR_SIZE];
    uint16_t metrics_port = (uint16_t)config_get()->metrics_port;
    uint64_t missing = port_privileges_missing(spec, 0);
    if (missing != 0)
        port_privileges_explain(spec, 0, missing, why, sizeof(why));
    else
        m->shared = shared_interface_open(spec->target, lcore_count, metrics_port, why);
    machine_kernel_drop_capabilities();
    if (m->shared == NULL)
        snprintf(err, MACHINE_ERROR_SIZE, "nic af_xdp:%s,shared: %s", spec->target, why);
    return m->shared != NULL;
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
    log_warning("WARNING: the host's firewall does not filter this node's connections on %s, "
                "because XDP takes their packets first. Restrict access with bind, a password or "
                "a firewall in the network",
                m->shared->name);
    if (host_watch_start(port_host_watch(m->port), lcores_notify, m))
        return true;
    snprintf(err, MACHINE_ERROR_SIZE,
             "cannot start the thread that follows the host's network: raise the limit on "
             "processes");
    return false;
}

struct listener_list {
    unsigned count;
    struct xdp_listener at[XDP_LISTENERS_MAX];
};

/* An address with a zone does not parse. It is link-local, so the kernel serves it. */
static void listener_add(void *arg, const char *address, uint16_t port)
{
    struct listener_list *list = arg;
    struct xdp_listener *listener = &list->at[list->count];
    listener->port = port;
    if (ip_addr_parse(address, &listener->address, NULL))
        list->count++;
}

void machine_shared_follow_listeners(struct machine *m, const struct control *control)
{
    if (m->shared == NULL)
        return;
    struct listener_list list = {0};
    control_listeners_each(control, listener_add, &list);
    xdp_endpoints_set_listeners(&m->shared->endpoints, list.at, list.count);
}

bool machine_shared_bus_is_open(const struct config *config)
{
    return config_shared_bus_needs_secret(config) && cluster_secret_accepts(SECRET_NONE);
}

void machine_shared_halt(struct machine *m)
{
    if (m->shared != NULL)
        host_watch_stop(port_host_watch(m->port));
}
