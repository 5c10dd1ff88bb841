/* The nodes of a run, and what an operator would do with them. Node I starts on host I. */
#pragma once
#include "client.h"
#include "history.h"
#include "plan.h"

#define NODES_MAX 9
#define SPARE_HOST (&hosts[HOSTS_MAX - 2])
#define TAGS 6 /* hash tags: "{a}" and so on */

struct server {
    char name[8], id[48];
    struct host *host;
    struct process *process;
    unsigned domain;
    const struct server *shard; /* its first primary; NULL: not known yet, or no cluster */
    bool is_arbiter;
    bool was_primary;         /* when the episode began */
    bool busy;                /* a fault owns it, and starts it again */
    bool may_exit;            /* its disk has failed since it started */
    bool stopped_replicating; /* for a documented cause, and waits for the operator */
    bool refused_exit;        /* because its AOF is incomplete */
    bool lost_log;            /* for lack of memory, so its AOF lacks writes until a rewrite */
    bool tiny_slices;
    const char *env[3];
};
extern struct server nodes[NODES_MAX];
extern unsigned node_count;
#define each_node(n) for (struct server *n = nodes; n < nodes + node_count; n++)

/* What the manual allows the faults of this episode to lose. */
enum loss { LOSES_NOTHING, LOSES_RECENT, LOSES_ANYTHING };
extern enum loss allowed_loss;
void loss_allow(enum loss loss);

/* Starts the nodes, and joins them. */
void world_create(void);
void node_start(struct server *n);
/* Sends SIGTERM, and returns false if the node keeps running. */
bool node_stop(struct server *n);
bool node_is_running(const struct server *n);
/* Returns the node whose address the text starts with, or NULL. */
struct server *node_at(const char *address);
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
