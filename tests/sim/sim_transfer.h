/* A model of the data path of atomic slot migration, for up to SIM_RANGES ranges of slots: the
 * connection, the keys, the write pause, and the clean-up after a promotion or a restart.
 *
 * A range's keys are one value, a chain of client writes. Each entry of a node's replication log
 * (sim_data.h) says which value the node has at that point, so the keys replicate, fail over and
 * survive a crash like all other data. */
#pragma once
#include "sim.h"

/* The keys of the range after one more write. */
struct sim_keys {
    const struct sim_keys *parent;
    struct sim_keys *next; /* among all, newest first */
    uint32_t depth;
};

struct sim_transfer;

struct sim_transfer *sim_transfer_new(void);
/* Ranges are numbered from 0 in the order in which they are added. A job moves one of them. */
void sim_transfer_add(struct sim_transfer *transfer, unsigned first_slot, unsigned last_slot);
void sim_transfer_free(struct sim_transfer *transfer);

/* Counts the events of the protocol at all nodes. A fault can follow any of them. */
uint64_t sim_transfer_steps(const struct sim *sim);
/* Resets the newest connection. */
void sim_transfer_break(struct sim *sim);

/* Returns the keys that the node has, hidden or not; NULL: none. */
const struct sim_keys *sim_transfer_keys(const struct sim_node *node, unsigned range);
/* Returns true if an lcore would execute a read, or a write, in the range now. */
bool sim_transfer_serves(const struct sim_node *node, unsigned range, unsigned lcore, bool write);
/* Executes a client's write. */
const struct sim_keys *sim_transfer_write(struct sim_node *node, unsigned range);

/* ---- for the shell; these do nothing unless sim->transfer is set ---- */
void sim_transfer_action(struct sim_node *node, const struct cluster_action *action);
void sim_transfer_item(struct sim_node *node, const struct sim_item *item);
/* The node has started, or has crashed. */
void sim_transfer_started(struct sim_node *node);
void sim_transfer_stopped(struct sim_node *node, bool silent);
/* Returns the number of visible keys in a slot of the range, and otherwise count. */
uint64_t sim_transfer_key_count(const struct sim_node *node, unsigned slot, uint64_t count);
