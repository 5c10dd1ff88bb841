/* The routes of metrics-port, and what their handlers may read. Owner: the control thread.
 *
 * Handlers read the lcores' counters and the published state directly and send no mail, so they
 * also work while an lcore is stalled. To add a page, add a row to the table in http_routes.c. */
#pragma once
#include "http_router.h"
#include "text.h"

struct control;
struct machine;

struct http_routes {
    struct http_router http; /* its arg is this struct */
    struct machine *machine;
    struct control *control;
    const bool *has_loaded; /* false while the node loads its files */
};

/* Sets up routes->http. The caller sets the other members before the control thread runs. */
void http_routes_init(struct http_routes *routes);
/* Appends the text of INFO everything, and in a cluster that of CLUSTER INFO. */
void http_routes_info(const struct http_routes *routes, struct text *out);

enum health_check {
    HEALTH_LINK,
    HEALTH_LCORES,
    HEALTH_LOADING, /* this and the following checks affect only /readyz */
    HEALTH_ADDRESS,
    HEALTH_CLUSTER,
    HEALTH_CHECKS,
};
const char *health_check_name(enum health_check check);
/* Returns NULL if the check passes, and otherwise a description of the failure. */
const char *health_check_failure(const struct http_routes *routes, enum health_check check);

/* The handler of /metrics, in http_metrics.c. */
enum http_status http_serve_metrics(void *routes, const struct http_request *request,
                                    struct text *body);
