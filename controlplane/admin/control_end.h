/* The node is asked to end: by a signal, or by SHUTDOWN. First a primary's writes stand still until
 * its replicas have everything, shutdown-timeout at most, unless NOW was said. Then, where save
 * points are configured, or SAVE is said, the data set is saved; if that fails the node stays, as
 * Redis does, unless FORCE was said.
 *
 * Before all that, an append-only file that was just turned on gets the data set, without which the
 * next start would find none. If that has failed the node stays. So it does while the file cannot
 * be written: it lacks what clients take for stored. One that cannot be opened has nothing: then it
 * is enough if the data set is saved. FORCE and NOSAVE do not wait.
 *
 * With FAILOVER, a cluster primary first hands its slots to a replica (cluster_step_down.h). With
 * SAFE, a node that still has slots then stays, unless FORCE was said.
 *
 * Writes do not stand still while a script runs. A signal waits for its end. So does SHUTDOWN,
 * until the script is busy: then it is refused. SHUTDOWN NOSAVE does not wait for it, also when
 * another one has begun that does: nothing that such a script has changed is kept.
 *
 * Owner: the control thread. Once at a time: who asks meanwhile waits for the same end. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "admin_mail.h"
#include "last_save.h"

struct control_server;

enum control_end_file {
    CONTROL_FILE_WHOLE,  /* or there is none */
    CONTROL_FILE_GROWS,  /* it is to get the data set */
    CONTROL_FILE_CHECKS, /* its thread is checking that the files still exist */
    CONTROL_FILE_FAILED,
    CONTROL_FILE_CLOSED, /* it cannot even be opened */
};

/* What the rest of the node does for it. Cheap; on the control thread. */
struct control_end_host {
    /* Has rdb_last_save() of dataplane/persistence/rdb_save.h run on an lcore, always the same one.
     * NULL: there is nothing to save, nor anybody who writes. */
    void (*save_order)(void *arg, struct last_save *save);
    /* NULL: no script runs for long; else the error of those whom it keeps waiting, "" as long as
     * they get none. */
    const char *(*script)(void *arg);
    /* Clients that are about to write wait, or go on. */
    void (*writes_hold)(void *arg, bool hold);
    /* The append-only file; NULL: there is none. */
    enum control_end_file (*file)(void *arg);
    /* The shutdown has failed or was aborted, and the node keeps running. May be NULL. */
    void (*stays)(void *arg);
};

enum control_end_stage {
    CONTROL_END_NONE,
    CONTROL_END_FAILOVER, /* a replica is taking over */
    CONTROL_END_FILE,     /* it waits for the append-only file */
    CONTROL_END_HOLDS,    /* writes are about to stand still */
    CONTROL_END_WAITS,    /* for replicas */
    CONTROL_END_SAVES,
    CONTROL_END_GIVES_UP, /* writes are about to go on */
};

struct control_end {
    struct control_end_host host;
    void *arg;
    struct mailbox *mailbox; /* the control thread's */
    struct last_save save, give_up;
    enum control_end_stage stage;
    uint64_t until_us; /* no longer for replicas */
    uint64_t tell_us;  /* what is waited for; UINT64_MAX: it was told */
    bool saves, force, now, safe;
    bool replicas;                /* are waited for */
    bool at_once;                 /* NOSAVE: whatever script runs */
    const char *why, *signal;     /* NULL: none has come */
    const char *refusal;          /* of those who ask, once it is given up */
    struct admin_request *askers; /* by next; NULL: a signal */
    bool file_awaited;            /* the wait for the AOF rewrite has been logged */
};

/* A signal: "SIGTERM", "SIGINT"; shutdown-on-sigterm and -sigint say how. */
void control_end_signal(struct control_server *server, const char *why);
/* SHUTDOWN. ADMIN_LATER: the node ends sooner or later, or the request gets an error. */
enum admin_outcome control_end_serve(struct control_server *server, struct admin_request *request);
/* Each round of the control thread; true: the next one is to come soon. */
bool control_end_round(struct control_server *server, uint64_t now_us);
