/* Explores the AOF state machine through every order of up to DEPTH events. From each state, the
 * model runs until it is stable: the AOF must then be complete if appendonly is yes, and off
 * otherwise. */
#include "aof_switch.h"
#include "test_size.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#define DEPTH_MAX 8
#define DEPTH test_size(7, DEPTH_MAX)
#define TICK_US 100000
#define NO_LOG 0

enum event {
    EVENT_SET, /* CONFIG SET toggles appendonly */
    EVENT_TICK,
    EVENT_BARRIER, /* the requested barrier is reached */
    EVENT_THREAD,  /* the thread has opened its files, or has exited */
    EVENT_CUT,     /* the rewrite's snapshot starts */
    EVENT_BASE,    /* the rewrite completes or is aborted */
    EVENT_BASE_FAILS,
    EVENT_OTHER,    /* another snapshot starts or finishes */
    EVENT_NEW_DATA, /* a full resync restarts the log */
    EVENT_BGREWRITEAOF,
    EVENT_NO_THREAD, /* toggles whether thread creation fails */
    EVENTS
};

static const char *const names[EVENTS] = {"set",      "tick",         "barrier",    "thread",
                                          "cut",      "base",         "base-fails", "other",
                                          "new-data", "bgrewriteaof", "no-thread"};

enum thread { THREAD_NONE, THREAD_OPENS, THREAD_OPEN, THREAD_ENDS };
enum rewrite { REWRITE_NONE, REWRITE_ASKED, REWRITE_CUT };

struct world {
    struct aof_switch turn;
    uint64_t now_us;
    unsigned log;        /* generation of the replication log */
    unsigned files, cut; /* log generation of the AOF's base, and of the rewrite's */
    enum thread thread;
    enum rewrite rewrite;
    bool wanted, barrier, other, asked, failed, no_thread, aborted;
    unsigned rewrites;
};

static enum event path[DEPTH_MAX];
static unsigned path_len;
static unsigned long states;

static void holds(bool good, const char *what)
{
    if (good)
        return;
    for (unsigned i = 0; i < path_len; i++)
        print_error("%s ", names[path[i]]);
    fail_msg("%s", what);
}

static struct aof_switch_input look(const struct world *w)
{
    return (struct aof_switch_input){.now_us = w->now_us,
                                     .wanted = w->wanted,
                                     .runs = w->thread != THREAD_NONE,
                                     .opened = w->thread == THREAD_OPEN,
                                     .rewriting = w->rewrite != REWRITE_NONE,
                                     .hindered = w->other || w->rewrite != REWRITE_NONE,
                                     .requested = w->asked,
                                     .whole = w->files == w->log,
                                     .failed = w->failed};
}

static void rewrite_begin(struct world *w)
{
    holds(w->rewrite == REWRITE_NONE && !w->other, "two concurrent snapshots");
    holds(w->thread == THREAD_OPEN, "a rewrite needs the thread's files");
    w->rewrite = REWRITE_ASKED;
    w->asked = w->aborted = false;
    w->rewrites++;
}

static void rewrite_end(struct world *w, bool good)
{
    holds(w->thread == THREAD_OPEN, "the thread has ended before the rewrite");
    w->rewrite = REWRITE_NONE;
    w->asked |= w->aborted;
    if (w->aborted)
        return;
    w->failed = !good;
    w->files = good ? w->cut : w->files;
}

static void carry_out(struct world *w, enum aof_action action)
{
    switch (action) {
    case AOF_ACTION_NONE:
        return;
    case AOF_ACTION_BARRIER:
        holds(!w->barrier, "two concurrent barriers");
        w->barrier = true;
        return;
    case AOF_ACTION_BEGIN:
        holds(w->thread == THREAD_NONE, "two concurrent threads");
        w->thread = w->no_thread ? THREAD_NONE : THREAD_OPENS;
        w->failed = false;
        return;
    case AOF_ACTION_END:
        holds(w->thread == THREAD_OPENS || w->thread == THREAD_OPEN, "there is no thread to end");
        holds(w->rewrite == REWRITE_NONE, "the file ends before the rewrite");
        w->thread = THREAD_ENDS;
        w->files = NO_LOG;
        return;
    case AOF_ACTION_REWRITE:
        rewrite_begin(w);
        return;
    case AOF_ACTION_ABORT:
        holds(w->rewrite != REWRITE_NONE, "there is no rewrite to abort");
        w->aborted = true;
        return;
    }
}

static bool is_possible(const struct world *w, enum event event)
{
    switch (event) {
    case EVENT_BARRIER:
        return w->barrier;
    case EVENT_THREAD:
        return w->thread == THREAD_OPENS || w->thread == THREAD_ENDS;
    case EVENT_CUT:
        return w->rewrite == REWRITE_ASKED;
    case EVENT_BASE:
        return w->rewrite == REWRITE_CUT;
    case EVENT_BASE_FAILS:
        return w->rewrite == REWRITE_CUT && !w->aborted;
    case EVENT_OTHER:
        return w->other || w->rewrite == REWRITE_NONE;
    case EVENT_BGREWRITEAOF:
        return w->wanted && !w->asked && w->rewrite == REWRITE_NONE;
    default:
        return true;
    }
}

static void happen(struct world *w, enum event event)
{
    struct aof_switch_input seen = look(w);
    switch (event) {
    case EVENT_SET:
        w->wanted = !w->wanted;
        break;
    case EVENT_TICK:
        w->now_us += TICK_US;
        seen.now_us = w->now_us;
        carry_out(w, aof_switch_tick(&w->turn, &seen));
        break;
    case EVENT_BARRIER:
        w->barrier = false;
        carry_out(w, aof_switch_in_barrier(&w->turn, &seen));
        break;
    case EVENT_THREAD:
        w->thread = w->thread == THREAD_OPENS ? THREAD_OPEN : THREAD_NONE;
        break;
    case EVENT_CUT:
        w->rewrite = REWRITE_CUT;
        w->cut = w->log;
        break;
    case EVENT_BASE:
    case EVENT_BASE_FAILS:
        rewrite_end(w, event == EVENT_BASE);
        break;
    case EVENT_OTHER:
        w->other = !w->other;
        break;
    case EVENT_NEW_DATA:
        w->log++;
        break;
    case EVENT_BGREWRITEAOF:
        w->asked = true;
        break;
    default:
        w->no_thread = !w->no_thread;
        break;
    }
}

/* If INFO reports a complete AOF, killing the node must lose no acknowledged write. */
static void info_is_true(const struct world *w)
{
    struct aof_switch_input seen = look(w);
    bool waits, runs = aof_switch_rewrites(&seen, &waits);
    holds(!(runs && waits), "a rewrite runs or waits");
    holds(runs || w->rewrite == REWRITE_NONE, "INFO does not report the rewrite");
    if (w->wanted && !runs && !waits && !w->failed)
        holds(w->thread == THREAD_OPEN && w->files == w->log,
              "INFO reports an incomplete AOF as complete");
}

/* Runs without external events; all operations in progress succeed. */
static void settle(struct world w)
{
    static const enum event ends[] = {EVENT_BARRIER, EVENT_THREAD, EVENT_CUT, EVENT_BASE};
    w.other = w.no_thread = false;
    w.rewrites = 0;
    w.now_us += w.failed ? AOF_REWRITE_RETRY_US : AOF_BEGIN_RETRY_US;
    for (int i = 0; i < 12; i++) {
        happen(&w, EVENT_TICK);
        for (size_t k = 0; k < sizeof(ends) / sizeof(ends[0]); k++) {
            if (is_possible(&w, ends[k]))
                happen(&w, ends[k]);
        }
        info_is_true(&w);
    }
    holds(!w.barrier && w.rewrite == REWRITE_NONE, "the state is not stable");
    holds(w.rewrites <= 2, "rewrites repeat endlessly");
    holds(w.thread == (w.wanted ? THREAD_OPEN : THREAD_NONE),
          "the state does not match appendonly");
    holds(!w.wanted || (w.files == w.log && !w.failed), "the AOF does not contain the dataset");
}

static void explore(const struct world *w, unsigned depth)
{
    states++;
    info_is_true(w);
    settle(*w);
    for (enum event event = 0; event < EVENTS && depth > 0; event++) {
        if (!is_possible(w, event))
            continue;
        struct world next = *w;
        path[path_len++] = event;
        happen(&next, event);
        explore(&next, depth - 1);
        path_len--;
    }
}

static void test_every_order(void **state)
{
    const struct world off = {.now_us = TICK_US, .log = 1};
    states = 0;
    explore(&off, DEPTH);
    print_message("%lu states\n", states);
}

/* Starts from the state of a node that booted with appendonly yes. */
static void test_every_order_from_on(void **state)
{
    const struct world on = {.now_us = TICK_US,
                             .log = 1,
                             .files = 1,
                             .thread = THREAD_OPEN,
                             .wanted = true,
                             .turn.state = AOF_SWITCH_ON};
    explore(&on, DEPTH);
}

/* Starts when the first rewrite has just been requested. */
static void test_every_order_from_the_first_rewrite(void **state)
{
    struct world w = {.now_us = TICK_US, .log = 1};
    const enum event first[] = {EVENT_SET, EVENT_TICK, EVENT_BARRIER, EVENT_THREAD, EVENT_TICK};
    for (size_t i = 0; i < sizeof(first) / sizeof(first[0]); i++)
        happen(&w, first[i]);
    assert_int_equal(w.rewrite, REWRITE_ASKED);
    explore(&w, DEPTH);
}

static void test_a_rewrite_that_fails_is_tried_later(void **state)
{
    for (int whole = 0; whole < 2; whole++) {
        struct aof_switch turn = {.state = AOF_SWITCH_ON};
        struct aof_switch_input seen = {.now_us = 5,
                                        .wanted = true,
                                        .runs = true,
                                        .opened = true,
                                        .requested = true,
                                        .whole = whole};
        assert_int_equal(aof_switch_tick(&turn, &seen), AOF_ACTION_REWRITE);
        seen.failed = true;
        seen.requested = false;
        seen.now_us += (whole ? AOF_REWRITE_RETRY_US : AOF_FIRST_RETRY_US) - 1;
        assert_int_equal(aof_switch_tick(&turn, &seen), AOF_ACTION_NONE);
        seen.now_us++;
        assert_int_equal(aof_switch_tick(&turn, &seen), AOF_ACTION_REWRITE);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_order),
        cmocka_unit_test(test_every_order_from_on),
        cmocka_unit_test(test_every_order_from_the_first_rewrite),
        cmocka_unit_test(test_a_rewrite_that_fails_is_tried_later),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
