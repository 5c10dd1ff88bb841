/* The primary's side of replication as a step function: which replica goes on from the log, which
 * gets a snapshot, when the snapshot is taken, when the log is not needed any more. No clock, no
 * thread, no socket: events carry time, the answer is a list of actions.
 *
 * A replica has a place (replication_shared.h) from its PSYNC or SYNC until its link ends. Those
 * that need everything wait for the next cut; a diskless snapshot is delayed so that several share
 * it. Who asks after the cut waits for the next one, but for a snapshot that goes to a file: as
 * long as it is written, the log still has what follows it. Valkey 9 replicas share snapshots only
 * with each other, because Valkey has its own RDB format. The same holds for the replicas of a
 * resync by slot, which is treated as a diskless snapshot.
 *
 * A replica that offers a dual-channel sync, and would get a diskless snapshot, is told to open its
 * RDB channel instead. That connection and its second PSYNC are two new requests here.
 *
 * Bounds: REPL_REPLICAS_MAX places, one snapshot at a time. The next one waits while more than
 * PRIMARY_SLOW_MAX replicas fetch earlier ones, so that few of those are kept, and a slow replica
 * does not hold up the others. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "ids.h"

#define PRIMARY_SLOW_MAX 2

struct primary_config {
    bool diskless;          /* repl-diskless-sync */
    uint32_t delay_s;       /* repl-diskless-sync-delay */
    uint32_t replicas_max;  /* repl-diskless-sync-max-replicas: so many do not wait; 0: all do */
    uint32_t backlog_ttl_s; /* repl-backlog-ttl; 0: for ever */
};

/* What is kept of the stream: bytes [start, end), counted from 0. */
struct primary_log {
    bool on;
    bool exporting; /* a slot migration reads it */
    uint64_t start, end;
    uint64_t restarts, written, changes; /* as in struct history_point */
};

enum primary_event_kind {
    PRIMARY_EVENT_SYNC,     /* place, sync: a replica asks; the place is free */
    PRIMARY_EVENT_TAKEN,    /* place: it has all of the snapshot */
    PRIMARY_EVENT_GONE,     /* place: its link has ended */
    PRIMARY_EVENT_CUT,      /* offset: the snapshot that was wanted is a state at it */
    PRIMARY_EVENT_COMPLETE, /* the snapshot was written; or it failed, or could not begin */
    PRIMARY_EVENT_FAILED,
    PRIMARY_EVENT_TICK,
};

enum primary_format { PRIMARY_RDB, PRIMARY_RDB_VALKEY, PRIMARY_BY_SLOT };

struct primary_sync {
    char id[REPL_ID_SIZE + 1]; /* "": everything is wanted (SYNC, PSYNC ? -1) */
    int64_t offset;            /* of the first byte wanted, from 1 on */
    bool eof;                  /* it takes a payload whose length is not known in advance */
    bool valkey;               /* it needs a snapshot in Valkey's format */
    bool by_slot;              /* it can take a resync by slot instead */
    bool dual;                 /* or a dual-channel sync, which is the second choice */
    bool kept;                 /* the log has been kept for it from offset on */
};

struct primary_event {
    enum primary_event_kind kind;
    uint64_t now_us;
    struct primary_log log;
    unsigned place;
    struct primary_sync sync;
    uint64_t offset;
};

enum primary_action_kind {
    PRIMARY_CONTINUE, /* place: from offset on */
    PRIMARY_FULL,     /* place: the snapshot, then what follows offset */
    PRIMARY_SNAPSHOT, /* take one; file: by way of a file. ids may have changed */
    PRIMARY_COMPLETE, /* place: the snapshot that it gets is complete */
    PRIMARY_DROP,     /* place: cut its link, it will try again */
    PRIMARY_LOG_OFF,  /* nobody has needed the log for long */
    PRIMARY_DUAL,     /* place: it is to open its RDB channel, and gives the place up */
};

struct primary_action {
    enum primary_action_kind kind;
    unsigned place;
    uint64_t offset; /* bytes that the replica has, or will have with the snapshot */
    bool file;
    enum primary_format format; /* PRIMARY_SNAPSHOT */
};

#define PRIMARY_ACTIONS_MAX (REPL_REPLICAS_MAX + 2)
struct primary_actions {
    unsigned count;
    struct primary_action list[PRIMARY_ACTIONS_MAX];
};

enum primary_phase {
    PRIMARY_FREE,
    PRIMARY_WAITING,  /* for a cut */
    PRIMARY_ATTACHED, /* gets the snapshot that is being taken */
    PRIMARY_FETCHING, /* the snapshot is complete, but not all of it has been taken */
    PRIMARY_SERVED,   /* follows the log */
};

struct primary_place {
    enum primary_phase phase;
    bool file; /* waits for one that goes to a file */
    enum primary_format format;
    uint64_t since_us;
};

enum primary_snapshot { PRIMARY_SNAPSHOT_NONE, PRIMARY_SNAPSHOT_WANTED, PRIMARY_SNAPSHOT_RUNS };

struct primary {
    struct repl_ids *ids; /* shared with the replica's side; changed here when a log begins */
    struct rng *rng;
    struct primary_config config;
    struct primary_place places[REPL_REPLICAS_MAX];
    enum primary_snapshot snapshot;
    bool snapshot_file;
    bool snapshot_is_outdated; /* it was ordered under an earlier history, so no replica gets it */
    enum primary_format snapshot_format;
    uint64_t snapshot_offset;
    uint64_t alone_since_us; /* no replica; 0: there are some */
    bool log_was_off;        /* at the last tick */
    uint64_t retry_us;       /* after a failure, not before */
    /* For INFO: full synchronisations, partial ones, refused partial ones. */
    uint64_t sync_full, sync_partial_ok, sync_partial_err;
    /* Of the refused: it has another history than we, or less of ours than the log goes back. */
    uint64_t sync_other_history, sync_behind_backlog;
};

void primary_init(struct primary *p, struct repl_ids *ids, struct rng *rng);
/* actions is overwritten. */
void primary_step(struct primary *p, const struct primary_event *event,
                  struct primary_actions *actions);
/* The node has another history now. The caller disconnects the replicas. */
void primary_history_changed(struct primary *p);
/* A place for one more; REPL_PLACE_NONE: there is none. */
unsigned primary_place_find(const struct primary *p);
