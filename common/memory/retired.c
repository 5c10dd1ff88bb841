#include "retired.h"
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>
#include "check.h"
#include "reserve.h"

struct retired {
    struct retired *next;
    void *what;
    void (*free_it)(void *what);
};

static void list_free(struct retired *list)
{
    while (list) {
        struct retired *next = list->next;
        list->free_it(list->what);
        free(list);
        list = next;
    }
}

void retirement_poll(struct retirement *all)
{
    if (all->grace) {
        if (!qsbr_grace_passed(all->grace))
            return;
        qsbr_grace_free(all->grace);
        all->grace = NULL;
        list_free(all->waiting);
        all->waiting = NULL;
    }
    if (all->collected) {
        all->waiting = all->collected;
        all->collected = NULL;
        all->collected_count = 0;
        all->grace = qsbr_grace_begin();
    }
}

/* Waits for a new grace period and frees the collected objects, which were all unpublished before
 * it. */
static void collected_free(struct retirement *all)
{
    qsbr_synchronize();
    list_free(all->collected);
    all->collected = NULL;
    all->collected_count = 0;
}

static void collect(struct retirement *all, void *what, void (*free_it)(void *what))
{
    struct retired *retired = must_malloc(sizeof(*retired));
    *retired = (struct retired){all->collected, what, free_it};
    all->collected = retired;
    all->collected_count++;
}

void retire(struct retirement *all, void *what, void (*free_it)(void *what))
{
    collect(all, what, free_it);
    if (all->collected_count >= RETIRED_MAX)
        collected_free(all);
    retirement_poll(all);
}

void retire_nowait(struct retirement *all, const void *memory)
{
    if (memory)
        collect(all, (void *)(uintptr_t)memory, free);
    if (!all->grace)
        retirement_poll(all);
}

void retirement_end(struct retirement *all)
{
    collected_free(all);
    /* A grace period in progress has its own list, waiting. */
    while (all->grace) {
        usleep(1000);
        retirement_poll(all);
    }
}
