/* For programs that use the sandbox without a node: no script is rolled back or runs concurrently.
 */
#include <stdlib.h>
#include "script_guard.h"
#include "script_settings.h"

void script_guard_restart(lua_State *)
{
    abort();
}

uint64_t *script_settings_random(lua_State *, uint64_t *shared)
{
    return shared;
}

struct json_settings *script_settings_json(lua_State *, struct json_settings *shared, bool)
{
    return shared;
}
