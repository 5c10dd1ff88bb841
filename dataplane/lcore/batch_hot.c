/* Schedules the clients that mostly write to a hot slot: they run in the lcore's shift on that slot
 * (hot_slot.h), and wait for it in a queue of their own while the lcore serves other clients. */
#include <string.h>
#include "account.h"
#include "batch_private.h"
#include "clock.h"
#include "cpu.h"
#include "hot_write.h"
#include "repl_feed.h"

/* A client needs the shift if at least one in so many of its commands writes to the slot. With
 * fewer, the shift would serialise more work than it saves. */
#define HOT_ONE_IN 3
/* How long an lcore spins for a shift that is near. It then parses the commands again later. */
#define SHIFT_SPIN_US 20

/* ---- which clients need a shift ---- */

static unsigned item_place(const struct ks *ks, const struct command_hint *item)
{
    const struct ks_lookup *lookup = &item->first;
    if (!command_hint_has_key(item) && item->several_count > 0)
        lookup = item->several;
    if (lookup->use != LOOKUP_WRITE)
        return HOT_NO_PLACE;
    return ks_hot_place(ks, lookup->key.slot);
}

/* Returns the place of the shift that a client's items need, or HOT_NO_PLACE. */
static unsigned client_place(const struct ks *ks, const struct command_hint *items, uint32_t count)
{
    uint32_t writes[HOT_PLACES + 1] = {0};
    for (uint32_t i = 0; i < count; i++) {
        unsigned place = item_place(ks, &items[i]);
        if (++writes[place] * HOT_ONE_IN >= count && place != HOT_NO_PLACE)
            return place;
    }
    return HOT_NO_PLACE;
}

/* Sorts the items by place, and stores their number for each in counts. A client's items stay
 * consecutive and in order. */
static void items_sort(const struct ks *ks, struct batch *b, uint32_t counts[HOT_PLACES + 1])
{
    uint8_t places[BATCH_COMMANDS];
    bool sorted = true;
    for (uint32_t from = 0, to = 0; from < b->item_count; from = to) {
        while (to < b->item_count && b->items[to].input == b->items[from].input)
            to++;
        unsigned place = client_place(ks, &b->items[from], to - from);
        sorted &= from == 0 || places[from - 1] <= place;
        memset(places + from, (int)place, to - from);
        counts[place] += to - from;
    }
    if (sorted)
        return;
    struct command_hint items[BATCH_COMMANDS];
    uint32_t next[HOT_PLACES + 1] = {0};
    memcpy(items, b->items, b->item_count * sizeof(*items));
    for (unsigned place = 0; place < HOT_PLACES; place++)
        next[place + 1] = next[place] + counts[place];
    for (uint32_t i = 0; i < b->item_count; i++)
        b->items[next[places[i]]++] = items[i];
}

/* ---- shifts ---- */

static bool shift_begins(struct ks *ks, unsigned place)
{
    uint64_t now = clock_tsc(), until = now + SHIFT_SPIN_US * clock_tsc_hz() / 1000000;
    for (; !ks_shift_try(ks, place, now); now = clock_tsc()) {
        if (now > until)
            return false;
        cpu_relax();
    }
    return true;
}

/* Executes the items from `from` to before `end` in the shift on a slot. */
static uint32_t shift_execute(struct lcore *l, uint16_t slot, uint32_t from, uint32_t end)
{
    struct batch *b = l->batch;
    struct command_hint *items = b->items;
    uint32_t executed = 0;
    hot_writes_prefetch(&items[from], end - from, slot);
    for (uint32_t to; from < end; from = to) {
        bool may_run = !b->late && !batch_input_of(b, &items[from])->held;
        to = from + (may_run ? hot_writes_run(&items[from], end - from, slot, b->until_tsc) : 0);
        executed += to - from;
        for (uint32_t i = from; i < to; i++)
            batch_input_of(b, &items[i])->served = true;
        if (to == from) {
            for (to++; to < end && !hot_write_may_join(&items[to], slot);)
                to++;
            executed += batch_execute_range(l, from, to);
        }
        b->last_served = items[to - 1].session;
        b->late |= l->worker.tsc > b->until_tsc;
    }
    return executed;
}

/* SESSION_READABLE keeps a waiting client out of the ready queue, and from being freed. */
static void clients_wait(struct batch *b, unsigned place, uint32_t from, uint32_t to)
{
    for (struct command_hint *item = &b->items[from]; item < &b->items[to]; item++) {
        struct batch_input *in = batch_input_of(b, item);
        struct session *s = item->session;
        if (in->held || s->flags & (SESSION_CLOSING | SESSION_CLOSE_AFTER_REPLY))
            continue;
        batch_hold(in, item->offset);
        /* Waiting clients have priority, which one that has had its turn must not keep. */
        if (b->resumed != HOT_NO_PLACE && in->served)
            continue;
        if (!(s->flags & SESSION_READABLE))
            session_queue_put(&b->waiting[place], s);
        s->flags |= SESSION_READABLE;
    }
    b->put_off += to - from;
    b->shift_missed = true;
}

/* Executes the items from `from` to before `to` in a shift, or lets their clients wait for one. */
static uint32_t place_execute(struct lcore *l, unsigned place, uint32_t from, uint32_t to)
{
    struct batch *b = l->batch;
    struct worker *w = &l->worker;
    bool is_next = b->resumed == place || session_queue_count(&b->waiting[place]) == 0;
    timing_flush(w);
    w->tsc = 0; /* no command is charged for the wait */
    bool is_near = is_next && ks_shift_is_near(w->ks, place, clock_tsc());
    if (is_near && repl_is_on(w))
        (void)repl_feed_holds(w); /* may merge, which would prolong the shift */
    if (!is_near || !shift_begins(w->ks, place)) {
        clients_wait(b, place, from, to);
        return 0;
    }
    uint32_t executed = shift_execute(l, ks_hot_slot(w->ks, place), from, to);
    ks_shift_end(w->ks, place, clock_tsc());
    return executed;
}

uint32_t batch_hot_execute(struct lcore *l)
{
    struct batch *b = l->batch;
    uint32_t counts[HOT_PLACES + 1] = {0};
    items_sort(l->worker.ks, b, counts);
    uint32_t executed = batch_execute_range(l, b->item_count - counts[HOT_NO_PLACE], b->item_count);
    for (uint32_t place = 0, from = 0; place < HOT_PLACES; from += counts[place++]) {
        if (counts[place] == 0)
            continue;
        if (b->late) /* returns them to the ready queue */
            (void)batch_execute_range(l, from, from + counts[place]);
        else
            executed += place_execute(l, place, from, from + counts[place]);
    }
    if (b->put_off > 0)
        b->late |= clock_tsc() > b->until_tsc;
    return executed;
}

/* ---- waiting clients ---- */

/* Serves the waiting clients until the iteration's budget is spent or a shift does not begin. They
 * have left the ready queue before the clients that are in it now, so their turn comes first. */
static uint32_t place_resume(struct lcore *l, unsigned place, uint32_t executed_before)
{
    struct batch *b = l->batch;
    struct session_queue *q = &b->waiting[place];
    uint32_t executed = 0, left = session_queue_count(q);
    b->resumed = place;
    b->shift_missed = false;
    for (; left > 0 && !b->shift_missed && batch_has_budget(b, executed_before + executed); left--)
        executed += batch_serve(l, session_queue_take(q));
    executed += batch_finish(l, b);
    b->resumed = HOT_NO_PLACE;
    /* The clients that have missed the shift are at the tail now, and must stay first. */
    for (; b->shift_missed && left > 0; left--)
        session_queue_put(q, session_queue_take(q));
    return executed;
}

uint32_t batch_hot_resume(struct lcore *l)
{
    struct batch *b = l->batch;
    struct ks *ks = l->worker.ks;
    uint32_t executed = 0;
    for (unsigned places = ks_hot_places(ks); places; places &= places - 1) {
        unsigned place = (unsigned)__builtin_ctz(places);
        if (session_queue_count(&b->waiting[place]) == 0)
            ks_hot_idle(ks, place, b->burst_tsc);
        else if (!b->late && ks_shift_is_near(ks, place, clock_tsc()))
            executed += place_resume(l, place, executed);
    }
    return executed;
}

bool batch_hot_waits(const struct lcore *l)
{
    for (unsigned places = ks_hot_places(l->worker.ks); places; places &= places - 1)
        if (session_queue_count(&l->batch->waiting[__builtin_ctz(places)]) > 0)
            return true;
    return false;
}
