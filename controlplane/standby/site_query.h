/* Asks a node of another site for its state (site_remote.h), as site-user. The connection stays
 * open for the next query to the same address.
 *
 * Owner: the control thread, which polls for the result. All zero is an idle query. */
#pragma once
#include "links.h"
#include "name_lookup.h"
#include "site_remote.h"

enum site_query_state { QUERY_IDLE, QUERY_BUSY, QUERY_ANSWERED, QUERY_FAILED };

struct site_query {
    struct site_remote remote;          /* after QUERY_ANSWERED */
    uint8_t address[LINK_ADDRESS_SIZE]; /* the same */
    char local_host[NODE_HOST_SIZE];    /* the same: this end of the connection */
    char error[SITE_ERROR_SIZE];        /* after QUERY_FAILED */
    struct site_address own;            /* set by the caller for SITE_WITH_WATCH */
    enum site_query_state state;
    unsigned requests;
    /* Private. */
    unsigned lookups;
    uint64_t until_us;
    struct name_lookup *lookup;
    struct stream *stream;
    struct text replies;
};

/* requests: enum site_requests, except SITE_WITH_AUTH. The query must be idle. */
void site_query_start(struct site_query *q, const struct site_address *to, unsigned requests,
                      uint64_t now_us);
/* Call it in each round, also in that of the start. It returns a result once, and the query is then
 * idle. */
enum site_query_state site_query_poll(struct site_query *q, struct links *links, uint64_t now_us);
/* Cancels the query, closes the connection and frees the result. */
void site_query_close(struct site_query *q);
