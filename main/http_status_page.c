#include "http_status_page.h"
#include <inttypes.h>
#include <stdlib.h>
#include "cluster_domains.h"
#include "cluster_print.h"
#include "control.h"
#include "http_routes.h"

enum http_status http_serve_status(void *routes, const struct http_request *request,
                                   struct text *body)
{
    text_append(body, (const char *)status_page, status_page_len);
    return HTTP_OK;
}

/* Writes "domain ID NAME" for each node, and "risk NAME quorum" or "risk NAME ID CAUSE" for what
 * the loss of a domain would stop. */
static void domains_print(const struct cluster *cluster, struct text *text)
{
    struct domain_map map;
    if (!cluster_domains_map(cluster, &map))
        return;
    for (uint32_t i = 0; i < map.count; i++)
        text_try_printf(text, "domain %s %s\n", cluster->nodes[i]->id, map.nodes[i].domain_name);
    for (uint32_t domain = 0; domain < map.domain_count; domain++) {
        struct domain_risk risk = domain_risk(&map, domain);
        if (risk.stops_quorum)
            text_try_printf(text, "risk %s quorum\n", map.names[domain]);
        for (uint32_t i = 0; risk.stops_shards > 0 && i < map.count; i++) {
            enum shard_fate fate = domain_shard_risk(&map, i, domain);
            if (fate != SHARD_SERVES)
                text_try_printf(text, "risk %s %s %s\n", map.names[domain], cluster->nodes[i]->id,
                                shard_fate_text(fate));
        }
    }
    domain_map_free(&map);
}

enum http_status http_serve_nodes(void *arg, const struct http_request *request, struct text *body)
{
    const struct http_routes *routes = arg;
    const struct cluster *cluster = control_cluster(routes->control);
    struct text text = {0};
    if (cluster == NULL)
        return HTTP_OK;
    cluster_print_nodes(cluster, &text);
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        const struct cluster_node *node = cluster->nodes[i];
        text_try_printf(&text, "offset %s %" PRIu64 "\n", node->id, node->offset);
        if (node_is_listed(cluster, node))
            text_try_printf(&text, "voter %s\n", node->id);
        if (node->arbiter)
            text_try_printf(&text, "arbiter %s\n", node->id);
    }
    domains_print(cluster, &text);
    if (!text.failed)
        text_append(body, text.data, text.len);
    free(text.data);
    return text.failed ? HTTP_UNAVAILABLE : HTTP_OK;
}
