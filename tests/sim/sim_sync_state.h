/* The state that the files of sim_sync.h share. */
#pragma once
#include <string.h>
#include "sim_data.h"
#include "sim_sync.h"
#include "sync_record.h"

#define SYNC_QUEUE_MAX 64
#define SYNC_HELD_MAX 64
#define SYNC_VALUES_MAX 8

/* What a node has after a crash. */
enum sync_fate {
    FATE_WHOLE,    /* all data, and the proof of it */
    FATE_UNPROVEN, /* all data, without a proof */
    FATE_OLD,      /* an older snapshot */
    FATE_EMPTY,
    FATE_RESTORED, /* an older copy of the AOF, with the proof that was valid for it */
};

/* A batch of the replication stream, or an acknowledgement. */
struct sync_packet {
    uint64_t at_us;
    struct sim_write *head;
    uint64_t incarnation, offset;
};

/* One direction of a connection. When it is full, a new packet replaces the last one. */
struct sync_queue {
    struct sync_packet packets[SYNC_QUEUE_MAX];
    unsigned first, count;
};

/* A replica's connection to its primary. */
struct sync_link {
    struct sim_node *primary;
    uint32_t primary_life;
    bool open;         /* the replica has not closed it */
    bool dropped;      /* the primary has closed it */
    bool acknowledged; /* the primary has received an acknowledgement on it */
    uint64_t history, offset_base, loaded_us, ack_us;
    struct sync_queue stream, acks;
};

struct sync_progress {
    uint64_t tenure, incarnation, offset;
};

/* A value that clients read and write: the first slot of a shard, or a range that migrates. A
 * state of it is an entry of a log. */
struct sync_value {
    unsigned slot;
    bool is_range;
    unsigned range;                   /* its number in sim_transfer.h */
    bool promised;                    /* the checks apply */
    bool awaited;                     /* they will from the first reply that is held */
    bool switched_off;                /* in this episode */
    const struct sim_write *answered; /* the newest state that a reply has shown */
    char shard[BUS_NAME_SIZE + 1];    /* of the node that sent that reply */
    /* Asynchronous primaries that had been replaced when the mode came on, a bit for each. The
     * promise does not cover them: they may answer until they notice. */
    uint32_t deposed;
    uint64_t deposed_until_us;
    uint64_t read_us, write_us; /* when the last answered read and write began */
};

struct sync_reply {
    struct sync_value *value;
    const struct sim_write *state, *before; /* before: answered when the command began */
    uint64_t tenure, offset, began_us;
    enum sync_refusal refusal;
    unsigned lcore;
    bool write, promised;
    bool clean; /* a read of another key, which has no pending write: it needs only the lease */
};

struct sync_node {
    /* The data. The incarnation is 0 while it is incomplete. */
    uint64_t incarnation;
    uint64_t history, former_history; /* the replication IDs; 0: none */
    bool restored, follows_first, loading, wants_resync;
    uint64_t started_us;           /* until then it loads its files, and reports no incarnation */
    uint64_t restored_incarnation; /* the last one with FATE_RESTORED */
    uint64_t loaded_incarnation, loaded_progress; /* at the start of this process */
    bool reported; /* the state machine knows that the files are loaded */
    struct sync_link link;
    /* The gate. */
    uint64_t lease_until_us; /* on the node's clock */
    uint64_t tenure;         /* in the newest view */
    uint64_t acknowledged_as;
    struct sync_progress acks[SIM_FAULTY_MAX]; /* by node */
    struct sync_reply held[SYNC_HELD_MAX];
    unsigned held_count;
};

struct sync_totals {
    uint64_t episodes, faults, writes, reads, replies_dropped, promotions;
    uint64_t full_resyncs, partial_resyncs, joint_records, losses_accepted, switches, migrations;
    uint64_t replacements, commands, restores, lost_shards;
    uint64_t voter_commands, single_faults, survivors;
};

struct sim_sync {
    enum sim_sync_defect defect;
    unsigned minimum;
    unsigned data_loss_per_mille; /* of crashes */
    bool progress;                /* the nodes report the progress of an AOF */
    uint64_t client_interval_us;
    uint64_t last_id;
    uint64_t forgotten_until_us; /* after the last CLUSTER FORGET */
    /* Counts the steps of the protocol at all nodes, without leases. A fault can follow each. */
    uint64_t steps;
    struct sim_node *last_stepped;
    struct sync_node nodes[SIM_FAULTY_MAX];
    struct sync_value values[SYNC_VALUES_MAX];
    unsigned value_count;
    /* Every record that was ever durable on a node, until no election can find it any more. */
    struct sync_record *records;
    size_t record_count, record_size;
    struct sync_totals *totals;
    /* Of a site. The sets have a bit for each node. */
    uint32_t voters;      /* the usual ones */
    uint32_t written_off; /* by CLUSTER VOTERS ACCEPT-LOSS, until they have returned */
    uint32_t newcomers;   /* that have started without a file */
    uint64_t checked_stamps;
};

static inline struct sync_node *sync_of(const struct sim_node *node)
{
    return &node->sim->sync->nodes[node->index];
}

/* Returns true if the log that ends with head contains the entry. NULL is the empty log. */
static inline bool sync_log_has(const struct sim_write *head, const struct sim_write *entry)
{
    while (head && entry && head->depth > entry->depth)
        head = head->parent;
    return !entry || head == entry;
}

/* Returns true if the primary's end of the link exists. */
static inline bool sync_link_is_served(const struct sync_link *link, const struct sim_node *primary)
{
    return link->primary == primary && !link->dropped && link->primary_life == primary->life;
}

static inline uint64_t sync_progress_of(const struct sim_write *head)
{
    return head ? head->depth + 2 : 1;
}

static inline bool sync_is_starting(const struct sim_node *node)
{
    return node->sim->now_us < sync_of(node)->started_us;
}

static inline bool sync_omits(const char *without, const char *word)
{
    return without && strstr(without, word);
}

/* ---- sim_sync.c ---- */
/* Makes a cluster whose nodes have started. range: slots migrate atomically. */
struct sim *sync_world_new(const struct sim_options *options, bool range,
                           struct sync_totals *totals);
/* Runs until every shard is in order again, as an operator who accepts losses would. */
void sync_world_recover(struct sim *sim);
/* When all is calm, the promise covers every shard whose record is on. */
void sync_promises_renew(struct sim *sim);
/* Returns the owner of the value's slot according to node 0, which must run. May be NULL. */
struct sim_node *sync_owner(struct sim *sim, const struct sync_value *value);

/* ---- sim_sync_fault.c ---- */
/* Runs one episode of faults and ends them. */
void sync_faults_run(struct sim *sim, const char *without, bool switches);
/* CONFIG SET sync-replication. */
void sync_mode_set(struct sim_node *node, bool on);

/* ---- sim_sync_replace.c ---- */
/* Removes a replica for good, and adds a node with a new ID in its place. */
void sync_replica_replace(struct sim *sim);
/* The same for all nodes of a shard. Its data is lost. */
void sync_shard_replace(struct sim *sim);
/* A voter of a site restarts at once on an empty disk. The operator then adds it again. */
void sync_voter_replace(struct sim *sim);

/* ---- sim_sync_operator.c ---- */
/* Sends the node a random command that does not accept loss, or a sequence of them. */
void sync_operator_act(struct sim_node *node);
/* Reintroduces the nodes that CLUSTER FORGET or RESET have separated. All nodes must run. */
void sync_operator_repair(struct sim *sim);

/* ---- sim_stream.c ---- */
/* Sends an acknowledgement if the replica's policy asks for one. */
void sync_stream_acknowledge(struct sim_node *node);
/* Deletes the data of a node that does not run. */
void sync_stream_wipe(struct sim_node *node);
/* Resets the replica's connection. */
void sync_stream_break(struct sim_node *node);

/* ---- sim_gate.c ---- */
void sync_gate_acknowledge(struct sim_node *primary, const struct sim_node *replica,
                           const struct sync_packet *ack);
/* Returns true if an lcore could answer for the slot under a lease. */
bool sync_gate_leases(const struct sim_node *node, unsigned slot);
/* Returns true if the state machine allows a full resync. */
bool sync_gate_may_drop(const struct sim_node *node);

/* ---- sim_sync_check.c ---- */
/* The reply is sent. held: under a policy that holds replies. */
void sync_check_reply(struct sim_node *node, const struct sync_reply *reply, bool held);
void sync_check_electable(struct sim *sim);
void sync_check_leases(struct sim *sim);
/* The node is about to drop its data for a full resync. */
void sync_check_drop(struct sim_node *node);
/* Returns the least progress of the node in the records that could elect it, or 0 if none can. */
uint64_t sync_recorded_progress(const struct sim_node *node);

enum sync_survival {
    SURVIVAL_SURE,     /* the newest record has a member that kept its data, or is off */
    SURVIVAL_POSSIBLE, /* only an older record has, which an election may or may not find */
    SURVIVAL_NONE,
};
enum sync_survival sync_survival_of(struct sim *sim, const char *shard);
/* Returns the newest record of the shard that has been durable on any node, or NULL. */
const struct sync_record *sync_newest_record(const struct sim *sim, const char *shard);
/* An operator gives up the shard's answered writes. */
void sync_check_loss_accepted(struct sim *sim, const char *shard);
