/* A file beside the RDB file that is not there: "replicas have data that a restart of this node
 * does not find". Its being there is all that counts.
 *
 * Owner: the control thread. Writing and removing wait for the disk on a helper thread, one at a
 * time; what fails is logged once and tried again. */
#pragma once
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#define MARKER_RETRY_US 10000000

struct marker_job;

struct replicas_marker {
    char path[PATH_MAX];
    bool there;
    struct marker_job *job; /* NULL: none is under way */
    uint64_t retry_us;
    uint64_t dir_changes; /* work_dir_changes(): the marker is lost with dir */
    bool failed; /* the last time; logged already */
};

/* Looks whether it is there. False: one at another path is still being written. */
bool replicas_marker_open(struct replicas_marker *m, const char *path);
/* Some times a second: brings it there, or away. */
void replicas_marker_want(struct replicas_marker *m, bool wanted, uint64_t now_us);
/* Waits for the helper; the file stays as it is. */
void replicas_marker_close(struct replicas_marker *m);
