/* The list of time-sliced scripts on all lcores, for SCRIPT KILL, FUNCTION KILL, FUNCTION STATS and
 * BUSY errors.
 *
 * Any thread may query the list or kill a script; a mutex protects the list. Each entry is stored
 * on the stack of its run, and only that run's lcore adds and removes it. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "worker.h"

/* A script that has written cannot be killed, and a killed script cannot write. One
 * compare-and-swap from SCRIPT_OPEN decides the race. */
enum script_kill_state { SCRIPT_OPEN, SCRIPT_HAS_WRITTEN, SCRIPT_IS_KILLED };

struct script_running {
    struct script_running *next, **from; /* protected by the mutex */
    bool listed;                         /* accessed only by the run's lcore */
    _Atomic(uint8_t) fate;               /* enum script_kill_state; written by any thread */
    bool function, applied /* sent by the primary: cannot be killed */, busy;
    uint64_t start_us;
    _Atomic(uint64_t) advanced_us; /* when it last ran; written by the run's lcore */
    const char *name;              /* function name or digest; NULL while compiling or loading */
    const struct slice *argv;      /* of the EVAL or FCALL */
    uint32_t argc;
};

void script_running_add(struct node *node, struct script_running *r);
void script_running_remove(struct node *node, struct script_running *r);
/* Marks the script as busy. Call it once, when it exceeds busy-reply-threshold. */
void script_running_busy(struct node *node, struct script_running *r);

/* Call it before each write. Makes the script unkillable, or returns false if it was killed
 * first. */
bool script_running_writes(struct script_running *r);

/* The result is final once the entry has been removed from the list. */
static inline bool script_running_is_killed(const struct script_running *r)
{
    return atomic_load_explicit(&r->fate, memory_order_relaxed) == SCRIPT_IS_KILLED;
}

bool script_running_any(struct node *node);
/* Returns true if a script has run at or after since_us, on the clock of worker.now_us. */
bool script_running_advanced(struct node *node, uint64_t since_us);
/* Calls visit() with the longest-running function. It holds the mutex, so the entry is valid only
 * during that call. Returns false if no function is running. */
bool script_running_show(struct node *node,
                         void (*visit)(void *arg, const struct script_running *r), void *arg);

enum script_kill {
    SCRIPT_KILL_DONE,
    SCRIPT_KILL_NONE,
    SCRIPT_KILL_WRITTEN,
    SCRIPT_KILL_APPLIED,
    SCRIPT_KILL_OTHER
};
/* Kills all killable functions, or all killable EVAL scripts. If there is none, returns the reason;
 * SCRIPT_KILL_OTHER means that the other kind is running. */
enum script_kill script_running_kill(struct node *node, bool functions);
