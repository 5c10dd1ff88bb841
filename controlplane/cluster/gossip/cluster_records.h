/* Passes node records (node_record.h) on, so that news travels by any path (ADR 59). Part of the
 * cluster state machine.
 *
 * A node sends its own record to all nodes when it changes. Every PING has a digest of the known
 * nodes and their versions. A receiver with another digest starts an exchange, in which each side
 * gets the nodes and records that it lacks.
 *
 * Bounds: one record for each known node. New suspects, and changes that are not urgent, are each
 * announced at most once per millisecond and known node. A node starts at most one exchange per
 * 100 ms, besides one after each handshake. It repeats a fruitless one after a quarter of the node
 * timeout, and doubles that pause up to 16 timeouts. It answers each kind of message at most once
 * per 50 ms and peer, with at most 256 KB and one more record. */
#pragma once
#include "cluster_core.h"

/* ---- cluster_records.c ---- */
/* Returns true for the messages about records and other nodes. They are no sign of life, because a
 * primary that has lost its data sends them while it is silent. */
bool records_is_message(const struct bus_message *m);
/* Takes the version of a PING, PONG or MEET that is not late. */
void records_on_header(struct cluster *c, struct cluster_node *sender, const struct bus_header *h);
cluster_message_handler records_take;
/* Takes a version from a peer's list. Returns true if n has no record to go with it. */
bool records_version_take(struct cluster *c, struct cluster_node *n, uint64_t version);
/* Appends the record of n, which this node must have, in the form in which it may be passed on. */
void records_append(const struct cluster *c, const struct cluster_node *n, struct text *out);
/* Sends a message to all nodes that have records. */
void records_broadcast(struct cluster *c, enum cluster_message type, struct slice payload);
void records_tick(struct cluster *c);
/* Encodes this node's record if it has changed, and sends it if that is urgent. */
void records_flush(struct cluster *c);

/* ---- cluster_exchange.c ---- */
/* Starts an exchange, now or at a later TICK, if the digest of this PING is not this node's. */
void exchange_on_ping(struct cluster *c, struct cluster_node *sender, const struct bus_header *h);
/* Starts one regardless of the digests and the rate limit. */
void exchange_start(struct cluster *c, const struct cluster_node *n);
/* Ends the long pauses after fruitless exchanges, because a node can be passed on again. */
void exchange_resume(struct cluster *c);
/* Returns false if this kind of answer was sent to the peer too recently. */
bool exchange_may_answer(struct cluster *c, struct cluster_node *sender, enum records_answer kind);
cluster_message_handler exchange_sums_take, exchange_versions_take;
void exchange_tick(struct cluster *c);
