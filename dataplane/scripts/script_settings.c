#include "script_settings.h"
#include "script_run.h"

/* Returns a state for the scripts that run before the owner of this one has ended, so that they do
 * not repeat its numbers. This is a step of another generator, that of Knuth's MMIX. */
static uint64_t unrelated_state(uint64_t state)
{
    return state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
}

uint64_t *script_settings_random(lua_State *L, uint64_t *shared)
{
    struct script_settings *own = &script_state_of(L)->running->settings;
    if (!own->shared_random) {
        own->shared_random = shared;
        own->random = own->first_random = *shared;
        *shared = unrelated_state(*shared);
    }
    return &own->random;
}

struct json_settings *script_settings_json(lua_State *L, struct json_settings *shared, bool changes)
{
    struct script_settings *own = &script_state_of(L)->running->settings;
    if (!own->shared_json) {
        own->shared_json = shared;
        own->json = *shared;
    }
    own->json_changed |= changes;
    return &own->json;
}

/* If another script has used the generator meanwhile, the rerun continues that script's sequence.
 */
void script_settings_rollback(const struct script_settings *own)
{
    if (own->shared_random && *own->shared_random == unrelated_state(own->first_random))
        *own->shared_random = own->first_random;
}
