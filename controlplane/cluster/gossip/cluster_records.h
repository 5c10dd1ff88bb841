/* Passes node records (node_record.h) on, so that news travels by any path (ADR 59). Part of the
 * cluster state machine.
 *
 * A node sends its own record to all nodes when its role or its slots change, or when it is a voter
 * and suspects another node. Every PING has a digest of the versions that its sender holds. A
 * receiver with another digest sends its versions, and the two exchange the newer records.
 *
 * Bounds: one record for each known node. New suspects are announced at most once per millisecond
 * and known node. A node starts at most one exchange per 100 ms, or per
 * millisecond and known node if that is longer, and repeats a fruitless one once per node timeout.
 * It answers a peer at most once per 50 ms, with at most 256 KB and one more record. */
#pragma once
#include "cluster_core.h"

/* Returns true for the messages of the exchange. They are no sign of life, because a primary that
 * has lost its data needs them while it is silent. */
bool records_is_message(const struct bus_message *m);
/* Takes the version of a PING, PONG or MEET that is not late. */
void records_on_header(struct cluster *c, struct cluster_node *sender, const struct bus_header *h);
/* Starts an exchange if the digest of this PING differs from this node's. */
void records_on_ping(struct cluster *c, struct cluster_node *sender, const struct bus_header *h);
cluster_message_handler records_versions_take, records_take;
void records_tick(struct cluster *c);
/* Encodes this node's record if it has changed, and sends it if that is urgent. */
void records_flush(struct cluster *c);
