/* Response times over bad links, with slotwire's TCP at both ends, in virtual time. The link names
 * are those of bad_links.h.
 *
 * tcp-links-bench LINK BYTES cubic|newreno|bbr [slow]
 *
 * Prints, in milliseconds, the median of each connection's first reply (including the handshake),
 * and the median and 95th percentile of the later replies. With "slow" it also traces the server's
 * transmissions for five replies at the 95th percentile. */
#include <stdio.h>
#include <stdlib.h>
#include "bad_links.h"
#include "check.h"
#include "tcp_sim.h"

#define CONNECTIONS 100
#define REQUESTS 11
#define REQUEST_BYTES 40
#define SLOW 5

struct answer {
    double ms;
    uint32_t seed, request;
};

static int ascending(const void *a, const void *b)
{
    const struct answer *x = a, *y = b;
    return (x->ms > y->ms) - (x->ms < y->ms);
}

static void measure(struct sim_config *c, struct answer *first, struct answer *later)
{
    for (uint32_t i = 0; i < CONNECTIONS; i++) {
        struct sim_result r;
        c->seed = 1 + i;
        sim_run(c, &r);
        CHECK(r.done);
        *first++ = (struct answer){(double)r.answer_us[0] / 1000, 1 + i, 1};
        for (uint32_t k = 1; k < REQUESTS; k++)
            *later++ = (struct answer){(double)r.answer_us[k] / 1000, 1 + i, k + 1};
    }
}

static void explain(struct sim_config *c, const struct answer *a)
{
    struct sim_result r;
    printf("\n%.0f ms: seed %u, answer %u\n", a->ms, a->seed, a->request);
    c->seed = a->seed;
    c->log_request = a->request;
    sim_run(c, &r);
}

int main(int argc, char **argv)
{
    bool slow = argc == 5 && strcmp(argv[4], "slow") == 0, args_ok = argc == 4 || slow;
    const struct bad_link *link = args_ok ? bad_link_find(argv[1]) : NULL;
    uint64_t bytes = args_ok ? strtoull(argv[2], NULL, 10) : 0;
    int cc = TCP_CC_BBR;
    while (args_ok && cc >= 0 && strcmp(argv[3], tcp_cc_kinds[cc]->name) != 0)
        cc--;
    if (!link || bytes == 0 || bytes > 100000000 || cc < 0) {
        fputs("tcp-links-bench LINK BYTES cubic|newreno|bbr [slow]\n", stderr);
        return 2;
    }
    struct sim_config c = {.bytes = {REQUEST_BYTES * REQUESTS, bytes * REQUESTS},
                           .requests = REQUESTS,
                           .link = link->config,
                           .cc = (enum tcp_cc)cc,
                           .limit_us = 3600ull * 1000000,
                           .validate_rarely = true};
    static struct answer first[CONNECTIONS], later[CONNECTIONS * (REQUESTS - 1)];
    const size_t count = CONNECTIONS * (REQUESTS - 1), p95 = count * 95 / 100;
    measure(&c, first, later);
    qsort(first, CONNECTIONS, sizeof(first[0]), ascending);
    qsort(later, count, sizeof(later[0]), ascending);
    printf("%.0f %.0f %.0f\n", first[CONNECTIONS / 2].ms, later[count / 2].ms, later[p95].ms);
    for (size_t i = 0; slow && i < SLOW; i++)
        explain(&c, &later[p95 + i]);
    return 0;
}
