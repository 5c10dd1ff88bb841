#include "script_running.h"
#include <pthread.h>
#include "exec_worker.h"

/* Taken rarely and briefly, so all nodes of a process (in tests) share one mutex. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void count_busy(struct node *node, const struct script_running *r, int more)
{
    atomic_fetch_add_explicit(&node->exec->busy_scripts, (uint32_t)more, memory_order_relaxed);
    if (r->function)
        atomic_fetch_add_explicit(&node->exec->busy_functions, (uint32_t)more,
                                  memory_order_relaxed);
}

void script_running_add(struct node *node, struct script_running *r)
{
    struct script_running **first = &node->exec->scripts_running;
    pthread_mutex_lock(&lock);
    r->next = *first;
    r->from = first;
    if (*first)
        (*first)->from = &r->next;
    *first = r;
    pthread_mutex_unlock(&lock);
    r->listed = true;
}

void script_running_remove(struct node *node, struct script_running *r)
{
    if (!r->listed)
        return;
    pthread_mutex_lock(&lock);
    *r->from = r->next;
    if (r->next)
        r->next->from = r->from;
    pthread_mutex_unlock(&lock);
    r->listed = false;
    if (r->busy)
        count_busy(node, r, -1);
}

void script_running_busy(struct node *node, struct script_running *r)
{
    r->busy = true;
    count_busy(node, r, 1);
}

bool script_running_any(struct node *node)
{
    pthread_mutex_lock(&lock);
    bool any = node->exec->scripts_running != NULL;
    pthread_mutex_unlock(&lock);
    return any;
}

bool script_running_advanced(struct node *node, uint64_t since_us)
{
    pthread_mutex_lock(&lock);
    const struct script_running *r = node->exec->scripts_running;
    while (r && atomic_load_explicit(&r->advanced_us, memory_order_relaxed) < since_us)
        r = r->next;
    pthread_mutex_unlock(&lock);
    return r != NULL;
}

bool script_running_show(struct node *node,
                         void (*visit)(void *arg, const struct script_running *r), void *arg)
{
    const struct script_running *oldest = NULL;
    pthread_mutex_lock(&lock);
    for (const struct script_running *r = node->exec->scripts_running; r; r = r->next)
        if (r->function && r->name && (!oldest || r->start_us < oldest->start_us))
            oldest = r;
    if (oldest)
        visit(arg, oldest);
    pthread_mutex_unlock(&lock);
    return oldest != NULL;
}

/* Moves the script from SCRIPT_OPEN to fate, and returns the state that won. Relaxed ordering
 * suffices because the state publishes no other data. */
static enum script_kill_state decide(struct script_running *r, enum script_kill_state fate)
{
    uint8_t was = SCRIPT_OPEN;
    if (atomic_compare_exchange_strong_explicit(&r->fate, &was, (uint8_t)fate, memory_order_relaxed,
                                                memory_order_relaxed))
        return fate;
    return was;
}

bool script_running_writes(struct script_running *r)
{
    if (r->listed)
        return decide(r, SCRIPT_HAS_WRITTEN) == SCRIPT_HAS_WRITTEN;
    atomic_store_explicit(&r->fate, SCRIPT_HAS_WRITTEN, memory_order_relaxed);
    return true;
}

enum script_kill script_running_kill(struct node *node, bool functions)
{
    enum script_kill result = SCRIPT_KILL_NONE;
    pthread_mutex_lock(&lock);
    for (struct script_running *r = node->exec->scripts_running; r; r = r->next) {
        enum script_kill of = SCRIPT_KILL_DONE;
        if (r->applied)
            of = SCRIPT_KILL_APPLIED;
        else if (atomic_load_explicit(&r->fate, memory_order_relaxed) == SCRIPT_HAS_WRITTEN)
            of = SCRIPT_KILL_WRITTEN;
        else if (r->function != functions)
            of = SCRIPT_KILL_OTHER;
        else if (decide(r, SCRIPT_IS_KILLED) == SCRIPT_HAS_WRITTEN)
            of = SCRIPT_KILL_WRITTEN;
        if (result != SCRIPT_KILL_DONE)
            result = of;
    }
    pthread_mutex_unlock(&lock);
    return result;
}
