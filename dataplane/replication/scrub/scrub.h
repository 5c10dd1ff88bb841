/* The replica scrub on a primary: starting and cancelling a round, and its results
 * (docs/internals/scrub.md).
 *
 * A round runs on the lcore that started it. Unless noted, any lcore may call these functions. */
#pragma once
#include "replication_shared.h"
#include "scrub_round.h"
#include "text.h"
#include "worker.h"

#define SCRUB_FINDINGS_MAX 100
#define SCRUB_SHOWN_NAME_BYTES 256
#define SCRUB_ADDRESS_SIZE (REPL_HOST_SIZE + 8)

enum scrub_result {
    SCRUB_RESULT_NONE,
    SCRUB_RESULT_RUNNING,
    SCRUB_RESULT_CLEAN,
    SCRUB_RESULT_REPAIRED,
    SCRUB_RESULT_DIVERGED,
    SCRUB_RESULT_CANCELLED,
    SCRUB_RESULT_ABORTED,
};

struct scrub_replica_status {
    char address[SCRUB_ADDRESS_SIZE];
    struct scrub_tally tally;
};

struct scrub_shown_finding {
    unsigned replica;
    enum scrub_difference difference;
    uint16_t database;
    size_t name_len; /* a longer name is truncated */
    uint8_t name[SCRUB_SHOWN_NAME_BYTES];
};

/* The running round, or the last one. */
struct scrub_status {
    enum scrub_result result;
    const char *reason; /* why it was aborted; a constant, or NULL */
    bool repair, complete;
    int64_t start_ms, end_ms; /* Unix time; end_ms is 0 while it runs */
    uint32_t slots_done, slots;
    uint64_t keys, omitted_keys;
    unsigned replica_count, finding_count;
    struct scrub_replica_status replicas[SCRUB_REPLICAS_MAX];
    struct scrub_shown_finding findings[SCRUB_FINDINGS_MAX]; /* the first ones */
};

/* Returns false if out of memory. */
bool scrub_node_new(struct node *node);
void scrub_node_free(struct node *node);

/* Returns NULL, or the error to reply. */
const char *scrub_start(struct worker *w, bool repair);
/* Returns false if no round is running. */
bool scrub_cancel(struct worker *w);
void scrub_status_get(const struct worker *w, struct scrub_status *status);
/* Any thread. Returns true if the replica with this address counts as diverged. */
bool scrub_is_diverged(const struct node *node, const char *host, unsigned port);
/* Appends the fields of INFO. */
void scrub_info(const struct worker *w, struct text *t);
/* Called by every lcore's cron. Applies scrub-interval. */
void scrub_cron(struct worker *w);
/* Passes the running round a report from the replica at that place (replication_shared.h). */
void scrub_report_received(struct worker *w, unsigned place, struct slice report);

const char *scrub_result_name(enum scrub_result result);
const char *scrub_difference_name(enum scrub_difference difference);
const char *scrub_skip_name(enum scrub_skip skip);
/* Returns a replica's own result in a round. */
const char *scrub_replica_result(const struct scrub_status *status, unsigned replica);
