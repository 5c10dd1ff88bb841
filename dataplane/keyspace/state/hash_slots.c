#include "hash_slots.h"
#include "hot.h"
#include "ks_internal.h"

/* The counters of one keyspace slot are adjacent, and its lock protects them. */
static unsigned counters_per_slot(const struct keyspace *k)
{
    return SLOTS >> k->range_bits;
}

static _Atomic(uint32_t) *counters_of(const struct keyspace *k, uint16_t slot)
{
    return &k->hash_slot_counts[(size_t)(slot - SLOTS) * counters_per_slot(k)];
}

hot_noinline void hash_slot_count_add(struct keyspace *k, const struct key *key, int delta)
{
    _Atomic(uint32_t) *count = &counters_of(k, key->slot)[key_slot(key->name) >> k->range_bits];
    uint32_t value = atomic_load_explicit(count, memory_order_relaxed) + (uint32_t)delta;
    atomic_store_explicit(count, value, memory_order_relaxed);
}

void hash_slot_counts_set(struct keyspace *k, uint16_t slot, const struct keyspace *from)
{
    if (!has_hash_slot_counts(k, slot))
        return;
    CHECK(!from || from->hash_slot_counts);
    for (unsigned i = 0; i < counters_per_slot(k); i++) {
        uint32_t value =
            from ? atomic_load_explicit(&counters_of(from, slot)[i], memory_order_relaxed) : 0;
        atomic_store_explicit(&counters_of(k, slot)[i], value, memory_order_relaxed);
    }
}

uint32_t ks_hash_slot_count(const struct keyspace *k, unsigned database, uint16_t hash_slot)
{
    uint16_t slot = ks_slot_in(k->databases[database], hash_slot);
    /* After FLUSHALL this is 0, while the counters are only cleared with the slot's index. */
    uint32_t count = ks_slot_count(k, slot);
    if (slot < SLOTS || count == 0)
        return count;
    if (!k->hash_slot_counts)
        return 0;
    return atomic_load_explicit(&counters_of(k, slot)[hash_slot >> k->range_bits],
                                memory_order_relaxed);
}

uint64_t ks_hash_slot_total(const struct keyspace *k, uint16_t hash_slot)
{
    uint64_t total = 0;
    for (unsigned database = 0; database < k->database_count; database++)
        total += ks_hash_slot_count(k, database, hash_slot);
    return total;
}
