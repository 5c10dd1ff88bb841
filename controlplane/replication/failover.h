/* FAILOVER: a primary hands its role to one of its replicas. Writes stand still, the replica gets
 * what it lacks, then this node asks it for the stream with a word that makes it the primary. So
 * nothing that was acknowledged is lost, and nobody writes at two places.
 *
 * Pure: the shell says what it sees, with the time, and does what comes out. The rules are those of
 * Redis 7.0: without a target the first replica that has everything is taken; with a timeout it is
 * given up, or, with FORCE, done all the same; once the other one was asked only ABORT or its
 * answer ends it. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "replication_shared.h"

struct failover {
    enum repl_failover_state state;
    char host[REPL_HOST_SIZE]; /* "": any replica */
    uint16_t port;
    bool force;
    uint64_t deadline_us; /* 0: none */
};

struct failover_order {
    const char *host; /* NULL: any */
    uint16_t port;
    bool force;
    uint64_t timeout_ms; /* 0: none */
};

/* What is to be done. */
enum failover_action {
    FAILOVER_NOTHING,
    FAILOVER_PAUSE,  /* writes stand still from now on */
    FAILOVER_FOLLOW, /* ask host and port, which then lead; writes stand still until it has answered
                      */
    FAILOVER_RESUME, /* writes go on here: it was given up */
    FAILOVER_LEAD, /* the same, after the other one was asked: this node is to be a primary again */
    FAILOVER_DONE, /* the other one leads, this node follows: nothing need stand still any more */
};

/* The order was looked at: it names a replica that is online, or there are some. */
enum failover_action failover_start(struct failover *f, const struct failover_order *order,
                                    uint64_t now_us);
/* From time to time while it waits. card: of a replica that may take over and has every byte, now
 * that writes stand still; NULL: there is none yet. */
enum failover_action failover_tick(struct failover *f, const struct repl_replica_info *card,
                                   uint64_t now_us);
/* Whether this replica may take over. */
bool failover_may_take(const struct failover *f, const struct repl_replica_info *card);
/* What the other one has answered. */
enum failover_action failover_answered(struct failover *f, bool accepted);
enum failover_action failover_abort(struct failover *f);
