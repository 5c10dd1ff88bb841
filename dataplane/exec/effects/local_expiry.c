#include "local_expiry.h"
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include "chain_table.h"
#include "claim.h"
#include "exec_worker.h"
#include "in_place.h"
#include "metrics.h"
#include "notify.h"
#include "transaction.h"
#include "turn.h"

struct note {
    struct chain_node node;
    STAILQ_ENTRY(note) link;
    struct key key; /* its name points to bytes; the slot stays valid across SWAPDB */
    uint8_t bytes[];
};

struct local_expiry {
    struct chain_table by_key;
    STAILQ_HEAD(note_queue, note) queue; /* in the order of their next visit */
    struct note *claimed;                /* waits for its turn, outside the queue */
};

static void note_add(struct local_expiry *x, const struct key *key)
{
    for (struct chain_node *n = chain_first(&x->by_key, key->hash); n; n = chain_next(n)) {
        const struct key *noted = &container_from(n, struct note, node)->key;
        if (noted->slot == key->slot && slice_equal(noted->name, key->name))
            return;
    }
    struct note *note = malloc(sizeof(*note) + key->name.len);
    if (!note)
        return;
    if (key->name.len > 0)
        memcpy(note->bytes, key->name.data, key->name.len);
    note->key = *key;
    note->key.name = slice_from(note->bytes, key->name.len);
    note->node.hash = key->hash;
    if (chain_table_add(&x->by_key, &note->node))
        STAILQ_INSERT_TAIL(&x->queue, note, link);
    else
        free(note);
}

static void command_note(const struct call *c)
{
    struct exec_worker *exec = c->worker->exec;
    if (!(c->command->flags & CMD_WRITE))
        return;
    int count = command_keys(c->command, c->argv, c->argc, NULL, 0);
    if (count <= 0)
        return;
    if (!exec->local_expiry) {
        if (!(exec->local_expiry = calloc(1, sizeof(*exec->local_expiry))))
            return;
        STAILQ_INIT(&exec->local_expiry->queue);
    }
    uint32_t *at = malloc((size_t)count * sizeof(*at));
    uint16_t *flags = malloc((size_t)count * sizeof(*flags));
    if (at && flags) {
        (void)command_keys(c->command, c->argv, c->argc, at, (uint32_t)count);
        command_keys_flags(c->command, c->argv, c->argc, at, (uint32_t)count, flags);
        for (int i = 0; i < count; i++) {
            const struct key key = key_in(c->ks->databases[c->database], c->argv[at[i]]);
            if (!(flags[i] & KEY_RO))
                note_add(exec->local_expiry, &key);
        }
    }
    free(flags);
    free(at);
}

void local_expiry_note(const struct call *c)
{
    command_note(c);
    if (!(c->command->flags & CMD_EXEC) || !(c->session->flags & SESSION_MULTI))
        return;
    /* The notes from the time of queueing may have been dropped since. */
    for (const struct queued_command *q = c->session->transaction->first; q; q = q->next)
        command_note(&(struct call){.worker = c->worker,
                                    .ks = c->ks,
                                    .command = q->command,
                                    .argv = q->argv,
                                    .argc = q->argc,
                                    .database = q->database});
}

enum visit_result { VISIT_DONE, VISIT_AGAIN, VISIT_NEEDS_TURN };

/* Deletes the key if it has expired. The caller holds the slot's lock, so the write barrier of a
 * promotion has either ended or not begun. */
static enum visit_result key_visit(struct worker *w, const struct key *key, bool claimed)
{
    struct ks *ks = w->ks;
    if (ks_is_own(ks))
        return VISIT_DONE; /* ordinary active expiry has taken over */
    bool allowed = !claimed || ks_claim_allows(ks, key, true);
    ks->applying = true; /* makes an expired key visible */
    const struct entry *e = ks_find_open(ks, key, KS_READ_NO_STATS | KS_READ_NO_TOUCH);
    int64_t expiry_ms = e ? entry_expiry_ms(e) : EXPIRY_NONE;
    bool expired = expiry_ms != EXPIRY_NONE && expiry_ms < ks->now_ms;
    if (allowed && expired && ks_delete(ks, key)) {
        metric_inc(expired_keys);
        if (w->config->notify_events & NOTIFY_EXPIRED)
            notify_tell(w, "expired", key);
    }
    ks->applying = false;
    bool needs_no_visit = expired || expiry_ms == EXPIRY_NONE;
    if (!allowed && needs_no_visit) /* a long write may not have set its TTL yet */
        return VISIT_NEEDS_TURN;
    return needs_no_visit ? VISIT_DONE : VISIT_AGAIN;
}

/* Visits a note that is not in the queue, and then stores or frees it. Returns true if it is freed.
 */
static bool note_visit(struct worker *w, struct note *note)
{
    struct local_expiry *x = w->exec->local_expiry;
    enum visit_result result = key_visit(w, &note->key, ks_lock(w->ks, note->key.slot));
    bool takes_turn = result == VISIT_NEEDS_TURN && !x->claimed &&
                      !ks_turn_allows(w->ks, TURN_LOCAL_EXPIRY, &note->key);
    ks_unlock(w->ks, note->key.slot);
    if (takes_turn) {
        x->claimed = note;
    } else if (result != VISIT_DONE) {
        STAILQ_INSERT_TAIL(&x->queue, note, link);
    } else {
        chain_table_remove(&x->by_key, &note->node);
        free(note);
    }
    return result == VISIT_DONE;
}

uint32_t local_expiry_cycle(struct worker *w, uint32_t budget)
{
    struct local_expiry *x = w->exec->local_expiry;
    uint32_t dropped = 0;
    if (likely_true(!x))
        return 0;
    if (x->claimed)
        STAILQ_INSERT_HEAD(&x->queue, x->claimed, link);
    x->claimed = NULL;
    for (uint32_t left = budget < x->by_key.count ? budget : x->by_key.count; left > 0; left--) {
        struct note *note = STAILQ_FIRST(&x->queue);
        STAILQ_REMOVE_HEAD(&x->queue, link);
        dropped += note_visit(w, note);
    }
    return dropped;
}

void local_expiry_free(struct worker *w)
{
    struct local_expiry *x = w->exec->local_expiry;
    struct chain_node *n;
    for (uint32_t at = UINT32_MAX; x && (n = chain_table_take(&x->by_key, &at));)
        free(container_from(n, struct note, node));
    free(x);
}
