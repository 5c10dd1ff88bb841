/* Response times of several clients that share one link, such as a home connection or a radio cell,
 * with slotwire's TCP at both ends, in virtual time. One more client sends PINGs, and OTHERS bulk
 * downloads with CUBIC compete for the link.
 *
 * tcp-shared-bench cubic|bbr CLIENTS BYTES RTT_MS MBIT QUEUE_KB LOSS_PERCENT OTHERS
 *
 * Prints the median and 95th percentile of replies and of PINGs in milliseconds, the percentage of
 * the node's segments that were retransmitted, and the competing flows' share in percent. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "tcp_sim.h"

#define CLIENTS_MAX 8
#define REQUEST_BYTES 40
#define PONG_BYTES 7
#define PINGS 400
#define RUNS 5
/* Bytes that each client receives in a run. */
#define CLIENT_BYTES 10000000
#define REQUESTS_MAX 100

struct times {
    double ms[RUNS * CLIENTS_MAX * SIM_REQUESTS_MAX];
    size_t count;
};

static int ascending(const void *a, const void *b)
{
    const double *x = a, *y = b;
    return (*x > *y) - (*x < *y);
}

static double percentile(struct times *t, uint32_t percent)
{
    qsort(t->ms, t->count, sizeof(t->ms[0]), ascending);
    return t->ms[t->count * percent / 100];
}

/* Records the times of the requests that started before until_us. Returns when the last of them
 * completed. */
static uint64_t add(struct times *t, const struct sim_result *r, uint32_t requests,
                    uint64_t until_us)
{
    uint64_t at_us = 0;
    for (uint32_t i = 0; i < requests && at_us < until_us; i++) {
        t->ms[t->count++] = (double)r->answer_us[i] / 1000;
        at_us += r->answer_us[i];
    }
    return at_us;
}

int main(int argc, char **argv)
{
    if (argc != 9) {
        fputs("tcp-shared-bench cubic|bbr CLIENTS BYTES RTT_MS MBIT QUEUE_KB LOSS_PERCENT "
              "OTHERS\n",
              stderr);
        return 2;
    }
    enum tcp_cc cc = strcmp(argv[1], "bbr") == 0 ? TCP_CC_BBR : TCP_CC_CUBIC;
    uint32_t clients = (uint32_t)atoi(argv[2]), bytes = (uint32_t)atoi(argv[3]);
    uint32_t others = (uint32_t)atoi(argv[8]);
    uint32_t requests = CLIENT_BYTES / bytes < REQUESTS_MAX ? CLIENT_BYTES / bytes : REQUESTS_MAX;
    CHECK(clients + others < CLIENTS_MAX && requests);
    struct link_config link = {.delay_us = (uint32_t)(atof(argv[4]) * 500),
                               .rate_bps = (uint64_t)atoi(argv[5]) * 1000000,
                               .queue_max = (uint32_t)atoi(argv[6]) * 1000 / 1500,
                               .loss = atof(argv[7]) / 100};
    static struct times answers, pings;
    double sent = 0, again = 0, theirs = 0;
    for (uint64_t run = 0; run < RUNS; run++) {
        struct sim_config c[CLIENTS_MAX];
        struct sim_result r[CLIENTS_MAX];
        uint32_t count = 0;
        for (uint32_t i = 0; i < clients + others + 1; i++) {
            bool ping = i == clients, other = i > clients;
            uint32_t n = ping ? PINGS : requests;
            c[count++] = (struct sim_config){
                .seed = 1 + run * CLIENTS_MAX + i,
                .start_us = 5000000 + i * 137000 + run * 41000,
                .bytes = {other ? REQUEST_BYTES : REQUEST_BYTES * n,
                          other ? 1ull << 32 : (uint64_t)(ping ? PONG_BYTES : bytes) * n},
                .requests = other ? 0 : n,
                .link = link,
                .cc = other ? TCP_CC_CUBIC : cc};
        }
        sim_together(c, count, r);
        uint64_t loaded_us = UINT64_MAX;
        for (uint32_t i = 0; i < clients; i++) {
            CHECK(r[i].done);
            uint64_t took_us = add(&answers, &r[i], requests, UINT64_MAX);
            loaded_us = took_us < loaded_us ? took_us : loaded_us;
            sent += (double)r[i].received / 1460;
            again += (double)r[i].retransmits[1];
        }
        add(&pings, &r[clients], PINGS, loaded_us);
        for (uint32_t i = clients + 1; i < count; i++)
            theirs += (double)r[i].received / 1460;
    }
    printf("%.1f %.1f %.1f %.1f %.1f %.0f\n", percentile(&answers, 50), percentile(&answers, 95),
           percentile(&pings, 50), percentile(&pings, 95), 100 * again / sent,
           100 * theirs / (theirs + sent));
    return 0;
}
