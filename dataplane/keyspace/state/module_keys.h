/* Tracks the keys that Redis and Valkey can load only with a module, and older nodes not at all:
 * Bloom filters and JSON documents. Replication refuses replicas that lack these types.
 *
 * Memory ordering. A key is counted under its slot's lock, before its write is in the replication
 * log. A thread that has acquired an end of the log thus sees the arrival of all keys before it. */
#pragma once
#include "json_rules.h"
#include "keyspace.h"

struct module_keys {
    uint32_t slots;    /* that have such keys; FLUSHALL reduces it incrementally */
    uint32_t arrivals; /* how often slots has increased; 0: there never was such a key */
};

static inline bool type_needs_module(unsigned type)
{
    return type == OBJ_BLOOM || type == OBJ_JSON;
}

/* Any thread. */
struct module_keys ks_module_keys(const struct keyspace *k);

/* The rules for applied JSON commands. Any thread; set them before the first such command is handed
 * to an lcore. */
enum json_rules ks_json_rules(const struct keyspace *k);
void ks_set_json_rules(struct keyspace *k, enum json_rules rules);
/* Returns true if snapshots need this field, because a replica logs its primary's commands
 * unchanged. */
#define VALKEY_RULES_AUX "slotwire-valkey-rules"
bool ks_records_valkey_rules(const struct keyspace *k);
/* The version of RedisJSON for JSON_RULES_REDIS. Snapshots record it unless it is unknown. */
#define JSON_VERSION_AUX "slotwire-redisjson-version"
uint32_t ks_json_version(const struct keyspace *k);
void ks_set_json_version(struct keyspace *k, uint32_t version);

/* For the keyspace. [locked] */
void module_keys_add(struct keyspace *k, uint16_t slot, int delta);
/* Keeps the history of a keyspace that replaces k's data, because its log may be continued. */
void module_keys_inherit(struct keyspace *k, const struct keyspace *from);
