#include "link_model.h"

enum link_frame link_frame_of(const uint8_t *b, uint32_t len)
{
    const uint8_t ack = 0x10, push = 0x08, tcp = 6;
    const uint32_t request_max = 60, full = 1500;
    if (len < 54 || b[12] != 8 || b[13] != 0 || b[23] != tcp)
        return LINK_OTHER;
    uint32_t headers = 20 + (uint32_t)(b[46] >> 4) * 4, packet = (uint32_t)(b[16] << 8 | b[17]);
    if (packet == headers)
        return b[47] == ack ? LINK_BARE_ACK : LINK_OTHER;
    bool last = (b[47] & push) && packet > headers + request_max && packet < full;
    return last ? LINK_TAIL : LINK_OTHER;
}

bool link_may_mark(const uint8_t *b)
{
    return b[12] == 8 && b[13] == 0 && (b[15] & 3);
}

bool link_chance(struct rng *rng, double p)
{
    return p > 0 && (double)(rng_next(rng) >> 11) * 0x1p-53 < p;
}

#define RUN_US_MAX 10000 /* like a radio fade, a loss burst also ends on an idle link */

/* Burst loss follows a two-state Gilbert model with the same mean loss rate. */
bool link_loses(const struct link_config *l, struct link_direction *w, struct rng *rng,
                uint64_t now_us, enum link_frame frame)
{
    if (frame == LINK_TAIL && link_chance(rng, l->tail_loss))
        return true;
    if (l->loss_run <= 1)
        return link_chance(rng, l->loss);
    double run = l->loss_run;
    w->losing &= now_us - w->last_us <= RUN_US_MAX;
    w->last_us = now_us;
    w->losing = link_chance(rng, w->losing ? 1 - 1 / run : l->loss / (run * (1 - l->loss)));
    return w->losing;
}

static bool policed(const struct link_config *l, struct link_direction *w, uint64_t now_us,
                    uint32_t len)
{
    if (l->police_bps == 0)
        return false;
    w->policed_bytes -= (double)(now_us - w->policed_us) * (double)l->police_bps / 8e6;
    w->policed_us = now_us;
    if (w->policed_bytes < 0)
        w->policed_bytes = 0;
    if (w->policed_bytes + len > l->police_bytes)
        return true;
    w->policed_bytes += len;
    return false;
}

bool link_arrival(const struct link_config *l, struct link_direction *w, struct rng *rng,
                  uint64_t now_us, uint32_t len, uint64_t *at_us)
{
    if (policed(l, w, now_us, len))
        return false;
    uint64_t start_us = w->free_us > now_us ? w->free_us : now_us;
    if (l->rate_bps) {
        uint64_t waiting = (start_us - now_us) * l->rate_bps / 8000000;
        if (l->queue_max && waiting > (uint64_t)l->queue_max * 1500)
            return false;
        start_us += (uint64_t)len * 8000000 / l->rate_bps;
        w->free_us = start_us;
    }
    *at_us = start_us + l->delay_us + (l->jitter_us ? rng_below(rng, l->jitter_us) : 0);
    if (link_chance(rng, l->reorder))
        *at_us += l->reorder_us;
    return true;
}

bool link_marks(const struct link_config *l, const struct link_direction *w, uint64_t now_us)
{
    return l->mark_min && w->free_us > now_us &&
           (w->free_us - now_us) * l->rate_bps / 8000000 >= (uint64_t)l->mark_min * 1500;
}

bool link_mark(uint8_t *b)
{
    if (!link_may_mark(b))
        return false;
    b[15] |= 3;
    b[24] = b[25] = 0;
    uint32_t checksum = 0;
    for (int i = 14; i < 34; i += 2)
        checksum += (uint32_t)(b[i] << 8 | b[i + 1]);
    checksum = (checksum & 0xffff) + (checksum >> 16);
    checksum = ~((checksum & 0xffff) + (checksum >> 16));
    b[24] = (uint8_t)(checksum >> 8);
    b[25] = (uint8_t)checksum;
    return true;
}

uint64_t link_ack_held(const struct link_config *l, uint64_t at_us)
{
    return l->ack_hold_us ? (at_us / l->ack_hold_us + 1) * l->ack_hold_us : at_us;
}
