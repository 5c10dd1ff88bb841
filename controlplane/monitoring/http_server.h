/* The HTTP server of metrics-port. It listens on the node's addresses, through the lcores
 * (links.h), and on the kernel's loopback, which needs neither the NIC nor an lcore. With
 * `nic kernel` or metrics-bind, remote clients also come through the kernel.
 *
 * Owner: the control thread. A connection carries one request. Bounds:
 *
 *   - Local and remote clients have HTTP_CONNECTIONS_MAX connections each, so remote ones cannot
 *     displace a local health check. A further connection replaces the oldest one, preferably one
 *     that is not waiting for its response: idle connections cannot lock a scraper out.
 *   - A client has HTTP_REQUEST_US to send its request, and HTTP_RESPONSE_US more to receive the
 *     response.
 *   - Costly handlers run at least HTTP_COSTLY_INTERVAL_US apart, oldest connection first, which
 *     leaves the control thread time for the cluster. Other requests do not wait for them. */
#pragma once
#include <stdint.h>
#include "bind_list.h"
#include "http_router.h"
#include "links.h"

#define HTTP_CONNECTIONS_MAX 32
#define HTTP_REQUEST_US 5000000
#define HTTP_RESPONSE_US 10000000
#define HTTP_COSTLY_INTERVAL_US 20000

struct http_server;

struct http_server_options {
    struct http_router *router; /* borrowed */
    uint16_t port;
    const struct bind_list *addresses; /* in the kernel; if it is empty: 127.0.0.1 and ::1 */
    int epoll_fd;                      /* its events point to a struct control_source */
    struct links *links;               /* started already; NULL: the kernel only */
};

/* Starts listening. An address that is not available is logged and skipped. */
struct http_server *http_server_new(const struct http_server_options *options);
/* Answers complete requests and enforces the time limits. Call it after each batch of events and
 * mail. Returns the time by which the next call is due, or UINT64_MAX. */
uint64_t http_server_round(struct http_server *server, uint64_t now_us);
/* Closes the listeners and all connections. The lcores' mailboxes must still exist, and no fetched
 * epoll event may be pending. Accepts NULL. */
void http_server_free(struct http_server *server);
