/* What sessions and commands use of the lcore they run on. One per lcore, built by lcore/, passed
 * down. A lower layer calls a higher one through the function pointers in these structs, or through
 * the process-wide table in upcalls.h.
 *
 * Owner: the lcore, but for the mailboxes, which anyone may post to. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "backlog.h"
#include "config.h"
#include "keyspace.h"
#include "lag.h"
#include "load_progress.h"
#include "mailbox.h"
#include "metrics.h"
#include "recent.h"
#include "replication_shared.h"
#include "rng.h"

struct channels;
struct cluster_shared;
struct error_counts;
struct monitors;
struct pubsub;
struct replica_seat;
struct seat_mail;
struct session_list;
struct stream_user_ops;
struct tls;
struct tracking;
struct worker;
/* What other rooms keep; each says it in a header of its own. */
struct exec_node;
struct exec_worker;
struct export;
struct follower;
struct keys_worker;
struct persistence_node;
struct persistence_worker;
struct repl_feed;
struct repl_log;
struct replicas_node;
struct replicas_worker;
struct script_state;
struct script_store;
struct server_worker;
struct slot_drop;

/* What all lcores and the control thread share; set up before the first lcore runs, then read-only.
 */
struct node {
    unsigned lcore_count;
    struct worker *workers[LCORES_MAX]; /* [lcore_count]: the others' mailboxes and ids only */
    struct mailbox *control;            /* the control thread */
    _Atomic(uint64_t) next_client_id;
    _Atomic(uint32_t) client_count;   /* all lcores: maxclients */
    _Atomic(uint32_t) priority_count; /* those of them with SESSION_PRIORITY */
    _Atomic(uint64_t) pause_until_us; /* CLIENT PAUSE, monotonic; 0: none */
    _Atomic(bool) pause_all;          /* else writes only */
    _Atomic(uint8_t) holds;           /* enum node_holds: clients' commands that wait */
    _Atomic(bool) active_expire_off;  /* DEBUG SET-ACTIVE-EXPIRE 0: the loop skips the cycle */
    _Atomic(bool) cron_paused;        /* DEBUG PAUSE-CRON 1: and what it does for sessions */
    _Atomic(bool) follows;            /* the data is a primary's; w: in a write barrier: role.h */
    _Atomic(uint64_t) monitor_lcores; /* a bit per lcore with clients that said MONITOR */
    _Atomic(uint64_t) prefix_lengths; /* a bit per length: session/tracking/tracked_prefixes.c */
    int64_t start_ms;                 /* wall clock at start */
    uint64_t start_us;                /* the same by the monotonic clock */
    char run_id[41];
    char executable[512], config_file[512];
    /* Tables of all lcores, made by the first worker_tables_new(), freed by the last _free(). */
    unsigned tables_users;
    struct channels *channels; /* who listens where: session/pubsub/channels.h */
    struct load_progress load;
    /* A client's PUBLISH for the other nodes; runs on the control thread; set with cluster. */
    void (*cluster_publish)(struct mail *mail, void *control);
    /* An import_event (common/mail/import_mail.h); the same. NULL: imports are refused. */
    void (*cluster_import)(struct mail *mail, void *control);
    /* An SPUBLISH; runs on an lcore that has a link to the shard. */
    void (*shard_publish)(struct mail *mail, void *worker);
    struct cluster_shared *cluster; /* cluster_view.h; NULL: cluster-enabled no */
    struct repl_shared repl;        /* common/replication/replication_shared.h */
    /* Mail of a replica's seat; runs on the control thread. */
    void (*replica_seat_run)(struct replica_seat *seat, struct seat_mail *mail, void *control);
    /* Rendered by main: what INFO says of ports, EAL and the network stack; appends to out. */
    void (*info_network)(struct node *node, char **text, size_t *len);
    struct repl_log *repl_log;            /* replication/log/repl_log.h */
    struct persistence_node *persistence; /* persistence/persistence_worker.h */
    struct replicas_node *replicas;       /* replication/primary/replicas_worker.h */
    struct exec_node *exec;               /* exec/call/exec_worker.h */
    struct script_store *scripts;         /* scripts/script_store.h */
    _Atomic(uint32_t) exports;            /* slot migrations that read the replication log */
    _Atomic(uint32_t) slot_drops[SLOTS];  /* unfinished orders: exec/jobs/slot_drop.h */
    /* Of messages for other nodes (common/mail/cluster_mail.h): how many are at the control thread,
     * by a hash of their publisher's ID, and the bytes of all. */
    _Atomic(uint32_t) cluster_at_control[256];
    _Atomic(size_t) cluster_in_flight_bytes;
};

enum node_holds {
    HOLD_WRITES = 1, /* for FAILOVER: replication/log/barrier_hold.h */
    HOLD_ALL = 2,    /* for a moment: exec/jobs/each_lcore.h */
    HOLD_RELOAD = 4, /* writes, for DEBUG RELOAD: commands/server/reload.c */
};

enum write_limits {
    WRITES_REFUSED = 1,    /* saving fails: persistence/rdb_save.h */
    WRITES_HELD = 2,       /* a snapshot's readers are far behind: persistence/snapshot.h */
    WRITES_UNWRITTEN = 4,  /* the append-only file cannot be written: persistence/aof_rewrite.h */
    WRITES_BEHIND = 8,     /* it is far behind */
    WRITES_NO_MEMORY = 16, /* the kernel refuses more memory: lcore/low_memory.h */
    WRITES_SLOTS_PAUSED = 32, /* only those to paused_slots: exec/admit/slot_pause.h */
    WRITES_STALLED = 64,      /* replies wait for a disk that fails: persistence/aof_commit.h */
};

struct worker {
    unsigned id;
    struct node *node;
    struct mailbox mailbox;
    struct ks *ks;
    const struct config *config; /* until the next quiescent state */
    struct rng rng;
    uint64_t now_us;       /* monotonic, set each loop */
    int64_t now_ms;        /* wall clock, set each loop */
    uint64_t view_version; /* of the cluster view that clients were told of */
    uint64_t succession;   /* the last that they were told of; the first lcore's */
    uint64_t tsc;          /* end of the last command, for the duration of the next */
    uint8_t write_limits;  /* enum write_limits: commands that write must ask */
    struct session_list *sessions;
    struct pubsub *pubsub;
    struct tracking *tracking;        /* session/tracking/tracking.h */
    uint64_t changes_spare;           /* tracking_set_noloop_client(): its client; 0: none */
    struct monitors *monitors;        /* session/clients/monitor.h */
    struct tls *tls;                  /* common/tls/tls_stream.h; set by lcore/ */
    struct error_counts *errors;      /* resp/error_counts.h; w: the lcore, r: any */
    /* In a write barrier, before the log's end is read: what has been done here is logged, too. May
     * be NULL. */
    void (*settle)(struct worker *w);
    bool tls_waits;    /* tls_flush() has something to do */
    bool writes_stand; /* replication/log/barrier_hold.h keeps them so */
    /* Opens a connection that lives on this lcore, as tcp_connect(); set by lcore/. IPv4 as
     * ::ffff:a.b.c.d. */
    struct stream *(*connect)(struct worker *w, const uint8_t address[16], uint16_t port,
                              const struct stream_user_ops *user_ops, void *user);
    struct repl_feed *repl;                 /* replication/log/repl_feed.h */
    struct persistence_worker *persistence; /* persistence/persistence_worker.h */
    struct replicas_worker *replicas;       /* replication/primary/replicas_worker.h */
    struct exec_worker *exec;               /* exec/call/exec_worker.h */
    struct keys_worker *keys;               /* commands/keys/keys_worker.h */
    struct server_worker *server;           /* commands/server/server_worker.h */
    struct script_log *script_log;          /* commands/scripts/script_log.h */
    struct script_state *scripts;           /* scripts/script_state.h; NULL: none has run */
    struct follower *follower;              /* replication/replica/follower.h; NULL: no link to a primary */
    /* On each lcore, when databases have come to lie elsewhere, before its clients go on: those who
     * watch keys, or wait for some, go by the database's number. Set by exec/. */
    void (*databases_moved)(struct worker *w);
    /* Of its clients, values sent by reference in full, when last looked round (about once a
     * second); w: the lcore, r: any. */
    _Atomic(size_t) clients_mem_bytes;
    /* The same of those that maxmemory-clients may close, and of the largest of them. */
    _Atomic(size_t) clients_bounded_bytes, clients_largest;
    /* Messages in the mailbox; w: publishers, any lcore. */
    _Alignas(64) _Atomic(size_t) publish_in_flight_bytes;
    struct lag lag;
    struct recent recent;
    struct backlog backlog;
    uint64_t publisher;     /* the ID of the client whose command may publish now; 0: none */
    bool new_subscriptions; /* subscriptions_catch_up() has something to do */
    /* Like connect, to a node of another site: with site-tls, and without the cluster secret. */
    struct stream *(*connect_site)(struct worker *w, const uint8_t address[16], uint16_t port,
                                   const struct stream_user_ops *user_ops, void *user);
    /* Like connect, but tls-replication decides about TLS. */
    struct stream *(*connect_replication)(struct worker *w, const uint8_t address[16],
                                          uint16_t port, const struct stream_user_ops *user_ops,
                                          void *user);
    struct export *exports;             /* migration/export/export.h; NULL: none */
    struct slot_drop *drops, *last_drop; /* exec/jobs/slot_drop.h; NULL: none */
    uint64_t paused_slots[SLOTS / 64];  /* exec/admit/slot_pause.h */
    uint64_t sealed_slots[SLOTS / 64];  /* the same */
};

/* Zeroed, in cache lines of its own: for a room's part. free() it; NULL: out of memory. */
void *worker_part_new(size_t bytes);
