/* The control thread: mail from the lcores, the unix socket, signals, the log, and a watch over the
 * lcores' heartbeats.
 *
 * Owner: one thread, the process's first; it may wait, in an epoll set that mail wakes. Pieces of
 * work are short; what waits for the disk (rewriting the configuration file) a helper thread does.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "admin_mail.h"
#include "capture.h"
#include "control_end.h"
#include "copy_history.h"
#include "link_mail.h"
#include "mailbox.h"

#define CONTROL_TICK_US 100000
#define CONTROL_STOP_US 2000000 /* an orderly end takes no longer */

struct bus_path;
struct cluster;
struct cluster_host;
struct config;
struct control;
struct http_router;
struct repl_host;
struct replica_seat;
struct seat_mail;

struct config;

struct control_options {
    const char *config_path; /* of the file that was loaded, absolute; NULL or "": none */
    /* Runs on an lcore for each new local client: lcore_accept_local() of
     * dataplane/lcore/lcore.h. */
    void (*local_lcore_run)(struct mail *open, void *worker);
    /* Runs on an lcore for each mail of a link: link_stream_mail() of
     * dataplane/lcore/link_stream.h. */
    void (*link_lcore_run)(struct link *link, struct link_mail *mail, void *worker);
    struct control_end_host end; /* before that */
    /* ADMIN_LOAD_FILE. */
    enum admin_outcome (*load_file)(void *arg, struct admin_request *request);
    /* A CONFIG SET has been published. May be NULL. */
    void (*configured)(void *arg);
    /* Called on a helper thread before CONFIG REWRITE saves this configuration. Returns false, with
     * errno, if a start with it would not find the AOF. May be NULL. */
    bool (*will_save)(void *arg, const struct config *config);
    /* It is in effect everywhere, and its answer has been posted. May be NULL. */
    void (*settled)(void *arg);
    /* Once the end was asked for, on the control thread, with the reason ("SIGTERM", "SHUTDOWN"):
     * asks the lcores to end, without waiting. May be NULL. */
    void (*stopping)(void *arg, const char *why);
    /* From then on: have the lcores ended? NULL: at once. */
    bool (*stopped)(void *arg);
    /* About ten times a second; may be NULL. */
    void (*tick)(void *arg, uint64_t now_us);
    /* The node's part in a cluster; NULL: cluster-enabled no. */
    const struct cluster_host *cluster;
    const struct repl_host *replication; /* NULL: none */
    void *arg;
    const struct capture_ops *capture; /* NULL: there is nothing to capture */
    void *capture_arg;
    struct http_router *http; /* what metrics-port serves; NULL: nothing */
};

/* Blocks the signals that the control thread reads itself (SIGTERM, SIGINT) and ignores SIGHUP and
 * SIGPIPE: first thing in main, so that all threads inherit it. */
void control_signals_setup(void);

/* Opens what the published configuration names (the unix socket). NULL: err says why. */
#define CONTROL_ERROR_SIZE 768
struct control *control_new(const struct control_options *options, char err[CONTROL_ERROR_SIZE]);
/* For struct node: where lcores post to. Lives until control_free(). */
struct mailbox *control_mailbox(struct control *c);
/* For the lcores: their ends of the cluster bus, and its port; NULL and 0: there is no cluster. */
struct bus_path *control_bus_path(struct control *c, unsigned lcore);
uint16_t control_bus_port(const struct control *c);
/* Returns the cluster's state, for reading on the control thread; NULL without a cluster. */
const struct cluster *control_cluster(const struct control *c);
/* On the control thread, before and after CONFIG SET: move the kernel's listening sockets, as
 * local_listeners.h describes. reason has CONFIG_ERROR_SIZE bytes. */
bool control_ports_try(struct control *c, const struct config *next, const char **culprit,
                       char *reason);
void control_ports_follow(struct control *c);
/* As local_listeners_each(). */
void control_listeners_each(const struct control *c,
                            void (*each)(void *arg, const char *address, uint16_t port, int fd),
                            void *arg);
/* The cluster's file says that this node is a replica. */
bool control_begins_as_replica(const struct control *c);
/* Before control_run(): the lcores' mailboxes, for clients of the unix socket and links; borrowed,
 * and read until control_run() has returned. */
void control_lcores_set(struct control *c, struct mailbox *const *lcores, unsigned lcore_count);
/* Until a signal, SHUTDOWN or control_stop(); then until the lcores have ended, CONTROL_STOP_US at
 * most: clients get their last replies meanwhile. The caller is a QSBR reader (online), has its
 * metrics block, and has called log_start(). Further signals change nothing: supervisors send them
 * twice, and the end is bounded. */
void control_run(struct control *c);
/* After that, when the lcores' threads have ended. It may send them mail. */
void control_lcores_joined(struct control *c);
/* After that: what lcores' last mail (lcores_read_mail()) has led to. */
void control_read_mail(struct control *c);
/* After that, in an orderly shutdown, while the node's data still exists. */
void control_halted(struct control *c);
/* At the same point: returns the replication ID for a partial resync after a restart, or NULL. */
const char *control_resume_id(const struct control *c);
/* Before control_run(): the data set that the node was last saved with is being loaded. */
void control_loading(struct control *c);
/* Instead of that, before the lcores run: there is no file that could be loaded. */
void control_no_file(struct control *c);
/* The same while the node runs, as a primary: the log begins anew, and so does its history. */
void control_loads_anew(struct control *c);
/* Before loading: the operator has replaced the data with a backup. */
void control_restores(struct control *c);
/* Returns true if this node is a replica, so that it can fetch its data again. */
bool control_has_other_copy(const struct control *c);
/* What the loaded files say about the data. */
struct control_data {
    const char *replid; /* its position for PSYNC; "": unknown */
    int64_t offset;     /* the same; -1: unknown */
    struct copy_history history;
    bool is_snapshot;      /* it comes from an RDB file alone, so later writes may be missing */
};
/* On the control thread: loading has finished. Returns true if clients may now be served, and false
 * if the node is shutting down, or is an empty primary whose replicas may have its data. */
bool control_loaded(struct control *c, const struct control_data *data);
/* Any thread; why lives as long as the process. */
void control_stop(struct control *c, const char *why);
/* For struct node: a client's PUBLISH for the other nodes (common/mail/cluster_mail.h). control:
 * what the mailbox is run with. */
void control_cluster_publish(struct mail *mail, void *control);
/* For struct node: an event of an import (common/mail/import_mail.h). */
void control_cluster_import(struct mail *mail, void *control);
/* For struct node, and for replication's host: mail of a replica's lcore, and of a snapshot
 * (common/mail/replica_mail.h). */
void control_replica_seat(struct replica_seat *seat, struct seat_mail *mail, void *control);
void control_snapshot_news(struct mail *mail, void *control);
/* The same: of the node's role (common/mail/primary_link.h). */
void control_role_news(struct mail *mail, void *control);
/* Closes and removes the socket. No lcore runs any more; what is left in the mailbox is dropped. */
void control_free(struct control *c);
