#include "tcp_trace_peer.h"
#include "check.h"
#include "tcp_seq.h"

void trace_peer_sent(struct trace_peer *p, uint64_t now_ms, const struct trace_in_flight *segment)
{
    struct trace_in_flight s = *segment;
    if (p->lose) {
        p->lose--;
        return;
    }
    s.due_us = now_ms * 1000;
    if (p->kbps) {
        if (p->free_us < s.due_us)
            p->free_us = s.due_us;
        p->free_us += (uint64_t)(s.bytes.right - s.bytes.left) * 1000 / p->kbps;
        s.due_us = p->free_us;
    }
    s.due_us += p->rtt_ms * 1000ull;
    if (p->late_ms) {
        s.due_us += p->late_ms * 1000ull;
        p->late_ms = 0;
        p->late = s;
        return;
    }
    CHECK(p->count < TRACE_IN_FLIGHT_MAX);
    p->in_flight[(p->first + p->count++) % TRACE_IN_FLIGHT_MAX] = s;
}

/* Merges bytes with adjacent and overlapping blocks. Returns the index of the resulting block. */
static uint32_t block_add(struct trace_peer *p, struct tcp_block bytes)
{
    uint32_t at = 0, last;
    while (at < p->blocks && seq_lt(p->block[at].right, bytes.left))
        at++;
    for (last = at; last < p->blocks && seq_leq(p->block[last].left, bytes.right); last++) {
        bytes.left = seq_lt(p->block[last].left, bytes.left) ? p->block[last].left : bytes.left;
        bytes.right = seq_max(p->block[last].right, bytes.right);
    }
    uint32_t following = p->blocks - last;
    CHECK(at + 1 + following <= TRACE_BLOCKS_MAX);
    struct tcp_block moved[TRACE_BLOCKS_MAX];
    for (uint32_t i = 0; i < following; i++)
        moved[i] = p->block[last + i];
    for (uint32_t i = 0; i < following; i++)
        p->block[at + 1 + i] = moved[i];
    p->block[at] = bytes;
    p->blocks = at + 1 + following;
    return at;
}

static bool came_before(const struct trace_peer *p, struct tcp_block bytes)
{
    for (uint32_t i = 0; i < p->blocks; i++)
        if (seq_leq(p->block[i].left, bytes.left) && seq_leq(bytes.right, p->block[i].right))
            return true;
    return seq_leq(bytes.right, p->next);
}

static void sack_put(struct trace_answer *a, struct tcp_block block)
{
    if (a->sack_count < 3)
        a->sack[a->sack_count++] = block;
}

/* SACK block order (RFC 2018, 4 and RFC 2883, 4): the D-SACK, the block with the newest data, then
 * the others. */
static struct trace_answer take(struct trace_peer *p, const struct trace_in_flight *s)
{
    uint32_t newest = TRACE_BLOCKS_MAX;
    if (seq_leq(s->bytes.left, p->next))
        p->ts_recent = s->ts_val;
    struct trace_answer a = {.ts_ecr = p->ts_recent};
    if (came_before(p, s->bytes))
        sack_put(&a, s->bytes);
    if (seq_lt(p->next, s->bytes.right))
        newest = block_add(p, s->bytes);
    if (p->blocks && seq_leq(p->block[0].left, p->next)) {
        p->next = p->block[0].right;
        for (uint32_t i = 1; i < p->blocks; i++)
            p->block[i - 1] = p->block[i];
        p->blocks--;
        newest = TRACE_BLOCKS_MAX;
    }
    if (newest < p->blocks)
        sack_put(&a, p->block[newest]);
    for (uint32_t i = 0; i < p->blocks; i++)
        if (i != newest)
            sack_put(&a, p->block[i]);
    a.ack = p->next;
    return a;
}

bool trace_peer_answer(struct trace_peer *p, uint64_t now_ms, struct trace_answer *answer)
{
    if (p->late.due_us && p->late.due_us <= now_ms * 1000) {
        *answer = take(p, &p->late);
        p->late.due_us = 0;
        return true;
    }
    const struct trace_in_flight *s = &p->in_flight[p->first % TRACE_IN_FLIGHT_MAX];
    if (p->count == 0 || s->due_us > now_ms * 1000)
        return false;
    *answer = take(p, s);
    p->first++;
    p->count--;
    return true;
}
