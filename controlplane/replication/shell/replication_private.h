/* What the files of replication's shell share. */
#pragma once
#include "dual_syncs.h"
#include "failover.h"
#include "lag_probe.h"
#include "links.h"
#include "replica_step.h"
#include "replicas_marker.h"
#include "replication_cluster.h"
#include "replication_shell.h"
#include "retired.h"
#include "rng.h"

enum { EMPTY_PRIMARY_YIELD, EMPTY_PRIMARY_SERVE }; /* empty-primary-restart */

/* Our primary: replication_replica.c. */
struct repl_following {
    struct links *links;
    struct mailbox *control;
    struct replica *step;
    struct stream *stream;      /* in the handshake; NULL: none */
    struct stream *rdb;         /* its RDB channel; NULL: none */
    struct link_target target;  /* of both */
    struct primary_link *link;  /* on its lcore; NULL: none */
    bool opens;                 /* a new link as soon as the last one is released */
    struct name_lookup *lookup; /* of host, for a new link; NULL: none */
    unsigned way;               /* which of host's addresses: the next one when one has failed */
    /* What is wanted, and what is. */
    char host[REPL_HOST_SIZE]; /* "": we are a primary */
    uint16_t port;
    bool follows;             /* since the last barrier */
    bool changes;             /* a barrier is under way */
    bool settled;             /* what is wanted has begun */
    bool copied;              /* the data was this primary's already, since REPLICAOF */
    bool restored;            /* started as this primary's replica: its files hold a copy */
    bool loading;             /* from a file, at start */
    bool known;               /* our data is a state of the history ids.replid */
    void (*empty)(void *arg); /* once the link is released; NULL: the data stays */
    void *empty_arg;
    bool has_all_writes;                      /* of repl_shell_lead() */
    bool is_backup;                           /* repl_shell_restores(), until the data is loaded */
    char discarded_file[DISCARDED_NAME_SIZE]; /* until a full resync succeeds; empty: not chosen */
    struct admin_request *waiting;            /* answered when it is settled */
    uint64_t tick_due_us;
    /* The state at the last promotion, for repl_shell_resume(). Cleared if the data is dropped. */
    struct repl_former {
        bool copied, restored;
        uint64_t contact_us;
    } former;
};

/* replication_yield.c */
struct repl_yield {
    bool on; /* this primary has lost its data */
    struct replicas_marker marker;
    uint64_t config_version; /* that the marker's path is from; 0: none yet */
    bool has_file;           /* dbfilename has keys */
    bool had_keys;           /* the node had keys in the previous round */
    uint64_t saves_seen;     /* has_file accounts for this many saves */
    uint64_t dir_changes;    /* and for this work_dir_changes() */
    bool copied;             /* replicas have what no file here has */
    uint64_t unwanted_us;    /* the marker is since then; 0: it is wanted */
};

struct repl_shell {
    struct repl_host host;
    struct rng rng;
    struct repl_ids ids;
    struct history_record history; /* replication_history.c */
    bool history_changed;          /* since it was last published */
    /* The next view: whoever changes a field calls repl_shell_publish(). Ids and version are filled
     * in there. */
    struct repl_view view;
    struct retirement retired;
    uint64_t round_due_us;
    bool stopped;
    char node_id[REPL_ID_SIZE + 1], primary_id[REPL_ID_SIZE + 1]; /* in the cluster; empty: none */
    char replica_id[REPL_ID_SIZE + 1]; /* random; replaces node_id outside a cluster */
    /* Our replicas: replication_primary.c. */
    struct primary primary;
    struct primary_actions actions;
    struct replica_seat *seats[REPL_REPLICAS_MAX];
    /* Links are numbered as they arrive. doubted_by is the first one that made a place doubted. */
    uint64_t arrival_count;
    struct {
        uint64_t number, doubted_by;
    } arrivals[REPL_REPLICAS_MAX];
    struct snapshot_news *news; /* the snapshot's, while it is acted on; NULL: none */
    uint16_t snapshot_database; /* from its last SNAPSHOT_CUT */
    struct dual_syncs dual;
    uint64_t pinged_us; /* 0: never */
    bool log_ends;      /* at the node's end: replicas are to have last_offset, and get no PING */
    uint64_t last_offset;
    struct repl_following following;
    /* replication_failover.c */
    struct failover failover;
    struct barrier_mail *barrier; /* NULL: writes go on */
    bool writes_stand;
    void (*on_writes_stand)(void *arg, uint64_t offset); /* NULL: nobody waits for it */
    void *on_writes_stand_arg;
    struct repl_yield yield;
    /* What synchronous replication requires: replication_cluster.h. */
    struct {
        enum repl_resync (*ask)(void *arg); /* NULL: every full resync is allowed */
        void *arg;
        bool (*damaged)(void *arg); /* may be NULL */
        void *damaged_arg;
        bool resyncs, keeps_log, log_ordered, refuses_replicas;
        bool held; /* repl_shell_hold_link() */
    } sync;
    /* Our primary's log was so long at that time. */
    struct {
        uint64_t offset, at_us;
    } mark;
    struct lag_probe probe;        /* open only while the link to our primary is up */
    struct replica_seat *takeover; /* our primary, which wants to follow us; waits for our role */
};

/* Shows the lcores s->view, and ids. */
void repl_shell_publish(struct repl_shell *s);

/* ---- replication_history.c ---- */
/* Begins a branch if s->ids or the log need one, and publishes any change. Call it after the
 * others, as repl_shell_publish() does. */
void repl_history_follow(struct repl_shell *s);
void repl_history_round(struct repl_shell *s);
struct copy_history repl_history_now(const struct repl_shell *s);
/* Begins a branch for the new s->ids, at the log's end. */
void repl_history_branch(struct repl_shell *s, bool is_ordered);
/* The data has been replaced, and the log continues the newest branch of its history. */
void repl_history_adopt(struct repl_shell *s, const struct copy_history *history);
/* The same, but the log begins a branch at that offset. */
void repl_history_restart(struct repl_shell *s, const struct copy_history *loaded, uint64_t offset,
                          bool is_ordered);
/* The node has no data. Also renews s->ids. */
void repl_history_clear(struct repl_shell *s);

/* ---- replication_lag.c ---- */
void repl_lag_init(struct repl_shell *s);
/* Updates the age of the data, and probes the primary outside a cluster. */
void repl_lag_round(struct repl_shell *s, uint64_t now_us);
/* The data has another history now, so its age is unknown. */
void repl_lag_forget(struct repl_shell *s);

/* ---- replication_primary.c ---- */
void repl_primary_round(struct repl_shell *s, uint64_t now_us);
/* Disconnects all replicas, and publishes s->ids. Call it after a change of the history, and before
 * a byte of the new one can enter the log: a replica or a snapshot would otherwise get that byte
 * under the old replication ID. */
void repl_history_changed(struct repl_shell *s);
void repl_primary_free(struct repl_shell *s);

/* It has said PSYNC or SYNC. */
void repl_primary_ask(struct repl_shell *s, struct replica_seat *seat);

/* ---- replication_failover.c ---- */
/* Soon writes_stand, and on_writes_stand() is called. */
void repl_writes_stop(struct repl_shell *s);
void repl_writes_go_on(struct repl_shell *s);
void repl_failover_round(struct repl_shell *s, uint64_t now_us);
/* What the handshake has come to. */
void repl_failover_answered(struct repl_shell *s, const struct replica_actions *a);
/* False: it follows another history. */
bool repl_takeover_begin(struct repl_shell *s, struct replica_seat *seat);

/* ---- replication_yield.c ---- */
void repl_yield_round(struct repl_shell *s, uint64_t now_us);
/* The node follows somebody now, or is told to serve. */
void repl_yield_end(struct repl_shell *s);

/* ---- replication_link.c ---- */
/* The name of our primary may have been looked up. */
void repl_link_round(struct repl_shell *s);

/* ---- replication_replica.c ---- */
void repl_replica_new(struct repl_shell *s);
void repl_replica_round(struct repl_shell *s, uint64_t now_us);
uint64_t repl_replica_next_us(const struct repl_shell *s);
void repl_replica_stop(struct repl_shell *s);
void repl_replica_free(struct repl_shell *s);
/* From now on this primary; "": none. Told to the configuration, too. */
void repl_replica_follow(struct repl_shell *s, const char *host, uint16_t port);
/* The same without the configuration. */
void repl_replica_want(struct repl_shell *s, const char *host, uint16_t port);
/* If that was ordered (repl_shell_empty()). */
void repl_replica_empty(struct repl_shell *s);
/* One step towards what is wanted; called again when that is done. */
void repl_replica_settle(struct repl_shell *s);

/* ---- replication_link.c ---- */
void repl_replica_step(struct repl_shell *s, struct replica_event *event);
/* Closes the handshake's connections, if there are any. */
void repl_link_close(struct repl_following *f);
