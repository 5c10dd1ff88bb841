/* The status page of metrics-port. It is static; its script polls /metrics and /nodes.
 * Owner: the control thread. */
#pragma once
#include <stddef.h>
#include "http_router.h"

/* Generated from the files in status_page/ by embed.py. */
extern const unsigned char status_page[];
extern const size_t status_page_len;
extern const char status_page_headers[];

/* The handler of /. */
enum http_status http_serve_status(void *routes, const struct http_request *request,
                                   struct text *body);
/* The handler of /nodes: the text of CLUSTER NODES, then "offset ID BYTES" with the replication
 * offset that each node has last announced. The body is empty outside a cluster. */
enum http_status http_serve_nodes(void *routes, const struct http_request *request,
                                  struct text *body);
