/* What scrub.c, which keeps the node's shared state, and scrub_runner.c, which runs a round, need
 * of each other. A round is identified by a number. Once it has been cancelled, calls with its
 * number have no effect. */
#pragma once
#include "scrub.h"

struct scrub_received {
    size_t len;
    uint8_t bytes[];
};

/* ---- scrub.c ---- */
bool scrub_is_current(const struct node *node, uint64_t number);
/* Returns the latest report from a place, which the caller frees, or NULL. */
struct scrub_received *scrub_report_take(struct node *node, uint64_t number, unsigned place);
void scrub_show_progress(struct node *node, uint64_t number, const struct scrub_round *round);
/* Logs the finding too. */
void scrub_show_finding(struct node *node, uint64_t number, const struct scrub_finding *finding);
/* Ends the round. reason is NULL if it is complete. */
void scrub_end(struct worker *w, uint64_t number, const char *reason);

/* ---- scrub_runner.c ---- */
struct scrub_member {
    unsigned place;
    uint64_t client_id;
    enum scrub_skip skip;
    char address[SCRUB_ADDRESS_SIZE];
};
/* Returns false if out of memory. The round begins in a later time slice. */
bool scrub_runner_start(struct worker *w, uint64_t number, bool repair,
                        const struct scrub_member *members, unsigned count);
