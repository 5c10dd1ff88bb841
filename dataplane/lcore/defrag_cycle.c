#include "defrag_cycle.h"
#include <stdlib.h>
#include "allocator.h"
#include "clock.h"
#include "config.h"
#include "defrag_status.h"
#include "object_defrag.h"
#include "turn.h"

#define SLICE_US 25
#define PAUSE_US 100000
/* After a pass, until a sample of the allocator shows its effect. */
#define SETTLE_US (ALLOCATOR_STATS_AGE_US * 5 / 4)
#define RETRY_US 10000000 /* after a pass without effect */

void defrag_cycle_init(struct defrag_cycle *c)
{
    *c = (struct defrag_cycle){.due_us = UINT64_MAX,
                               .forced = getenv("SLOTWIRE_DEFRAG_FORCE") != NULL};
}

/* Returns the share of the time that the waste calls for, or 0. */
static unsigned percent_wanted(const struct config *config, const struct defrag_sample *now)
{
    if (now->wasted_bytes < config->defrag_ignore_bytes || now->allocated_bytes == 0)
        return 0;
    int64_t waste = (int64_t)(100 * now->wasted_bytes / now->allocated_bytes);
    int64_t lower = config->defrag_threshold_lower, upper = config->defrag_threshold_upper;
    int64_t min = config->defrag_cycle_min, max = config->defrag_cycle_max;
    if (waste < lower)
        return 0;
    if (waste >= upper || min >= max)
        return (unsigned)max;
    return (unsigned)(min + (max - min) * (waste - lower) / (upper - lower));
}

static bool pass_may_help(const struct defrag_cycle *c, const struct defrag_sample *now)
{
    if (c->ended_us == 0)
        return true;
    if (now->now_us < c->ended_us + SETTLE_US)
        return false;
    bool last_helped = now->wasted_bytes < c->begun.wasted_bytes - c->begun.wasted_bytes / 32;
    bool has_grown = now->wasted_bytes > c->least_wasted_bytes + c->least_wasted_bytes / 8;
    bool has_changed = now->changes != c->begun.changes;
    return last_helped || has_grown || (has_changed && now->now_us >= c->ended_us + RETRY_US);
}

static void pass_stop(struct defrag_cycle *c, uint64_t ended_us)
{
    c->percent = 0;
    c->due_us = UINT64_MAX;
    c->ended_us = ended_us;
    c->least_wasted_bytes = UINT64_MAX / 2;
}

void defrag_cycle_plan(struct defrag_cycle *c, const struct config *config,
                       const struct defrag_sample *now)
{
    if (!config->activedefrag) {
        pass_stop(c, 0);
        return;
    }
    unsigned max = (unsigned)config->defrag_cycle_max;
    unsigned wanted = c->forced ? max : percent_wanted(config, now);
    if (c->percent > 0) {
        /* A pass does not slow down because of its own progress. */
        c->percent = wanted > c->percent ? wanted : c->percent;
        c->percent = c->percent < max ? c->percent : max;
    } else if (wanted > 0 && (c->forced || pass_may_help(c, now))) {
        c->pass = (struct ks_defrag){.ops = &object_defrag_ops, .mover.forced = c->forced};
        c->begun = *now;
        c->percent = wanted;
        c->due_us = now->now_us;
    } else if (now->wasted_bytes < c->least_wasted_bytes) {
        c->least_wasted_bytes = now->wasted_bytes;
    }
}

void defrag_cycle_cron(struct defrag_cycle *c, struct ks *ks, unsigned lcore, uint64_t now_us)
{
    const struct config *config = config_get();
    struct defrag_sample now = {.now_us = now_us};
    if (config->activedefrag && mover_is_supported()) {
        struct allocator_stats heap;
        allocator_stats_read(&heap, 0);
        now.allocated_bytes = heap.allocated;
        now.wasted_bytes = heap.slab_free;
        now.changes = ks_changes(ks->shared);
    }
    defrag_cycle_plan(c, config, &now);
    defrag_status_set(lcore, c->percent);
}

void defrag_cycle_slice(struct defrag_cycle *c, struct ks *ks, uint64_t now_us, bool paused)
{
    uint64_t start = clock_tsc(), ticks_per_us = clock_tsc_hz() / 1000000, took_us;
    if (paused) {
        c->due_us = now_us + PAUSE_US;
        return;
    }
    for (;;) {
        if (!ks_defrag_step(ks, &c->pass)) {
            pass_stop(c, now_us);
            return;
        }
        took_us = (clock_tsc() - start) / ticks_per_us;
        if (took_us >= SLICE_US)
            break;
    }
    /* A slice in which the thread was descheduled must not postpone the next one for seconds. */
    took_us = took_us < 4 * SLICE_US ? took_us : 4 * SLICE_US;
    /* The slices of a turn run ahead of their time, so their pauses add up. */
    if (ks_turn_left(ks, TURN_DEFRAG) == 0 || c->due_us < now_us)
        c->due_us = now_us;
    c->due_us += took_us * 100 / c->percent;
}
