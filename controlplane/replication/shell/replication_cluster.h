/* What the cluster wants of replication: whom this node follows, how far it is, and writes that
 * stand still for a manual failover. Control thread. */
#pragma once
#include "cluster.h"
#include "replication_shell.h"

/* Follow the node at this address. same: the one that is followed already, which has moved. */
void repl_shell_follow(struct repl_shell *s, const char *ip, uint16_t port, bool same);
/* Sets the node IDs of this node and of its primary, for later handshakes. */
void repl_shell_identify(struct repl_shell *s, const char *node_id, const char *primary_id);
/* We are a primary: what was applied stays, and is the beginning of a history of our own. */
/* has_all_writes: of those that the former primary has acknowledged. */
void repl_shell_lead(struct repl_shell *s, bool has_all_writes);
/* Undoes repl_shell_lead() for a promotion that has served no slot. The node follows the same
 * primary again, and its data counts as the copy that it was, with the same age. */
void repl_shell_resume(struct repl_shell *s, const char *ip, uint16_t port);
/* After that: empty() deletes all data, soon; it is called once nothing of our old primary is under
 * way any more, and what is left then is no state of its history. */
void repl_shell_empty(struct repl_shell *s, void (*empty)(void *arg), void *arg);
/* Before the lcores run: nodes.conf says that we are a replica. The order to follow comes later. */
void repl_shell_begin_as_replica(struct repl_shell *s);
/* Returns true while ROLE reports a replica. */
bool repl_shell_is_replica(const struct repl_shell *s);
struct cluster_replication repl_shell_standing(const struct repl_shell *s);
/* The control thread's TCP connections; borrowed. */
struct links *repl_shell_links(const struct repl_shell *s);

/* The primary that we follow has said where its log ends; at_us: when that came. */
void repl_shell_primary_at(struct repl_shell *s, uint64_t offset, uint64_t at_us);

/* ---- synchronous replication ---- */

enum repl_resync {
    REPL_RESYNC_DENIED, /* the data must be kept: the replica disconnects and tries again later */
    REPL_RESYNC_ALLOWED,
    REPL_RESYNC_TRUSTED, /* the primary has all committed writes, even if it has far fewer keys */
};

/* Sets the function that is asked before each full resync drops this node's data. */
void repl_shell_guard_resync(struct repl_shell *s, enum repl_resync (*ask)(void *arg), void *arg);
/* While held, the replica does not connect to its present primary. The function that is asked may
 * set the hold, but not end it. */
void repl_shell_hold_link(struct repl_shell *s, bool held);
/* Sets the function that is called when a link has ended in a way that may have left a command or
 * transaction half applied. If it returns true, only a full resync can follow. */
void repl_shell_on_damage(struct repl_shell *s, bool (*damaged)(void *arg), void *arg);
/* Returns true from the start of a full resync until its data is in place or it has failed. */
bool repl_shell_resyncs(const struct repl_shell *s);
/* While keeps is set, a primary's replication log is on, even without replicas. */
void repl_shell_keep_log(struct repl_shell *s, bool keeps);
/* While refuses is set, PSYNC and SYNC get an error, so that replicas keep their data. */
void repl_shell_refuse_replicas(struct repl_shell *s, bool refuses);
/* Returns the replication ID, or NULL if the ID and the log's end do not identify the data. */
const char *repl_shell_history(const struct repl_shell *s);
/* The same, but returns the previous ID if the current one is still unused. */
const char *repl_shell_resume_id(const struct repl_shell *s);

/* Stops writes; held(arg, offset) once nothing changes any more, unless the release comes first. */
void repl_shell_hold(struct repl_shell *s, void (*held)(void *arg, uint64_t offset), void *arg);
void repl_shell_release(struct repl_shell *s);
