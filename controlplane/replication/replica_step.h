/* A replica's way to its primary: connecting, the handshake, what the primary answers to PSYNC, and
 * the next attempt when something fails. Behind that answer the link carries a payload or the
 * stream, which are an lcore's matter; this state hears how that ends.
 *
 * Pure: time, bytes and what the shell reports come in as arguments, what is to be done comes out.
 * Owner: the control thread. Bounds: one link at a time, lines of REPLICA_LINE_MAX bytes. Whatever
 * the primary says that is not understood ends the link; it is tried again REPLICA_RETRY_US after
 * the last attempt began. Sources: Redis 7.0's replies and order of requests.
 *
 * A stream that has lost its place is begun anew with all data, and a payload that cannot be loaded
 * is asked for again. That costs the primary a fork, so it is not done for ever: at the second time
 * without a stream of REPLICA_GOOD_US in between nothing more is tried until FOLLOW.
 *
 * With loads_directly the replica announces the capability slotwire-stream. If a full resync that
 * began with it fails, the replica omits it until a full resync completes or STOP.
 *
 * In a cluster it announces primary-id=ID, because another node may have taken over the primary's
 * address. A slotwire node with another ID replies -WRONGNODE; other servers ignore the capability.
 *
 * It learns the primary's JSON module from the reply to REPLCONF capa, or else from HELLO. If that
 * module has other rules than the history, it requests a full resync, whose snapshot passes the new
 * rules on to this node's AOF and replicas (ADR 49).
 *
 * Dual-channel sync (Valkey 8): after +DUALCHANNELSYNC the replica opens a second connection, the
 * RDB channel, and sends SYNC on it. The reply names the snapshot's offset, from which the first
 * connection requests the stream. Both connections then go to the lcore. If the primary rejects one
 * of these requests, the replica uses one connection until a full resync completes or STOP. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "json_rules.h"
#include "replication_shared.h"
#include "slice.h"

#define REPLICA_RETRY_US 1000000
#define REPLICA_GOOD_US 60000000
#define REPLICA_LINE_MAX 1024
#define REPLICA_TEXT_SIZE 1536

/* What it says of itself, and to whom. */
struct replica_settings {
    struct slice user, password; /* masteruser, masterauth; empty: none */
    struct slice announce_ip;    /* replica-announce-ip; empty: none */
    struct slice node_id;        /* in the cluster; empty: none */
    const char *primary_id;      /* the primary's node ID in the cluster, or NULL */
    const char *replica_id;      /* identifies this process outside a cluster, or NULL */
    uint16_t port;               /* the one that clients of this node use, or the announced one */
    uint64_t timeout_us;         /* repl-timeout */
    bool failover;               /* the one that is asked is to take over */
    bool loads_directly;         /* a snapshot can be loaded into memory while it arrives */
    bool dual_channel;           /* dual-channel-replication-enabled */
};

/* Where to go on: the next byte wanted of the stream called replid. */
struct replica_history {
    bool known; /* false: there is none, all data is asked for */
    char replid[REPL_ID_SIZE + 1];
    uint64_t next_offset; /* as PSYNC counts: one more than the bytes had so far */
    enum json_rules json_rules;
    uint32_t json_version;
};

struct replica;

enum replica_event_kind {
    REPLICA_EVENT_FOLLOW, /* from now on this primary */
    REPLICA_EVENT_STOP,   /* nobody any more */
    REPLICA_EVENT_LEAD,   /* this node is a primary now: what it has is a place in its own stream */
    REPLICA_EVENT_TICK,
    REPLICA_EVENT_UP, /* the link that was asked for is open */
    REPLICA_EVENT_BYTES,
    REPLICA_EVENT_DOWN,   /* it ended by itself, in any phase; why */
    REPLICA_EVENT_STUCK,  /* the same, and would again: nothing is tried until FOLLOW */
    REPLICA_EVENT_SYNCED, /* the payload is loaded, the stream is applied */
};

struct replica_event {
    enum replica_event_kind kind;
    uint64_t now_us;
    const struct replica_settings *settings;
    const struct replica_history *history; /* with BYTES */
    struct slice bytes;                    /* with BYTES, at least one */
    bool rdb;                              /* with BYTES: they are from the RDB channel */
    const char *why;                       /* with DOWN, STUCK */
    bool lost;                             /* the same: only a payload helps, or a better one */
};

enum replica_transfer {
    REPLICA_TRANSFER_NONE,
    REPLICA_TRANSFER_FULL,    /* a payload follows, which ends at offset of replid */
    REPLICA_TRANSFER_PARTIAL, /* the stream follows from next_offset on; replid is its name now */
};

/* In this order. */
struct replica_actions {
    bool close;    /* the link that is open or being opened, with its RDB channel */
    bool open;     /* a new one */
    bool open_rdb; /* the RDB channel, to the same address */
    struct slice send;
    bool send_rdb;                  /* send on the RDB channel */
    enum replica_transfer transfer; /* the link goes to its lcore, with the bytes not used */
    char replid[REPL_ID_SIZE + 1];
    uint64_t offset;         /* bytes that led to the state in the payload, or that we had */
    enum json_module module; /* with a transfer */
    uint32_t json_version;   /* the same */
    size_t used;  /* of the event's bytes; what is left comes again unless the link is gone */
    bool direct;  /* with REPLICA_TRANSFER_FULL: slotwire-stream was announced */
    bool dual;    /* with REPLICA_TRANSFER_FULL: the payload is on the RDB channel */
    bool refused; /* an error answered PSYNC that will not pass by itself */
    bool warning; /* of text */
    char text[REPLICA_TEXT_SIZE]; /* for the log; "": nothing */
};

struct replica *replica_new(void);
void replica_free(struct replica *r);
/* What send points to lives until the next step. */
void replica_step(struct replica *r, const struct replica_event *event,
                  struct replica_actions *actions);
enum repl_link_state replica_link_state(const struct replica *r);
/* Returns true while replies are due on the RDB channel. Its later bytes are the payload. */
bool replica_reads_rdb(const struct replica *r);
/* Nothing is tried until FOLLOW. */
bool replica_is_stuck(const struct replica *r);
/* When the next TICK is wanted; UINT64_MAX: never. */
uint64_t replica_next_us(const struct replica *r);
