/* Keeps a replica that has missed a handover of slots (slot_handover.h) from being elected before
 * it has caught up. Part of the cluster state machine.
 *
 * A handover does not wait for a replica that is flagged FAIL, but first declares it absent. Every
 * slotwire node saves that mark in nodes.conf, and denies its vote to the replica. The primary
 * continues once so many voters have saved the mark that the others are no majority. When the
 * replica has the records and the data again, its primary removes the mark. */
#pragma once
#include "cluster.h"
#include "cluster_messages.h"

struct cluster_node;

/* Of this node. */
struct absences {
    bool any;         /* some node may have a mark, or be owed an acknowledgement */
    uint64_t round;   /* of this primary's list; 0: it has had none */
    uint64_t ticket;  /* the save that includes all marks */
    uint64_t send_us; /* when to send MARK again */
    uint64_t remind_us;
    uint64_t needed_until_us; /* this primary needs a confirmed set although it has no record */
    uint64_t import_offset;   /* of the replication log, after the last imported key */
};

/* Of another node. */
struct absent_peer {
    bool marked;
    bool listed;            /* the mark is in this primary's list */
    uint64_t round;         /* of the mark; 0 after a restart */
    uint64_t back_us, goal; /* since when it is reachable; the offset_end that it must reach */
    uint64_t saved_round;   /* of this primary's list, which it has saved */
    uint64_t owed_round;    /* of its list, which this node has yet to acknowledge; 0: none */
};

/* Returns true if a handover may proceed without this node of the shard. */
bool absent_excused(const struct cluster *c, const struct cluster_node *n);
/* Makes this primary mark its failed replicas for the next second, even if it has no record. */
void absent_need(struct cluster *c);
/* This node's role or shard has changed. */
void absent_role_changed(struct cluster *c);
cluster_message_handler absent_message_take;
void absent_advance(struct cluster *c);
