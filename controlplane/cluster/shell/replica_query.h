/* Sends one command to a replica's client port, authenticated with masteruser and masterauth, for a
 * primary that has lost its data (cluster_yield.h) or shuts down (cluster_step_down.h).
 *
 * Owner: the control thread. One command at a time; the reply is scanned, not stored. */
#pragma once
#include <stdint.h>
#include "links.h"
#include "resp_read.h"

#define REPLICA_QUERY_ERROR_SIZE 160

enum replica_query_command {
    REPLICA_QUERY_INFO,
    REPLICA_QUERY_FAILOVER,
    REPLICA_QUERY_FAILOVER_FORCE,
};

struct replica_query {
    /* Called once for each command that was started and not cancelled. */
    void (*done)(void *arg);
    void *arg;
    /* The result, for done(). */
    char error[REPLICA_QUERY_ERROR_SIZE]; /* empty: the command succeeded */
    bool loading;                         /* of INFO */
    uint64_t keys;                        /* of INFO */
    /* Private to replica_query.c. */
    struct stream *stream; /* NULL: no command is in flight */
    enum replica_query_command command;
    bool awaits_auth;
    struct resp_reader reader;
    char line[1024];
};

/* Returns false if no connection can be opened; done() is not called then. */
bool replica_query_start(struct replica_query *q, struct links *links, const char *ip,
                         uint16_t port, enum replica_query_command command);
void replica_query_cancel(struct replica_query *q);
static inline bool replica_query_is_busy(const struct replica_query *q)
{
    return q->stream != NULL;
}
