/* The rules by which a node applies the JSON commands of its primary or its AOF (ADR 49). RedisJSON
 * and valkey-json evaluate some writes differently. The commands that a slotwire primary propagates
 * have the same result under both, and under every version of RedisJSON. */
#pragma once
#include <stdint.h>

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

/* A version of RedisJSON is a number as in MODULE LIST, such as 20809 for 2.8.9, or one of these.
 */
#define JSON_VERSION_UNKNOWN 0
#define JSON_VERSION_ANY_2 2 /* inferred from a file of Redis 7 or earlier */

/* How earlier versions of RedisJSON differ from 8.8 in writes that they propagate. */
enum json_quirk {
    JSON_KEEPS_EMPTIED = 1 << 0,      /* JSON.DEL keeps the key of an emptied document */
    JSON_SETS_AS_MATCHED = 1 << 1,    /* JSON.SET also replaces matches within matches */
    JSON_PREFIX_COVERS = 1 << 2,      /* [10] counts as within [1], and .ab as within .a */
    JSON_FILTER_BY_POSITION = 1 << 3, /* a filtered member's position is taken for its name */
    JSON_ARRAYS_AS_MATCHED = 1 << 4,  /* outer arrays may change before inner ones */
    JSON_FILTERS_SCALARS = 1 << 5,    /* a filter on a scalar tests the scalar */
    JSON_SINGLE_TERMS = 1 << 6,       /* in a filter, a path with several matches has no value */
    JSON_SIGNED_ELEMENTS = 1 << 7,    /* integer arithmetic in arrays ends at 2^63 - 1 */
    JSON_NARROW_ELEMENTS = 1 << 8,    /* arithmetic wraps or rounds to an array's element type */
    JSON_ANY_DEPTH = 1 << 9,          /* no match is skipped for its depth */
};

/* Returns a mask of enum json_quirk. */
unsigned json_quirks_of(uint32_t version);

/* A node's replies to REPLCONF capa json-bloom. The second one means that it passes on the stream
 * of valkey-json. A node that passes on that of RedisJSON appends its version to the first. */
#define JSON_CAPA_REPLY "OK json-bloom"
#define JSON_CAPA_REPLY_VALKEY "OK valkey-json"
