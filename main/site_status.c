#include "site_status.h"
#include <inttypes.h>
#include <stdlib.h>
#include "cluster_print.h"
#include "control.h"
#include "site.h"

enum http_status site_serve_status(void *site, const struct http_request *request,
                                   struct text *body)
{
    text_append(body, (const char *)status_page, status_page_len);
    return HTTP_OK;
}

enum http_status site_serve_nodes(void *arg, const struct http_request *request, struct text *body)
{
    const struct site *site = arg;
    const struct cluster *cluster = control_cluster(site->control);
    struct text text = {0};
    if (cluster == NULL)
        return HTTP_OK;
    cluster_print_nodes(cluster, &text);
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        const struct cluster_node *node = cluster->nodes[i];
        text_try_printf(&text, "offset %s %" PRIu64 "\n", node->id, node->offset);
    }
    if (!text.failed)
        text_append(body, text.data, text.len);
    free(text.data);
    return text.failed ? HTTP_UNAVAILABLE : HTTP_OK;
}
