/* DEBUG LOADAOF: drops the dataset and loads the AOF as at startup. Clients get -LOADING meanwhile.
 * The replication log restarts, so replicas need a full resync afterwards.
 *
 * The dataset is dropped only if the AOF contains all of it. The command is therefore refused while
 * the AOF is off, cannot be written or is still incomplete, and on a replica. An error while
 * loading makes the node exit, as at startup.
 *
 * Owner: the control thread. One reload runs at a time. */
#pragma once
#include "admin_mail.h"
#include "boot_aof.h"
#include "worker.h"

enum reload_aof_stage {
    RELOAD_AOF_NONE,
    RELOAD_AOF_STOPS,  /* an lcore checks that the AOF is complete and stops writing it */
    RELOAD_AOF_RETRY,  /* the AOF was not complete */
    RELOAD_AOF_CLOSES, /* the dataset is dropped; the AOF thread is exiting */
    RELOAD_AOF_LOADS,
};

struct reload_aof {
    struct node *node;
    struct mailbox *control;
    struct boot_aof *files;               /* reused from startup */
    void (*notify)(void *arg, bool over); /* false: dataset dropped; true: reloaded */
    void (*failed)(void *arg);            /* the error is already logged */
    void *arg;
    /* Private to reload_aof.c. */
    enum reload_aof_stage stage;
    struct mail mail;
    uint64_t until_us;
    struct admin_request *request;
};

enum admin_outcome reload_aof_request(struct reload_aof *r, struct admin_request *request);
/* Called several times per second. */
void reload_aof_tick(struct reload_aof *r, uint64_t now_us);
/* Frees a pending request without a reply, at shutdown. */
void reload_aof_drop(struct reload_aof *r);
