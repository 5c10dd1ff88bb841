/* The files diverged-TIME-NODE.rdb in dir, in which a standby primary saves its shard before the
 * source's data replaces it. Only the operator deletes them.
 *
 * Owner: the control thread. Bound: site-saved-copies-limit, which its callers apply. */
#pragma once
#include "keyhash.h"
#include "site_mail.h"

struct standby;

struct standby_copies {
    struct site_task task;
    bool saves;
    unsigned failures; /* consecutive ones */
    uint64_t due_us;
    /* The last save has succeeded, and has started with these positions in this epoch. */
    bool saved;
    uint64_t epoch, marks[SLOTS];

    /* The directory at its last scan. */
    uint64_t count, bytes, scan_due_us;
    char last[SITE_FILE_SIZE];
};

/* Starts a save, unless one is running or has just failed. */
void standby_copies_save(struct standby *s);
/* Returns true if a file has these slots at their present positions. */
bool standby_copies_cover(const struct standby *s, const uint64_t slots[SLOTS / 64]);
/* Returns true if the files have reached their limit, or saving has failed repeatedly. */
bool standby_copies_are_refused(struct standby *s);
/* Counts the files again if that is due. */
void standby_copies_scan(struct standby *s);
