/* The files in dir in which a standby primary saves data before the source's data replaces it:
 * diverged-TIME-NODE.rdb has the whole shard, and a feed writes diverged-TIME-NODE-partial.rdb.
 * Only the operator deletes them.
 *
 * Owner: the control thread. Bound: site-saved-copies-limit, which its callers apply. */
#pragma once
#include <stdint.h>
#include "site_mail.h"

#define STANDBY_SAVE_RETRY_US 2000000

struct standby;

struct standby_copies {
    struct site_task task;
    bool saves;
    uint64_t due_us;
    bool saved;       /* the last save has succeeded */
    int64_t named_ms; /* the time in the last name */

    /* The directory at its last scan. */
    uint64_t count, bytes, scan_due_us;
    char last[SITE_FILE_SIZE];
};

/* Starts to save the whole shard, unless a save is running or has just failed. */
void standby_copies_save(struct standby *s);
/* Stores a name that no other copy has. */
void standby_copies_name(struct standby *s, bool partial, char name[SITE_FILE_SIZE]);
/* Returns true if the files have reached their limit. */
bool standby_copies_are_full(struct standby *s);
/* Counts the files again if that is due. */
void standby_copies_scan(struct standby *s);
