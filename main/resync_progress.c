#include "resync_progress.h"
#include <stdio.h>
#include "log.h"

#define INTERVAL_US 5000000
#define MB (1024.0 * 1024.0)

void resync_progress_tick(struct resync_progress *p, struct repl_shared *repl, uint64_t now_us)
{
    const struct repl_view *view = repl_view_get(repl);
    uint64_t bytes = atomic_load_explicit(&repl->incoming.bytes, memory_order_relaxed);
    uint64_t size = atomic_load_explicit(&repl->incoming.size, memory_order_relaxed);
    if (!view || view->role != REPL_ROLE_REPLICA || view->link != REPL_LINK_SYNC ||
        atomic_load_explicit(&repl->incoming.complete, memory_order_relaxed)) {
        p->runs = false;
        return;
    }
    if (!p->runs || bytes < p->logged_bytes) /* the latter: it has restarted between two ticks */
        *p = (struct resync_progress){true, now_us, now_us, bytes};
    if (now_us < p->logged_us + INTERVAL_US)
        return;
    char total[48] = "", left[48] = "";
    double mb_per_s =
        (double)(bytes - p->logged_bytes) / MB * 1e6 / (double)(now_us - p->logged_us);
    if (size > 0) /* a diskless transfer does not announce its size */
        snprintf(total, sizeof(total), " of %.1f", (double)size / MB);
    if (size > bytes && mb_per_s > 0)
        snprintf(left, sizeof(left), ", about %.0f s left", (double)(size - bytes) / MB / mb_per_s);
    log_notice("Receiving the snapshot of primary %s:%u: %.1f%s MB in %llu s, now %.1f MB/s%s",
               view->primary_host, view->primary_port, (double)bytes / MB, total,
               (unsigned long long)(now_us - p->start_us) / 1000000, mb_per_s, left);
    p->logged_us = now_us;
    p->logged_bytes = bytes;
}
