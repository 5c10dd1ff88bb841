#include "module_keys.h"
#include "ks_internal.h"

/* Both numbers are in one word, so that they are read together. */
#define ARRIVAL (UINT64_C(1) << 32)

struct module_keys ks_module_keys(const struct keyspace *k)
{
    uint64_t word = atomic_load_explicit(&k->module_keys, memory_order_relaxed);
    return (struct module_keys){(uint32_t)word, (uint32_t)(word / ARRIVAL)};
}

bool ks_valkey_rules(const struct keyspace *k)
{
    return atomic_load_explicit(&k->valkey_rules, memory_order_relaxed);
}

void ks_set_valkey_rules(struct keyspace *k, bool on)
{
    atomic_store_explicit(&k->valkey_rules, on, memory_order_relaxed);
}

void module_keys_add(struct keyspace *k, uint16_t slot, int delta)
{
    if (delta == 0)
        return;
    uint32_t count = k->cold[slot].module_keys += (uint32_t)delta;
    if (count == 0)
        atomic_fetch_sub_explicit(&k->module_keys, 1, memory_order_relaxed);
    else if (count == (uint32_t)delta)
        atomic_fetch_add_explicit(&k->module_keys, ARRIVAL + 1, memory_order_relaxed);
}

void module_keys_inherit(struct keyspace *k, const struct keyspace *from)
{
    ks_set_valkey_rules(k, ks_valkey_rules(from));
    if (ks_module_keys(from).arrivals != 0)
        atomic_fetch_add_explicit(&k->module_keys, ARRIVAL, memory_order_relaxed);
}
