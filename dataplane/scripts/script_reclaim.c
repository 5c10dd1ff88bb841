#include "script_reclaim.h"
#include "script_libraries.h"
#include "script_state.h"

/* Scripts that run steadily keep the heap below twice the live data, or below this size if they
 * have little. They therefore cause no extra collections. */
#define GARBAGE_MIN_BYTES ((size_t)4 << 20)

static bool is_due(const struct script_state *state)
{
    return state->used_bytes >= 2 * state->reclaim.live_bytes + GARBAGE_MIN_BYTES;
}

/* Each cycle only halves Lua's string table, stacks and buffers. A collection that has freed much
 * may therefore have left more, and does not show the size of the live data. */
static void collection_end(struct script_state *state)
{
    bool freed_much = state->used_bytes < state->reclaim.start_bytes / 4 * 3;
    bool shows_live_data = !freed_much && state->run_count == 0;
    size_t start_bytes = state->reclaim.start_bytes;
    if (shows_live_data) /* a script may have left new garbage meanwhile */
        state->reclaim.live_bytes =
            state->used_bytes < start_bytes ? state->used_bytes : start_bytes;
    state->reclaim.start_bytes = 0;
}

/* The globals KEYS and ARGV keep the last run's tables alive. Overwriting them cannot allocate. */
static void arguments_drop(struct script_state *state)
{
    lua_State *L = state->L;
    lua_pushboolean(L, false);
    layout_field_set(L, state->keys_global, lua_gettop(L));
    layout_field_set(L, state->argv_global, lua_gettop(L));
    lua_pop(L, 1);
}

bool script_reclaim_run(struct worker *w)
{
    struct script_state *state = w->scripts;
    if (!state)
        return false;
    if (state->reclaim.start_bytes == 0) {
        if (state->run_count > 0) /* the data of a suspended run is live, and soon will not be */
            return false;
        /* Another lcore may have deleted scripts or libraries. */
        script_state_follow(state, w->node->scripts);
        script_libraries_prune(state, w->node->persistence);
        if (!is_due(state))
            return false;
        arguments_drop(state);
        state->reclaim.collector = (struct collector){0};
        state->reclaim.start_bytes = state->used_bytes;
    }
    if (!script_state_collect_step(state, &state->reclaim.collector))
        return true;
    collection_end(state);
    script_state_report(state, w->node->scripts);
    return false;
}
