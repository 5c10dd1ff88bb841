/* The shell's state, shared by the files of this directory. Owner: the control thread. */
#pragma once
#include "bus_port.h"
#include "cluster_handover.h"
#include "cluster_mail.h"
#include "cluster_settings.h"
#include "cluster_shell.h"
#include "cluster_step_down.h"
#include "migration_shell.h"
#include "reply_cache.h"
#include "retired.h"
#include "role_reply.h"
#include "sync_shell.h"

struct cluster_shell {
    struct cluster_host host;
    struct mailbox *control;
    struct cluster *cluster;
    struct cluster_actions actions;
    struct cluster_config settings;
    uint64_t config_version; /* settings are of this one */
    struct nodes_file *file;
    struct nodes_writer *writer;
    uint64_t save_us; /* when the last save began */
    struct bus_port *port;
    struct cluster_view_ack *seen;
    struct retirement retired;
    struct admin_request *waiting; /* requests that the state has not answered */
    struct role_reply role_reply;
    struct reply_cache reply_cache;
    uint64_t steps; /* of the state machine so far */
    /* Clients' messages that wait for room on the links, oldest first. Bound: cluster_mail.h. */
    struct cluster_publication *messages, *messages_last;
    struct bus_frame *frame; /* of this step */
    uint64_t request_id;
    uint64_t tick_due_us;
    struct repl_shell *replication; /* NULL: none, in tests */
    char following_id[BUS_NAME_SIZE + 1];
    struct cluster_replication standing; /* as the state knows it */
    uint64_t standing_due_us;
    uint64_t catches_up_until_us;
    struct cluster_handover handover;
    struct cluster_step_down step_down;
    struct migration_shell migration;
    struct sync_shell sync;
    struct standby *standby;        /* NULL: none, in tests */
    struct cluster_pong *held_pong; /* while it yields: not published; NULL: none */
    cluster_link_id *owed;          /* links, both ways, with a PING or PONG that was held back */
    size_t owed_count;
    bool loading;  /* since before the start */
    bool releases; /* writes go on once this step's actions are carried out */
    uint64_t published_version, settled_version; /* of views */
    uint64_t lease_until_us;
    bool lapsed; /* the lease ran out … */
    bool ticked; /* … and the state has had a TICK since */
    bool stepping;
};

/* Runs one step of the state machine and carries out its actions. Not from within a step. */
void cluster_shell_step(struct cluster_shell *s, struct cluster_event *event);

/* Reports the state of replication to the state machine if it has changed or is due. Not from
 * within a step. */
void cluster_shell_standing_tell(struct cluster_shell *s, uint64_t now_us);
/* Locks and reads nodes.conf, and builds s->cluster. Returns false with the reason in err. */
bool cluster_shell_state_open(struct cluster_shell *s, char err[CLUSTER_SHELL_ERROR_SIZE]);

/* Returns true once when this replica must force a failover, because a Valkey primary has named it
 * as its successor and has then exited. */
bool cluster_shell_succeeds(struct cluster_shell *s, uint64_t now_us);
