#include "http_router.h"
#include <stdlib.h>
#include <string.h>
#include "reserve.h"

/* A costly handler runs only if this much is available, so that it does not use up the reserve. */
#define COSTLY_MEMORY_BYTES ((size_t)4 << 20)

static const struct status_text {
    enum http_status status;
    const char *reason, *explanation;
} status_texts[] = {
    {HTTP_OK, "OK", ""},
    {HTTP_BAD_REQUEST, "Bad Request", "This is the metrics port. It expects plain HTTP/1.1.\n"},
    {HTTP_FORBIDDEN, "Forbidden",
     "Protected mode admits only this machine to the metrics port. To admit others, list them in "
     "'metrics-allow'.\n"},
    {HTTP_NOT_FOUND, "Not Found", "No such path. Try /, /metrics, /healthz or /readyz.\n"},
    {HTTP_METHOD_NOT_ALLOWED, "Method Not Allowed", "Only GET and HEAD are supported.\n"},
    {HTTP_HEAD_TOO_LARGE, "Request Header Fields Too Large", "The request is too large.\n"},
    {HTTP_UNAVAILABLE, "Service Unavailable", "The node is out of memory.\n"},
};

static const struct status_text *status_text(enum http_status status)
{
    const struct status_text *row = status_texts;
    while (row->status != status && row->status != HTTP_UNAVAILABLE)
        row++;
    return row;
}

static void head_write(struct text *response, enum http_status status, const char *content_type,
                       const char *headers, size_t body_len)
{
    text_printf(response,
                "HTTP/1.1 %d %s\r\n"
                "Content-Type: %s\r\n"
                "Content-Length: %zu\r\n"
                "Cache-Control: no-store\r\n"
                "X-Content-Type-Options: nosniff\r\n"
                "Connection: close\r\n"
                "%s\r\n",
                (int)status, status_text(status)->reason, content_type, body_len,
                headers != NULL ? headers : "");
}

const struct http_route *http_router_find(const struct http_router *router, struct slice path)
{
    for (size_t i = 0; i < router->route_count; i++) {
        if (slice_equal(path, slice_str(router->routes[i].path)))
            return &router->routes[i];
    }
    return NULL;
}

void http_router_serve(struct http_router *router, const struct http_route *route,
                       const struct http_request *request, struct text *response)
{
    struct text body = {0};
    if (route->costly && !reserve_can_allocate(COSTLY_MEMORY_BYTES)) {
        http_router_reject(router, HTTP_UNAVAILABLE, request->is_head, response);
        return;
    }
    router->requests++;
    enum http_status status = route->serve(router->arg, request, &body);
    head_write(response, status, route->content_type, route->headers, body.len);
    if (!request->is_head)
        text_append(response, body.data, body.len);
    free(body.data);
}

void http_router_reject(struct http_router *router, enum http_status status, bool is_head,
                        struct text *response)
{
    const char *body = status_text(status)->explanation;
    router->rejected++;
    head_write(response, status, "text/plain; charset=utf-8",
               status == HTTP_METHOD_NOT_ALLOWED ? "Allow: GET, HEAD\r\n" : NULL, strlen(body));
    if (!is_head)
        text_append(response, body, strlen(body));
}
