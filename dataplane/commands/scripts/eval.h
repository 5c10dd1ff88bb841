/* Command table hooks that decide what a script locks or claims (command.h). */
#pragma once
#include "command.h"

extern const struct command_claims eval_claims;
/* Returns true if the script is known to access only its declared keys. */
bool eval_keys_suffice(struct call *c);
/* Returns the call's enum command_flags, adjusted for the flags that the script declares ("#!lua
 * flags=…"). */
uint32_t script_flags_now(const struct call *c);
