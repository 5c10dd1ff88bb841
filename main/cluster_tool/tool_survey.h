/* Discovers the cluster, checks that slots can be moved in it, and measures the slots. The
 * functions that return false have printed the reason. */
#pragma once
#include "node_fitness.h"
#include "text.h"
#include "tool_client.h"

#define ZONE_SIZE 256

struct member {
    struct tool_client client;
    bool usable;      /* a primary that is neither failing nor an arbiter */
    bool migrates;    /* it has CLUSTER MIGRATESLOTS */
    bool can_witness; /* it supports synchronous replication */
    bool synchronous; /* its replies wait for the in-sync set */
    bool strict;      /* and its shard has sync-replication yes */
    bool has_auto;    /* it supports sync-replication auto */
    unsigned replicas;
    char zone[ZONE_SIZE];  /* for check and create; empty if unknown */
    const char *unseen_by; /* for check: a member that suspects or lacks it, or NULL */
    bool linked;           /* for check: some member has a link to it, and does not suspect it */
    bool is_displaced;  /* another node answers at its internal address, where those links lead */
    bool is_leaving;    /* reconcile is about to prune it, so it need not be fit */
    bool warned;        /* the user has been told that it does not answer */
    bool has_open_slot; /* for diagnose */
    bool disowns_slot;  /* the list gives it a slot that its own view gives to another node */
    bool disagrees;     /* its view and the list give some slot to different nodes */
    bool lacks_seed;    /* its view does not have the node that the list is from */
    unsigned claim_end; /* 1 + the last slot that it owns in its own view; 0: none */
    struct text report; /* for member_field(); empty if it has not answered */
    /* Of a known member: its own line, if that may have an address that is only for clients. */
    const struct listed_node *self;
    struct node_profile profile; /* see tool_fitness.h */
};

struct survey {
    const struct tool_options *options;
    SSL_CTX *tls;
    struct node_list list;  /* as the first node on the command line that answers sees it */
    struct member *members; /* same indexes as the list */
    /* The address by which that node was found. Its member has the announced one, if that works. */
    char seed_name[CLIENT_NAME_SIZE];
    /* If set, discovery starts at any of these members, from seed_turn on. The caller owns it. */
    const struct node_list *seeds;
    unsigned seed_turn;
    /* If set, the addresses of these members replace those of the command line. Borrowed. */
    const struct member *contacts;
    /* Members that the tool has already reached, and reaches at the same address again. Borrowed.
     */
    const struct member *known;
    unsigned known_count;
    bool is_outside; /* the tool reaches the nodes only at the addresses for clients */
    /* If set, it is asked before each migration. It returns false after printing an error. */
    bool (*target_check)(void *context, struct tool_client *target, const char *target_id);
    void *target_context;
    bool explicit_voters;
    bool has_keys; /* keys and bytes are known for all slots */
    uint64_t keys[SLOTS];
    uint64_t bytes[SLOTS];  /* estimated from the average size of the owner's keys */
    uint64_t cpu_us[SLOTS]; /* during the sample, with --by load */
};

/* Sets up a client for the node at this position of the command line. */
void survey_client_init(const struct survey *s, unsigned position, struct tool_client *c);
/* Only lists the members, in whatever state they are. */
bool survey_list(struct survey *s);
/* Succeeds if every slot has a reachable owner, no open slot prevents the command, and the
 * primaries agree. It waits for running migrations without a limit, and for other transient states
 * up to the timeout. */
bool survey_discover(struct survey *s);
/* Fails only if the chosen metric is unavailable. */
bool survey_measure(struct survey *s);
/* Measures the keys and bytes of one primary's slots. Returns false with the client's error set if
 * it does not count their keys; its bytes are then spread evenly. */
bool survey_sizes_read(struct survey *s, unsigned index);
void survey_free(struct survey *s);

/* Returns the index of the node with this address, host, ID or ID prefix. Prints an error and
 * returns NODE_NONE unless exactly one node matches. */
unsigned survey_find(const struct survey *s, const char *name);
/* Returns the index of the working primary of a node's shard, or NODE_NONE if it is unknown. */
unsigned survey_shard_primary(struct survey *s, unsigned index);
/* Reads a node's CLUSTER NODES. Returns false with the client's error set, and prints nothing. */
bool survey_view(struct tool_client *c, struct node_list *view);
/* The same, with the internal addresses. The client's reply is then the node's CLUSTER INFO. */
bool survey_addresses_view(struct tool_client *c, struct node_list *view);
/* Returns the options for a connection to an address that may lead nowhere. */
struct tool_options survey_brief_options(const struct tool_options *o);
/* Returns true if the node with this ID answers at the client's address within a short time. */
bool survey_probe(const struct tool_client *at, const char *id);
/* Returns an open slot of a node's view that prevents the command, or SLOTS. A backup or restore of
 * some slots only needs their owners to have all keys that clients can see. */
unsigned survey_open_slot(const struct tool_options *o, const struct node_list *view);
/* Returns true if an entry of CLUSTER GETSLOTMIGRATIONS is in a final state. */
bool job_is_finished(const redisReply *job);
