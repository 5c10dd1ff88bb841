#include "shield.h"
#include "hash_slots.h"
#include "ks_internal.h"

void ks_shield(struct keyspace *k, const uint64_t slots[SLOTS / 64], bool shielded)
{
    for (unsigned i = 0; i < SLOTS / 64; i++) {
        if (shielded)
            atomic_fetch_or_explicit(&k->shielded[i], slots[i], memory_order_relaxed);
        else
            atomic_fetch_and_explicit(&k->shielded[i], ~slots[i], memory_order_relaxed);
    }
    atomic_fetch_add_explicit(&k->shields, shielded ? 1 : -1, memory_order_relaxed);
}

bool ks_is_shielded(const struct keyspace *k, const struct key *key)
{
    uint16_t slot = key_hash_slot(key);
    return atomic_load_explicit(&k->shielded[slot / 64], memory_order_relaxed) >> (slot % 64) & 1;
}

int64_t ks_own_used_bytes(const struct ks *ks)
{
    return atomic_load_explicit(&ks->p->share->used_bytes, memory_order_relaxed);
}
