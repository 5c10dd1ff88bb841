#include "shield.h"
#include "hash_slots.h"
#include "ks_access.h"
#include "turn.h"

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

uint64_t ks_shielded_count(const struct keyspace *k)
{
    uint64_t keys = 0;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (atomic_load_explicit(&k->shielded[slot / 64], memory_order_relaxed) >> (slot % 64) & 1)
            keys += ks_hash_slot_total(k, (uint16_t)slot);
    return keys;
}

bool ks_evict_shielded(struct ks *ks, const struct key *key)
{
    struct place place;
    (void)ks_lock(ks, key->slot);
    bool gone =
        !index_find(section_root(ks, key->slot), key->hash, key->name, &place) ||
        (ks_turn_allows(ks, TURN_OTHER, key) && entry_drop(ks, key, &place, DROP_EVICTED_SHIELDED));
    ks_unlock(ks, key->slot);
    return gone;
}

int64_t ks_own_used_bytes(const struct ks *ks)
{
    return atomic_load_explicit(&ks->p->share->used_bytes, memory_order_relaxed);
}
