#include "aof_commit.h"
#include "log.h"
#include "persistence_worker.h"
#include "repl_log.h"

/* ---- the state of the files ---- */

uint64_t aof_history(const struct node *node)
{
    return repl_log_restarts(node->repl_log) +
           atomic_load_explicit(&node->persistence->aof->breaks, memory_order_acquire);
}

void aof_break(const struct node *node)
{
    atomic_fetch_add_explicit(&node->persistence->aof->breaks, 1, memory_order_release);
}

enum aof_state aof_state(const struct node *node)
{
    uint64_t whole = atomic_load_explicit(&node->persistence->aof->whole, memory_order_acquire);
    if (likely_true(whole == aof_history(node)))
        return AOF_STATE_WHOLE;
    return whole == UINT64_MAX ? AOF_STATE_NONE : AOF_STATE_GAP;
}

bool aof_has_gap(const struct node *node)
{
    return config_aof_hold() != AOF_HOLD_NONE && aof_state(node) == AOF_STATE_GAP;
}

/* ---- offsets ---- */

static bool is_replica(const struct node *node)
{
    return atomic_load_explicit(&node->follows, memory_order_relaxed);
}

static uint64_t file_offset(const struct aof *a, enum aof_hold hold, uint64_t restarts)
{
    if (hold == AOF_HOLD_NONE ||
        atomic_load_explicit(&a->follows, memory_order_acquire) != restarts)
        return UINT64_MAX;
    return atomic_load_explicit(hold == AOF_HOLD_SYNCED ? &a->synced : &a->written,
                                memory_order_acquire);
}

uint64_t aof_committed(const struct node *node, enum aof_hold hold)
{
    if (hold == AOF_HOLD_NONE)
        return UINT64_MAX;
    const struct aof *a = node->persistence->aof;
    const struct repl_log *log = node->repl_log;
    uint64_t restarts = repl_log_restarts(log);
    enum aof_state state = aof_state(node);
    /* A replica's reads continue during a gap, because its primary has the writes. */
    if (likely_false(state != AOF_STATE_WHOLE) &&
        ((state == AOF_STATE_GAP && !is_replica(node)) ||
         atomic_load_explicit(&a->vouched, memory_order_seq_cst)))
        return 0;
    uint64_t offset = file_offset(a, hold, restarts);
    /* The AOF thread opens a gap before it stops following the log for lost files. */
    if (likely_false(offset == UINT64_MAX) && state == AOF_STATE_WHOLE &&
        aof_state(node) == AOF_STATE_GAP)
        return 0;
    return repl_log_restarts(log) == restarts ? offset : 0;
}

void aof_vouch(const struct node *node, bool vouched)
{
    atomic_store_explicit(&node->persistence->aof->vouched, vouched, memory_order_seq_cst);
}

/* ---- writes that did not wait ---- */

void aof_hold_lift(const struct worker *w)
{
    struct aof_unheld *u = &w->node->persistence->aof->unheld;
    atomic_fetch_or_explicit(&u->lcores, UINT64_C(1) << w->id, memory_order_release);
}

void aof_hold_restore(const struct worker *w)
{
    struct aof_unheld *u = &w->node->persistence->aof->unheld;
    const uint64_t bit = UINT64_C(1) << w->id;
    if (!(atomic_load_explicit(&u->lcores, memory_order_relaxed) & bit))
        return;
    uint64_t below = repl_log_taken(w->node->repl_log) + 1;
    uint64_t seen = atomic_load_explicit(&u->below, memory_order_relaxed);
    while (seen < below && !atomic_compare_exchange_weak(&u->below, &seen, below))
        continue;
    atomic_fetch_and_explicit(&u->lcores, ~bit, memory_order_release);
}

bool aof_lacks_unheld(const struct node *node)
{
    const struct aof_unheld *u = &node->persistence->aof->unheld;
    return config_aof_hold() != AOF_HOLD_NONE &&
           (atomic_load_explicit(&u->lcores, memory_order_acquire) != 0 ||
            atomic_load_explicit(&u->below, memory_order_acquire) != 0);
}

/* ---- waking lcores ---- */

void aof_listen(struct worker *w)
{
    struct aof *a = w->node->persistence->aof;
    /* An lcore runs its loop once more after it has announced its sleep. */
    if (!atomic_load_explicit(&w->mailbox.sleeping, memory_order_relaxed))
        return;
    atomic_store_explicit(&a->listeners.node, w->node, memory_order_relaxed);
    atomic_fetch_or_explicit(&a->listeners.lcores, UINT64_C(1) << w->id, memory_order_release);
    atomic_thread_fence(memory_order_seq_cst);
}

uint64_t aof_await(struct worker *w, enum aof_hold hold, uint64_t offset)
{
    if (likely_true(aof_committed(w->node, hold) >= offset))
        return offset;
    aof_listen(w);
    uint64_t committed = aof_committed(w->node, hold);
    return committed < offset ? committed : offset;
}

uint64_t aof_durable_await(struct worker *w, uint64_t offset)
{
    return config_aof_hold() == AOF_HOLD_SYNCED ? aof_await(w, AOF_HOLD_SYNCED, offset) : offset;
}

void aof_listener_remove(const struct worker *w)
{
    struct aof_listeners *l = &w->node->persistence->aof->listeners;
    pthread_mutex_lock(&l->lock);
    atomic_fetch_and_explicit(&l->lcores, ~(UINT64_C(1) << w->id), memory_order_relaxed);
    pthread_mutex_unlock(&l->lock);
}

void aof_listeners_wake(struct aof *a)
{
    struct aof_listeners *l = &a->listeners;
    atomic_thread_fence(memory_order_seq_cst);
    if (atomic_load_explicit(&l->lcores, memory_order_relaxed) == 0)
        return;
    pthread_mutex_lock(&l->lock);
    uint64_t lcores = atomic_exchange_explicit(&l->lcores, 0, memory_order_acquire);
    const struct node *node = atomic_load_explicit(&l->node, memory_order_relaxed);
    for (; lcores; lcores &= lcores - 1)
        mailbox_wake(&node->workers[__builtin_ctzll(lcores)]->mailbox);
    pthread_mutex_unlock(&l->lock);
}

/* ---- a disk that hangs or is full ---- */

uint64_t aof_stalled_us(const struct node *node)
{
    return atomic_load_explicit(&node->persistence->aof->stall.published_us, memory_order_relaxed);
}

static void stall_publish(struct aof_stall *s, uint64_t stalled_us)
{
    uint64_t before_us = atomic_load_explicit(&s->published_us, memory_order_relaxed);
    if (before_us == 0 && stalled_us != 0 && stalled_us != UINT64_MAX)
        log_warning("The disk of the append-only file is stalled: no write has completed for %llu "
                    "ms. Write commands wait until it continues",
                    (unsigned long long)(stalled_us / 1000));
    if (stalled_us == 0 && before_us != 0 && before_us != UINT64_MAX)
        log_notice("Write commands no longer wait for the stalled disk, after %llu ms",
                   (unsigned long long)(before_us / 1000));
    if (stalled_us != before_us)
        atomic_store_explicit(&s->published_us, stalled_us, memory_order_relaxed);
}

void aof_stall_watch(const struct worker *w)
{
    struct aof *a = w->node->persistence->aof;
    struct aof_stall *s = &a->stall;
    const struct repl_log *log = w->node->repl_log;
    uint64_t end = repl_log_end(log);
    uint64_t offset = file_offset(a, config_aof_hold(), repl_log_restarts(log));
    bool gap = aof_has_gap(w->node);
    /* The AOF thread has yet to create the incremental file for the new base. */
    if (gap && offset == UINT64_MAX && !is_replica(w->node) &&
        atomic_load_explicit(&a->rewriting, memory_order_relaxed))
        offset = 0;
    /* A pause of the whole process is not the disk's fault. */
    uint64_t passed_us = w->now_us - s->checked_us, most_us = 2000000 / (uint64_t)w->config->hz;
    bool unchanged = offset < end && offset + 1 == s->awaited;
    s->waited_us = unchanged ? s->waited_us + (passed_us < most_us ? passed_us : most_us) : 0;
    s->awaited = offset < end ? offset + 1 : 0;
    s->checked_us = w->now_us;
    /* After a full resync, a replica may fail before it has a file for the new log. */
    bool replica = config_aof_hold() != AOF_HOLD_NONE && aof_is_on(a) && is_replica(w->node);
    if ((offset < end || replica || gap) && atomic_load_explicit(&a->failed, memory_order_relaxed))
        stall_publish(s, UINT64_MAX);
    else
        stall_publish(s, s->waited_us >= AOF_STALL_US ? s->waited_us : 0);
}
