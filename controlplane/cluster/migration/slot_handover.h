/* The fenced handover: how two slotwire shards agree on the owner of migrating slots, whichever
 * node fails at whichever step. Part of the cluster state machine (cluster_state.h).
 *
 * A primary has a set of records (handover_record.h). It saves them in nodes.conf and mirrors them
 * to its replicas over the bus, so that they survive a restart or a failover. The set is confirmed
 * when every replica has acknowledged its current version, or cannot be elected
 * (absent_replicas.h). A primary acts on a record, or on the absence of one, only while the set is
 * confirmed.
 *
 *  - The source confirms a FENCED record before it grants the failover. It drops the record only
 *    when it has lost the slots or the target's shard has answered that it will not take them.
 *  - The target confirms a PREPARED record before it requests the pause. A primary that inherits
 *    it deletes the keys only once it has confirmed that no replica has a commit.
 *  - The target confirms a COMMITTED record before it claims the slots. It keeps the record, and
 *    rejects claims of the source's shard, until that shard has answered that its fence is gone.
 *
 * docs/internals/slot-migration.md has the reasoning and the assumptions. */
#pragma once
#include "absent_replicas.h"

/* A node with one of these flags has failed for all nodes. NOADDR: another node has its address. */
#define HANDOVER_EXCUSED (BUS_NODE_FAIL | BUS_NODE_NOADDR)

/* ---- slot_handover.c: the records ---- */
void handover_load(struct cluster *c, const struct handover_record *records, uint32_t count);
/* Restores the records and the marks of absent replicas from nodes.conf. */
void handover_restore(struct cluster *c, const struct nodes_conf *saved);
/* Appends the lines for nodes.conf. */
void handover_save(const struct cluster *c, struct text *text);
/* Returns NULL if the node has too many records. */
struct handover *handover_add(struct cluster *c, const struct handover_record *record);
/* Turns a PREPARED record into a COMMITTED one. */
void handover_commit(struct cluster *c, struct handover *h);
void handover_remove(struct cluster *c, struct handover *h);
/* Removes all records without telling anybody. */
void handover_clear(struct cluster *c);
struct handover *handover_find(const struct cluster *c, enum handover_state state,
                               const char *name);
/* Returns a record in this state that has one of the slots, or NULL. */
struct handover *handover_overlap(const struct cluster *c, enum handover_state state,
                                  const uint8_t *slots);
/* The operator gives up waiting for the other shards: lifts the fences that are in doubt, and drops
 * the commits that have been claimed. Returns false if there are none. */
bool handover_abandon(struct cluster *c);
/* Returns true if this primary has a fence that is in doubt. */
bool handover_in_doubt(const struct cluster *c);
/* Returns true if some record has this name. */
bool handover_named(const struct cluster *c, const char *name);
/* The slots are about to be imported: cancels pending deletions of their keys. */
void handover_keep(struct cluster *c, const uint8_t *slots);
/* A replica that replicates but cannot hear its primary's bus gets no new records. This cancels its
 * deletions for slots that have become empty, because any later keys belong to a new import. */
void handover_deletions_expire(struct cluster *c);
/* Returns true if a claim for a slot of this shard must be ignored. */
bool handover_defends(struct cluster *c, const struct cluster_node *claimant, uint64_t epoch,
                      unsigned slot);
/* Returns true if all remaining slots of this shard's primary are committed ones, which its
 * successor is going to claim. */
bool handover_passes_to(const struct cluster *c, const struct cluster_node *primary,
                        const struct cluster_node *successor);
enum handover_tie { HANDOVER_TIE_BY_ID, HANDOVER_TIE_WIN, HANDOVER_TIE_WAIT, HANDOVER_TIE_FOLLOW };
/* Decides an epoch collision during a handover. A claim takes its epoch without a vote, and may
 * collide with the election of this node's successor. */
enum handover_tie handover_tie(const struct cluster *c, const struct cluster_node *other);
/* The other shard has answered. */
void handover_answered(struct cluster *c, struct cluster_node *sender, const struct bus_header *h,
                       const char *name);
/* Hides fenced slots, and fills in view->incoming and view->undecided. */
void handover_view(const struct cluster *c, struct cluster_view *view);
void handover_advance(struct cluster *c);

/* ---- slot_handover_bus.c: shards and messages ---- */
/* Returns the primary that speaks for a shard, or NULL if none is known. */
struct cluster_node *handover_leader(const struct cluster *c, const char *shard_id);
/* Returns the primary with slots that has replaced this one in this node's shard, or NULL. */
struct cluster_node *handover_successor(const struct cluster *c,
                                        const struct cluster_node *primary);
/* Returns true if no node of the shard is left that could be a primary. */
bool handover_shard_gone(const struct cluster *c, const char *shard_id);
/* This node is about to move to another primary. If that announces no shard ID, as Redis 7.0 does,
 * takes a new one: after a promotion, two shards would otherwise have the same ID. */
void handover_shard_leave(struct cluster *c, const struct cluster_node *primary);
/* Returns true if this node is its shard's primary, has announced that, and has its data. With
 * synchronous replication it also has a term. */
bool handover_leads(const struct cluster *c);
/* Returns true if n is another slotwire node of this shard. */
bool handover_is_member(const struct cluster *c, const struct cluster_node *n);
/* The node has begun a failover, so its last acknowledgement no longer counts. */
void handover_candidate_note(struct cluster_node *n);
/* Sends the records for another second, even if there are none. */
void handover_keep_sending(struct cluster *c);
/* Returns the ID of a node of this shard that has yet to acknowledge the records, or NULL. */
const char *handover_laggard(const struct cluster *c);
bool handover_confirmed(const struct cluster *c);
/* The set has changed, or must be confirmed again. */
void handover_changed(struct cluster *c);
/* Sends ASK or ANSWER to the nodes of the record's other shard. */
void handover_tell_peers(struct cluster *c, enum cluster_message type,
                         const struct handover_record *record);
void handover_mirror(struct cluster *c);
cluster_message_handler handover_records_take, handover_ack_take, handover_ask_take,
    handover_answer_take;
