/* With tls-ticket-peers, a replica fetches its primary's session ticket keys (tls_tickets.h) when
 * the replication link starts, and then every TICKET_FETCH_INTERVAL_US. Each fetch is a short TLS
 * connection of its own, which sends AUTH and REPLCONF TICKET-KEYS. The replication stream cannot
 * carry the keys, because it reaches the AOF and every client that may run PSYNC.
 *
 * Owner: the lcore of the replication link. At most one connection, for at most one interval. */
#pragma once
#include "resp_read.h"
#include "stream.h"
#include "ticket_keys.h"
#include "worker.h"

#define TICKET_FETCH_INTERVAL_US 10000000
#define TICKET_FETCH_LOG_INTERVAL_US 600000000 /* between warnings with the same cause */

/* Initially zero. */
struct ticket_fetch {
    struct worker *worker;
    struct stream *stream; /* NULL: no fetch is running */
    uint64_t due_us, log_due_us;
    char primary[STREAM_NAME_SIZE]; /* of the last fetch; empty: there is no link */
    char logged[64];                /* the start of the last logged cause */
    bool awaits_auth;
    struct resp_reader reader;
    char line[1 + TICKET_TEXT_MAX + 2];
};

/* Call several times per second. */
void ticket_fetch_cron(struct ticket_fetch *f, struct worker *w);
/* Aborts a running fetch. */
void ticket_fetch_cancel(struct ticket_fetch *f);
