/* Membership, failure detection and slot claims: the Redis Cluster gossip protocol. It reports to
 * elections, slot migration and synchronous replication, and lets them overrule a claim. All
 * functions run inside cluster_step(). */
#pragma once
#include "cluster_core.h"

/* ---- cluster_ping.c: the schedule ---- */
/* The first call of a TICK. Returns true if this node has stalled since the previous one. */
bool cluster_tick_begin(struct cluster *c);
/* Opens links, sends PINGs and detects failures. */
void cluster_gossip_tick(struct cluster *c, bool stalled_now);
/* Each event, first: the TICK before it is missing for so long that the lease has run out. */
void cluster_stall_notice(struct cluster *c);
/* Between that and the TICK: what comes now waited while we stood still. */
bool cluster_stall_pending(const struct cluster *c);
/* A suspicion is new: tell the primaries now. */
void cluster_spread_suspicion(struct cluster *c);

/* ---- cluster_alert.c: missed heartbeats, and PINGs after news ---- */
/* Returns when the unanswered PING to n counts as a missed heartbeat, or UINT64_MAX if that would
 * have no effect. */
uint64_t cluster_alert_due_us(const struct cluster *c, const struct cluster_node *n);
void cluster_alert_raise(struct cluster *c, struct cluster_node *n);
cluster_message_handler cluster_alert_take;
void cluster_alert_tick(struct cluster *c);

/* ---- cluster_members.c: addresses, between nodes with records ---- */
cluster_message_handler cluster_addresses_take, cluster_query_take;
void cluster_members_tick(struct cluster *c);

/* ---- cluster_gossip.c ---- */
void cluster_gossip_take(struct cluster *c, struct cluster_node *sender,
                         const struct bus_message *m);

/* ---- cluster_handshake.c: MEET, handshakes, own and others' addresses ---- */
enum cluster_meet { CLUSTER_MEET_STARTED, CLUSTER_MEET_AGAIN, CLUSTER_MEET_BAD, CLUSTER_MEET_FULL };
enum cluster_meet cluster_meet_start(struct cluster *c, struct slice ip, uint16_t port,
                                     uint16_t cport, bool meet);
void cluster_meet_take(struct cluster *c, struct cluster_link *link, const struct bus_message *m);
/* A PONG on our link to a node in handshake; false: the frame is done with, the node may be gone.
 */
bool cluster_handshake_take(struct cluster *c, struct cluster_link *link,
                            struct cluster_node *sender, const struct bus_message *m);
void cluster_handshake_expire(struct cluster *c);
/* How long a node may be in handshake, here and at stock nodes. */
uint64_t cluster_handshake_us(const struct cluster *c);
void cluster_own_ip_learn(struct cluster *c, const struct cluster_link *link, bool meet);
/* What comes in the name of a known node, on a link that it opened, comes from where that may be:
 * its own address, or one in cluster-bus-allow. False: it is to be dropped, an alarm tells of it.
 */
bool cluster_origin_allowed(struct cluster *c, const struct cluster_node *n,
                            const struct cluster_link *link, const struct bus_message *m);
/* A known node's words on another link than the one that we opened to it: it may have moved. */
void cluster_address_follow(struct cluster *c, struct cluster_node *n,
                            const struct cluster_link *link, const struct bus_message *m);
bool cluster_address_allowed(const struct cluster *c, const char *ip);
/* Returns true for an IP address that a node can have. A host name is valid too, except with
 * cluster-bus-allow, against which it cannot be checked. */
bool cluster_address_valid(const struct cluster *c, struct slice ip);
void cluster_extensions_take(struct cluster *c, struct cluster_node *sender,
                             const struct bus_message *m);
/* Our own addresses, hostname and flags from the configuration. */
void cluster_announce(struct cluster *c);

/* ---- cluster_forget.c ---- */
#define FORGOTTEN_S 60
/* ttl_s: for how long; FORGOTTEN_S at most. */
void cluster_forgotten_add(struct cluster *c, const void *id, uint64_t ttl_s);
/* A header of sender names it. */
void cluster_forgotten_hear(struct cluster *c, const struct cluster_node *sender, const void *id,
                            uint64_t ttl_s);
bool cluster_forgotten_has(const struct cluster *c, const void *id);
void cluster_forgotten_expire(struct cluster *c);

/* ---- cluster_failure.c: reports, PFAIL, FAIL ---- */
bool cluster_report_add(struct cluster *c, struct cluster_node *n, struct cluster_node *by);
/* Of voters without records, younger than two node timeouts. */
uint32_t cluster_report_count(const struct cluster *c, const struct cluster_node *n);
void cluster_suspect(struct cluster *c, struct cluster_node *n);
/* PFAIL becomes FAIL when a majority says so; tells everybody then. */
void cluster_fail_if_majority(struct cluster *c, struct cluster_node *n);
/* FAIL came from another node. */
void cluster_fail_learnt(struct cluster *c, struct cluster_node *n, const struct cluster_node *by);
/* A PONG came: PFAIL goes, FAIL when it may. */
void cluster_failure_clear(struct cluster *c, struct cluster_node *n);
/* Clears FAIL if the voters' records refute it. No PONG can do that across a cut link. */
void cluster_failure_refute(struct cluster *c, struct cluster_node *n);
/* The same when another node has a PONG from n. It then suffices that the reports have ended. */
void cluster_failure_doubt(struct cluster *c, struct cluster_node *n);
/* This node has stored a new record of n. */
void cluster_failure_on_record(struct cluster *c, struct cluster_node *n);
/* Checks the flags again if the records or the voters have changed. Called once per TICK. */
void cluster_failure_review(struct cluster *c);

/* ---- cluster_role.c. h is n's header, or its record in that form with no sender. ---- */
/* Returns true if h is older than what this node knows of n, and must be ignored. */
bool cluster_header_is_late(struct cluster *c, struct cluster_node *n, const struct bus_header *h);
/* Takes n's role and claims. */
void cluster_role_take(struct cluster *c, struct cluster_node *n, const struct bus_header *h);
void cluster_shard_take(struct cluster *c, struct cluster_node *n, const void *shard_id);
/* Finds a primary to follow if this node's primary is a replica. */
void cluster_role_tick(struct cluster *c);

/* ---- cluster_claim.c ---- */
/* What a primary's header or an UPDATE says of its slots. */
void cluster_claim(struct cluster *c, struct cluster_node *claimant, uint64_t epoch,
                   const uint8_t *slots);
/* A header claims slots that others own by a newer epoch: tell it of one of them. */
void cluster_claim_correct(struct cluster *c, struct cluster_node *sender,
                           const struct bus_header *h);
void cluster_epoch_collision(struct cluster *c, struct cluster_node *sender);
/* After a load: a slot that holds keys is ours, or comes from its owner. */
void cluster_slots_loaded(struct cluster *c);
