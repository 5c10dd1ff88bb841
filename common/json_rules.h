/* The rules by which a node applies the JSON commands of its primary or its AOF (ADR 49). RedisJSON
 * and valkey-json evaluate some writes differently. The commands that a slotwire primary propagates
 * have the same result under both. */
#pragma once

enum json_rules {
    JSON_RULES_REDIS,
    /* valkey-json's rules, for data from Valkey without a sign of the module. Snapshots record them
     * only once there has been a module key, so the AOF and the replicas may lack them. */
    JSON_RULES_VALKEY_ASSUMED,
    JSON_RULES_VALKEY, /* every snapshot records them */
};

/* The module whose rules a primary's stream needs. */
enum json_module {
    JSON_MODULE_NONE, /* or unknown */
    JSON_MODULE_REDIS,
    JSON_MODULE_VALKEY,
};

/* A node's replies to REPLCONF capa json-bloom. The second one means that it passes on the stream
 * of valkey-json. */
#define JSON_CAPA_REPLY "OK json-bloom"
#define JSON_CAPA_REPLY_VALKEY "OK valkey-json"
