/* Logs the progress of a full resync on the replica. It reads the counters that the lcore
 * publishes, so it also reports a transfer that has stalled. The loader thread logs its own
 * progress.
 *
 * Owner: the control thread. A zeroed structure is the initial state. */
#pragma once
#include "replication_shared.h"

struct resync_progress {
    bool runs;
    uint64_t start_us;
    uint64_t logged_us, logged_bytes; /* at the previous line, or at the start */
};

/* Call it several times a second. It logs a line every five seconds. */
void resync_progress_tick(struct resync_progress *p, struct repl_shared *repl, uint64_t now_us);
