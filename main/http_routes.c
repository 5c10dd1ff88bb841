#include "http_routes.h"
#include <stdlib.h>
#include "check.h"
#include "clock.h"
#include "cluster_print.h"
#include "cluster_view.h"
#include "control.h"
#include "info.h"
#include "machine.h"
#include "machine_autoconf.h"
#include "priority_subnets.h"
#include "prometheus.h"
#include "protected_mode.h"
#include "sync_status.h"
#include "http_status_page.h"

#define PLAIN_TEXT "text/plain; charset=utf-8"

void http_routes_info(const struct http_routes *routes, struct text *out)
{
    const struct cluster *cluster = control_cluster(routes->control);
    struct text text = {0};
    info_write_everything(&routes->machine->node, clock_now_us(), out);
    if (cluster == NULL)
        return;
    cluster_print_info(cluster, &text);
    if (!text.failed)
        text_append(out, text.data, text.len);
    free(text.data);
}

/* ---- health checks ---- */

static bool any_lcore_is_stalled(const struct machine *m)
{
    for (unsigned i = 0; i < m->lcore_count; i++) {
        if (m->heart_stopped[i])
            return true;
    }
    return false;
}

static bool cluster_is_down(struct cluster_shared *cluster)
{
    const struct cluster_view *view = cluster_view_get(cluster);
    return view == NULL || !view->ok || !cluster_lease_holds(cluster, clock_now_us());
}

static bool shard_is_stopped(struct cluster_shared *cluster)
{
    const struct cluster_view *view = cluster_view_get(cluster);
    return view != NULL && sync_refuses_reads(view->sync.refusal) && !view->sync.postpones;
}

const char *health_check_name(enum health_check check)
{
    static const char *const names[HEALTH_CHECKS] = {"link", "lcores", "loading", "address",
                                                     "cluster"};
    return names[check];
}

const char *health_check_failure(const struct http_routes *routes, enum health_check check)
{
    struct machine *m = routes->machine;
    enum load_state load = load_state_get(&m->node.load);
    if (check == HEALTH_LINK && m->port != NULL && !port_link_get(m->port).up)
        return "the link is down";
    if (check == HEALTH_LCORES && any_lcore_is_stalled(m))
        return "an lcore is stalled";
    if (check == HEALTH_LOADING && load == LOAD_LOST)
        return "the node has no data and waits for a replica that has";
    if (check == HEALTH_LOADING && (load == LOAD_ALL || !*routes->has_loaded))
        return "the node is loading its data";
    if (check == HEALTH_ADDRESS && machine_autoconf_waits(m))
        return "the node has no DHCP lease";
    if (check == HEALTH_CLUSTER && m->node.cluster != NULL && cluster_is_down(m->node.cluster))
        return "the cluster is down";
    if (check == HEALTH_CLUSTER && m->node.cluster != NULL && shard_is_stopped(m->node.cluster))
        return "the shard has stopped; see CLUSTER SYNC STATUS";
    return NULL;
}

static bool shard_has_slots(const struct cluster_view *view)
{
    if (view == NULL || view->self_primary == CLUSTER_VIEW_NONE)
        return false;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if ((cluster_view_entry(view, slot) & CLUSTER_VIEW_OWNER) == view->self_primary)
            return true;
    }
    return false;
}

/* Only sync-replication yes demands that every replica be in the set. The other modes never admit
 * one that cannot be elected, and the set has a limited size. */
static bool may_stay_outside(const struct sync_status *sync)
{
    return sync->mode != SYNC_MODE_YES &&
           (config_get()->cluster_replica_no_failover ||
            (!sync->member && sync->record && sync->record->member_count == SYNC_MEMBERS_MAX));
}

/* Returns NULL if the node has a current copy of a shard or is an arbiter, and otherwise the
 * reason. This is no health_check, because a spare primary or a resync is not a fault. */
static const char *shard_copy_failure(const struct http_routes *routes)
{
    struct node *node = &routes->machine->node;
    const struct repl_view *repl = repl_view_get(&node->repl);
    if (repl != NULL && repl->role == REPL_ROLE_REPLICA && repl->link != REPL_LINK_CONNECTED)
        return "the replica is not synchronised with its primary";
    const struct cluster *cluster = control_cluster(routes->control);
    if (cluster == NULL || config_get()->cluster_arbiter)
        return NULL;
    if (!shard_has_slots(cluster_view_get(node->cluster)))
        return "the node's shard has no slots";
    struct sync_status sync;
    cluster_sync_status(cluster, &sync);
    if (sync.state == SYNC_STATE_OUT_OF_SYNC && !may_stay_outside(&sync))
        return "the replica is not in the in-sync set";
    return NULL;
}

/* Runs the checks from `first` to the one before `end`, and appends a line for each failure. Any
 * line in body fails the request. */
static enum http_status checks_run(const struct http_routes *routes, enum health_check first,
                                   enum health_check end, struct text *body)
{
    for (enum health_check check = first; check < end; check++) {
        const char *failure = health_check_failure(routes, check);
        if (failure != NULL)
            text_printf(body, "%s: %s\n", health_check_name(check), failure);
    }
    if (body->len > 0)
        return HTTP_UNAVAILABLE;
    text_printf(body, "ok\n");
    return HTTP_OK;
}

static enum http_status serve_healthz(void *routes, const struct http_request *request,
                                      struct text *body)
{
    return checks_run(routes, HEALTH_LINK, HEALTH_LOADING, body);
}

static enum http_status serve_healthz_lcores(void *routes, const struct http_request *request,
                                             struct text *body)
{
    return checks_run(routes, HEALTH_LCORES, HEALTH_LCORES + 1, body);
}

static enum http_status serve_readyz(void *routes, const struct http_request *request,
                                     struct text *body)
{
    return checks_run(routes, HEALTH_LINK, HEALTH_CHECKS, body);
}

static enum http_status serve_readyz_local(void *routes, const struct http_request *request,
                                           struct text *body)
{
    return checks_run(routes, HEALTH_LINK, HEALTH_CLUSTER, body);
}

static enum http_status serve_readyz_shard(void *routes, const struct http_request *request,
                                           struct text *body)
{
    const char *failure = shard_copy_failure(routes);
    if (failure != NULL)
        text_printf(body, "shard: %s\n", failure);
    return checks_run(routes, HEALTH_LINK, HEALTH_CHECKS, body);
}

/* ---- the routes ---- */

static const struct http_route table[] = {
    {"/", "text/html; charset=utf-8", status_page_headers, .costly = true,
     .serve = http_serve_status},
    {"/nodes", PLAIN_TEXT, .costly = true, .serve = http_serve_nodes},
    {"/metrics", PROMETHEUS_CONTENT_TYPE, .costly = true, .serve = http_serve_metrics},
    {"/healthz", PLAIN_TEXT, .serve = serve_healthz},
    {"/healthz/lcores", PLAIN_TEXT, .serve = serve_healthz_lcores},
    {"/readyz", PLAIN_TEXT, .serve = serve_readyz},
    {"/readyz/local", PLAIN_TEXT, .serve = serve_readyz_local},
    {"/readyz/shard", PLAIN_TEXT, .serve = serve_readyz_shard},
};

/* A password does not protect this port, so it does not lift protected mode here. */
static bool admits(void *arg, const char *peer, const struct stream *client)
{
    const char *allowed = config_get()->metrics_allow;
    if (allowed[0] != '\0')
        return priority_subnets_include(allowed, peer);
    return !config_get()->protected_mode ||
           (client != NULL && protected_mode_trusts(config_get(), client));
}

void http_routes_init(struct http_routes *routes)
{
    routes->http = (struct http_router){
        .routes = table, .route_count = count_of(table), .admits = admits, .arg = routes};
}
