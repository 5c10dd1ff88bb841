/* From bytes to executed commands, many connections at a time: parse everything that has arrived,
 * look commands up and hash their keys, prefetch index buckets, then entries, then execute in
 * order.
 *
 * Owner: one lcore. Arguments are slices into received packets or query buffers, which stay put
 * until session_input_done(). A session gets at most BATCH_SESSION_COMMANDS per pass; what is left
 * runs after the others. A round has one pass, or several while large requests arrive. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "lcore.h"

#define BATCH_COMMANDS 64
#define BATCH_AHEAD_MIN 4 /* parked clients shorten a burst to no fewer commands */
#define BATCH_SLICES 1024
/* A burst also ends after this many arguments, so that the keys that it has prefetched are still in
 * the cache when they are used. The rest of the table is for its last command. */
#define BATCH_SLICES_FULL (3 * BATCH_COMMANDS)
#define BATCH_SESSIONS 64
#define BATCH_SESSION_COMMANDS 128
/* Per round of the loop, all sessions: so many commands, and no further one after such a time. Then
 * packets are looked at, among which there may be what must not wait behind them: the cluster bus.
 */
#define BATCH_ROUND_COMMANDS 256
#define BATCH_ROUND_US 70 /* more than so many GETs take */
/* After so many changes of the keyspace it is cut: the other clients have their turn in the next
 * round, and no more time than if it had been one. What was replaced is memory for the next changes
 * then, and still in the cache (ks_reuse()). */
#define BATCH_ROUND_CHANGES 100

struct batch *batch_new(void);
void batch_free(struct batch *b);
/* Serves the lcore's list of ready sessions; how many commands were executed. */
uint32_t batch_run(struct lcore *l);
/* Clients that were ready at its begin go on in the next round, as a part of this one. */
bool batch_is_cut(const struct batch *b);
/* Returns true if clients wait for a shift on a hot slot, so that the lcore must not sleep. */
bool batch_hot_waits(const struct lcore *l);
/* Puts s at the end of the list, once. */
void batch_ready(struct lcore *l, struct session *s);
