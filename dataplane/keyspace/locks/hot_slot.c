#include "hot_slot.h"
#include "ks_internal.h"
#include "threshold.h"

/* Two collisions within the first time make a slot hot. It cools after the second without a shift.
 */
#define COLLISION_US THRESHOLD(STEPS, 100, 1000000)
#define COOLING_US THRESHOLD(STEPS, 10000, 1000000)
#define LONE_TICKETS_MAX THRESHOLD(STEPS, 16, 256)
#define POLLS_PER_WAIT 3 /* several, because the estimate may be too long */
#define POLL_US_MAX 100
/* An lcore prepares its burst when at most so many tickets are ahead, and their shifts are expected
 * to end within this time. With more than one ticket, a late lcore causes no gap. */
#define NEAR_TICKETS 2
#define NEAR_US 20

static uint64_t us_to_cycles(uint64_t us)
{
    return us * clock_tsc_hz() / 1000000;
}

static struct hot_queue *queue_of(const struct ks *ks, const struct hot_slot *h)
{
    return slot_hot_queue(ks->shared, h->slot);
}

/* ---- the table ---- */

unsigned ks_hot_places(const struct ks *ks)
{
    return ks->p->hot_places;
}

unsigned ks_hot_place(const struct ks *ks, uint16_t slot)
{
    for (unsigned places = ks->p->hot_places; places; places &= places - 1) {
        unsigned place = (unsigned)__builtin_ctz(places);
        if (ks->p->hot[place].slot == slot)
            return place;
    }
    return HOT_NO_PLACE;
}

uint16_t ks_hot_slot(const struct ks *ks, unsigned place)
{
    return ks->p->hot[place].slot;
}

void ks_hot_note(struct ks *ks, uint16_t slot, uint64_t now)
{
    struct ks_private *p = ks->p;
    static_assert(count_of(p->hot) == HOT_PLACES, "one entry for each place");
    bool repeated =
        slot == p->contended_slot && now - p->contended_tsc < us_to_cycles(COLLISION_US);
    p->contended_slot = slot;
    p->contended_tsc = now;
    unsigned place = (unsigned)__builtin_ctz(~p->hot_places);
    if (!repeated || place == HOT_NO_PLACE || ks_hot_place(ks, slot) != HOT_NO_PLACE)
        return;
    p->hot[place] = (struct hot_slot){.slot = slot, .progress_tsc = now};
    p->hot_places |= 1u << place;
}

/* ---- tickets ---- */

static void ticket_take(struct hot_queue *q, struct hot_slot *h)
{
    uint32_t ticket = atomic_fetch_add_explicit(&q->tickets, 1, memory_order_relaxed);
    h->lone_tickets = ticket == h->ticket + 1 ? h->lone_tickets + 1 : 0;
    h->ticket = ticket;
    h->has_ticket = true;
    h->ahead = UINT32_MAX;
    h->poll_tsc = 0;
}

static void ticket_return(struct hot_queue *q, struct hot_slot *h)
{
    atomic_fetch_add_explicit(&q->returned, 1, memory_order_relaxed);
    h->has_ticket = false;
}

void ks_hot_idle(struct ks *ks, unsigned place, uint64_t now)
{
    struct hot_slot *h = &ks->p->hot[place];
    if (h->has_ticket)
        ticket_return(queue_of(ks, h), h);
    if (h->lone_tickets >= LONE_TICKETS_MAX || now - h->progress_tsc > us_to_cycles(COOLING_US))
        ks->p->hot_places &= ~(1u << place);
}

/* Later tickets may have been returned first. Those that pass a ticket at the head of the queue
 * are not its progress, so that it cannot be passed for ever. */
static void position_read(const struct hot_queue *q, struct hot_slot *h, uint64_t now)
{
    int32_t ahead = (int32_t)(h->ticket - atomic_load_explicit(&q->returned, memory_order_relaxed));
    if (ahead < 0)
        ahead = 0;
    if ((uint32_t)ahead != h->ahead)
        h->progress_tsc = now;
    h->ahead = (uint32_t)ahead;
}

static bool is_overdue(const struct hot_slot *h, uint64_t now)
{
    return now - h->progress_tsc > us_to_cycles(SHIFT_PATIENCE_US);
}

static uint64_t busy_until(const struct hot_queue *q)
{
    return atomic_load_explicit(&q->busy_until, memory_order_relaxed);
}

/* Assumes that the shifts after the current one are as long as this lcore's last. */
static uint64_t expected_wait(const struct hot_slot *h, uint64_t until, uint64_t now)
{
    uint64_t current = until > now ? until - now : 0;
    return current + (h->ahead > 1 ? (h->ahead - 1) * h->shift_cycles : 0);
}

/* ---- shifts ---- */

bool ks_shift_is_near(struct ks *ks, unsigned place, uint64_t now)
{
    struct hot_slot *h = &ks->p->hot[place];
    struct hot_queue *q = queue_of(ks, h);
    if (!h->has_ticket)
        ticket_take(q, h);
    if (now < h->poll_tsc)
        return false;
    position_read(q, h, now);
    uint64_t until = busy_until(q), wait = expected_wait(h, until, now);
    bool is_next = h->ahead <= NEAR_TICKETS && wait <= us_to_cycles(NEAR_US);
    if (is_next || until == 0 || is_overdue(h, now))
        return true;
    uint64_t pause = wait / POLLS_PER_WAIT;
    uint64_t pause_max = us_to_cycles(POLL_US_MAX);
    h->poll_tsc = now + (pause < pause_max ? pause : pause_max);
    return false;
}

bool ks_shift_try(struct ks *ks, unsigned place, uint64_t now)
{
    struct hot_slot *h = &ks->p->hot[place];
    struct hot_queue *q = queue_of(ks, h);
    CHECK(h->has_ticket && !ks->p->in_shift);
    /* An overdue lcore takes the queue over. Otherwise every later shift would have to become
     * overdue too, for as long as the holder is descheduled. */
    uint64_t until = busy_until(q);
    if (until != 0 && !is_overdue(h, now))
        return false;
    h->made_busy = atomic_compare_exchange_strong_explicit(
        &q->busy_until, &until, now + h->shift_cycles, memory_order_relaxed, memory_order_relaxed);
    if (!h->made_busy && !is_overdue(h, now))
        return false;
    h->progress_tsc = now;
    ks->p->in_shift = true;
    return true;
}

void ks_shift_end(struct ks *ks, unsigned place, uint64_t now)
{
    struct hot_slot *h = &ks->p->hot[place];
    struct hot_queue *q = queue_of(ks, h);
    ticket_return(q, h);
    uint64_t own = h->progress_tsc + h->shift_cycles; /* unless the queue has been taken over */
    if (h->made_busy && busy_until(q) == own)
        atomic_store_explicit(&q->busy_until, 0, memory_order_relaxed);
    /* A longer shift was probably descheduled. */
    uint64_t cycles = now - h->progress_tsc, cycles_max = us_to_cycles(POLL_US_MAX);
    h->shift_cycles = cycles < cycles_max ? cycles : cycles_max;
    ks->p->in_shift = false;
}
