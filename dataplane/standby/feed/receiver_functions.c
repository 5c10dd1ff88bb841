/* A standby primary has the union of the function libraries of the source nodes that feed it. Each
 * receiver keeps a list of its source's libraries, and merges all lists after a change. */
#include <errno.h>
#include "cluster_view.h"
#include "functions.h"
#include "log.h"
#include "receiver.h"

#define WORD slice_str
#define LISTED_EACH(r) for (const struct receiver *r = listed.first; r; r = r->functions.next)
#define LIBRARIES_EACH(f, set) for (const struct function_library *f = (set).first; f; f = f->next)

/* The node's receivers whose lists are at a mark, in the order of their first slots. A receiver
 * leaves before it changes its lists. Any lcore, under the mutex. */
static struct {
    pthread_mutex_t lock;
    struct receiver *first;
    const struct receiver *merger; /* its unit has a merge that has not been applied yet */
    bool changed;                  /* since the last merge */
    bool conflict;
    bool is_unproved; /* a source may have lost libraries, so a merge saves those that it deletes */
} listed = {.lock = PTHREAD_MUTEX_INITIALIZER};

static struct slice code_of(const struct function_library *f)
{
    return slice_from(f->code, f->len);
}

/* ---- one source's libraries ---- */

static void list_leave(struct receiver *r)
{
    pthread_mutex_lock(&listed.lock);
    struct receiver **at = &listed.first;
    while (*at && *at != r)
        at = &(*at)->functions.next;
    if (*at) {
        *at = r->functions.next;
        listed.changed = true;
    }
    if (listed.merger == r)
        listed.merger = NULL;
    pthread_mutex_unlock(&listed.lock);
}

/* Returns false if the receiver is listed already. The caller has the mutex. */
static bool list_join(struct receiver *r)
{
    LISTED_EACH (other)
        if (other == r)
            return false;
    struct receiver **at = &listed.first;
    r->functions.slots = r->owned;
    while (*at && slots_next(&(*at)->functions.slots, 0) < slots_next(&r->owned, 0))
        at = &(*at)->functions.next;
    r->functions.next = *at;
    *at = r;
    return true;
}

void receiver_functions_open(struct receiver *r)
{
    struct functions_used used;
    bool ok = functions_use(r->link.export.worker->node->persistence, &used);
    for (uint32_t i = 0; ok && i < used.count; i++) {
        const struct slice argv[] = {WORD("FUNCTION"), WORD("LOAD"), code_of(used.libraries[i])};
        ok = functions_apply(&r->functions.possible, argv, count_of(argv));
    }
    functions_unuse(&used);
    if (!ok)
        feed_out_of_memory(&r->link);
    r->functions.is_unproved = slots_any(&r->save.unproved);
    pthread_mutex_lock(&listed.lock);
    listed.is_unproved |= r->functions.is_unproved && r->functions.possible.first;
    pthread_mutex_unlock(&listed.lock);
}

void receiver_functions_take(struct receiver *r, const struct resp_command *m)
{
    list_leave(r);
    if (functions_apply(&r->functions.known, m->argv, m->argc) &&
        (!r->functions.possible.first || functions_apply(&r->functions.possible, m->argv, m->argc)))
        return;
    if (errno == ENOMEM)
        feed_out_of_memory(&r->link);
    else
        export_fail(&r->link.export, "The source has sent an invalid FUNCTION command");
}

void receiver_functions_close(struct receiver *r)
{
    list_leave(r);
    function_set_clear(&r->functions.known);
    function_set_clear(&r->functions.possible);
}

/* ---- merging; the static functions need the mutex ---- */

/* Returns the first source's library of the same name, or NULL. */
static const struct function_library *listed_find(const struct function_library *like, bool known)
{
    LISTED_EACH (r) {
        const struct function_library *f = function_set_find(
            known ? &r->functions.known : &r->functions.possible, function_library_name(like));
        if (f)
            return f;
    }
    return NULL;
}

static bool all_are_listed(const struct worker *w)
{
    struct hash_slot_set open = slots_at_rest(cluster_view_get(w->node->cluster));
    LISTED_EACH (r)
        slots_remove(&open, &r->functions.slots);
    return !slots_any(&open);
}

/* Libraries of two sources may define the same function. The resulting error does not concern the
 * unit's keys, and conflict_find() reports it. */
static void tolerant_run(struct call *c)
{
    const struct resp_command m = {.argv = c->argv, .argc = c->argc};
    export_command_find(&m)->handler(c);
    c->reply->failed = false;
}

static void change_queue(struct receiver *r, const struct function_library *f, bool loads)
{
    static thread_local struct command tolerant[2];
    const struct slice argv[] = {WORD("FUNCTION"), WORD(loads ? "LOAD" : "DELETE"),
                                 loads ? code_of(f) : function_library_name(f)};
    const struct resp_command m = {.argv = argv, .argc = count_of(argv)};
    tolerant[loads] = *export_command_find(&m);
    tolerant[loads].handler = tolerant_run;
    if (!loads && listed.is_unproved)
        receiver_save_library(r, code_of(f));
    r->wrote = true;
    receiver_queue(r, &tolerant[loads], argv, m.argc, 0);
}

/* Deletions come first, because a function may move to another library. A library that no listed
 * source has may be the last copy of an unreachable one's. */
static void merge_queue(struct receiver *r)
{
    const struct worker *w = r->link.export.worker;
    bool complete = all_are_listed(w);
    struct functions_used used;
    if (!functions_use(w->node->persistence, &used)) {
        feed_out_of_memory(&r->link);
        return;
    }
    for (uint32_t i = 0; i < used.count; i++) {
        const struct function_library *own = used.libraries[i], *wanted = listed_find(own, true);
        if (wanted ? !slice_equal(code_of(wanted), code_of(own))
                   : complete && !listed_find(own, false))
            change_queue(r, own, false);
    }
    LISTED_EACH (source)
        LIBRARIES_EACH (f, source->functions.known)
            if (!functions_have(w->node->persistence, f) && listed_find(f, true) == f)
                change_queue(r, f, true);
    functions_unuse(&used);
}

static bool conflict_find(struct receiver *r)
{
    const struct function_library *missing = NULL;
    LISTED_EACH (source)
        LIBRARIES_EACH (f, source->functions.known)
            if (!functions_have(r->link.export.worker->node->persistence, f))
                missing = f;
    if (missing && !listed.conflict)
        log_warning("Cannot install the source's function library '%.100s': it conflicts with a "
                    "library of another source shard, or does not compile here",
                    LOG_BYTES(function_library_name(missing)));
    return missing != NULL;
}

/* Returns true if the node has the libraries that its unproved sources have listed. */
static bool unproved_are_merged(const struct worker *w)
{
    LISTED_EACH (r)
        if (r->functions.is_unproved && r->functions.possible.first)
            return false;
    return !listed.merger && !listed.changed && all_are_listed(w);
}

void receiver_functions_merge(struct receiver *r)
{
    struct export *x = &r->link.export;
    for (bool joined = false; !x->failed; export_yield(x, false)) {
        pthread_mutex_lock(&listed.lock);
        joined |= list_join(r);
        bool waits = joined && listed.merger;
        if (!listed.merger && (joined || (listed.changed && all_are_listed(x->worker)))) {
            listed.merger = r;
            merge_queue(r);
        }
        listed.changed &= listed.merger && listed.merger != r;
        pthread_mutex_unlock(&listed.lock);
        if (!waits)
            break;
    }
}

void receiver_functions_merged(struct receiver *r)
{
    pthread_mutex_lock(&listed.lock);
    if (listed.merger == r && !r->link.export.failed) {
        listed.merger = NULL;
        listed.conflict = conflict_find(r);
    }
    if (listed.is_unproved && unproved_are_merged(r->link.export.worker))
        listed.is_unproved = false;
    atomic_store_explicit(&r->job->library_conflict, listed.conflict, memory_order_relaxed);
    pthread_mutex_unlock(&listed.lock);
}
