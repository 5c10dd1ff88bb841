/* The status page of metrics-port. It is static; its script polls /metrics and /nodes.
 * Owner: the control thread. */
#pragma once
#include "http_router.h"

/* The header lines of the page, which http_serve_status() writes. */
extern char status_page_headers[];

/* The handler of /. */
enum http_status http_serve_status(void *routes, const struct http_request *request,
                                   struct text *body);
/* The handler of /nodes: the text of CLUSTER NODES, then "offset ID BYTES" with the replication
 * offset that each node has last announced. The body is empty outside a cluster. */
enum http_status http_serve_nodes(void *routes, const struct http_request *request,
                                  struct text *body);
