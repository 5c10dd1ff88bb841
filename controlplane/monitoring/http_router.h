/* What the HTTP server serves: a table of routes, and the response to one request. Handlers run on
 * the control thread, so they must not block or wait for an lcore. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "http_request.h"
#include "text.h"

struct stream;

struct http_route {
    const char *path;
    const char *content_type;
    const char *headers; /* further header lines, each ending in CRLF; may be NULL */
    /* The handler takes more than some microseconds, or its body is large. The server then limits
     * its rate (http_server.h). */
    bool costly;
    /* Appends the response body and returns the status. arg is the router's. */
    enum http_status (*serve)(void *arg, const struct http_request *request, struct text *body);
};

struct http_router {
    const struct http_route *routes;
    size_t route_count;
    /* Returns false to reject a remote client. peer is its address and port, as in "[fd00::1]:80".
     * client is NULL on a kernel socket. */
    bool (*admits)(void *arg, const char *peer, const struct stream *client);
    void *arg;
    /* Counted by the server. */
    uint64_t requests; /* passed to a handler */
    uint64_t rejected; /* answered with an error instead */
    uint64_t dropped;  /* connections closed at a time limit or at the connection limit */
};

/* Returns NULL if the router has no such path. */
const struct http_route *http_router_find(const struct http_router *router, struct slice path);
/* Runs the route's handler and appends the complete response to *response. */
void http_router_serve(struct http_router *router, const struct http_route *route,
                       const struct http_request *request, struct text *response);
/* Appends a complete error response. With is_head it has no body. */
void http_router_reject(struct http_router *router, enum http_status status, bool is_head,
                        struct text *response);
