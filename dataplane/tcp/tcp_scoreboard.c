#include "tcp_scoreboard.h"
#include <stdlib.h>
#include <string.h>
#include "tcp_seq.h"

/* One operation splits at most two ranges, and new data adds one. */
#define RANGES_SPARE 3

/* Compares offsets from una, because two comparisons modulo 2^32 would accept a block that spans
 * half the sequence space. */
bool tcp_scoreboard_block_valid(uint32_t una, uint32_t max, struct tcp_block block)
{
    uint32_t left = block.left - una, right = block.right - una;
    return 0 < left && left < right && right <= max - una;
}

struct tcp_scoreboard *tcp_scoreboard_new(uint32_t una, uint32_t max)
{
    struct tcp_scoreboard *b = malloc(sizeof(*b) + TCP_PIECES_FIRST * sizeof(b->range[0]));
    if (!b)
        return NULL;
    memset(b, 0, sizeof(*b));
    tcp_prr_begin(&b->prr, 0);
    b->capacity = TCP_PIECES_FIRST;
    b->una = b->high = b->arrival.high = una;
    if (una != max)
        b->range[b->count++] = (struct tcp_range){.right = max};
    return b;
}

/* --- ranges --- */

/* Ensures capacity for one operation. Returns false, with nothing changed, at the limit or if there
 * is no memory. */
static bool capacity_ensure(struct tcp_scoreboard **pb)
{
    struct tcp_scoreboard *b = *pb;
    if (b->count + RANGES_SPARE <= b->capacity)
        return true;
    if (b->capacity == TCP_PIECES_MAX)
        return false;
    uint32_t capacity = 2 * b->capacity;
    b = realloc(b, sizeof(*b) + capacity * sizeof(b->range[0]));
    if (!b)
        return false;
    b->capacity = capacity;
    *pb = b;
    return true;
}

static uint32_t left_of(const struct tcp_scoreboard *b, uint32_t i)
{
    return i ? b->range[i - 1].right : b->una;
}

static uint32_t len_of(const struct tcp_scoreboard *b, uint32_t i)
{
    return b->range[i].right - left_of(b, i);
}

/* Returns the index of the range that contains seq, which must be in [una, max). */
static uint32_t find(const struct tcp_scoreboard *b, uint32_t seq)
{
    uint32_t i = 0;
    while (i < b->count && seq_leq(b->range[i].right, seq))
        i++;
    return i;
}

/* Returns the index of the range that starts at seq, splitting a range if necessary. The caller has
 * ensured the capacity. */
static uint32_t split(struct tcp_scoreboard *b, uint32_t seq)
{
    uint32_t i = find(b, seq);
    if (i == b->count || left_of(b, i) == seq)
        return i;
    memmove(&b->range[i + 1], &b->range[i], (b->count - i) * sizeof(b->range[0]));
    b->count++;
    b->range[i].right = seq;
    return i + 1;
}

static bool alike(const struct tcp_range *a, const struct tcp_range *b)
{
    if (a->state != b->state)
        return false;
    if (a->state == TCP_RANGE_SACKED)
        return true;
    if (a->resent != b->resent || a->passed != b->passed)
        return false;
    return (!a->resent || (a->order == b->order && a->sent_us == b->sent_us)) &&
           (!a->passed || a->passed_us == b->passed_us);
}

static void join(struct tcp_scoreboard *b)
{
    uint32_t last = 0;
    for (uint32_t i = 1; i < b->count; i++) {
        if (alike(&b->range[last], &b->range[i]))
            b->range[last].right = b->range[i].right;
        else
            b->range[++last] = b->range[i];
    }
    b->count = b->count ? last + 1 : 0;
}

/* --- delivery --- */

/* Returns true if a was sent after b (RFC 8985, 6.2, step 2). An original transmission is ordered
 * by its right edge, and a retransmission by snd_max at the time when it was sent. */
static bool sent_after(const struct tcp_scoreboard *board, const struct tcp_range *a,
                       const struct tcp_range *b)
{
    int32_t at_a = (int32_t)((a->resent ? a->order : a->right) - board->una);
    int32_t at_b = (int32_t)((b->resent ? b->order : b->right) - board->una);
    if (at_a != at_b)
        return at_a > at_b;
    if (!a->resent || !b->resent)
        return a->resent && !b->resent;
    if (a->sent_us != b->sent_us)
        return (int32_t)(a->sent_us - b->sent_us) > 0;
    return seq_lt(b->right, a->right);
}

/* Records the delivery of len bytes of range p, by SACK or cumulative ACK. */
static void arrived(struct tcp_scoreboard *b, const struct tcp_range *p, uint32_t len,
                    uint32_t now_us, uint32_t rtt_min_us)
{
    struct tcp_arrival *a = &b->arrival;
    if (p->state == TCP_RANGE_SACKED)
        return;
    a->bytes += len;
    if (p->state == TCP_RANGE_LOST)
        b->lost_bytes -= len;
    if (p->resent) {
        /* Sooner than the minimum RTT: this acknowledges the original transmission. */
        if (now_us - p->sent_us < rtt_min_us)
            return;
    } else {
        a->reordered |= seq_leq(p->right, a->high);
        a->late |= p->state == TCP_RANGE_LOST;
        b->high = seq_max(b->high, p->right);
    }
    if (!b->newest_known || sent_after(b, p, &b->newest))
        b->newest = *p;
    b->newest_known = true;
}

void tcp_scoreboard_begin(struct tcp_scoreboard **pb, uint32_t max)
{
    capacity_ensure(pb);
    struct tcp_scoreboard *b = *pb;
    b->arrival = (struct tcp_arrival){.high = b->high};
    uint32_t from = tcp_scoreboard_max(b);
    if (from == max)
        return;
    struct tcp_range *last = b->count ? &b->range[b->count - 1] : NULL;
    if (last && last->state == TCP_RANGE_IN_FLIGHT && !last->resent && !last->passed) {
        last->right = max;
    } else if (b->count < b->capacity) {
        b->range[b->count++] = (struct tcp_range){.right = max};
    } else {
        /* In a full scoreboard the last range is never SACKed, because a SACK requires spare
         * capacity. */
        if (last->state == TCP_RANGE_LOST)
            b->lost_bytes += max - from;
        last->right = max;
    }
}

void tcp_scoreboard_sack(struct tcp_scoreboard **pb, struct tcp_block block, uint32_t now_us,
                         uint32_t rtt_min_us)
{
    struct tcp_scoreboard *b = *pb;
    if (!tcp_scoreboard_block_valid(b->una, tcp_scoreboard_max(b), block))
        return;
    uint32_t i = find(b, block.left);
    if (b->range[i].state == TCP_RANGE_SACKED) {
        if (seq_leq(block.right, b->range[i].right))
            return;
        block.left = b->range[i].right;
    }
    if (!capacity_ensure(pb))
        return;
    b = *pb;
    i = split(b, block.left);
    uint32_t end = split(b, block.right);
    for (; i < end; i++) {
        uint32_t len = len_of(b, i);
        arrived(b, &b->range[i], len, now_us, rtt_min_us);
        if (b->range[i].state != TCP_RANGE_SACKED)
            b->sacked_bytes += len;
        b->range[i].state = TCP_RANGE_SACKED;
    }
    join(b);
}

static void front_renege(struct tcp_scoreboard *b)
{
    struct tcp_range *p = &b->range[0];
    if (b->count == 0 || p->state != TCP_RANGE_SACKED)
        return;
    b->sacked_bytes -= p->right - b->una;
    b->lost_bytes += p->right - b->una;
    /* Mark the reneged range as resent, so that its delivery does not look like reordering or a
     * spurious RTO. */
    *p = (struct tcp_range){
        .right = p->right, .order = b->una, .state = TCP_RANGE_LOST, .resent = true};
}

void tcp_scoreboard_acked(struct tcp_scoreboard **pb, uint32_t una, uint32_t now_us,
                          uint32_t rtt_min_us)
{
    struct tcp_scoreboard *b = *pb;
    uint32_t gone = 0, left = b->una;
    if (b->count && b->range[0].resent) {
        b->arrival.front_resent = true;
        b->arrival.front_sent_us = b->range[0].sent_us;
    }
    while (gone < b->count && seq_lt(left, una)) {
        struct tcp_range p = b->range[gone];
        p.right = seq_min(p.right, una);
        if (p.state == TCP_RANGE_SACKED)
            b->sacked_bytes -= p.right - left;
        arrived(b, &p, p.right - left, now_us, rtt_min_us);
        left = p.right;
        gone += left == b->range[gone].right;
    }
    memmove(&b->range[0], &b->range[gone], (b->count - gone) * sizeof(b->range[0]));
    b->count -= gone;
    b->una = una;
    front_renege(b);
}

/* --- losses --- */

uint32_t tcp_scoreboard_detect(struct tcp_scoreboard **pb, uint32_t now_us, uint32_t reorder_us,
                               uint32_t *wait_us)
{
    *wait_us = 0;
    if (!(*pb)->newest_known)
        return 0;
    bool has_capacity = capacity_ensure(pb);
    struct tcp_scoreboard *b = *pb;
    /* A delivered retransmission overtakes only the data sent before it, which may be part of a
     * range. */
    if (has_capacity && b->newest.resent && seq_lt(b->una, b->newest.order) &&
        seq_lt(b->newest.order, tcp_scoreboard_max(b)))
        split(b, b->newest.order);
    uint32_t lost = 0;
    for (uint32_t i = 0; i < b->count; i++) {
        struct tcp_range *p = &b->range[i];
        if (p->state != TCP_RANGE_IN_FLIGHT || (!p->passed && !sent_after(b, &b->newest, p)))
            continue;
        if (!p->passed) {
            p->passed = true;
            p->passed_us = now_us;
        }
        uint32_t age_us = now_us - p->passed_us;
        if (age_us >= reorder_us) {
            p->state = TCP_RANGE_LOST;
            lost += len_of(b, i);
        } else if (*wait_us == 0 || reorder_us - age_us < *wait_us) {
            *wait_us = reorder_us - age_us;
        }
    }
    b->lost_bytes += lost;
    join(b);
    return lost;
}

/* Frees capacity by forgetting the highest SACKed ranges. Each takes the state of its predecessor
 * and may be retransmitted spuriously. Returns false if no SACKed range is left. */
static bool capacity_reclaim(struct tcp_scoreboard *b)
{
    for (uint32_t i = b->count; b->count + RANGES_SPARE > b->capacity; i--) {
        while (i > 1 && b->range[i - 1].state != TCP_RANGE_SACKED)
            i--;
        if (i <= 1)
            return false;
        uint32_t len = len_of(b, i - 1), right = b->range[i - 1].right;
        b->sacked_bytes -= len;
        b->range[i - 1] = b->range[i - 2];
        b->range[i - 1].right = right;
        b->lost_bytes += b->range[i - 1].state == TCP_RANGE_LOST ? len : 0;
        join(b);
    }
    return true;
}

void tcp_scoreboard_resent(struct tcp_scoreboard **pb, uint32_t left, uint32_t right,
                           uint32_t now_us)
{
    bool has_capacity = capacity_ensure(pb) || capacity_reclaim(*pb);
    struct tcp_scoreboard *b = *pb;
    b->resent_count++;
    /* Without capacity to split it, the whole range counts as resent. The unsent part is detected
     * as lost again later. */
    uint32_t i = has_capacity ? split(b, left) : find(b, left);
    uint32_t end = has_capacity ? split(b, right) : i + 1;
    for (; i < end && i < b->count; i++) {
        struct tcp_range *p = &b->range[i];
        if (p->state == TCP_RANGE_SACKED)
            continue;
        if (p->state == TCP_RANGE_LOST)
            b->lost_bytes -= len_of(b, i);
        *p = (struct tcp_range){.right = p->right,
                                .order = tcp_scoreboard_max(b),
                                .sent_us = now_us,
                                .state = TCP_RANGE_IN_FLIGHT,
                                .resent = true};
    }
    join(b);
}

void tcp_scoreboard_mark_lost(struct tcp_scoreboard *b, bool all)
{
    if (all)
        b->sacked_bytes = 0;
    for (uint32_t i = 0; i < b->count; i++) {
        struct tcp_range *p = &b->range[i];
        if (p->state == TCP_RANGE_SACKED && !all)
            continue;
        /* Mark it as resent: the delivery of previously SACKed data is no evidence of
         * reordering. */
        if (p->state == TCP_RANGE_SACKED)
            *p = (struct tcp_range){.right = p->right, .order = b->una, .resent = true};
        p->state = TCP_RANGE_LOST;
        p->passed = false;
    }
    b->lost_bytes = tcp_scoreboard_max(b) - b->una - b->sacked_bytes;
    join(b);
}

void tcp_scoreboard_unmark_recent(struct tcp_scoreboard **pb, uint32_t seq)
{
    if (!capacity_ensure(pb))
        return;
    struct tcp_scoreboard *b = *pb;
    for (uint32_t i = split(b, seq); i < b->count; i++) {
        struct tcp_range *p = &b->range[i];
        if (p->state != TCP_RANGE_LOST || p->resent)
            continue;
        p->state = TCP_RANGE_IN_FLIGHT;
        b->lost_bytes -= len_of(b, i);
    }
    join(b);
}

void tcp_scoreboard_undo_loss(struct tcp_scoreboard *b)
{
    for (uint32_t i = 0; i < b->count; i++)
        if (b->range[i].state == TCP_RANGE_LOST)
            b->range[i].state = TCP_RANGE_IN_FLIGHT;
    b->lost_bytes = 0;
    join(b);
}

bool tcp_scoreboard_lost(const struct tcp_scoreboard *b, struct tcp_block *lost)
{
    if (b->lost_bytes == 0)
        return false;
    uint32_t i = 0;
    while (b->range[i].state != TCP_RANGE_LOST)
        i++;
    *lost = (struct tcp_block){left_of(b, i), b->range[i].right};
    return true;
}

bool tcp_scoreboard_tail(const struct tcp_scoreboard *b, struct tcp_block *tail)
{
    uint32_t i = b->count;
    while (i && b->range[i - 1].state == TCP_RANGE_SACKED)
        i--;
    if (i)
        *tail = (struct tcp_block){left_of(b, i - 1), b->range[i - 1].right};
    return i != 0;
}
