/* The members that "slotwire cluster reconcile" lists, as they describe themselves. Their names
 * lead to them even when the cluster has lost their addresses.
 *
 * Two marks protect a pruned node from a run with an older list. While it is being drained, it has
 * PRUNE_MARK and its run ID as its MARK_DIRECTIVE. The run ID keeps a mark that CONFIG REWRITE has
 * stored from taking effect again. Afterwards the node knows the cluster and has a config epoch,
 * but the cluster has forgotten it. Its nodes.conf keeps that state across restarts. */
#pragma once
#include "tool_inspect.h"

#define MARK_DIRECTIVE "cluster-announce-human-nodename"
#define PRUNE_MARK "pruned-"
#define MEET_SAMPLE "CLUSTER MEET ip port" /* for member_may_run() */

enum presence {
    PRESENCE_SILENT, /* no answer, or one from another node */
    PRESENCE_NEW,
    PRESENCE_MEMBER,
    PRESENCE_PRUNED,
    PRESENCE_FOREIGN, /* in another cluster, or alone with slots or keys */
};

/* The measures of a node's long-running work. */
enum work { WORK_RESYNC_BYTES, WORK_LOADED_BYTES, WORK_MIGRATION_PASSES, WORK_KINDS };

struct roster_entry {
    const char *address; /* as on the command line */
    char host[NODE_HOST_SIZE];
    unsigned port;
    bool is_name;               /* the host is not an IP address */
    struct name_lookup *lookup; /* one that has outlasted a pass, or NULL */
    struct member *member;      /* its client has the numeric address that has answered */
    struct node_list view;      /* empty if it is silent */
    enum presence presence;
    bool marked;
    bool was_member;               /* or new, and without a mark, in any pass of this run */
    unsigned slots;                /* when it last answered */
    uint64_t migration_passes;     /* consecutive ones in which it was migrating slots */
    uint64_t furthest[WORK_KINDS]; /* since its slots changed, or roster_work_reset() */
};

struct roster {
    const struct tool_options *options;
    unsigned count;
    struct roster_entry *entries;   /* sorted by address, so that all runs create one layout */
    struct member *members;         /* same indexes */
    struct roster_entry *reference; /* its view is the cluster's; NULL if all are new or silent */
    bool lacks_permission;          /* for a command that a dry run has foreseen */
    bool work_advances; /* a resync, load or migration has got further than any earlier attempt */
    bool is_behind_nat; /* a node has not answered at the address that it announces */
};

#define LISTED_EACH(r, e) \
    for (struct roster_entry *e = (r)->entries; e < (r)->entries + (r)->count; e++)

static inline const struct listed_node *entry_self(const struct roster_entry *e)
{
    return &e->view.nodes[e->view.myself];
}

/* Returns false if memory is exhausted. Call roster_free() in any case. */
bool roster_init(struct roster *r, const struct tool_options *options);
void roster_free(struct roster *r);
/* Queries all members concurrently. Appends a line to the problems for each one that is silent, in
 * another cluster, or pruned. */
void roster_read(struct roster *r, SSL_CTX *tls, struct text *problems);
/* Makes the next attempt at each kind of work count as the first. */
void roster_work_reset(struct roster *r);

/* Returns the entry that has answered with this ID, or NULL. */
struct roster_entry *roster_find(const struct roster *r, const char *id);
unsigned roster_count(const struct roster *r, enum presence presence);
bool entry_knows(const struct roster_entry *e, const char *id);
/* Returns true if the entry's host is the node's IP address or its announced host name. Except with
 * --connect-only, a search domain may complete the host. */
bool entry_names(const struct roster_entry *e, const struct listed_node *node);
/* Returns true if the node has been pruned, or is being pruned, and this run may not undo that. */
bool entry_is_barred(const struct roster *r, const struct roster_entry *e);
/* Returns true if all members are new, or are as an interrupted creation has left them. */
bool roster_needs_creation(const struct roster *r);
/* Returns true for a primary without slots that is not an arbiter. The entry must have answered. */
bool entry_lacks_role(const struct roster_entry *e);
/* Returns true if all entries are members, and none lacks a role. */
bool roster_has_all_roles(const struct roster *r);

/* Returns false if the node has no mark, or does not answer. */
bool node_is_marked(struct tool_client *c);
/* Returns true if the member's CLUSTER REPLICATE takes both NO ONE and KEEP-LAST-COPY. */
bool member_has_replicate_options(const struct member *m);
/* Sends a command that replies with a status. Returns false with the client's error set. */
bool member_order(struct member *m, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* As client_may_run(), but prints the error. */
bool member_may_run(struct member *m, const char *command);
/* Sends CLUSTER MEET. Returns false after printing an error. */
bool entry_meet(struct roster_entry *from, const struct roster_entry *to);
/* Repeats CLUSTER FORGET for the members that have missed it. Gossip brings a running node back
 * into the reference's view instead, where the planner finds it. A failed one needs --prune. */
void roster_tidy(struct roster *r);
/* Takes back the pruned nodes that are not barred, or for a dry run only prints that. Returns true
 * if there are any. */
bool roster_readmit(struct roster *r, bool dry_run);
/* Gives members the addresses of the peers that they have lost, or for a dry run only prints that.
 * Returns true if there are any. */
bool roster_reconnect(struct roster *r, bool dry_run);
