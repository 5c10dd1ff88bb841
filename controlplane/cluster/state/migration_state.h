/* The state of slot migration. All zero is the initial state. */
#pragma once
#include "cluster_types.h"
#include "handover_record.h"

/* ---- absent_replicas.h ---- */

/* Of this node. */
struct absences {
    bool any;         /* some node may have a mark, or be owed an acknowledgement */
    uint64_t round;   /* of this primary's list; 0: it has had none */
    uint64_t ticket;  /* the save that includes all marks */
    uint64_t send_us; /* when to send MARK again */
    uint64_t remind_us;
    uint64_t needed_until_us; /* this primary needs a confirmed set although it has no record */
    uint64_t import_offset;   /* of the replication log, after the last imported key */
    uint64_t lifted_round;    /* of this replica's last mark that its primary has removed; or 0 */
};

/* Of another node. */
struct absent_peer {
    bool marked;
    bool listed;            /* the mark is in this primary's list */
    uint64_t round;         /* of the mark; 0 after a restart */
    uint64_t back_us, goal; /* since when it is reachable; the offset_end that it must reach */
    uint64_t saved_round;   /* of this primary's list, which it has saved */
    uint64_t owed_round;    /* of its list, which this node has yet to acknowledge; 0: none */
};

/* ---- slot_handover.h ---- */

struct handover {
    struct handover *next;
    struct handover_record record;
    /* The rest is not mirrored or saved. */
    /* FENCED, PREPARED: a running job is in charge. The view omits the slots of any other fence. */
    bool served;
    bool inherited; /* COMMITTED: this node has been promoted with the record */
    bool claimed;   /* COMMITTED: this node has taken the slots */
    bool contested; /* COMMITTED: the source's shard has shown an epoch that is not below ours */
    bool announced; /* COMMITTED: the claim is in our headers */
    uint64_t epoch; /* the current epoch when this node became responsible for it */
    uint64_t delete_us; /* RELEASED: when the deletion may be ordered again */
    uint64_t ticket;    /* FENCED, PREPARED: the save that includes it */
    uint64_t version;   /* COMMITTED: the first version of the set with it; 0: not known */
    uint64_t ask_us;    /* when to send the next ASK; 0: the record needs no answer now */
    uint64_t empty_us;  /* RELEASED: since when this node has none of the keys; 0: it has some */
    uint64_t offset;    /* RELEASED: an offset of the replication log after their deletion */
    uint64_t look_us;   /* RELEASED: when to count the keys again */
};

struct handovers {
    struct handover *list;
    uint32_t count;
    /* Identify the set: a primary's own, or the one that a replica has mirrored. */
    uint64_t incarnation, version;
    uint64_t send_us;         /* when to send RECORDS, or a replica's reminder */
    uint64_t active_until_us; /* an empty set is sent until then */
    uint64_t scan_us;         /* when to look for nodes of the shard that do not follow us */
    uint64_t asked_us;        /* a replica: when another shard last asked for an answer */
    uint64_t ticket;          /* a replica: the save that includes all fences and commits */
    uint64_t set_ticket;      /* a replica: the save that includes the whole set */
    uint64_t owed_us; /* a replica: the time in RECORDS that it has yet to acknowledge; 0: none */
    bool primary;     /* the role that the fields above belong to */
    char shard_id[BUS_NAME_SIZE + 1];
    struct absences absences;
};

/* What a primary knows about another node. */
struct handover_peer {
    bool unable;         /* its headers lack BUS_MFLAG_HANDOVER */
    bool able;           /* they have it; neither is set before the first header */
    uint64_t version;    /* of our set, which it has acknowledged */
    uint64_t fresh_us;   /* when we sent the message that it acknowledged */
    uint64_t led_epoch;  /* the last epoch in which it acted as a primary, by its ACK */
    uint64_t offset_end; /* one more than its offset, by its ACK; 0: it was not connected */
    struct absent_peer absent;
};

/* ---- slot_jobs.h ---- */

enum slot_job_state {
    /* Exports, in order. */
    JOB_CONNECTING,
    JOB_ESTABLISHING,
    JOB_SNAPSHOTTING,
    JOB_REPLICATING, /* waits for REQUEST-PAUSE */
    JOB_FENCING,     /* waits until the fence is saved and confirmed */
    JOB_PAUSING,
    JOB_PAUSED,   /* waits for REQUEST-FAILOVER */
    JOB_GRANTING, /* waits until all lcores hold reads, too */
    JOB_GRANTED,  /* waits for the target's claim */
    JOB_IN_DOUBT, /* the slots are not served until the target's shard answers */
    /* Imports, in order. */
    JOB_QUEUED, /* waits a moment for an obstacle to go away; not listed */
    JOB_AWAITING_ACK,
    JOB_RECEIVING,
    JOB_CATCHING_UP, /* waits until the replicas have the snapshot */
    JOB_AWAITING_PAUSE,
    JOB_CONFIRMING, /* waits until the replicas have all changes */
    JOB_REQUESTED,  /* waits for FAILOVER-GRANTED */
    JOB_CLAIMING,
    /* Both. */
    JOB_CLOSING, /* the outcome is decided; waits for the lcores */
    JOB_SUCCESS,
    JOB_FAILED,
    JOB_CANCELLED,
};

struct slot_job {
    struct slot_job *next;        /* among all jobs, newest first */
    struct slot_job *next_active; /* among the active ones */
    uint64_t id;
    enum slot_job_state state, outcome;
    bool importing;
    bool fenced;   /* both sides are slotwire nodes */
    bool no_evict; /* an export that the target must not evict keys for */
    bool attached; /* the data path has this job, and has not received its last order */
    bool alarmed;  /* JOB_IN_DOUBT has been reported */
    bool awaited;  /* an import: MIGRATION_ENDED is still to come */
    char name[BUS_NAME_SIZE + 1], peer[BUS_NAME_SIZE + 1], peer_shard[BUS_NAME_SIZE + 1];
    char ip[BUS_IP_SIZE];
    char message[MIGRATION_TEXT_SIZE];
    uint8_t *slots; /* freed in the step after the job has finished */
    char *ranges;
    size_t ranges_len;
    uint64_t created_ms, updated_ms, acked_ms; /* wall clock */
    uint64_t state_us, heard_us, ack_us, ping_us, paused_us, pause_length_us;
    uint64_t doubted_us;       /* an export: since when the target's mode is in question */
    uint64_t offset;           /* that the replicas must reach */
    uint64_t view_version;     /* that all lcores must have */
    uint64_t slots_generation; /* of the table when the slots' owner was last checked */
    struct migration_progress progress;
};

struct slot_jobs {
    struct slot_job *all, *active;
    uint32_t count, active_count;
    uint64_t last_id;
    uint64_t version; /* counts the changes of their states */
    uint64_t due_us;  /* of the next TICK that jobs or handovers need; 0: none */
};

/* ---- open_slots.h ---- */

struct open_range {
    uint16_t first, last;
    bool importing;
    char peer[BUS_NAME_SIZE];
};

struct open_slots {
    /* As a primary. */
    uint64_t incarnation, version; /* version 0: no slot has been open in this process */
    bool opened;                   /* a slot was opened since the set was last sent */
    uint64_t send_us;              /* when to send the set, or a replica's reminder */
    /* By slot, the handle of the node that it has recently been imported from; NULL: none has. */
    uint16_t *sources;
    uint64_t sources_until_us;
    /* As a replica: the primary's set. */
    struct {
        struct open_range *ranges;
        uint32_t count;
        uint64_t incarnation, version;
        char shard_id[BUS_NAME_SIZE];
    } mirror;
};

/* What a primary knows about a replica. */
struct open_slots_peer {
    uint64_t version; /* of our set, which it has acknowledged */
    bool late;        /* it let a wait expire, and is not waited for until it acknowledges */
};
