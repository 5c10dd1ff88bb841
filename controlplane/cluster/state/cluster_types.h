/* The configuration, events, actions and counters of the cluster state machine (cluster.h). */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "bus_codec.h"
#include "cluster_view.h"
#include "copy_position.h"
#include "log.h"
#include "slice.h"
#include "site_state.h"
#include "slot_migration.h"

struct cluster;
struct nodes_conf;

#define CLUSTER_NODES_MAX 4096 /* known nodes; gossip of more is dropped */
/* Of them in handshake; by MEET frames at most half, the rest is for CLUSTER MEET. */
#define CLUSTER_HANDSHAKES_MAX 1024
#define CLUSTER_PENDING_MAX 1024 /* admin requests that wait; one beyond gets an error */
#define CLUSTER_HELD_MAX 4096    /* AUTH frames that wait for the disk */

/* A TCP link of the bus. Those that peers opened are named by the shell and carry this bit, those
 * that OPEN asks for are named by the state and do not. Never used again. */
typedef uint64_t cluster_link_id;
#define CLUSTER_LINK_INBOUND (UINT64_C(1) << 63)

/* ---- configuration: Redis's directives; strings are copied ---- */

enum cluster_endpoint { CLUSTER_ENDPOINT_IP, CLUSTER_ENDPOINT_HOSTNAME, CLUSTER_ENDPOINT_UNKNOWN };

/* How news spreads. The last two exist to be compared in simulation. */
enum cluster_spread { CLUSTER_SPREAD_BOTH, CLUSTER_SPREAD_RUMOUR, CLUSTER_SPREAD_RING };

struct cluster_network {
    uint8_t address[BUS_ADDRESS_SIZE];
    uint8_t prefix; /* bits, of 128 */
};
#define CLUSTER_ALLOW_MAX 64
/* A primary that steps down waits this much longer than manual_timeout_ms for its successor. */
#define CLUSTER_STEP_DOWN_MARGIN_MS 1000

struct cluster_config {
    uint32_t node_timeout_ms;
    uint32_t manual_timeout_ms; /* cluster-manual-failover-timeout */
    uint32_t ping_interval_ms;  /* the longest; 0: no limit */
    char ip[BUS_IP_SIZE];       /* this node's own address; empty: learnt from the first MEET */
    char ip6[BUS_IP_SIZE];      /* a second one, announced if other nodes use it; empty: none */
    uint16_t port, cport;       /* clients; the bus */
    uint16_t tls_port;          /* clients that speak TLS; 0: none */
    bool tls; /* so do the nodes with each other: CLUSTER MEET and NODES name that port */
    bool tls_replication; /* replicas go to that port, too */
    char announce_ip[BUS_IP_SIZE];
    uint16_t announce_port, announce_tls_port, announce_cport; /* 0: as above */
    char announce_hostname[BUS_EXT_TEXT_MAX + 1];
    struct bus_announced announced;
    enum cluster_endpoint endpoint; /* cluster-preferred-endpoint-type */
    bool require_full_coverage, replica_no_failover, allow_replica_migration;
    uint32_t min_replicas_to_write;
    bool limits_lag; /* replica-max-lag-ms is set, so reads depend on news from the primary */
    uint32_t migration_barrier, replica_validity_factor;
    uint32_t repl_ping_period_s, repl_timeout_s;
    bool import_alone;          /* migrate-replica-timeout 0: even if all replicas have failed */
    uint32_t migration_log_max; /* cluster-slot-migration-log-max-len */
    bool arbiter;
    bool allow_reads_when_down;
    enum sync_mode sync_replication;
    const char *sync_conflict; /* static: why this node cannot be a member; NULL: it can */
    bool sync_switch_off;      /* by CONFIG SET: a primary does not inherit sync-replication yes */
    bool epochs_only;          /* debug-cluster-epochs-only */
    uint32_t min_sync_replicas;
    uint32_t sync_replica_timeout_ms; /* 0: the default of the mode */
    uint32_t sync_resume_timeout_s;   /* 0: no limit */
    enum cluster_spread spread;
    /* cluster-bus-allow: known nodes are not heard from new addresses outside; none: anywhere. */
    struct cluster_network allow[CLUSTER_ALLOW_MAX];
    uint32_t allow_count;
};
/* Redis's defaults. */
void cluster_config_defaults(struct cluster_config *config);
/* "10.0.0.0/8 fd00::/8 192.168.1.7": fills allow; false: not a list of networks, or too many. */
bool cluster_config_allow(struct cluster_config *config, struct slice text);

/* ---- what the state may ask at any time; cheap, as of now ---- */

struct cluster_env {
    void *ctx;
    uint64_t (*slot_key_count)(void *ctx, unsigned slot);
    uint64_t (*key_count)(void *ctx);
    /* Of a link's send buffer, for CLUSTER LINKS; NULL: zeros. */
    void (*link_buffer)(void *ctx, cluster_link_id link, uint64_t *allocated, uint64_t *used);
    /* When bytes moved on a link: the peer took some with more waiting behind them; a part of a
     * message came. 0: never. NULL: zeros. */
    void (*link_moved)(void *ctx, cluster_link_id link, uint64_t *taken_us, uint64_t *heard_us);
    /* Returns a counter of the bus links (metrics.def), for CLUSTER INFO. NULL: 0. */
    uint64_t (*bus_counter)(void *ctx, unsigned metric_id);
    /* Returns true while the node is loading its data, or has lost it. NULL: false. */
    bool (*loading)(void *ctx);
    /* Returns true while this primary has lost its data and waits for a replica. NULL: false. */
    bool (*yields)(void *ctx);
    /* Returns why this node's files or memory would make a primary reject writes, as a static
     * clause, or NULL. May be NULL. */
    const char *(*write_obstacle)(void *ctx);
    /* Returns true if a scrub has found other data on the replica at this address. NULL: false. */
    bool (*diverged)(void *ctx, const char *ip, unsigned port);
    /* Reads the counters of an export that has not been closed. May be NULL. */
    void (*migration_progress)(void *ctx, uint64_t id, struct migration_progress *progress);
    /* Returns the end of the replication log. It covers every write whose reply has been sent under
     * a sync_policy that holds replies. NULL: 0. */
    uint64_t (*log_end)(void *ctx);
    /* Returns true and the offset that this incarnation has acknowledged in the current tenure, or
     * false if it has acknowledged nothing. NULL: false. */
    bool (*sync_acknowledged)(void *ctx, uint64_t incarnation, uint64_t *offset);
};

/* ---- events ---- */

enum cluster_event_kind {
    CLUSTER_EVENT_TICK,
    CLUSTER_EVENT_LINK_UP,     /* ours connected, or a peer's was accepted */
    CLUSTER_EVENT_LINK_DOWN,   /* it ended; nothing of it comes after this */
    CLUSTER_EVENT_LINK_FAILED, /* ours could not be opened */
    CLUSTER_EVENT_FRAME,
    CLUSTER_EVENT_PERSISTED,
    CLUSTER_EVENT_SETTLED,
    CLUSTER_EVENT_REPLICATION,
    CLUSTER_EVENT_PAUSED,
    CLUSTER_EVENT_ADMIN,
    CLUSTER_EVENT_PUBLISH, /* a client's PUBLISH or SPUBLISH, for the other nodes */
    CLUSTER_EVENT_CONFIG,  /* directives changed */
    CLUSTER_EVENT_LOADED,  /* the data set was loaded from disk: slots with keys are looked at */
    CLUSTER_EVENT_MIGRATION,
    CLUSTER_EVENT_STEP_DOWN,       /* asks the replica of cluster_successor_get() to take over */
    CLUSTER_EVENT_STEP_DOWN_AGAIN, /* repeats that request, unless a manual failover has begun */
    CLUSTER_EVENT_SITE,
    CLUSTER_EVENT_PROBE_REPLICAS, /* that choice then prefers a replica that has answered since */
};

struct cluster_event_link {
    cluster_link_id id;
    /* LINK_UP: addresses without port; may be empty when not known, and are then not used. */
    struct slice local_ip, peer_ip;
    bool died; /* LINK_DOWN: with the peer's process; what has outlived that says so */
};

struct cluster_event_frame {
    cluster_link_id link;
    const struct bus_message *message; /* decoded: valid */
    bool answered; /* PING, MEET: an lcore has answered with the published PONG already */
};

/* Every PERSIST up to ticket has been decided: ok, all are durable (the last includes them all).
 * Not ok: the state asks again later; until then nothing that depends on it is shown. */
struct cluster_event_persisted {
    uint64_t ticket;
    bool ok;
};

/* Every view up to version is seen by every lcore, each parked once since (the write barrier): no
 * command runs any more that was begun under an older one. */
struct cluster_event_settled {
    uint64_t version;
};

/* How we follow our primary; sent on each change and about every 100 ms. */
struct cluster_replication {
    uint64_t offset; /* of this node: end of its log, or what it has applied as a replica */
    bool link_up;    /* a replica: online with its primary */
    bool synced;     /* holds data of a completed synchronisation; else its offset counts as 0 */
    bool restored;   /* a replica: not synced, but it has loaded keys from its own files */
    bool loading;    /* a replica: has dropped its data for a full resync; it announces offset 0 */
    bool stuck;      /* a replica: asks for no data any more until it is told anew whom to follow */
    uint64_t contact_us; /* a replica: last byte from its primary, or when the link went down */
    /* Names the data that this node holds (sync_gate.h). 0: it is not whole, so the node neither
     * leads nor joins an in-sync set. */
    uint64_t incarnation;
    bool wants_resync; /* a replica: asks to be removed from the in-sync set */
    /* Positions in the AOF, which only grow within an incarnation and are below 2^63; 0: unknown.
     * The first is on the disk now. The second was loaded with an incarnation of an earlier run. */
    uint64_t progress, loaded_progress;
    /* The replication offset that corresponds to loaded_progress; 0: unknown. */
    uint64_t loaded_offset;
    struct copy_position copy;
    bool file_is_placed; /* at the start, the RDB file was newer than nodes.conf */
    bool appointed;      /* the operator has replaced the data since this node last had a term */
    bool started;        /* the load at startup has ended */
    bool graceful;       /* the loaded AOF is unchanged since a graceful shutdown */
    bool files_touched;  /* another program has changed or replaced the files of that incarnation */
    bool shuts_down;     /* a replica then starts no election */
    bool disk_fails;     /* writes wait for an AOF that is full or hangs */
};

/* CLUSTER without that word: argv[0] is the subcommand. KEYSLOT, COUNTKEYSINSLOT, GETKEYSINSLOT and
 * HELP belong to the dataplane. */
struct cluster_admin {
    uint64_t id; /* the shell's; comes back with the REPLY, exactly one */
    const struct slice *argv;
    uint32_t argc;
    bool resp3;
    enum cluster_family family; /* of the client's address */
};

struct cluster_publish {
    struct slice channel, message;
    bool sharded;
};

struct cluster_event {
    enum cluster_event_kind kind;
    uint64_t now_us;  /* monotonic; for a FRAME or a death: when it arrived */
    uint64_t wall_ms; /* since 1970, at now_us; may jump */
    union {
        struct cluster_event_link link;
        struct cluster_event_frame frame;
        struct cluster_event_persisted persisted;
        struct cluster_event_settled settled;
        struct cluster_replication replication;
        uint64_t paused_offset; /* PAUSED: all writes have stopped; the end of the log, final */
        struct cluster_admin admin;
        struct cluster_publish publish;
        const struct cluster_config *config;
        struct migration_event migration;
        struct site_event site;
    };
};

/* ---- actions ---- */

enum cluster_action_kind {
    CLUSTER_ACTION_SEND,
    CLUSTER_ACTION_OPEN,  /* connect a link; LINK_UP or LINK_FAILED answers, unless closed before */
    CLUSTER_ACTION_CLOSE, /* end a link, either way; no event of it is looked at any more */
    CLUSTER_ACTION_PERSIST,        /* write nodes.conf durably; PERSISTED answers. One at a time. */
    CLUSTER_ACTION_VIEW,           /* publish; SETTLED answers */
    CLUSTER_ACTION_PONG,           /* publish what answers PING; before what follows it is sent */
    CLUSTER_ACTION_REPLY,          /* to an admin request */
    CLUSTER_ACTION_REPLICATE,      /* follow this primary, at this address; also when it moved */
    CLUSTER_ACTION_REPLICATE_STOP, /* we are a primary: stop following, keep the data */
    CLUSTER_ACTION_DELETE_SLOT,    /* the slot was lost: delete what keys it holds */
    CLUSTER_ACTION_FLUSH,          /* CLUSTER RESET on a replica: delete all keys */
    CLUSTER_ACTION_PAUSE,          /* stop writes (barrier), say PAUSED, until UNPAUSE */
    CLUSTER_ACTION_UNPAUSE,        /* no PAUSED of an earlier PAUSE comes after it */
    CLUSTER_ACTION_DELIVER,        /* a peer's PUBLISH, for the clients of this node */
    CLUSTER_ACTION_LOG,
    CLUSTER_ACTION_MIGRATION,
};

/* One message, shared by all links that it goes to. */
struct cluster_frame {
    uint32_t refs; /* the actions and held sends that name it; not atomic */
    uint32_t len;
    uint8_t bytes[];
};
/* One reference less. */
void cluster_frame_put(struct cluster_frame *frame);

struct cluster_action {
    enum cluster_action_kind kind;
    union {
        struct {
            cluster_link_id link;
            struct cluster_frame *frame;
        } send;
        struct {
            cluster_link_id link; /* CLOSE: only this */
            char ip[BUS_IP_SIZE];
            uint16_t cport;
        } open;
        struct {
            uint64_t ticket;
            char *text; /* malloc; the whole new file */
            size_t len;
        } persist;
        struct cluster_view *view; /* the shell may take these two by setting NULL, free() later */
        struct cluster_pong *pong;
        struct {
            uint64_t id;
            char *text; /* malloc; RESP */
            size_t len;
        } reply;
        struct {
            char id[BUS_NAME_SIZE + 1];
            char ip[BUS_IP_SIZE];
            uint16_t port;
            bool by_command; /* CLUSTER REPLICATE, not a failover: even from an empty primary */
            bool resumes;    /* the promotion was abandoned, and this is the primary from before */
        } replicate;
        unsigned slot;
        struct migration_order migration;
        struct cluster_publish deliver; /* in the memory of the frame that came */
        struct {
            enum log_level level;
            bool alarm; /* an operator should look: count it */
            char text[240];
        } log;
    };
};

/* A list that the caller keeps and empties between steps; its array is reused. */
struct cluster_actions {
    struct cluster_action *items;
    size_t count, size;
};
void cluster_actions_init(struct cluster_actions *actions);
/* Releases what the actions hold and empties the list. */
void cluster_actions_clear(struct cluster_actions *actions);
void cluster_actions_free(struct cluster_actions *actions);

/* ---- status ---- */

/* What INFO and metrics show. */
struct cluster_counts {
    uint64_t sent[BUS_TYPE_COUNT], received[BUS_TYPE_COUNT];
    uint64_t messages_unsent; /* of clients, to working nodes: no link, or no memory */
    uint64_t frames_from_strangers, frames_refused, headers_late, gossip_refused, address_alarms;
    uint64_t elections_started, elections_won, votes_given;
};

enum sync_state {
    SYNC_STATE_OFF,
    /* A primary. */
    SYNC_STATE_FEW_VOTERS, /* the mode is wanted, but cannot be switched on */
    SYNC_STATE_NO_TERM,
    SYNC_STATE_NOT_MEMBER,
    SYNC_STATE_FEW_REPLICAS,
    SYNC_STATE_SERVING,
    /* A replica. */
    SYNC_STATE_IN_SYNC,
    SYNC_STATE_OUT_OF_SYNC,
};

struct sync_counts {
    uint64_t terms_won, terms_lost;
    uint64_t replicas_joined, replicas_removed;
    uint64_t losses_accepted, resumes;
};
