/* The routes of metrics-port, and what their handlers may read. Owner: the control thread.
 *
 * Handlers read the lcores' counters and the published state directly and send no mail, so they
 * also work while an lcore is stalled. To add a page, add a row to the table in site.c. */
#pragma once
#include <stdbool.h>
#include "http_site.h"
#include "text.h"

struct control;
struct machine;

struct site {
    struct http_site http; /* its arg is this site */
    struct machine *machine;
    struct control *control;
    const bool *has_loaded; /* false while the node loads its files */
};

/* Sets up site->http. The caller sets the other members before the control thread runs. */
void site_init(struct site *site);
/* Appends the text of INFO everything, and in a cluster that of CLUSTER INFO. */
void site_info(const struct site *site, struct text *out);

enum site_check {
    SITE_LINK,
    SITE_LCORES,
    SITE_LOADING, /* this and the following checks affect only /readyz */
    SITE_ADDRESS,
    SITE_CLUSTER,
    SITE_CHECKS,
};
const char *site_check_name(enum site_check check);
/* Returns NULL if the check passes, and otherwise a description of the failure. */
const char *site_check_failure(const struct site *site, enum site_check check);

/* The handler of /metrics, in site_metrics.c. */
enum http_status site_serve_metrics(void *site, const struct http_request *request,
                                    struct text *body);
