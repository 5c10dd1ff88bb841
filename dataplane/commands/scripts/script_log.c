#include "script_log.h"
#include <sched.h>
#include "log.h"
#include "pause.h"
#include "propagate.h"
#include "script_header.h"
#include "script_store.h"
#include "scrub_task.h"

#define BYTES_PER_RUN 65536
#define RECORD_BYTES 1024 /* the cost of a record, besides its text */

void script_log_await(struct worker *w)
{
    struct script_log *l = w->script_log;
    if (l->awaited || !script_store_has_change(w->node->scripts, gate_replicates(w)))
        return;
    repl_unplaced_add(w, &l->change);
    l->awaited = true;
}

/* ---- logging ---- */

static void on_granted(void *worker)
{
    struct worker *w = worker;
    atomic_store_explicit(&w->script_log->granted, true, memory_order_release);
    mailbox_wake(&w->mailbox);
}

static bool is_granted(const struct script_log *l)
{
    return atomic_load_explicit(&l->granted, memory_order_acquire);
}

static void claim_request(struct worker *w)
{
    struct script_log *l = w->script_log;
    l->claim = scrub_claim_new(0, 0);
    if (l->claim && ks_claim(w->ks, l->claim, on_granted, w))
        atomic_store_explicit(&l->granted, true, memory_order_relaxed);
}

void script_log_stop(struct worker *w)
{
    struct script_log *l = w->script_log;
    if (!l || !l->claim)
        return;
    if (is_granted(l) || !ks_claim_cancel(w->ks, l->claim)) {
        while (!is_granted(l)) /* another lcore is about to call on_granted() */
            sched_yield();
        ks_claim_release(w->ks, l->claim);
    }
    claim_free(l->claim);
    l->claim = NULL;
    atomic_store_explicit(&l->granted, false, memory_order_relaxed);
}

/* Runs under the claim. A node that has become a replica only discards its flush. */
static void changes_log(struct worker *w)
{
    bool follows = atomic_load_explicit(&w->node->follows, memory_order_relaxed);
    struct script *script;
    for (size_t bytes = 0; bytes < BYTES_PER_RUN; bytes += RECORD_BYTES) {
        if (!script_store_take_change(w->node->scripts, gate_replicates(w) && !follows, &script))
            return;
        if (script) {
            const struct slice load[] = {SAY("SCRIPT"), SAY("LOAD"),
                                         slice_from(script->text, script->len)};
            repl_record(w, 0, load, count_of(load));
            bytes += script->len;
            script_release(script);
        } else if (!follows) {
            repl_record(w, 0, (struct slice[]){SAY("SCRIPT"), SAY("FLUSH")}, 2);
        }
    }
}

bool script_log_run_slow(struct worker *w)
{
    struct script_log *l = w->script_log;
    const struct script_store *store = w->node->scripts;
    bool loads =
        gate_replicates(w) && !atomic_load_explicit(&w->node->follows, memory_order_relaxed);
    bool due = (l->awaited || w->id == 0) && script_store_has_change(store, loads);
    if (due && !l->claim && pause_now(w) == PAUSE_NONE)
        claim_request(w);
    bool granted = l->claim && is_granted(l);
    if (granted && pause_now(w) == PAUSE_NONE)
        changes_log(w);
    if (granted)
        script_log_stop(w);
    if (l->awaited && !script_store_has_change(store, loads)) {
        repl_unplaced_remove(w, &l->change);
        l->awaited = false;
    }
    return granted;
}

/* ---- scripts from the log and from snapshots ---- */

const char *script_log_apply(struct node *node, struct slice text)
{
    char sha[SCRIPT_SHA_LEN + 1], error[1];
    struct script_header header;
    if (!script_header_parse(text, &header, error, sizeof(error)))
        return "ERR Invalid shebang line in the script";
    script_digest(text, sha);
    struct script *script = script_new(text, sha, header.flags, header.body_at);
    if (!script || !(script = script_add(node->scripts, script, SCRIPT_REPLICATED)))
        return REPLY_OOM;
    script_release(script);
    return NULL;
}

static bool replicated_each(struct node *node, void (*each)(void *arg, struct slice text),
                            void *arg)
{
    return script_store_each_replicated(node->scripts, each, arg);
}

static void replicated_replace(struct node *node, const struct saved_script *list)
{
    script_store_drop(node->scripts, NULL, SCRIPT_REPLICATED, SCRIPT_REPLICATED);
    for (; list; list = list->next) {
        const char *error = script_log_apply(node, slice_from(list->text, list->len));
        if (error)
            log_warning("Cannot load a script of the snapshot: %s",
                        error == REPLY_OOM ? "out of memory" : error);
    }
}

const struct saved_script_hooks script_log_hooks = {replicated_each, replicated_replace};
