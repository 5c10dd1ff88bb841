#include "low_memory.h"
#include "keyspace.h"
#include "log.h"

/* Memory is low when the arena has less than ENTER_BYTES left, so that small allocations rarely
 * fail in the middle of a command. LEAVE_BYTES is larger, so that the state does not flap. */
#define ENTER_BYTES ((size_t)1 << 20)
#define LEAVE_BYTES ((size_t)2 << 20)
#define RETRY_US 10000
#define LOG_PAUSE_US 1000000

static void low_enter(struct low_memory *m, struct worker *w)
{
    ks_mem_attach_reserve();
    w->write_limits |= WRITES_NO_MEMORY;
    m->used_bytes = ks_used_bytes(w->ks->shared);
    m->due_us = w->now_us + RETRY_US;
}

static void low_leave(struct low_memory *m, struct worker *w)
{
    ks_mem_attach(w->id);
    w->write_limits &= (uint8_t)~WRITES_NO_MEMORY;
    if (m->logged)
        log_notice("Memory is available again: lcore %u accepts all commands", w->id);
    m->logged = false;
}

/* Deleting keys may leave only small holes, which fit new keys but not the large probe. The lcore
 * therefore also recovers when the data has shrunk. If that was premature, the next failed
 * allocation restores the low-memory state. */
static bool has_recovered(const struct low_memory *m, const struct worker *w)
{
    return ks_used_bytes(w->ks->shared) + LEAVE_BYTES <= m->used_bytes ||
           ks_mem_has_room(w->id, LEAVE_BYTES);
}

static void low_log(struct low_memory *m, const struct worker *w)
{
    if (m->logged || w->now_us < m->log_due_us)
        return;
    m->logged = true;
    m->log_due_us = w->now_us + LOG_PAUSE_US;
    log_warning("Out of memory: the kernel refused an allocation with %llu MB of data stored. "
                "Lcore %u rejects commands that add data. Delete keys, raise the memory limit of "
                "the process, or set maxmemory below that limit",
                (unsigned long long)(m->used_bytes >> 20), w->id);
}

void low_memory_check(struct low_memory *m, struct worker *w)
{
    if (!(w->write_limits & WRITES_NO_MEMORY)) {
        if (!ks_mem_has_room(w->id, ENTER_BYTES))
            low_enter(m, w);
    } else if (w->now_us >= m->due_us) {
        m->due_us = w->now_us + RETRY_US;
        if (has_recovered(m, w))
            low_leave(m, w);
    }
    if (w->write_limits & WRITES_NO_MEMORY)
        low_log(m, w);
    m->refusals = ks_mem_refusals(); /* including those of the probes */
}
