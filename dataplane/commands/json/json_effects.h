/* Propagates a write as its effects: simple commands with definite paths, which RedisJSON and
 * valkey-json execute alike. Effects are collected during the command and logged once it has
 * succeeded. If they exceed JSON_EFFECTS_BYTES_MAX, the command itself is propagated. */
#pragma once
#include "json_call.h"

#define JSON_EFFECTS_BYTES_MAX ((size_t)16 << 20)

/* Call before the first change. Otherwise, or without a log, the other functions do nothing. */
void json_effects_enable(struct json_call *j);

/* The same, if the path has a filter or a negative index. Any path with several possible matches
 * also needs it if a replica may run valkey-json, which treats some such matches differently. */
void json_effects_enable_for(struct json_call *j, const struct json_path *path);

struct json_words {
    struct slice name;
    const struct slice *after_path; /* their bytes last until the command ends */
    uint32_t count;
};
bool json_effect_add(struct json_call *j, const struct key *key, const struct json_place *place,
                     struct json_words words);
/* Adds JSON.SET, or JSON.DEL for JSON_NONE. */
bool json_effect_set(struct json_call *j, const struct key *key, const struct json_place *place,
                     struct json v);
/* Call after the last change. May yield. */
void json_effects_log(struct json_call *j);
