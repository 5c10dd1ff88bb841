/* Compares each reply with the disks at the moment when the node sends it: a write is acknowledged
 * or shown only if a start from the files, as a power cut would leave them, has it and everything
 * before it. No power cut has to happen. Each function fails the run if its check does. */
#pragma once
#include "list_history.h"

/* The state of the world when a node last sent to a client. */
struct evidence {
    const struct server *node;
    unsigned tag;
    bool of_rdb;                   /* instead of the AOF */
    struct text synced[NODES_MAX]; /* the list in the files of each node of the shard */
    struct text written;           /* and in the node's own page cache */
    uint64_t promised_since_ns[NODES_MAX];
    bool resynced, files_lost;
    unsigned members; /* a bit for each node of the in-sync set whose files no fault has replaced */
};

/* For tcp_watch(). The caller has set the first three fields. */
void evidence_take(void *evidence);
void evidence_free(struct evidence *e);

/* The reply of a primary. */
void durable_check_reply(const struct evidence *e, const struct operation *op);
/* A read on an asynchronous replica. */
void durable_check_replica(const struct evidence *e, const struct operation *op);
/* The reply to a WAITAOF or SAVE that has followed the operation, with the copies that it claims.
 */
void durable_check_claim(const struct evidence *e, const struct operation *op, bool local,
                         unsigned replicas);
/* Waits for as long as appendfsync everysec may take to store the operation. */
void durable_await(const struct operation *op);
/* A node that has shut down has nothing left to sync. */
void durable_check_shutdown(const struct server *n);
/* The files must load after a power cut at any moment. Also notes the role in nodes.conf. */
void durable_check_files(const struct host *host);
