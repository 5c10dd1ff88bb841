#include "repeated_lookups.h"
#include <stdlib.h>
#include "exec_worker.h"
#include "in_place.h"
#include "notify_class.h"

/* More than a command looks up without time slices. */
#define RECENT_MISSES 1024

struct published_misses {
    uint32_t count;
    uint32_t hashes[];
};

thread_local uint64_t lookups_start_hits, lookups_start_misses;
static thread_local struct published_misses *installed;

/* The hashes of the missing keys, by lcore and by the value of keyspace_misses before each. The
 * pages are untouched unless keymiss is enabled or a large value is read. */
static alignas(64) uint32_t recent_misses[LCORES_MAX][RECENT_MISSES];

static uint32_t *recent_miss(const struct worker *w, uint64_t number)
{
    return &recent_misses[w->id][number % RECENT_MISSES];
}

static uint64_t misses_now(void)
{
    return atomic_load_explicit(&metrics_mine->keyspace_misses, memory_order_relaxed);
}

/* If memory is short, the events are published again. */
static void published_install(const struct worker *w, uint64_t count)
{
    if (count > RECENT_MISSES)
        return;
    installed = malloc(sizeof(*installed) + count * sizeof(installed->hashes[0]));
    if (!installed)
        return;
    installed->count = (uint32_t)count;
    for (uint32_t i = 0; i < count; i++)
        installed->hashes[i] = *recent_miss(w, lookups_start_misses + i);
}

void lookups_undo(const struct call *c)
{
    uint64_t misses = misses_now() - lookups_start_misses;
    lookups_published_forget();
    if (misses > 0 && c->worker->config->notify_events & NOTIFY_KEY_MISS)
        published_install(c->worker, misses);
    atomic_store_explicit(&metrics_mine->keyspace_hits, lookups_start_hits, memory_order_relaxed);
    atomic_store_explicit(&metrics_mine->keyspace_misses, lookups_start_misses,
                          memory_order_relaxed);
}

void lookups_undo_short(const struct call *c)
{
    if (c->ks->met_claim || !(c->command->flags & CMD_READONLY))
        return;
    lookups_begin();
    for (uint32_t i = 0; i < c->key_count; i++) {
        if (ks_get(c->ks, &c->keys[i], KS_READ_NO_STATS | KS_READ_NO_TOUCH | KS_READ_NO_SEAL))
            lookups_start_hits--;
        else
            *recent_miss(c->worker, --lookups_start_misses) = (uint32_t)c->keys[i].hash;
    }
    lookups_undo(c);
}

bool lookups_miss_is_new(const struct worker *w, const struct key *key)
{
    *recent_miss(w, misses_now() - 1) = (uint32_t)key->hash;
    for (uint32_t i = 0; installed && i < installed->count; i++) {
        if (installed->hashes[i] == (uint32_t)key->hash) {
            installed->hashes[i] = installed->hashes[--installed->count];
            return false;
        }
    }
    return true;
}

struct published_misses *lookups_published_swap(struct published_misses *published)
{
    struct published_misses *former = installed;
    installed = published;
    return former;
}

void lookups_published_forget(void)
{
    if (installed)
        free(lookups_published_swap(NULL));
}
