#include "tcp_scoreboard.h"
#include <stdlib.h>
#include <string.h>
#include "tcp_seq.h"

/* One operation cuts at most two pieces, and new data adds one. */
#define PIECES_SPARE 3

/* By distance from una: two comparisons modulo 2^32 would let a block through that reaches half way
 * around. */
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

/* --- pieces --- */

/* False: no room; nothing has changed. */
static bool room_ensure(struct tcp_scoreboard **pb)
{
    struct tcp_scoreboard *b = *pb;
    if (b->count + PIECES_SPARE <= b->capacity)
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

/* The piece that seq, in [una, max), lies in. */
static uint32_t find(const struct tcp_scoreboard *b, uint32_t seq)
{
    uint32_t i = 0;
    while (i < b->count && seq_leq(b->range[i].right, seq))
        i++;
    return i;
}

/* The piece that begins at seq: cut off if need be. There is room. */
static uint32_t cut(struct tcp_scoreboard *b, uint32_t seq)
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

/* --- arrivals --- */

/* Whether a left after b (RFC 8985, 6.2, step 2). First transmissions stand at their right end,
 * retransmissions behind all that had left before them. */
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

/* Piece p of that many bytes has arrived, SACKed or acknowledged. */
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
        /* Too soon for an answer: the first transmission was only late. */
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
    room_ensure(pb);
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
        /* A full board's last piece is not SACKed: that leaves room. */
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
    if (!room_ensure(pb))
        return;
    b = *pb;
    i = cut(b, block.left);
    uint32_t end = cut(b, block.right);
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
    /* Neither sign of reordering nor of a needless timeout when it comes. */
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
    bool room = room_ensure(pb);
    struct tcp_scoreboard *b = *pb;
    /* A retransmission passes what had left before it, perhaps only a part of the last piece. */
    if (room && b->newest.resent && seq_lt(b->una, b->newest.order) &&
        seq_lt(b->newest.order, tcp_scoreboard_max(b)))
        cut(b, b->newest.order);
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

/* In a full board the last pieces that were SACKed count as what lies before them, and may be sent
 * twice. False: none was. */
static bool room_make(struct tcp_scoreboard *b)
{
    for (uint32_t i = b->count; b->count + PIECES_SPARE > b->capacity; i--) {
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
    bool room = room_ensure(pb) || room_make(*pb);
    struct tcp_scoreboard *b = *pb;
    b->resent_count++;
    /* Without room the whole piece counts as sent; what of it was not is noticed as lost later. */
    uint32_t i = room ? cut(b, left) : find(b, left);
    uint32_t end = room ? cut(b, right) : i + 1;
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
        /* What comes now that was SACKed before says nothing about order. */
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
    if (!room_ensure(pb))
        return;
    struct tcp_scoreboard *b = *pb;
    for (uint32_t i = cut(b, seq); i < b->count; i++) {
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
