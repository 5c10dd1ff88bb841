/* The shell around the cluster's step function (controlplane/cluster/step/cluster.h): brings it
 * clocks, frames, requests and answers of the disk as events, and carries its actions out.
 *
 * Owner: the control thread. Views and PONGs are published by RCU and freed a grace period later;
 * every lcore says when it has seen a view (cluster_view_ack.h). The lease is renewed after
 * each step. Bounds: those of cluster.h, bus_port.h and nodes_writer.h. */
#pragma once
#include <stdint.h>
#include "admin_mail.h"
#include "bus_mail.h"
#include "cluster.h"
#include "cluster_mail.h"
#include "config.h"
#include "incarnation.h"
#include "mailbox.h"
#include "standby.h"

struct cluster_shell;
struct export_job;
struct import_event;
struct repl_shell;

/* What the rest of the node does for the cluster. Cheap; on the control thread. */
struct cluster_host {
    void *arg;
    struct cluster_shared *shared;
    struct copy_tracker *copy;
    /* Calls copy_tracker_follow(), and has the AOF record the label. */
    void (*copy_follow)(void *arg, uint64_t label);
    uint64_t (*slot_key_count)(void *arg, unsigned slot);
    uint64_t (*key_count)(void *arg);
    /* Deletes what keys it holds, soon, in pieces, on an lcore. */
    void (*delete_slot)(void *arg, unsigned slot);
    /* The same after an atomic migration, which has copied the keys of all databases. */
    void (*delete_migrated)(void *arg, unsigned slot);
    /* Hands the job to an lcore. */
    void (*export_start)(void *arg, struct export_job *job);
    void (*delete_all)(void *arg);
    /* After delete_all() on a node that is now a primary: returns true until a restart could not
     * bring the keys back, or the disk has failed. */
    bool (*is_deleting_all)(void *arg);
    /* Clients and replicas are told -LOADING, or served again. */
    void (*refuse)(void *arg, bool refuses);
    struct data_files (*files)(void *arg);
    /* While vouched is set, no reply leaves a node whose AOF is no longer whole, and each sync
     * of the AOF updates the position file (incarnation_file.h), unless position_fd is -1. */
    void (*aof_vouch)(void *arg, bool vouched, int position_fd);
    /* As in struct cluster_env. May be NULL. */
    const char *(*write_obstacle)(void *arg);
    bool (*diverged)(void *arg, const char *ip, unsigned port);
    struct standby_host standby; /* all zero in tests without a data plane */
};

#define CLUSTER_SHELL_ERROR_SIZE 768

/* Reads and locks cluster-config-file; the published configuration says the rest. NULL: err says
 * why. The host is copied. */
struct cluster_shell *cluster_shell_new(const struct cluster_host *host, struct mailbox *control,
                                        char err[CLUSTER_SHELL_ERROR_SIZE]);
/* Would that work with this configuration? Changes nothing, and does not mind a node that runs with
 * it. False: err says what cluster_shell_new() would. */
bool cluster_shell_test(const struct config *config, char err[CLUSTER_SHELL_ERROR_SIZE]);
/* Whom the node follows is the cluster's decision from now on. Borrowed; before the lcores run. */
void cluster_shell_connect(struct cluster_shell *s, struct repl_shell *replication);
/* Of the last run, by cluster-config-file. */
bool cluster_shell_is_replica(const struct cluster_shell *s);
/* Returns the state, for reading between rounds. */
const struct cluster *cluster_shell_state(const struct cluster_shell *s);
/* For the lcores: their ways to here, and the port of the bus. */
struct bus_path *cluster_shell_path(struct cluster_shell *s, unsigned lcore);
uint16_t cluster_shell_bus_port(const struct cluster_shell *s);
/* The lcores run; the state takes its first step. Their mailboxes are borrowed. */
void cluster_shell_start(struct cluster_shell *s, struct mailbox *const *lcores,
                         unsigned lcore_count, uint64_t now_us);
/* Follows the published configuration now, and not with its next tick. */
void cluster_shell_configure(struct cluster_shell *s);
/* Starts a save of nodes.conf. */
void cluster_shell_save(struct cluster_shell *s);
/* Returns true if the node knows another one, or has not published its first view yet. */
bool cluster_shell_knows_others(const struct cluster_shell *s);
/* Returns false, with the reason, if that configuration would confine the bus to the loopback while
 * the node has members elsewhere. */
bool cluster_shell_keeps_members(const struct cluster_shell *s, const struct config *next,
                                 char reason[CONFIG_ERROR_SIZE]);
/* The config_guard (config_apply.h) of CONFIG SET. */
bool cluster_shell_allows_config(void *shell, const struct config *next,
                                 char reason[CONFIG_ERROR_SIZE]);
/* Call after a successful CONFIG SET with these names and values. It includes
 * cluster_shell_configure(). */
void cluster_shell_config_set(struct cluster_shell *s, const struct slice *words, uint32_t count);
/* Each round of the control thread, after its mail. */
void cluster_shell_round(struct cluster_shell *s, uint64_t now_us);
/* Before the start: keys are being loaded, until cluster_shell_loaded(). */
void cluster_shell_loading(struct cluster_shell *s);
/* The data that is about to be loaded is the operator's choice, so replicas do not override it. */
void cluster_shell_restores(struct cluster_shell *s);
/* Returns true if this node is a replica, and not the only member of its in-sync set. */
bool cluster_shell_has_other_copy(const struct cluster_shell *s);
/* Call instead if there is no file to load, before the lcores run. */
void cluster_shell_no_file(struct cluster_shell *s);
/* Returns true while this primary refuses clients because its replicas may have its data. */
bool cluster_shell_yields(const struct cluster_shell *s);
/* Call when loading has finished. The arguments are those of struct control_data (control.h). */
void cluster_shell_loaded(struct cluster_shell *s, const char *replid, int64_t offset,
                          bool is_snapshot);
/* Call when a replica's data no longer matches its offset, before repl_shell_spoilt(). */
void cluster_shell_spoilt(struct cluster_shell *s);
/* When the next round is wanted. */
uint64_t cluster_shell_next_us(struct cluster_shell *s);
/* ADMIN_CLUSTER. */
enum admin_outcome cluster_shell_serve(struct cluster_shell *s, struct admin_request *request);
/* A client's message, for the other nodes: goes in one of the next rounds, once their links have
 * room. Takes it. */
void cluster_shell_publish(struct cluster_shell *s, struct cluster_publication *p);
/* Handles an event of a slot import, and frees it. Also after cluster_shell_stop(). */
void cluster_shell_import(struct cluster_shell *s, struct import_event *event);
/* A shutdown has begun, or was given up. Meanwhile the node declines to be in an in-sync set. */
void cluster_shell_shutdown_set(struct cluster_shell *s, bool shuts_down);
/* Returns true if this replica should leave the in-sync set before it shuts down, so that its
 * primary does not wait for it. cluster_shell_step_down() does that. */
bool cluster_shell_should_leave(const struct cluster_shell *s);
/* SHUTDOWN FAILOVER (cluster_step_down.h): starts the failover, or stops waiting for it. */
void cluster_shell_step_down(struct cluster_shell *s, bool begin);
/* Returns true while that failover is in progress. */
bool cluster_shell_steps_down(struct cluster_shell *s, uint64_t now_us);
/* Returns true if this node is a primary with slots. */
bool cluster_shell_has_slots(const struct cluster_shell *s);
/* The node ends: no event any more, links are reset, the disk gets its last text. Requests that
 * wait are dropped. Lcores read what is published until they have ended. */
void cluster_shell_stop(struct cluster_shell *s);
/* Call after an orderly shutdown of the lcores, while the node's data still exists. */
void cluster_shell_halted(struct cluster_shell *s);
/* No lcore runs any more, and the AOF is closed. */
void cluster_shell_free(struct cluster_shell *s);
