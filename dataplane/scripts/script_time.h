/* The time that TIME returns inside a script.
 *
 * Owner: the lcore of the call. */
#pragma once
#include <stdint.h>

struct call;

/* For a call that a script makes: returns now_us the first time in a run, and that same value for
 * the rest of the run. */
int64_t script_frozen_time_us(const struct call *c, int64_t now_us);
