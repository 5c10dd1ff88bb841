/* What the cluster wants of replication: whom this node follows, how far it is, and writes that
 * stand still for a manual failover. Control thread. */
#pragma once
#include "cluster.h"
#include "replication_shell.h"

/* Follow the node at this address. same: the one that is followed already, which has moved. */
void repl_shell_follow(struct repl_shell *s, const char *ip, uint16_t port, bool same);
/* Sets the node ID that is sent to a primary in later handshakes. */
void repl_shell_identify(struct repl_shell *s, const char *node_id);
/* We are a primary: what was applied stays, and is the beginning of a history of our own. */
void repl_shell_lead(struct repl_shell *s);
/* After that: empty() deletes all data, soon; it is called once nothing of our old primary is under
 * way any more, and what is left then is no state of its history. */
void repl_shell_empty(struct repl_shell *s, void (*empty)(void *arg), void *arg);
/* Before the lcores run: nodes.conf says that we are a replica. The order to follow comes later. */
void repl_shell_begin_as_replica(struct repl_shell *s);
struct cluster_replication repl_shell_standing(const struct repl_shell *s);
/* The control thread's TCP connections; borrowed. */
struct links *repl_shell_links(const struct repl_shell *s);

/* The primary that we follow has said where its log ends; at_us: when that came. */
void repl_shell_primary_at(struct repl_shell *s, uint64_t offset, uint64_t at_us);

/* Stops writes; held(arg, offset) once nothing changes any more, unless the release comes first. */
void repl_shell_hold(struct repl_shell *s, void (*held)(void *arg, uint64_t offset), void *arg);
void repl_shell_release(struct repl_shell *s);
