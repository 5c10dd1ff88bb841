/* The state that all scripts of an lcore share: the generator of math.random(), and the settings of
 * cjson. A run uses private copies, and publishes them when it ends. A rollback therefore leaves no
 * trace in them, and a script that runs during another one's yield cannot disturb its copies.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>
#include <stdint.h>
#include "json.h"

/* One run's copies. All zero at its start. */
struct script_settings {
    uint64_t *shared_random; /* nullptr until the run first uses the generator */
    uint64_t random, first_random;
    struct json_settings *shared_json; /* nullptr until the run first uses cjson */
    struct json_settings json;
    bool json_changed;
};

/* Return the active run's copy of *shared, which must live as long as the state. */
uint64_t *script_settings_random(lua_State *L, uint64_t *shared);
struct json_settings *script_settings_json(lua_State *L, struct json_settings *shared,
                                           bool changes);

static inline void script_settings_commit(const struct script_settings *own)
{
    if (own->shared_random)
        *own->shared_random = own->random;
    if (own->json_changed)
        *own->shared_json = own->json;
}

void script_settings_rollback(const struct script_settings *own);
