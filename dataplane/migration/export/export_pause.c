/* The write pause of the moving slots: every lcore stops admitting their writes, and a write
 * barrier waits for those that were admitted and for the blocked clients that they serve. The slots
 * are sealed inside that barrier (slot_pause.h). */
#include "barrier.h"
#include "export_private.h"
#include "upcalls.h"
#include "visit.h"

void export_gate_update(struct export *x)
{
    bool waits = x->overfull || x->contended || x->pausing;
    enum slot_pause gate = x->sealed ? SLOTS_SEALED : waits ? SLOTS_PAUSED : SLOTS_OPEN;
    if (gate != x->gate)
        slot_pause_order(x->worker->node, x->job->slots, gate);
    x->gate = gate;
}

/* The barrier ends with a visit, so every lcore has the seal before any writer continues. */
static void in_barrier(void *arg, uint64_t log_end)
{
    struct export *x = arg;
    x->answered = true;
    if (x->failed || ks_claims_ahead(x->worker->ks))
        return; /* a blocked client has yet to take its element */
    x->sealed = true;
    export_gate_update(x);
}

void export_pause(struct export *x)
{
    x->pausing = true;
    export_gate_update(x);
    export_visit(x);
    while (!x->sealed && !x->failed) {
        write_barrier(x->worker, in_barrier, x);
        export_await(x);
    }
    export_changes_sync(x);
    x->paused = true;
    if (export_out_check(x))
        export_report(x, EXPORT_PAUSED);
}

static void on_redirected(struct worker *w, void *arg)
{
}

void export_resume(struct export *x)
{
    if (x->paused)
        workers_visit(x->worker, upcalls.follow_view, on_redirected, NULL);
    x->pausing = x->sealed = false;
    export_gate_update(x);
}
