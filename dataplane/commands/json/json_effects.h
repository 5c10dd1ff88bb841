/* Propagates a write as its effects: simple commands with definite paths, which RedisJSON and
 * valkey-json execute alike. Effects are collected during the command and logged once it has
 * succeeded. A replica may use either module's rules, so every write that depends on
 * json_work.as_valkey or json_work.quirks needs effects. */
#pragma once
#include "json_call.h"

/* Call before the first change. Otherwise, or without a log, the other functions do nothing. */
void json_effects_enable(struct json_call *j);

/* The same, if the path is not portable or may repeat. Any path with several possible matches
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

/* These enclose the edits of a draft. If their effects are too large, one that sets the resulting
 * document replaces them. The first returns the `mark` for the others. */
struct json_effect *json_effects_begin(struct json_call *j);
bool json_effects_end(struct json_call *j, struct json_effect *mark, const struct key *key,
                      struct json document);
/* Replaces them regardless of their size. A NULL mark stands for the start of the command. */
bool json_effects_replace(struct json_call *j, struct json_effect *mark, const struct key *key,
                          struct json document);

/* Call after the last change. May yield. */
void json_effects_log(struct json_call *j);
