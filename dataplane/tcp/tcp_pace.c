#include "tcp_pace.h"
#include <stdlib.h>
#include "tcp_scoreboard.h"
#include "tcp_engine.h"

/* Maximum credit for a late send, such as after the lcore was busy or asleep. */
#define LATE_NS_MAX 2000000u
/* Maximum pacing delay. On a link that is too slow even for this, cwnd limits the sender. The bound
 * keeps a wrong rate estimate, such as from a stalled peer, from stalling the connection. */
#define WAIT_NS_MAX 250000000u

/* --- send budget --- */

static uint64_t ns_of(uint64_t bytes, uint64_t rate)
{
    return bytes * 1000000000 / rate;
}

uint32_t tcp_pace_budget(const struct tcp_pace *p, uint64_t now_ns, uint32_t mss)
{
    uint64_t rate = p->bbr.rate, budget = p->free_bytes;
    if (rate == 0)
        return TCP_FLUSH_BYTES_MAX;
    if (now_ns >= p->due_ns) {
        uint64_t late_ns = now_ns - p->due_ns;
        late_ns = late_ns < LATE_NS_MAX ? late_ns : LATE_NS_MAX;
        budget += tcp_bbr_quantum(&p->bbr, mss) + rate * late_ns / 1000000000;
    }
    return budget < TCP_FLUSH_BYTES_MAX ? (uint32_t)(budget - budget % mss) : TCP_FLUSH_BYTES_MAX;
}

void tcp_pace_take(struct tcp_pace *p, uint64_t now_ns, uint32_t bytes)
{
    uint32_t freely = bytes < p->free_bytes ? bytes : p->free_bytes;
    p->free_bytes -= freely;
    if (p->bbr.rate == 0 || bytes == freely)
        return;
    if (p->due_ns + LATE_NS_MAX < now_ns)
        p->due_ns = now_ns - LATE_NS_MAX;
    p->due_ns += ns_of(bytes - freely, p->bbr.rate);
    if (p->due_ns > now_ns + WAIT_NS_MAX)
        p->due_ns = now_ns + WAIT_NS_MAX;
}

/* --- the wheel --- */

static struct tcp_pace *pace_at(const struct tcp *t, uint32_t number)
{
    return conn_at(t, number)->cc.pace;
}

static void wait_end(struct tcp *t, struct tcp_pace *p)
{
    struct tcp_pace_wheel *w = &t->paced;
    if (p->slot == 0)
        return;
    uint32_t slot = p->slot - 1u;
    if (p->next)
        pace_at(t, p->next)->prev = p->prev;
    if (p->prev)
        pace_at(t, p->prev)->next = p->next;
    else
        w->head[slot] = p->next;
    if (w->head[slot] == 0)
        w->used[slot / 64] &= ~(1ull << slot % 64);
    p->slot = 0;
    w->count--;
}

static void wait_begin(struct tcp *t, struct tcp_conn *c)
{
    struct tcp_pace_wheel *w = &t->paced;
    struct tcp_pace *p = c->cc.pace;
    wait_end(t, p);
    if (w->count == 0)
        w->tick = t->now_us >> TCP_PACE_SLOT_SHIFT;
    uint64_t tick = (p->due_ns / 1000 >> TCP_PACE_SLOT_SHIFT) + 1;
    if (tick <= w->tick)
        tick = w->tick + 1;
    if (tick - w->tick >= TCP_PACE_SLOTS)
        tick = w->tick + TCP_PACE_SLOTS - 1;
    uint32_t slot = (uint32_t)(tick % TCP_PACE_SLOTS);
    p->slot = (uint16_t)(slot + 1);
    p->prev = 0;
    p->next = w->head[slot];
    if (p->next)
        pace_at(t, p->next)->prev = c->id;
    w->head[slot] = c->id;
    w->used[slot / 64] |= 1ull << slot % 64;
    w->count++;
    t->timers_ms = 0; /* make tcp_timers() check the wheel in every loop iteration */
}

static bool slot_used(const struct tcp_pace_wheel *w, uint64_t tick)
{
    uint32_t slot = (uint32_t)(tick % TCP_PACE_SLOTS);
    return w->used[slot / 64] >> slot % 64 & 1;
}

void tcp_pace_turn(struct tcp *t)
{
    struct tcp_pace_wheel *w = &t->paced;
    uint64_t now = t->now_us >> TCP_PACE_SLOT_SHIFT;
    for (uint32_t i = 0; i < TCP_PACE_SLOTS && w->tick <= now && w->count; i++, w->tick++) {
        uint32_t slot = (uint32_t)(w->tick % TCP_PACE_SLOTS);
        while (slot_used(w, w->tick)) {
            struct tcp_conn *c = conn_at(t, w->head[slot]);
            wait_end(t, c->cc.pace);
            tcp_conn_flush_later(t, c);
        }
    }
    /* The loop has emptied every slot that is due. */
    if (w->tick < now)
        w->tick = now;
}

uint64_t tcp_pace_next_us(const struct tcp_pace_wheel *w)
{
    if (w->count == 0)
        return UINT64_MAX;
    uint64_t tick = w->tick;
    while (!slot_used(w, tick))
        tick++;
    return tick << TCP_PACE_SLOT_SHIFT;
}

/* --- connection events --- */

/* Restart from idle: like a new connection, it may send an initial window without pacing. */
static void idle_restart(struct tcp_conn *c)
{
    struct tcp_pace *p = c->cc.pace;
    p->free_bytes = tcp_cc_initial_window(tcp_payload_max(c));
    if (c->snd_una == c->snd_max)
        c->cc.cwnd_bytes = tcp_bbr_restart(&p->bbr, c->cc.cwnd_bytes);
}

static void pacing_stop(struct tcp *t, struct tcp_conn *c)
{
    c->flags &= ~(uint32_t)TCPF_PACED;
    wait_end(t, c->cc.pace);
    tcp_rate_end(&c->cc.pace->rate);
}

static struct tcp_pace *pace_new(struct tcp *t, struct tcp_conn *c)
{
    struct tcp_pace *p = calloc(1, sizeof(*p));
    if (!p)
        return NULL;
    tcp_bbr_init(&p->bbr, c->cc.cwnd_bytes, c->rtt.srtt_us, (uint32_t)rng_next(&t->rng));
    c->cc.pace = p;
    if (c->board)
        c->board->before.pace = p; /* undoing a recovery must not lose the pointer */
    return p;
}

uint32_t tcp_pace_begin(struct tcp *t, struct tcp_conn *c, uint32_t unsent)
{
    uint32_t mss = tcp_payload_max(c);
    struct tcp_pace *p = c->cc.pace;
    if (!(c->flags & TCPF_PACED)) {
        if (unsent < mss || (!p && (p = pace_new(t, c)) == NULL) ||
            !tcp_rate_begin(&p->rate, c->snd_max, c->rtt.srtt_us, (uint32_t)t->now_us))
            return TCP_FLUSH_BYTES_MAX;
        c->flags |= TCPF_PACED;
        idle_restart(c);
    }
    return tcp_pace_budget(p, t->now_us * 1000, mss);
}

void tcp_pace_sent(struct tcp *t, struct tcp_conn *c, uint32_t len, bool fresh)
{
    struct tcp_pace *p = c->cc.pace;
    tcp_pace_take(p, t->now_us * 1000, len);
    if (fresh) {
        tcp_rate_sent(&p->rate, c->snd_max, c->snd_max - c->snd_una <= len, (uint32_t)t->now_us);
        return;
    }
    p->resent += len;
    if (c->flags & TCPF_RTO_RECOVERY)
        p->timed_out += len;
}

void tcp_pace_after(struct tcp *t, struct tcp_conn *c, bool more)
{
    struct tcp_pace *p = c->cc.pace;
    if (more) {
        if (p->due_ns > t->now_us * 1000)
            wait_begin(t, c);
        return;
    }
    uint32_t pipe = tcp_ack_pipe(c);
    if (c->snd_una == c->snd_max && c->stream.out.len == 0 && !c->board) {
        pacing_stop(t, c);
    } else if (pipe < c->cc.cwnd_bytes) {
        tcp_rate_paused(&p->rate, pipe);
    }
}

void tcp_pace_acked(struct tcp *t, struct tcp_conn *c, uint32_t una)
{
    const struct tcp_scoreboard *b = c->board;
    struct tcp_pace *p = c->cc.pace;
    uint32_t bytes = b ? b->arrival.bytes : c->snd_una - una;
    if (bytes == 0)
        return;
    if (b && b->newest_known && b->newest.resent)
        tcp_rate_resent(&p->rate, b->newest.sent_us);
    struct tcp_bbr_ack a = {
        .sample = tcp_rate_acked(&p->rate, b ? b->high : c->snd_una, bytes, (uint32_t)t->now_us),
        .pipe = tcp_ack_pipe(c),
        .mss = tcp_payload_max(c),
        .lost_bytes = p->resent,
        .timed_out = p->timed_out,
        .now_us = t->now_us,
        .recovering = (c->flags & (TCPF_FAST_RECOVERY | TCPF_RTO_RECOVERY)) != 0};
    c->cc.cwnd_bytes = tcp_bbr_acked(&p->bbr, c->cc.cwnd_bytes, &a);
    /* Samples taken during PROBE_RTT underestimate the bandwidth. */
    if (p->bbr.mode == TCP_BBR_PROBE_RTT)
        tcp_rate_paused(&p->rate, a.pipe);
    if (c->snd_una != c->snd_max || c->stream.out.len)
        return;
    idle_restart(c);
    if (c->board)
        tcp_conn_flush_later(t, c); /* the flush may end pacing */
    else
        pacing_stop(t, c);
}

void tcp_pace_recover(struct tcp_conn *c)
{
    if (c->cc_kind == TCP_CC_BBR && c->cc.pace)
        tcp_bbr_recover(&c->cc.pace->bbr);
}

void tcp_pace_undo(struct tcp_conn *c)
{
    struct tcp_pace *p = c->cc.pace;
    if (c->cc_kind == TCP_CC_BBR && p)
        tcp_bbr_undo(&p->bbr, p->resent, p->timed_out);
}

void tcp_pace_free(struct tcp *t, struct tcp_conn *c)
{
    struct tcp_pace *p = c->cc.pace;
    if (!p)
        return;
    wait_end(t, p);
    tcp_rate_end(&p->rate);
    free(p);
    c->cc.pace = NULL;
}
