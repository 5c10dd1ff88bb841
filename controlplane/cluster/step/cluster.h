/* A node's part in a Redis Cluster as one pure step function: events in, actions out. It speaks as
 * Redis 7.0.15 does on the bus; where it is stricter, the function's own file says so.
 *
 * Thread: one at a time, the control thread. No clock, thread, socket, file or global; time comes
 * with the events, randomness from a seed, so the same events give the same actions. Memory: plain
 * malloc, freed by cluster_free(); bounded by CLUSTER_NODES_MAX and the other limits below.
 *
 * What the shell around it promises:
 *  - Actions are carried out at once and in their order; nothing in a list waits for a later event.
 *    What must wait (for a file to be durable, for a view to be seen) waits inside the state.
 *  - Events come in the order of their times as far as that can be known: frames that arrived
 *    before a TICK before it, the frames of one link in their order.
 *  - TICK comes when cluster_next_us() is due.
 *  - The lcores' lease (cluster_view.h) lasts half a node timeout from the start of the last step.
 *    One that has run out is renewed only after a TICK, once every view up to then is settled: a
 *    node that stood still looks around before it serves. */
#pragma once
#include "cluster_types.h"
#include "sync_status.h"

/* ---- the state ---- */

/* saved: what nodes.conf says, NULL for a new node, which gets an id from the seed. Copied. The
 * first step persists a new identity; nothing is shown before. NULL: saved has no node of ours. */
struct cluster *cluster_new(const struct cluster_config *config, const struct cluster_env *env,
                            const struct nodes_conf *saved, uint64_t seed);
void cluster_free(struct cluster *c);

/* Appends to actions, which may hold earlier ones. */
void cluster_step(struct cluster *c, const struct cluster_event *event,
                  struct cluster_actions *actions);
/* When the next TICK is wanted: at most 100 ms after the last, or 500 ms on an idle arbiter. */
uint64_t cluster_next_us(const struct cluster *c);

/* Walks everything and CHECKs what must always hold; for simulation, tests and fuzzers. */
void cluster_validate(const struct cluster *c);

/* ---- looking at it: tests, simulation, INFO ---- */

const char *cluster_self_id(const struct cluster *c);
const char *cluster_self_shard_id(const struct cluster *c);
bool cluster_is_primary(const struct cluster *c);
/* Returns true while CLUSTER VOTERS ACCEPT-LOSS wants this node to serve whatever data it has. */
bool cluster_is_appointed(const struct cluster *c);
/* The result stays valid, and each step updates it. */
const struct site_summary *cluster_site(const struct cluster *c);
bool cluster_state_ok(const struct cluster *c);
uint64_t cluster_current_epoch(const struct cluster *c);
uint64_t cluster_config_epoch(const struct cluster *c); /* our own; a replica: its primary's */
uint32_t cluster_node_count(const struct cluster *c);   /* this one included */
/* The owner's id, NULL: none. */
const char *cluster_slot_owner(const struct cluster *c, unsigned slot);
/* Our primary's id, NULL: we are a primary, or it is not known. */
const char *cluster_primary_id(const struct cluster *c);

struct cluster_peer {
    uint16_t flags; /* enum bus_node_flags */
    uint64_t config_epoch;
    uint32_t slot_count;
    uint32_t report_count;              /* failure reports that count now */
    bool succeeds;                      /* it takes part in CLUSTER_EVENT_STEP_DOWN */
    bool linked;                        /* our own link to it is up */
    char primary_id[BUS_NAME_SIZE + 1]; /* empty: none is known */
    char ip[BUS_IP_SIZE];
    uint16_t port, pport, cport;
};
/* False: the node is not known. id has BUS_NAME_SIZE characters. */
bool cluster_peer_get(const struct cluster *c, const char *id, struct cluster_peer *peer);

/* Finds the working replica with the highest offset, to take over from this primary. Returns false
 * if there is none, or if this node has no slots. */
bool cluster_successor_get(const struct cluster *c, struct cluster_peer *peer);
/* Returns true if the choice of that replica awaits no answer to CLUSTER_EVENT_PROBE_REPLICAS. */
bool cluster_successor_is_known(const struct cluster *c);
/* Returns true if this node is a primary with slots. */
bool cluster_self_has_slots(const struct cluster *c);

const struct cluster_counts *cluster_counts_get(const struct cluster *c);
/* Adds messages that the shell has sent or received without an event. Both are indexed by type. */
void cluster_counts_add(struct cluster *c, const uint64_t *sent, const uint64_t *received);

/* Lists the links on which an SPUBLISH is sent, at most max, and sets *count. Returns false if
 * there are more, or if a working node of the shard has no link. */
bool cluster_shard_links(const struct cluster *c, cluster_link_id *ids, unsigned max,
                         unsigned *count);
