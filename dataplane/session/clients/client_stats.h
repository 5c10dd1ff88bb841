/* Commands and bytes per client, for CLIENT LIST, with client-stats-enabled.
 *
 * The counters are in a table next to the sessions, because a session has no space for them within
 * the memory budget of an idle connection. Requests are counted once per burst (lcore/batch.c).
 * Output is sampled from the transport's 32-bit send position, after each burst and by the session
 * cron, so a client that receives more than 4 GB between two samples is undercounted.
 *
 * Owner: the lcore of the session. Without memory for its record, a client is not counted. */
#pragma once
#include <stddef.h>
#include <stdint.h>

struct session;

struct client_totals {
    uint64_t commands, bytes_in, bytes_out;
};

/* Adds requests that have been executed. */
void client_stats_add(struct session *s, uint32_t commands, size_t bytes_in);
struct client_totals client_stats_get(const struct session *s);
/* Samples the output, or frees the record if the directive has been disabled. */
void client_stats_cron(struct session *s);
/* Called when the session ends. */
void client_stats_drop(struct session *s);
