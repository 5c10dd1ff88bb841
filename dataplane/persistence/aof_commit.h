/* How much of the replication log may leave the node, as far as the AOF is concerned (ADR 42). The
 * reply gate, the links to replicas and a replica's acknowledgements all ask here. Nothing blocks.
 *
 * Memory ordering. A listener sets its bit and executes a full fence before it reads an offset. The
 * AOF thread stores the offset and executes a full fence before it reads the bits. So the lcore
 * sees the new offset, or is woken. */
#pragma once
#include "aof.h"

/* The disk counts as stalled when replies have waited this long without any progress. */
#define AOF_STALL_US 500000

enum aof_state {
    AOF_STATE_NONE,  /* the AOF is off, or has had no base since it was enabled at run time */
    AOF_STATE_GAP,   /* the files lack earlier changes, so appending makes no write durable */
    AOF_STATE_WHOLE, /* a start from the files has the dataset, up to the synced offset */
};

/* ---- any thread ---- */

/* Decides whether the files describe the dataset. Replies, elections and INFO all depend on it. */
enum aof_state aof_state(const struct node *node);
/* Returns a number that grows whenever the dataset changes in a way that the log does not record:
 * at a restart of the log, and at aof_break(). It also grows when the files are lost. */
uint64_t aof_history(const struct node *node);
/* In a write barrier: records such a change. Only a base that is cut later closes the gap. */
void aof_break(const struct node *node);

/* Returns the offset up to which the log has reached that level. It is UINT64_MAX while no file is
 * meant to have the log, as before the first rewrite. On a primary, it is 0 in AOF_STATE_GAP. */
uint64_t aof_committed(const struct node *node, enum aof_hold hold);

/* Returns the offset up to which other nodes may see the log: the synced one with appendfsync
 * always, and otherwise UINT64_MAX. */
static inline uint64_t aof_durable(const struct node *node)
{
    return config_aof_hold() == AOF_HOLD_SYNCED ? aof_committed(node, AOF_HOLD_SYNCED) : UINT64_MAX;
}

/* Returns true if this node, as a primary, could acknowledge no write before it has a new base. */
bool aof_has_gap(const struct node *node);
/* Returns how long the disk has been stalled, 0 if it is not, or UINT64_MAX after an error. It
 * never is with AOF_HOLD_NONE. */
uint64_t aof_stalled_us(const struct node *node);

/* Returns true if replies wait for the AOF again, but it may still lack a write that was
 * acknowledged while they did not. The files stay whole if appendonly is only briefly no. */
bool aof_lacks_unheld(const struct node *node);

/* Control thread. Set vouched while an incarnation file may state that the AOF has all answered
 * writes. If the AOF becomes incomplete, nothing is committed until the flag is cleared. Set it,
 * and check aof_is_whole() afterwards, before writing such a file. */
void aof_vouch(const struct node *node, bool vouched);

/* ---- lcores ---- */

/* Call the first before this lcore's replies stop waiting for the AOF, and the second when they
 * wait again. That publishes the lcore's last bundle before it clears its bit, with release. */
void aof_hold_lift(const struct worker *w);
void aof_hold_restore(const struct worker *w);
/* Wakes this lcore once, at the AOF's next progress. Read the offset after this call. */
void aof_listen(struct worker *w);
/* Returns the lesser of offset and aof_committed(). If that is less than offset, the lcore is woken
 * when it has grown. */
uint64_t aof_await(struct worker *w, enum aof_hold hold, uint64_t offset);
/* The same for aof_durable(). */
uint64_t aof_durable_await(struct worker *w, uint64_t offset);
/* Call it before the worker is freed. */
void aof_listener_remove(const struct worker *w);
/* The first lcore, hz times a second: updates aof_stalled_us(). */
void aof_stall_watch(const struct worker *w);

/* ---- the AOF thread ---- */

void aof_listeners_wake(struct aof *a);
