#include "cores.h"
#include <stddef.h>
#include <sys/mman.h>
#include "check.h"
#include "stack_switch.h"
#include "thread_pointer.h"

#define STACK_BYTES (8u << 20)
#define START_NS UINT64_C(1000000000) /* the node takes a time of 0 for "never" */

thread_local struct core *core_self;

static struct core cores[CORES_MAX];
static unsigned count;

void cores_begin(void)
{
    cores[0] = (struct core){.bit = 1,
                             .now = START_NS * TICKS_PER_NS,
                             .until = UINT64_MAX,
                             .thread_pointer = thread_pointer_get()};
    core_self = &cores[0];
    count = 1;
}

void core_add(void *thread_pointer, int (*run)(void *arg), void *arg)
{
    CHECK(count < CORES_MAX);
    cores[count] = (struct core){.bit = UINT64_C(1) << count,
                                 .now = core_self->now,
                                 .thread_pointer = thread_pointer,
                                 .run = run,
                                 .arg = arg};
    core_self->until = core_self->now;
    count++;
}

static void *core_main(void *core)
{
    core_self = core;
    core_self->run(core_self->arg);
    CHECK(!"a simulated core has returned");
    return NULL;
}

static void *stack_new(void)
{
    char *stack = mmap(NULL, STACK_BYTES, PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    CHECK(stack != MAP_FAILED);
    return stack + STACK_BYTES;
}

void core_yield(struct core *self)
{
    struct core *next = cores;
    uint64_t first = next->now, second = UINT64_MAX;
    for (struct core *c = cores + 1; c < cores + count; c++) {
        uint64_t later = c->now < first ? first : c->now;
        second = later < second ? later : second;
        next = c->now < first ? c : next;
        first = c->now < first ? c->now : first;
    }
    next->until = second;
    if (next == self)
        return;
    thread_pointer_set(next->thread_pointer);
    if (next->stack_pointer != NULL)
        stack_switch(&self->stack_pointer, next->stack_pointer);
    else
        stack_call(next, &self->stack_pointer, stack_new(), core_main);
}
