/* Explores every order of up to DEPTH events for two replicas that connect, disconnect and resync
 * while snapshots run and settings change. From each state, the model must reach one in which both
 * are served. */
#include "primary.h"
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <cmocka.h>

#define DEPTH 5
#define PLACES 2
#define TTL_S 60

enum event {
    EVENT_TICK,
    EVENT_LATER, /* repl-backlog-ttl passes */
    EVENT_WRITE,
    EVENT_SHRINK,   /* repl-backlog-size shrinks: the backlog is emptied */
    EVENT_DISKLESS, /* toggles repl-diskless-sync */
    EVENT_CUT,      /* the snapshot starts; it then completes or fails */
    EVENT_COMPLETE,
    EVENT_FAILED,
    EVENT_ASK, /* this and the following events have one value per replica */
    EVENT_ASK_REST = EVENT_ASK + PLACES,
    EVENT_TAKEN = EVENT_ASK_REST + PLACES,
    EVENT_GONE = EVENT_TAKEN + PLACES,
    EVENT_COUNT = EVENT_GONE + PLACES
};

struct world {
    struct primary primary;
    struct repl_ids ids;
    struct rng rng;
    struct primary_log log;
    uint64_t now_us;
    enum primary_snapshot snapshot; /* state of the requested snapshot */
    enum { FREE, WAITS, ATTACHED, FETCHES, SERVED, DROPPED } places[PLACES];
};

static unsigned path[DEPTH], path_len;

static void holds(bool good, const char *what)
{
    if (good)
        return;
    for (unsigned i = 0; i < path_len; i++)
        print_error("%u ", path[i]);
    fail_msg("%s", what);
}

static void carry_out(struct world *w, const struct primary_action *a)
{
    switch (a->kind) {
    case PRIMARY_DUAL:
        fail_msg("no replica has offered a dual-channel sync");
        break;
    case PRIMARY_CONTINUE:
        holds(w->log.on && a->offset >= w->log.start && a->offset <= w->log.end,
              "the backlog contains the offset");
        w->places[a->place] = SERVED;
        return;
    case PRIMARY_FULL:
        holds(w->snapshot == PRIMARY_SNAPSHOT_RUNS && w->places[a->place] == WAITS,
              "a full resync needs a running snapshot and a waiting replica");
        holds(a->offset >= w->log.start, "the backlog covers the snapshot offset");
        w->places[a->place] = ATTACHED;
        return;
    case PRIMARY_SNAPSHOT:
        holds(w->snapshot == PRIMARY_SNAPSHOT_NONE, "one snapshot at a time");
        w->snapshot = PRIMARY_SNAPSHOT_WANTED;
        return;
    case PRIMARY_COMPLETE:
    case PRIMARY_DROP:
        holds(w->places[a->place] == ATTACHED, "the replica is attached to the snapshot that ends");
        w->places[a->place] = a->kind == PRIMARY_DROP ? DROPPED : FETCHES;
        return;
    case PRIMARY_LOG_OFF:
        holds(w->snapshot == PRIMARY_SNAPSHOT_NONE, "a snapshot needs the log");
        for (int i = 0; i < PLACES; i++)
            holds(w->places[i] == FREE, "a replica needs the log");
        w->log.on = false;
        return;
    }
}

static void step(struct world *w, struct primary_event event)
{
    struct primary_actions actions;
    w->primary.ids = &w->ids; /* the world was copied */
    w->primary.rng = &w->rng;
    event.now_us = w->now_us;
    event.log = w->log;
    primary_step(&w->primary, &event, &actions);
    for (unsigned i = 0; i < actions.count; i++)
        carry_out(w, &actions.list[i]);
}

static bool is_possible(const struct world *w, unsigned event)
{
    if (event >= EVENT_GONE)
        return w->places[event - EVENT_GONE] != FREE;
    if (event >= EVENT_TAKEN)
        return w->places[event - EVENT_TAKEN] == FETCHES;
    if (event >= EVENT_ASK)
        return w->places[(event - EVENT_ASK) % PLACES] == FREE;
    if (event == EVENT_CUT)
        return w->snapshot == PRIMARY_SNAPSHOT_WANTED;
    if (event == EVENT_COMPLETE)
        return w->snapshot == PRIMARY_SNAPSHOT_RUNS;
    return event != EVENT_FAILED || w->snapshot != PRIMARY_SNAPSHOT_NONE;
}

/* Sends PSYNC. With `rest`, the replica is up to date and requests a partial resync. */
static void ask(struct world *w, unsigned place, bool rest)
{
    struct primary_event event = {.kind = PRIMARY_EVENT_SYNC, .place = place};
    event.sync.offset = rest ? (int64_t)w->log.end + 1 : -1;
    event.sync.eof = place == 0;
    if (rest)
        memcpy(event.sync.id, w->ids.replid, sizeof(event.sync.id));
    w->places[place] = WAITS;
    step(w, event);
}

static void cut(struct world *w)
{
    if (!w->log.on)
        w->log.start = w->log.end;
    w->log.on = true;
    w->snapshot = PRIMARY_SNAPSHOT_RUNS;
    step(w, (struct primary_event){.kind = PRIMARY_EVENT_CUT, .offset = w->log.end});
}

static void happen_here(struct world *w, unsigned event)
{
    w->now_us += event == EVENT_LATER ? (TTL_S + 1) * (uint64_t)1000000 : 1000000;
    if (event == EVENT_WRITE)
        w->log.end += 10;
    else if (event == EVENT_SHRINK)
        w->log.start = w->log.end;
    else if (event == EVENT_DISKLESS)
        w->primary.config.diskless = !w->primary.config.diskless;
    else if (event == EVENT_CUT)
        cut(w);
    else
        step(w, (struct primary_event){.kind = PRIMARY_EVENT_TICK});
}

static void happen(struct world *w, unsigned event)
{
    if (event >= EVENT_GONE) {
        w->places[event - EVENT_GONE] = FREE;
        step(w, (struct primary_event){.kind = PRIMARY_EVENT_GONE, .place = event - EVENT_GONE});
    } else if (event >= EVENT_TAKEN) {
        w->places[event - EVENT_TAKEN] = SERVED;
        step(w, (struct primary_event){.kind = PRIMARY_EVENT_TAKEN, .place = event - EVENT_TAKEN});
    } else if (event >= EVENT_ASK) {
        ask(w, (event - EVENT_ASK) % PLACES, event >= EVENT_ASK_REST);
    } else if (event == EVENT_COMPLETE || event == EVENT_FAILED) {
        w->snapshot = PRIMARY_SNAPSHOT_NONE;
        step(w, (struct primary_event){.kind = event == EVENT_COMPLETE ? PRIMARY_EVENT_COMPLETE
                                                                       : PRIMARY_EVENT_FAILED});
    } else {
        happen_here(w, event);
    }
}

/* Runs without further faults; a dropped replica reconnects. */
static void settle(struct world w)
{
    for (int round = 0; round < 20; round++) {
        for (unsigned i = 0; i < PLACES; i++) {
            if (w.places[i] == DROPPED)
                happen(&w, EVENT_GONE + i);
            if (w.places[i] == FREE)
                happen(&w, EVENT_ASK + i);
            if (w.places[i] == FETCHES)
                happen(&w, EVENT_TAKEN + i);
        }
        if (is_possible(&w, EVENT_COMPLETE))
            happen(&w, EVENT_COMPLETE);
        if (is_possible(&w, EVENT_CUT))
            happen(&w, EVENT_CUT);
        happen(&w, EVENT_TICK);
    }
    for (unsigned i = 0; i < PLACES; i++)
        holds(w.places[i] == SERVED, "each replica is served in the end");
}

static unsigned long explore(const struct world *w, unsigned depth)
{
    unsigned long states = 1;
    settle(*w);
    for (unsigned event = 0; event < EVENT_COUNT && depth > 0; event++) {
        if (!is_possible(w, event))
            continue;
        struct world next = *w;
        path[path_len++] = event;
        happen(&next, event);
        states += explore(&next, depth - 1);
        path_len--;
    }
    return states;
}

static void test_every_order(void **state)
{
    struct world w = {.now_us = 1000000};
    rng_seed(&w.rng, 42);
    repl_ids_renew(&w.ids, &w.rng);
    primary_init(&w.primary, &w.ids, &w.rng);
    w.primary.config = (struct primary_config){.delay_s = 2, .backlog_ttl_s = TTL_S};
    print_message("%lu states\n", explore(&w, DEPTH));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_every_order)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
