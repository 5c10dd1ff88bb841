/* Simulated connections that share one link. Each has its own simulation; the one with the earliest
 * event runs next, on the shared link state. */
#include <stdlib.h>
#include <string.h>
#include "tcp_sim.h"

static void step(struct sim *s, struct link_direction ways[2])
{
    for (int i = 0; i < 2; i++)
        s->node[i].way = ways[i];
    sim_step(s, false);
    for (int i = 0; i < 2; i++)
        ways[i] = s->node[i].way;
}

void sim_share(const struct sim_config c[2], uint64_t from_us, uint64_t bytes[2])
{
    static struct sim sims[2];
    struct link_direction ways[2] = {0};
    uint64_t before[2] = {0}, now_us = TEST_NOW_US, end_us = now_us + c->limit_us;
    for (int i = 0; i < 2; i++)
        sim_begin(&sims[i], &c[i], now_us + (uint64_t)i * from_us / 2);
    from_us += now_us;
    while (now_us < end_us) {
        struct sim *s = &sims[sim_next_us(&sims[1]) < sim_next_us(&sims[0])];
        step(s, ways);
        for (int i = 0; i < 2 && now_us < from_us && s->now_us >= from_us; i++)
            before[i] = sims[i].node[1].app.received;
        now_us = s->now_us > now_us ? s->now_us : now_us;
    }
    for (int i = 0; i < 2; i++) {
        bytes[i] = sims[i].node[1].app.received - before[i];
        CHECK(sims[i].node[0].app.sent < c[i].bytes[0]);
        sim_end(&sims[i], false);
    }
}

/* Returns the simulation with the earliest event, or UINT32_MAX if all those with requests are
 * done. */
static uint32_t next_of(const struct sim *sims, const bool *over, uint32_t count)
{
    uint64_t first_us = UINT64_MAX;
    uint32_t next = UINT32_MAX, waiting = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint64_t at_us = over[i] ? UINT64_MAX : sim_next_us(&sims[i]);
        waiting += !over[i] && sims[i].requests;
        if (at_us >= first_us)
            continue;
        first_us = at_us;
        next = i;
    }
    return waiting ? next : UINT32_MAX;
}

void sim_together(const struct sim_config *c, uint32_t count, struct sim_result *r)
{
    struct sim *sims = calloc(count, sizeof(*sims));
    bool *over = calloc(count, sizeof(*over));
    struct link_direction ways[2] = {0};
    uint32_t next;
    CHECK(sims && over);
    memset(r, 0, count * sizeof(*r));
    for (uint32_t i = 0; i < count; i++)
        sim_begin(&sims[i], &c[i], c[i].start_us ? c[i].start_us : TEST_NOW_US);
    while ((next = next_of(sims, over, count)) != UINT32_MAX) {
        step(&sims[next], ways);
        over[next] = sim_over(&sims[next]);
    }
    for (uint32_t i = 0; i < count; i++) {
        sim_result_fill(&sims[i], &r[i]);
        r[i].done = over[i];
        sim_end(&sims[i], over[i]);
    }
    free(sims);
    free(over);
}
