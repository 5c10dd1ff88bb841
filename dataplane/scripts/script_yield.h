/* Makes a long script yield to other clients. A run that started under locks continues in time
 * slices under a claim (exec/work/work.h). The yield points are Lua's count hook and script_pace().
 *
 * In this directory, "yield" means that the fiber gives up the lcore. It is unrelated to Lua
 * coroutines, and invisible to the script.
 *
 * Owner: the lcore of the run. */
#pragma once
#include <lua.h>

struct script_run;

/* Indexes in script_run.frame. The run's KEYS and ARGV stay there while other scripts use the
 * globals. */
enum { FRAME_KEYS = 2, FRAME_ARGV };

/* Installs the count hook on L. Remove it with lua_sethook(L, NULL, 0, 0). */
void script_yield_begin(lua_State *L);
/* Makes the run yield right after the current instruction, which is a slow one, such as building a
 * long string. Does not affect coroutines. run may be NULL. */
void script_yield_soon(const struct script_run *run);
/* If run->end is set, raises an error that the script cannot catch. */
void script_run_check(struct script_run *run, lua_State *L);
/* Aborts the run, which is then rolled back and restarted: with the whole keyspace, unless
 * run->waits is set. Does not return. */
void script_run_restart(struct script_run *run, lua_State *L);
/* Makes run the active run again and restores its KEYS and ARGV. Call it after anything that may
 * have yielded. */
void script_run_resumed(struct script_run *run, lua_State *L);
/* Call it before slow work: converts the run's locks to a claim, and yields. If that is impossible
 * (call_may_continue()), raises an error that restarts the run under a claim on its keys. Does
 * nothing if the run is already time-sliced or may not yield yet. */
void script_run_long(struct script_run *run, lua_State *L);
/* Returns true if the run uses the globals KEYS and ARGV. Library functions get them as
 * arguments. */
bool script_run_has_globals(const struct script_run *run);
