/* What the control thread asks of an lcore for the site's role
 * (dataplane/replication/primary/site_task.h). The same mail returns as the answer.
 *
 * Memory ordering: mail_post() and its receiver's acquire. */
#pragma once
#include "mailbox.h"

#define SITE_FILE_SIZE 128

enum site_task_kind {
    SITE_TASK_FENCE, /* stops clients' writes, expiry and eviction, in a write barrier */
    SITE_TASK_OPEN,  /* resumes them */
    SITE_TASK_SAVE,  /* writes a snapshot to `file` in dir */
};

struct site_task {
    struct mail mail; /* first */
    enum site_task_kind kind;
    char file[SITE_FILE_SIZE];
    struct mailbox *control;
    void (*done)(struct mail *mail, void *control);
    bool ok;      /* the result */
    void *worker; /* the lcore's */
};
