#include "failover.h"
#include <stdio.h>
#include <string.h>

/* For ever, if it is longer than clocks go. */
static uint64_t deadline(uint64_t now_us, uint64_t timeout_ms)
{
    return timeout_ms < (UINT64_MAX - now_us) / 1000 ? now_us + timeout_ms * 1000 : UINT64_MAX;
}

enum failover_action failover_start(struct failover *f, const struct failover_order *order,
                                    uint64_t now_us)
{
    *f = (struct failover){.state = REPL_FAILOVER_WAIT_REPLICA, .force = order->force};
    if (order->host != NULL) {
        snprintf(f->host, sizeof(f->host), "%s", order->host);
        f->port = order->port;
    }
    if (order->timeout_ms > 0)
        f->deadline_us = deadline(now_us, order->timeout_ms);
    return FAILOVER_PAUSE;
}

bool failover_may_take(const struct failover *f, const struct repl_replica_info *card)
{
    return f->host[0] == '\0' || (card->port == f->port && strcmp(card->host, f->host) == 0);
}

static enum failover_action follow(struct failover *f)
{
    f->state = REPL_FAILOVER_IN_PROGRESS;
    return FAILOVER_FOLLOW;
}

enum failover_action failover_tick(struct failover *f, const struct repl_replica_info *card,
                                   uint64_t now_us)
{
    if (f->state != REPL_FAILOVER_WAIT_REPLICA)
        return FAILOVER_NOTHING;
    if (card != NULL) {
        snprintf(f->host, sizeof(f->host), "%s", card->host);
        f->port = card->port;
        return follow(f);
    }
    if (f->deadline_us == 0 || now_us < f->deadline_us)
        return FAILOVER_NOTHING;
    return f->force ? follow(f) : failover_abort(f);
}

enum failover_action failover_answered(struct failover *f, bool accepted)
{
    if (f->state != REPL_FAILOVER_IN_PROGRESS)
        return FAILOVER_NOTHING;
    f->state = REPL_FAILOVER_NONE;
    return accepted ? FAILOVER_DONE : FAILOVER_LEAD;
}

enum failover_action failover_abort(struct failover *f)
{
    enum repl_failover_state was = f->state;
    f->state = REPL_FAILOVER_NONE;
    if (was == REPL_FAILOVER_NONE)
        return FAILOVER_NOTHING;
    return was == REPL_FAILOVER_IN_PROGRESS ? FAILOVER_LEAD : FAILOVER_RESUME;
}
