#include "module_keys.h"
#include "ks_internal.h"

/* Both numbers are in one word, so that they are read together. */
#define ARRIVAL (UINT64_C(1) << 32)

struct module_keys ks_module_keys(const struct keyspace *k)
{
    uint64_t word = atomic_load_explicit(&k->module_keys, memory_order_relaxed);
    return (struct module_keys){(uint32_t)word, (uint32_t)(word / ARRIVAL)};
}

enum json_rules ks_json_rules(const struct keyspace *k)
{
    return atomic_load_explicit(&k->json_rules, memory_order_relaxed);
}

bool ks_records_valkey_rules(const struct keyspace *k)
{
    enum json_rules rules = ks_json_rules(k);
    return rules == JSON_RULES_VALKEY ||
           (rules == JSON_RULES_VALKEY_ASSUMED && ks_module_keys(k).arrivals != 0);
}

void ks_set_json_rules(struct keyspace *k, enum json_rules rules)
{
    atomic_store_explicit(&k->json_rules, (uint8_t)rules, memory_order_relaxed);
}

uint32_t ks_json_version(const struct keyspace *k)
{
    return atomic_load_explicit(&k->json_version, memory_order_relaxed);
}

void ks_set_json_version(struct keyspace *k, uint32_t version)
{
    atomic_store_explicit(&k->json_version, version, memory_order_relaxed);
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
    ks_set_json_rules(k, ks_records_valkey_rules(from) ? JSON_RULES_VALKEY : ks_json_rules(from));
    ks_set_json_version(k, ks_json_version(from));
    if (ks_module_keys(from).arrivals != 0)
        atomic_fetch_add_explicit(&k->module_keys, ARRIVAL, memory_order_relaxed);
}
