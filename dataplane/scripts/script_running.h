/* Scripts that run in pieces, on all lcores: for SCRIPT KILL and FUNCTION KILL, and for those who
 * are kept waiting.
 *
 * Any thread, under a lock of the node; entries are on their runs' stacks. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include "worker.h"

/* One that has written is not ended any more; which of both comes first decides. */
enum script_kill_state { SCRIPT_OPEN, SCRIPT_HAS_WRITTEN, SCRIPT_IS_KILLED };

struct script_running {
    struct script_running *next, **from; /* under the lock */
    bool listed;                         /* its lcore's */
    _Atomic(uint8_t) fate;               /* enum script_kill_state; w: any */
    bool function, applied /* our primary's: not ours to end */, busy;
    uint64_t start_us;
    const char *name;         /* of a function; NULL: a library is being loaded */
    const struct slice *argv; /* of the command that runs it */
    uint32_t argc;
};

void script_running_add(struct node *node, struct script_running *r);
void script_running_remove(struct node *node, struct script_running *r);
/* Once it has taken so long that others are told of it. */
void script_running_busy(struct node *node, struct script_running *r);

/* Before it writes. False: it has been ended. */
bool script_running_writes(struct script_running *r);

/* Asked when it is listed no more, it does not change. */
static inline bool script_running_is_killed(const struct script_running *r)
{
    return atomic_load_explicit(&r->fate, memory_order_relaxed) == SCRIPT_IS_KILLED;
}

bool script_running_any(struct node *node);
/* What runs longest of the functions, as long as see(arg, it) lasts. False: none does. */
bool script_running_show(struct node *node, void (*see)(void *arg, const struct script_running *r),
                         void *arg);

enum script_kill {
    SCRIPT_KILL_DONE,
    SCRIPT_KILL_NONE,
    SCRIPT_KILL_WRITTEN,
    SCRIPT_KILL_APPLIED,
    SCRIPT_KILL_OTHER
};
/* All of the kind that may be ended; else why none is: of the other kind are some. */
enum script_kill script_running_kill(struct node *node, bool functions);
