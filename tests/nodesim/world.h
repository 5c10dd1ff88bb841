/* The nodes of a run, and what an operator would do with them. Node I starts on host I. */
#pragma once
#include "client.h"
#include "history.h"
#include "plan.h"

#define SPARE_HOST (&hosts[HOSTS_MAX - 2])
#define TAGS 6   /* hash tags: "{a}" and so on */
#define DIGITS 6 /* of a value in a list */

struct server {
    char name[8], hostname[16], id[48];
    struct host *host;
    struct process *process;
    unsigned domain;
    const char *maxmemory, *policy; /* unless it is unfit */
    const struct server *shard;     /* its first primary; NULL: not known yet, or no cluster */
    const struct server *upstream;  /* outside a cluster: as the operator has configured it */
    const char *directory, *next_directory; /* "" is the root; the next is NULL except in a move */
    uint64_t primary_until_ns;              /* NEVER: it is a primary */
    uint64_t replaced_ns;                   /* when it last became a replica */
    uint64_t
        deposed_ns; /* with reconcile: the end of its last lead that an unplanned election ended */
    uint64_t promised_since_ns; /* the durability of the plan; NEVER: the operator has lowered it */
    uint64_t logged_ns;         /* its last log line */
    bool files_replaced;        /* by a fault of this episode */
    bool files_lost;            /* under the running node, which has yet to restore them */
    const struct inode *deleted_conf; /* the nodes.conf that such a fault has deleted */
    bool has_changed_bit; /* in its AOF, until the node or the operator has dealt with it */
    bool resynced;        /* in this episode, and its AOF may still lack the new base */
    bool has_loaded;      /* its files, since it started */
    bool is_arbiter;
    bool is_old;              /* it starts without shard records, like release 0.6.0 */
    bool is_listed;           /* it is meant to be in the cluster; only reconcile omits nodes */
    bool is_new;              /* it has been outside the cluster in this episode */
    bool is_unfit;            /* a small cache among other nodes, until the operator corrects it */
    bool has_moved;           /* to another shard, in this episode */
    bool was_primary;         /* when the episode began */
    bool busy;                /* a fault owns it, and starts it again */
    bool may_exit;            /* its disk has failed since it started */
    bool stopped_replicating; /* for a documented cause, and waits for the operator */
    bool has_stray_keys;      /* it has loaded keys of slots that have moved away */
    bool refused_exit;        /* because its AOF is incomplete */
    bool lost_log;            /* for lack of memory, so its AOF lacks writes until a rewrite */
    bool tiny_slices;
    unsigned tiny_thresholds;
    const char *env[3];
};
extern struct server nodes[NODES_MAX];
extern unsigned node_count;
#define each_node(n) for (struct server *n = nodes; n < nodes + node_count; n++)

extern struct server *leader; /* outside a cluster: the primary */
extern bool leader_changes;   /* a FAILOVER is running, so `leader` may be a replica */
extern bool slots_migrate;    /* in this episode */
extern bool had_old_nodes;    /* in this episode */
extern uint64_t episode_start_ns;

/* Returns true if every shard's replies wait for its in-sync set throughout this episode. */
bool shards_are_protected(void);
bool old_nodes_exist(void);

/* The most that the faults of this episode may lose. list_history.c decides for each operation. */
enum loss { LOSES_NOTHING, LOSES_RECENT, LOSES_ANYTHING };
extern enum loss allowed_loss;
void loss_allow(enum loss loss);

/* Starts the nodes, and joins them. */
void world_create(void);
void node_start(struct server *n);
/* Sends SIGTERM, and returns false if the node keeps running. */
bool node_stop(struct server *n);
bool node_is_running(const struct server *n);
bool node_may_lead(const struct server *n);
bool node_is_member(const struct server *n);
/* Returns false if the node cannot have been in the other one's shard during this episode. */
bool node_may_share_shard(const struct server *n, const struct server *other);
void node_role_note(struct server *n, bool is_primary);
/* Returns NULL if the host has no node. */
struct server *node_on(const struct host *host);
/* Returns the node whose address the text starts with, or NULL. */
struct server *node_at(const char *address);
/* Returns NULL if no node has this ID now. */
struct server *node_with_id(const char *id);
/* Returns the node that this one replicates, the node itself, or NULL if it does not answer. */
struct server *node_upstream(struct server *n);
/* Runs "slotwire cluster" with these words, and returns its exit status. */
int tool_run(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* A client's idea of which node serves each tag. All zero is a valid start. */
struct routes {
    unsigned node[TAGS];
};
/* Follows a redirection, or tries the next node if this one is unavailable. */
void routes_learn(struct routes *routes, unsigned tag, const redisReply *reply);
