/* What the nodes hold, as far as it matters here: each shard's writes are a chain, a node's data is
 * a prefix of one; a replica follows its primary with a lag, goes on where it was when its data is
 * a prefix of the primary's, and synchronises in full when not. Clients write to slots that are
 * never moved between shards and remember what was acknowledged.
 *
 * Data survives a crash (an append-only file), so only a failover or a power cut (sim_sync.h) can
 * lose a write. */
#pragma once
#include "sim.h"

#define SIM_MOVED_SLOTS 16 /* at each shard's end: those that are moved, and not written to */
#define SIM_OFFSET_FIRST 1000
#define SIM_WRITE_BYTES 64

/* The rules under which a write was acknowledged. */
enum sim_cover : uint8_t { COVER_UNANSWERED, COVER_EPOCHS, COVER_RECORD, COVER_AUTO };

struct sim_write {
    struct sim_write *parent;
    uint32_t depth, held_by; /* by nodes, a bit each: at the end */
    uint16_t slot, node;
    uint64_t at_us;
    bool unopposed; /* nobody within reach knew of another owner for longer than a moment */
    /* While its reply waits. */
    struct sim_write *next_held;
    uint64_t tenure;
    uint8_t lcore;
    /* Once it has been acknowledged. */
    enum sim_cover cover;
    uint32_t holders; /* a bit for each node that stored it for the reply, and has not lost it */
};

static inline uint64_t sim_write_offset(const struct sim_write *write)
{
    return SIM_OFFSET_FIRST + (write ? (uint64_t)write->depth * SIM_WRITE_BYTES : 0);
}

struct sim_data *sim_data_new(struct sim *sim);
void sim_data_free(struct sim_data *data);

/* The shard's slots: first to last, those of clients before client_end. */
unsigned sim_shard_first(const struct sim *sim, unsigned shard);
unsigned sim_shard_client_end(const struct sim *sim, unsigned shard);
/* -1: the slot is one of those that move. */
int sim_slot_shard(const struct sim *sim, unsigned slot);

void sim_data_client(struct sim *sim);
void sim_data_item(struct sim_node *node, const struct sim_item *item);
/* Empty: nobody. */
void sim_data_follow(struct sim_node *node, const char *id);
/* Follows the former primary again after an abandoned promotion. The data is the copy that it was.
 */
void sim_data_resume(struct sim_node *node, const char *id);
void sim_data_delete(struct sim_node *node, unsigned slot);
void sim_data_flush(struct sim_node *node);
void sim_data_started(struct sim_node *node);
void sim_data_stopped(struct sim_node *node, bool silent);
/* The client gets its reply. holders: as in struct sim_write. */
void sim_data_answer(struct sim_node *node, struct sim_write *write, uint32_t holders);
/* A power cut leaves the node with the writes up to `head`. */
void sim_data_lose(struct sim_node *node, struct sim_write *head);
/* The replica deletes its data for a full resync. */
void sim_data_drop(struct sim_node *node, const struct sim_node *primary);
/* It took over this shard. forced: it has a term because an operator has accepted a loss. */
void sim_data_promoted(struct sim_node *node, unsigned shard, bool forced);
/* All is quiet: every acknowledged write is there, unless its rules allow the loss. */
void sim_data_final(struct sim *sim);
uint64_t sim_data_writes(const struct sim *sim);
