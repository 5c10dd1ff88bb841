/* Replication as the lcores, INFO, ROLE and the cluster bus see it.
 *
 * Two parts. The view is immutable: roles, ids and the link to our primary; the control thread
 * publishes it by RCU, as cluster_view.h does, and a reader's view lives until its next
 * qsbr_quiescent() or qsbr_offline(). The table of replicas has a place for each that has asked for
 * synchronisation: the control thread gives and takes places, the lcore that has the link writes
 * what the replica acknowledges.
 *
 * Memory ordering: pointers and the state of a place are stored with release and loaded with
 * acquire; numbers are relaxed, since each is good by itself. Who waits for acknowledgements (WAIT)
 * and who receives them use seq_cst on waiting_lcores, ack_offset and disk_offset: one of both sees
 * the other.
 *
 * Offsets count the bytes of the replication stream: the offset of a state is how many bytes led to
 * it, so a replica that has all of them has acknowledged master_repl_offset. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "copy_position.h"
#include "live_history.h"

#define REPL_ID_SIZE 40
#define REPL_ID_NONE "0000000000000000000000000000000000000000"
#define REPL_HOST_SIZE 256
#define REPL_REPLICAS_MAX 128 /* one more is refused */
#define REPL_PLACE_NONE REPL_REPLICAS_MAX

enum repl_role { REPL_ROLE_PRIMARY, REPL_ROLE_REPLICA };

/* A replica's link to its primary; names as ROLE has them. */
enum repl_link_state {
    REPL_LINK_NONE,       /* "none": we are a primary */
    REPL_LINK_CONNECT,    /* "connect": will be opened soon */
    REPL_LINK_CONNECTING, /* "connecting" */
    REPL_LINK_HANDSHAKE,  /* "handshake" */
    REPL_LINK_SYNC,       /* "sync": a payload is on its way, or being loaded */
    REPL_LINK_CONNECTED,  /* "connected": the stream is applied; master_link_status:up */
};

enum repl_failover_state {
    REPL_FAILOVER_NONE,         /* "no-failover" */
    REPL_FAILOVER_WAIT_REPLICA, /* "waiting-for-sync": writes stand still */
    REPL_FAILOVER_IN_PROGRESS,  /* "failover-in-progress": PSYNC FAILOVER was sent */
};

struct repl_view {
    uint64_t version;
    enum repl_role role;
    enum repl_failover_state failover;
    char replid[REPL_ID_SIZE + 1];  /* of the stream that we have, and pass on */
    char replid2[REPL_ID_SIZE + 1]; /* of the one before it, up to second_offset; REPL_ID_NONE */
    int64_t second_offset;          /* -1: none */
    /* Of a replica. */
    char primary_host[REPL_HOST_SIZE];
    uint16_t primary_port;
    enum repl_link_state link;
    uint64_t link_down_since_us; /* monotonic; 0: it is up */
    bool
        synced; /* the data set is a state of the primary's: false until a first sync is complete */
    bool copied; /* … and of the one that is followed now, which has said so */
};

enum repl_replica_state {
    REPL_REPLICA_WAITING, /* "wait_bgsave": for the start of a snapshot */
    REPL_REPLICA_PAYLOAD, /* "send_bulk" */
    REPL_REPLICA_ONLINE,  /* "online" */
    REPL_REPLICA_BUFFERS, /* "bg_transfer": buffers the stream during a dual-channel sync */
};

/* Who a replica is; immutable. */
struct repl_replica_info {
    char host[REPL_HOST_SIZE]; /* as it announced itself, else where it connected from */
    uint16_t port;             /* 0: not announced */
    uint64_t client_id;
    bool rdb_channel; /* the connection that carries the snapshot of a dual-channel sync */
};

struct repl_replica {
    _Atomic(const struct repl_replica_info *) card; /* w: control; NULL: the place is free */
    _Atomic(uint32_t) state;         /* enum repl_replica_state; w: the link's lcore */
    _Atomic(bool) loaded;            /* it has continued or acknowledged; the same */
    _Atomic(uint64_t) ack_offset;    /* w: the link's lcore */
    _Atomic(uint64_t) disk_offset;   /* its append-only file has so much; the same */
    _Atomic(uint64_t) ack_us;        /* monotonic; w: the link's lcore */
    _Atomic(uint64_t) payload_bytes; /* of the snapshot that it reads, or 0; the same */
    /* A newer link has the same address or ID, so this one may be that replica's dead connection,
     * and does not count. Set by control; cleared by the lcore when later bytes are acknowledged.
     */
    _Atomic(bool) doubted;
};

/* What comes from our primary; w: the lcore of the link; relaxed. */
struct repl_incoming {
    _Atomic(uint64_t) heard_us;    /* monotonic: the last byte */
    _Atomic(uint64_t) fresh_us;    /* what it had written then is here; 0: unknown; w: control */
    _Atomic(uint64_t) size, bytes; /* of the payload; size 0: not told */
    _Atomic(bool) complete;        /* all of the payload has arrived */
    _Atomic(uint64_t) buffered, buffered_peak; /* bytes of the stream, in a dual-channel sync */
};

/* One per node. All zero: a primary without replicas whose view is not published yet. */
struct repl_shared {
    _Atomic(const struct repl_view *) view; /* w: control */
    _Atomic(uint32_t)
        good_replicas; /* online, lag <= min-replicas-max-lag; w: control, each second */
    _Atomic(uint64_t) waiting_lcores; /* a bit per lcore with clients in WAIT */
    _Atomic(uint32_t) waiting_clients;
    _Atomic(uint64_t) pacing_lcores; /* a bit per lcore with a replica that writers may overtake */
    /* For INFO; w: control. */
    _Atomic(uint64_t) sync_full, sync_partial_ok, sync_partial_err;
    _Atomic(uint64_t) sync_other_history, sync_behind_backlog; /* why sync_partial_err */
    _Atomic(uint64_t) last_until_us; /* the node ends, and waits for replicas at most until then */
    _Atomic(uint32_t) places;        /* those from here on are free; w: control */
    _Atomic(uint32_t) waiting_psync; /* RDB channels without their main channel; w: control */
    struct repl_incoming incoming;
    struct copy_tracker copy;
    struct live_history history;
    struct repl_replica replicas[REPL_REPLICAS_MAX];
};

/* NULL: before the control thread runs, and in tests without one: a primary without replicas. */
static inline const struct repl_view *repl_view_get(struct repl_shared *shared)
{
    return atomic_load_explicit(&shared->view, memory_order_acquire);
}

static inline bool repl_is_replica(struct repl_shared *shared)
{
    const struct repl_view *view = repl_view_get(shared);
    return view != NULL && view->role == REPL_ROLE_REPLICA;
}

/* Exchanges what is published; the old one is to be freed after a grace period (NULL: none).
 * Control thread. */
const struct repl_view *repl_view_publish(struct repl_shared *shared, const struct repl_view *view);

/* Returns true if the replica is online, has loaded its data and has acknowledged offset. */
bool repl_replica_has(struct repl_replica *r, uint64_t offset);
/* All places in use; the online ones, which may still be loading; and of these, how many have
 * acknowledged offset. */
unsigned repl_replicas_count(struct repl_shared *shared);
unsigned repl_replicas_online(struct repl_shared *shared);
unsigned repl_replicas_acked(struct repl_shared *shared, uint64_t offset);
unsigned repl_replicas_stored(struct repl_shared *shared, uint64_t offset); /* … on their disks */
unsigned repl_replicas_behind(struct repl_shared *shared,
                              uint64_t offset); /* the other online ones */
/* Online replicas that have loaded their data and have responded within max_lag_s. */
unsigned repl_replicas_good(struct repl_shared *shared, uint64_t now_us, uint64_t max_lag_s);

#define REPL_LAG_UNKNOWN UINT64_MAX
/* Returns how old the data of a replica may be, or REPL_LAG_UNKNOWN while it is no copy of the
 * current primary's. Returns 0 on a primary. */
uint64_t repl_lag_ms(struct repl_shared *shared, uint64_t now_us);

/* 40 characters of [0-9a-f], nothing else. */
bool repl_id_valid(const char *id);

/* The words of ROLE and INFO. */
const char *repl_link_state_name(enum repl_link_state state);
const char *repl_replica_state_name(enum repl_replica_state state);
const char *repl_failover_state_name(enum repl_failover_state state);
