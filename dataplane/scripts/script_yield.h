/* How a script that takes long lets others have their turn: it began under locks, and goes on in
 * pieces under a claim (exec/jobs/work.h). Lua's count hook and script_pace() are where a piece
 * ends.
 *
 * Owner: the lcore of the run. */
#pragma once
#include <lua.h>
#include <stdbool.h>

struct script_run;

/* The registry has a record for each thread that runs scripts, under the thread's address. It keeps
 * the thread alive, and the run's KEYS and ARGV while other scripts use the globals. */
enum { THREAD_ITSELF = 1, THREAD_KEYS, THREAD_ARGV, THREAD_FIELDS = THREAD_ARGV };

/* From now on instructions of L count; until lua_sethook(L, NULL, 0, 0). */
void script_yield_begin(lua_State *L);
/* An instruction of it takes long, as those do that make long strings: others have their turn right
 * behind it. Coroutines go on as they are. run may be NULL. */
void script_yield_soon(const struct script_run *run);
/* Raises what no pcall() catches when the run is to end. */
void script_run_check(struct script_run *run, lua_State *L);
/* Others may have run since: its globals are there again. */
void script_run_resumed(struct script_run *run, lua_State *L);
/* It is about to do what takes long: under locks no more. */
void script_run_long(struct script_run *run, lua_State *L);
/* The globals KEYS and ARGV are those of the script that runs; functions of libraries have none. */
bool script_run_has_globals(const struct script_run *run);
