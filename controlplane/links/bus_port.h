/* The cluster bus as the control thread sees it: links by number, whole valid messages in, frames
 * out. The lcores terminate the links (common/mail/bus_mail.h); each is given to one of them in
 * turn.
 *
 * Owner: the control thread. Nothing is told from inside the calls below. Bounds: what lcores
 * accept (bus/bus_link.h), links that the state asks for, and frames that a peer has not taken:
 * cluster-link-sendbuf-limit bytes, BUS_PORT_QUEUE_MAX without one. Who has messages of clients to
 * send waits while a link is half full (bus_port_is_behind()), so that one that moves is never cut
 * for them. Past the limit one that takes nothing is. Messages that are lost with a link are
 * counted, and told once in a while.
 *
 * A kernel socket cannot see the mark on the RST of a peer's guard. With `nic kernel`, a peer's
 * process therefore counts as dead if the peer resets our link and then refuses the next one. A
 * node that shuts down in order closes its links instead. */
#pragma once
#include <stdint.h>
#include "bus_mail.h"
#include "cluster.h"

#define BUS_PORT_SHARD_MAX 64 /* links that SPUBLISH can use without the control thread */

struct bus_port;

struct bus_port_user {
    /* Ours is connected, or a peer's was accepted (CLUSTER_LINK_INBOUND is set). Addresses without
     * port. */
    void (*up)(void *arg, cluster_link_id id, struct slice local_ip, struct slice peer_ip);
    /* Ours could not be opened. */
    void (*failed)(void *arg, cluster_link_id id);
    /* It ended; nothing more of it comes. died_us is when it ended with its peer's process,
     * or else 0. Such a link may never have been up. */
    void (*down)(void *arg, cluster_link_id id, uint64_t died_us);
    /* The message lives for the call, which may set the frame's accepted or refused.
     * True: its sender is a node of the cluster. */
    bool (*frame)(void *arg, cluster_link_id id, struct bus_frame *frame);
};

struct bus_port *bus_port_new(struct mailbox *control, const struct bus_port_user *user, void *arg);
/* The way to an lcore, to be completed by it before it runs. */
struct bus_path *bus_port_path(struct bus_port *p, unsigned lcore);
/* How many lcores there are; before any link is opened. */
void bus_port_start(struct bus_port *p, unsigned lcore_count);
/* Tells of links that were cut. Each round of the control thread, first. */
void bus_port_tick(struct bus_port *p, uint64_t now_us);
/* The node ends: resets all links; nothing is told any more. */
void bus_port_stop(struct bus_port *p);
/* No lcore is left. */
void bus_port_free(struct bus_port *p);

/* up() or failed() follows. */
void bus_port_open(struct bus_port *p, cluster_link_id id, const char *ip, uint16_t port);
/* What was sent goes out first. Nothing of it is told any more. Unknown ids are those that have
 * ended already. */
void bus_port_close(struct bus_port *p, cluster_link_id id);
/* Takes a reference. */
void bus_port_send(struct bus_port *p, cluster_link_id id, struct cluster_frame *frame);
/* Clients' messages that no link could take are told with those that are lost with one. */
void bus_port_lost(struct bus_port *p, uint64_t messages);
/* Tells the lcores which links lead to the other nodes of the shard, so that they send SPUBLISH
 * there themselves. Unless the list is complete, they leave that to the control thread. */
void bus_port_shard_set(struct bus_port *p, struct cluster_shared *shared,
                        const cluster_link_id *ids, unsigned count, bool complete);
/* Adds the messages that have bypassed the control thread since the last call to sent and received,
 * which are indexed by type. */
void bus_port_counts_take(struct bus_port *p, uint64_t *sent, uint64_t *received);
/* Some link is half full, and moves: clients' messages wait until it has room. */
bool bus_port_is_behind(struct bus_port *p);
/* When the peer last took bytes with more behind them (as if the link's lcore had run ever since),
 * and when a part of a message came; 0: never. */
void bus_port_moved(const struct bus_port *p, cluster_link_id id, uint64_t *taken_us,
                    uint64_t *heard_us);
/* Bytes that the peer has not taken, for CLUSTER LINKS. */
uint64_t bus_port_queued(const struct bus_port *p, cluster_link_id id);
/* Of all links. */
uint64_t bus_port_queued_all(const struct bus_port *p);
