/* DEBUG LOADAOF: the node puts its data set away and loads the append-only file, as at the start.
 * Clients get -LOADING meanwhile; replicas begin anew behind it, since the log does.
 *
 * The data goes only when the file has all of it. So it is refused while the file is off, cannot be
 * written or does not have the data set yet, and on a replica. What is wrong with the file then
 * ends the node, as it does at the start.
 *
 * Owner: the control thread; one at a time. */
#pragma once
#include <stdbool.h>
#include "admin_mail.h"
#include "boot_aof.h"
#include "worker.h"

enum reload_aof_stage {
    RELOAD_AOF_NONE,
    RELOAD_AOF_STOPS,  /* an lcore is to find the file complete, and stop writing it */
    RELOAD_AOF_RETRY,  /* it was not */
    RELOAD_AOF_CLOSES, /* the data is gone; the file's thread ends */
    RELOAD_AOF_LOADS,
};

struct reload_aof {
    struct node *node;
    struct mailbox *control;
    struct boot_aof *files;               /* that of the start, which is over */
    void (*notify)(void *arg, bool over); /* the data has gone; and it is there again */
    void (*failed)(void *arg);            /* logged already */
    void *arg;
    /* For reload_aof.c. */
    enum reload_aof_stage stage;
    struct mail mail;
    uint64_t until_us;
    struct admin_request *request;
};

enum admin_outcome reload_aof_request(struct reload_aof *r, struct admin_request *request);
/* Some times a second. */
void reload_aof_tick(struct reload_aof *r, uint64_t now_us);
/* The node ends: nobody is answered. */
void reload_aof_drop(struct reload_aof *r);
