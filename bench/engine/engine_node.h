/* A node without a NIC and without a control plane: its lcores poll ports with built-in clients
 * (engine_port.h). One per process.
 *
 * Owner: the main thread. The caller runs lcore_run() for each lcore. */
#pragma once
#include "cluster_view.h"
#include "eal.h"
#include "engine_options.h"
#include "engine_port.h"
#include "flow.h"
#include "lcore.h"

struct engine_node {
    /* Set by the caller; the rest is zeroed. */
    const struct engine_options *options;
    uint32_t packet_buffers;    /* per lcore; 0 for the default */
    void (*on_idle)(void *arg); /* of the ports */
    void *idle_args[EAL_LCORES_MAX];

    struct eal eal;
    struct lcore *lcores[EAL_LCORES_MAX];
    struct engine_port *ports[EAL_LCORES_MAX];
    struct workload_options workloads[EAL_LCORES_MAX];
    struct keyspace *keyspace;
    alignas(CACHE_LINE) struct flow_steering steering;
    alignas(CACHE_LINE) struct node node;
    alignas(CACHE_LINE) struct cluster_shared cluster;
    struct mailbox control;
};

/* Starts EAL and builds the lcores. Returns false, with a message on stderr, on failure. */
bool engine_node_build(struct engine_node *n);
/* Stands in for the control thread: discards a burst of the messages that were published to the
 * cluster. Returns true if there may be more. */
bool engine_node_read_mail(struct engine_node *n);
/* Stops the lcores, waits for their threads and frees the node. */
void engine_node_stop(struct engine_node *n);
