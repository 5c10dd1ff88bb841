/* Frees the garbage that scripts have left in an lcore's Lua state.
 *
 * Lua collects only while it allocates, and starts a cycle when its heap has doubled. The garbage
 * of one large script would therefore stay until later scripts had allocated as much again.
 *
 * Owner: the lcore. */
#pragma once

struct worker;

/* Starts a collection if much of the Lua heap may be garbage, or continues it for about 100 us.
 * Call it in each cron tick, and then in each loop iteration while it returns true. */
bool script_reclaim_run(struct worker *w);
