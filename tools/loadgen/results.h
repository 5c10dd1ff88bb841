/* What the lcores measure, and its output formats. docs/reference/loadgen.md defines the
 * fields. */
#pragma once
#include <stdint.h>
#include <stdio.h>
#include "histogram.h"

/* Counters of the transport. */
struct losses {
    uint64_t drops, retransmissions;
};

/* clang-format off */
#define RESULT_COUNTERS \
    X(replies) X(hits) X(misses) X(errors) X(redirects) X(retries) X(lost_connections) \
    X(unanswered) X(sent_bytes) X(received_bytes)
/* clang-format on */

struct results {
#define X(name) uint64_t name;
    RESULT_COUNTERS
#undef X
    uint64_t start_ns, stop_ns; /* 0 if the measurement has not started */
    uint64_t cpu_ns;
    unsigned lcores;
    bool hugepages; /* the packet buffers are in hugepages */
    double offered_rate, utilisation;
    struct losses losses;
    struct histogram latency_ns, late_ns;
};

/* Adds the results of one lcore. */
void results_add(struct results *sum, const struct results *r);
/* Adds the growth of the transport's counters. */
void results_losses_add(struct results *r, struct losses before, struct losses after);

/* One line per figure: "loadgen METRIC VALUE UNIT". */
void results_print_text(const struct results *r, FILE *to);
void results_print_json(const struct results *r, FILE *to);
/* The latencies in milliseconds, in HdrHistogram's percentile format. */
void results_print_hdr(const struct results *r, FILE *to);
