/* The operations on the cluster's state (cluster_state.h) that every protocol uses: the tables of
 * nodes, slots and links, this node's role and epoch, and emitting messages and replies. All
 * functions that change the state run inside cluster_step(). */
#pragma once
#include "cluster_messages.h"
#include "cluster_quorum.h"
#include "cluster_state.h"
#include "text.h"

/* ---- cluster_actions.c ---- */
struct cluster_action *cluster_emit(struct cluster *c, enum cluster_action_kind kind);
void cluster_log(struct cluster *c, enum log_level level, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* A warning that an operator should act upon. */
void cluster_alarm(struct cluster *c, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Now, on a link that is up (else nothing). The frame is shared, not taken. */
void cluster_send(struct cluster *c, cluster_link_id link, struct cluster_frame *frame);
/* The same, but takes the caller's reference. */
void cluster_send_take(struct cluster *c, cluster_link_id link, struct cluster_frame *frame);
/* Once ticket is durable; dropped when the link ends or the disk fails before. */
void cluster_send_durable(struct cluster *c, cluster_link_id link, struct cluster_frame *frame,
                          uint64_t ticket);
/* Sends one of cluster_messages.def, unless the link is down or the node is not a slotwire node. */
void cluster_message_send(struct cluster *c, const struct cluster_node *to,
                          enum cluster_message type, struct slice payload);
void cluster_held_release(struct cluster *c);
void cluster_held_drop(struct cluster *c, cluster_link_id link); /* 0: of all links */
/* PING (MEET until the node knows us), if there is a link. */
void cluster_ping(struct cluster *c, struct cluster_node *n, uint32_t random);
/* The same on a link that is up and bound to a node. */
void cluster_ping_on(struct cluster *c, struct cluster_link *link, uint32_t random);
/* To all nodes to which there is a link. */
void cluster_broadcast(struct cluster *c, struct cluster_frame *frame);
void cluster_broadcast_pong(struct cluster *c);

/* ---- cluster_nodes.c: the table ---- */
struct cluster_node *cluster_node_find(const struct cluster *c, const void *id);
/* The same, but the temporary ID of a handshake names no node. */
struct cluster_node *cluster_member_find(const struct cluster *c, const void *id);
/* Place in c->nodes of the first id that is greater; c->node_count: there is none. */
uint32_t cluster_node_after(const struct cluster *c, const void *id);
/* The next TICK looks at it (NULL: at all). */
void cluster_node_wake(struct cluster *c, const struct cluster_node *n);
/* NULL: the table is full. The id must not be known. */
struct cluster_node *cluster_node_add(struct cluster *c, const void *id, unsigned flags);
/* Ends its links, slots, moves, reports and roles; frees it. Never ourselves. */
void cluster_node_remove(struct cluster *c, struct cluster_node *n);
void cluster_node_rename(struct cluster *c, struct cluster_node *n, const void *id);
void cluster_node_set_hostname(struct cluster *c, struct cluster_node *n, struct slice hostname);
void cluster_node_set_shard_id(struct cluster *c, struct cluster_node *n, const void *id);
/* announced is compared bytewise, so its unused bytes must be zero. */
void cluster_node_set_announced(struct cluster *c, struct cluster_node *n,
                                const struct bus_announced *announced);
/* Its primary is now this one (NULL: not known); it becomes a replica. n is not ourselves. */
void cluster_node_set_replica(struct cluster *c, struct cluster_node *n,
                              struct cluster_node *primary);
void cluster_node_set_primary(struct cluster *c, struct cluster_node *n);
/* Low level: only the link between the two. */
void cluster_node_link_primary(struct cluster_node *n, struct cluster_node *primary);
void cluster_nodes_free(struct cluster *c);
/* Fills id[BUS_NAME_SIZE + 1] with a random node id. */
void cluster_id_random(struct cluster *c, char *id);
/* A primary's replicas: i counts over c->nodes from 0; NULL at the end. */
struct cluster_node *cluster_replica_next(const struct cluster *c,
                                          const struct cluster_node *primary, uint32_t *i);
bool cluster_report_remove(struct cluster_node *n, const struct cluster_node *by);
/* Only the flag and its count. */
void cluster_pfail_set(struct cluster *c, struct cluster_node *n, bool on);
/* Whose shard id counts: a replica may not have told its new primary's yet, so its primary's does,
 * at the top of a chain of replicas; where they go round in a ring for a moment, that of the
 * smallest id in it. */
const struct cluster_node *cluster_shard_of(const struct cluster_node *n);
/* Returns true if the replica n of this shard had diverged when its primary was last heard. */
bool node_has_diverged(const struct cluster *c, const struct cluster_node *n);

/* ---- cluster_slots.c: the table, moves ---- */
/* n NULL: nobody's. */
void cluster_slot_set(struct cluster *c, unsigned slot, struct cluster_node *n);
void cluster_slots_take_all(struct cluster *c, struct cluster_node *from, struct cluster_node *to);
void cluster_slots_of(const struct cluster *c, const struct cluster_node *n, uint8_t *bits);
struct cluster_node *cluster_slot_migrating(const struct cluster *c, unsigned slot);
struct cluster_node *cluster_slot_importing(const struct cluster *c, unsigned slot);
void cluster_slot_set_migrating(struct cluster *c, unsigned slot, struct cluster_node *to);
void cluster_slot_set_importing(struct cluster *c, unsigned slot, struct cluster_node *from);
void cluster_slots_close_moves(struct cluster *c, const struct cluster_node *with); /* NULL: all */
/* The slot was this shard's, and a claim takes it: what keys it has go, but not at once
 * (CLUSTER_QUIET_US).
 */
void cluster_slot_lose(struct cluster *c, unsigned slot);
/* Cancels that deletion. */
void cluster_slot_keep(struct cluster *c, unsigned slot);
void cluster_slots_delete_lost(struct cluster *c); /* those whose time has come */
/* What clients are told of a slot of ours until it is durable that it is; NULL: it is, or the slot
 * is not ours. */
const struct cluster_before *cluster_slot_before(const struct cluster *c, unsigned slot);
/* What has become durable needs no such memory; what names this node (NULL: none) forgets it. */
void cluster_slots_before_end(struct cluster *c, const struct cluster_node *gone);
/* Returns the first slot that is in both sets, or SLOTS. */
unsigned slots_common(const uint8_t *a, const uint8_t *b);
/* Returns how many of the slots the node owns. */
uint32_t slots_owned(const struct cluster *c, const uint8_t *slots, const struct cluster_node *n);
#define SLOTS_EACH(slot, slots) \
    for (unsigned slot = 0; (slot = bus_slot_next(slots, slot, true)) < SLOTS; slot++)

/* ---- cluster_self.c: our own picture ---- */
/* `redis-cli --cluster fix` gives a slot to one node by ADDSLOTS and BUMPEPOCH, and only then tells
 * the others that hold keys of it to import it, so that these are not deleted. Between stock nodes
 * that goes well since a second or so passes until they hear of such a claim. We probe much more
 * often: so our claims by these commands show in no frame for this time, and a slot that we lose
 * keeps its keys for it. */
#define CLUSTER_QUIET_US SECOND
/* Copies what is decided of this node. */
void cluster_image_take(const struct cluster *c, struct cluster_image *image);
/* The role that the disk has, or may have soon: after a crash we are that, whatever was decided
 * since. */
const struct cluster_image *cluster_image_sure(const struct cluster *c);
/* Role, primary, shard, own slots or own epoch were decided anew: persist, publish, show. */
void cluster_self_changed(struct cluster *c);
/* The ticket that covers everything decided in this step. */
uint64_t cluster_persist_now(struct cluster *c);
/* The ticket that covers what is decided of ourselves; 0: it is durable. */
uint64_t cluster_persist_ours(struct cluster *c);
void cluster_persist_soon(struct cluster *c); /* what is not ours to lose: epochs, other nodes */
/* Become a replica of primary, or follow another one. */
void cluster_self_follow(struct cluster *c, struct cluster_node *primary);
/* Become a primary with the slots of our primary. epoch: the one that is ours for it. */
void cluster_self_promote(struct cluster *c, uint64_t epoch);
/* The same, by votes: it is given up when it is not durable in time, since the old primary may be
 * back by then and serve, and nobody has told it. */
void cluster_self_win(struct cluster *c, uint64_t epoch);
void cluster_self_tick(struct cluster *c);
void cluster_self_init(struct cluster *c, bool is_new);

/* ---- cluster_epoch.c ---- */
/* Call this on news that n is a primary in that config epoch, before n is updated. Sets tied_epoch
 * if n is a replica of this node, and this node has taken the same epoch without a vote. */
void cluster_epoch_tie_note(const struct cluster *c, struct cluster_node *n, uint64_t epoch);
/* Takes the epochs and the arbiter role from a header or a record. */
void cluster_epoch_take(struct cluster *c, struct cluster_node *n, const struct bus_header *h);
/* The same, and the sender's offset and abilities. */
void cluster_epoch_adopt(struct cluster *c, struct cluster_node *sender,
                         const struct bus_header *h);
uint64_t cluster_epoch_max(const struct cluster *c);
/* A new epoch for us without asking anyone; false: ours is the greatest already. */
bool cluster_epoch_bump(struct cluster *c);
/* Takes an epoch above all that are known, even if ours is the greatest: another node may have a
 * greater one that has not reached us. */
void cluster_epoch_renew(struct cluster *c);

/* ---- cluster_links.c ---- */
struct cluster_link *cluster_link_find(const struct cluster *c, cluster_link_id id);
void cluster_link_open(struct cluster *c, struct cluster_node *n);
/* Tells the shell, forgets it. */
void cluster_link_close(struct cluster *c, struct cluster_link *link);
void cluster_link_close_all(struct cluster *c, struct cluster_node *n);
void cluster_link_up(struct cluster *c, const struct cluster_event_link *event);
void cluster_link_down(struct cluster *c, const struct cluster_event_link *event);
void cluster_link_bind(struct cluster *c, struct cluster_link *link, struct cluster_node *n);
void cluster_links_free(struct cluster *c);
/* env.link_moved, no later than now. */
uint64_t cluster_link_taken_us(const struct cluster *c, const struct cluster_link *link);
uint64_t cluster_link_heard_us(const struct cluster *c, const struct cluster_link *link);

/* ---- cluster_reach.c: which nodes reach each other ---- */
#define RESIGN_REPEAT_US SECOND
/* Returns this node's own link if it is up. Otherwise returns the link that n has opened if n has
 * a record and is not suspected, or else NULL. */
struct cluster_link *cluster_link_to(const struct cluster_node *n);
/* Returns the time from which n's silence counts while a PING is unanswered. */
uint64_t node_life_us(const struct cluster_node *n);
/* Returns true if a PING is unanswered, and n has sent nothing for half a node timeout or has died.
 */
bool node_is_silent(const struct cluster *c, const struct cluster_node *n);
/* Returns true if the primary n asks to be replaced. */
bool node_has_resigned(const struct cluster *c, const struct cluster_node *n);
enum voter_verdict { VERDICT_UNKNOWN, VERDICT_REACHES, VERDICT_SUSPECTS };
/* Returns what the voter knows first-hand of n. For another voter, that comes from its record. */
enum voter_verdict voter_verdict(const struct cluster *c, const struct cluster_node *voter,
                                 const struct cluster_node *n);
/* Returns the number of other voters whose records list n as a suspect. */
uint32_t cluster_accuser_count(const struct cluster *c, const struct cluster_node *n);
/* Raises the version of this node's record. Call it before a header can show the change. urgent:
 * the record is sent to all nodes at the end of the step, and not at a later TICK. */
void cluster_record_changed(struct cluster *c, bool urgent);

/* ---- cluster_digest.c: what two nodes compare ---- */
/* Returns the digest of the known nodes and the versions of their records. It is never 0. */
uint64_t cluster_records_digest(const struct cluster *c);
/* Returns the bucket for the first eight bytes of an ID. count is a power of two. */
uint32_t cluster_digest_bucket(uint64_t id_key, uint32_t count);
/* Returns what the node contributes to the sums. */
uint64_t cluster_digest_term(const struct cluster_node *n);
/* Call these after a node has been added or has a new version, and before it loses its ID. */
void cluster_digest_update(struct cluster *c, struct cluster_node *n);
void cluster_digest_remove(struct cluster *c, struct cluster_node *n);

/* ---- cluster_build.c: frames out; each returns one reference ---- */
/* AUTH_REQUEST, MFSTART. */
struct cluster_frame *cluster_build_plain(struct cluster *c, unsigned type, unsigned mflags);
/* AUTH_ACK. Its header shows the election's epoch as the current one. */
struct cluster_frame *cluster_build_vote(struct cluster *c, uint64_t epoch);
struct cluster_frame *cluster_build_fail(struct cluster *c, const struct cluster_node *failed);
struct cluster_frame *cluster_build_update(struct cluster *c, const struct cluster_node *about);
struct cluster_frame *cluster_build_module(struct cluster *c, enum cluster_message type,
                                           struct slice payload);
/* Appends bytes to a payload for it, or sets out->failed. */
void cluster_payload_append(struct text *out, const void *bytes, size_t len);
/* Returns NULL if memory is short. */
struct cluster_frame *cluster_build_publish(struct cluster *c, const struct cluster_publish *p);
/* random: how many nodes besides the PFAIL ones; CLUSTER_GOSSIP_USUAL for a tenth of them. */
#define CLUSTER_GOSSIP_USUAL UINT32_MAX
struct cluster_frame *cluster_build_ping(struct cluster *c, unsigned type,
                                         enum cluster_dialect dialect, uint32_t random);
struct cluster_pong *cluster_build_pong(struct cluster *c);
/* Returns true if n may be introduced to a peer, and is not marked with c->gossip_sequence. */
bool cluster_gossip_fits(const struct cluster *c, const struct cluster_node *n);
/* Appends the gossip entry of n, or sets out->failed. */
void cluster_gossip_append(const struct cluster *c, const struct cluster_node *n, struct text *out);

/* ---- cluster_watch.c: the heartbeats between nodes with records ---- */
/* Returns true for a primary with slots, and for a voter. */
bool node_matters(const struct cluster *c, const struct cluster_node *n);
/* Returns true if this node exchanges heartbeats with n every cluster_watch_gap_us(). */
bool node_is_watched(const struct cluster *c, const struct cluster_node *n);
uint64_t cluster_watch_gap_us(const struct cluster *c);
/* Chooses the neighbours again if there is news. Called once per TICK. */
void cluster_watch_tick(struct cluster *c);
void cluster_watch_on_ping(struct cluster *c, struct cluster_node *n);
/* As their counterparts in cluster_probe.c, which call them. */
uint64_t cluster_watch_due_us(const struct cluster *c, const struct cluster_node *n);
uint64_t cluster_watch_counts_from_us(const struct cluster *c, const struct cluster_node *n);

/* ---- cluster_probe.c: when a node is due for a PING ---- */
#define CLUSTER_TICK_LONGEST_US (100 * MS)
/* Ends the calm at the next TICK, and has each pair confirmed, for news that publishes no view. */
void cluster_probe_unsettle(struct cluster *c);
/* Updates c->calm. Called once per TICK. */
void cluster_probe_tick(struct cluster *c);
/* Returns false if PINGs can wait for the next regular TICK, which saves a wake-up. */
bool cluster_probe_is_punctual(const struct cluster *c);
/* Returns when n, which has answered every PING, is due for the next. */
uint64_t cluster_probe_due_us(const struct cluster *c, const struct cluster_node *n);
/* At the end of a TICK, returns when the next one is needed unless another event comes first. That
 * is tick_next_us, or later on a calm arbiter that waits for nothing. */
uint64_t cluster_probe_rest_until_us(const struct cluster *c);
/* Returns the time, now or earlier, from which the timeout of a PING that is sent to n now counts.
 * It is earlier only for a watched node or an arbiter, after a long gap. */
uint64_t cluster_probe_counts_from_us(const struct cluster *c, const struct cluster_node *n);
/* Returns by how much that time can precede the PING if either node is an arbiter, or else 0. */
uint64_t cluster_probe_arbiter_lead_us(const struct cluster *c, const struct cluster_node *n);

/* ---- cluster_death.c: processes that have died ---- */
/* A link says so. */
void cluster_death_note(struct cluster *c, struct cluster_node *n);
/* Until when it may be back; UINT64_MAX: nobody says that it has died. */
uint64_t cluster_death_us(const struct cluster *c, const struct cluster_node *n);
/* To suspect it early: a replica with data can take its place, and enough voters live.
 * Otherwise FAIL would only keep its slots down for longer than a restart does. */
bool cluster_death_helps(const struct cluster *c, const struct cluster_node *primary);

/* ---- cluster_health.c ---- */
#define QUORUM_REMEDY \
    "Restore a voter, or if the others have stopped for good, run CLUSTER VOTERS ACCEPT-LOSS"
#define ARBITER_ALONE \
    "a majority of the voters is unreachable from this arbiter. The servers may still be serving"
void cluster_health_update(struct cluster *c);
/* How long a primary waits after a minority. */
uint64_t cluster_rejoin_us(const struct cluster *c);
/* Returns true if this node has just started, stalled or been in a minority, and may therefore have
 * a successor that it has not heard from. */
bool cluster_may_be_succeeded(const struct cluster *c);

/* ---- cluster_handovers.c: the part of slot migration that sync/ depends on ---- */
/* Returns the record with the slot, other than a RELEASED one, or NULL. */
const struct handover *handover_pins(const struct cluster *c, unsigned slot);
/* Returns true if the slot is in any record. */
bool handover_covers(const struct cluster *c, unsigned slot);
/* Returns true if this replica must stand for election although its primary has no slots. */
bool handover_needs_primary(const struct cluster *c);
/* Returns true if n has recently acknowledged the current records. */
bool handover_has_acknowledged(const struct cluster *c, const struct cluster_node *n);
void slot_jobs_due(struct cluster *c, uint64_t at_us);

/* ---- cluster_pending.c: status replies to commands, immediate or delayed ---- */
void cluster_admin_ok(struct cluster *c, const struct cluster_admin *admin);
/* +OK once everything decided in this step is durable and every lcore has seen it. */
void cluster_admin_ok_settled(struct cluster *c, const struct cluster_admin *admin);
void cluster_admin_error(struct cluster *c, const struct cluster_admin *admin, const char *format,
                         ...) __attribute__((format(printf, 3, 4)));
void cluster_pending_durable(struct cluster *c, bool ok);
void cluster_pending_settled(struct cluster *c);
/* A reply other than +OK, as cluster_admin_ok_settled(). */
void admin_reply_settled(struct cluster *c, const struct cluster_admin *admin, const char *format,
                         ...) __attribute__((format(printf, 3, 4)));
/* +OK once every lcore has seen what this step has decided; the disk has it later. */
void admin_ok_seen(struct cluster *c, const struct cluster_admin *admin);
/* The same, once the disk has what is decided of ourselves: what is of others, it has later. */
void admin_ok_ours(struct cluster *c, const struct cluster_admin *admin);
void admin_syntax_error(struct cluster *c, const struct cluster_admin *admin);

/* ---- cluster_detour.c ---- */
/* Returns true if messages of this type may be relayed. */
bool cluster_detour_carries(unsigned type);
/* Returns true if n is this node's primary or replica, and their link has become silent. */
bool cluster_detour_is_needed(const struct cluster *c, const struct cluster_node *n);
/* Sends a copy of the frame through a third node, once the ticket is durable. */
void cluster_detour_send(struct cluster *c, const struct cluster_node *to,
                         const struct cluster_frame *frame, uint64_t ticket);
cluster_message_handler cluster_detour_forward;
