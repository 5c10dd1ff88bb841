/* The cluster as an lcore sees it: immutable views that the control plane publishes by RCU.
 *
 * Owner: the control thread builds, publishes and (after a grace period) frees; lcores read. A
 * view or PONG that a reader loaded lives until its next qsbr_quiescent() or qsbr_offline().
 *
 * Memory ordering: the pointers are stored with release and loaded with acquire, which is a plain
 * load on x86: a lookup is two dependent loads and no atomic instruction. The lease is relaxed: it
 * orders nothing. */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include "bus_codec.h"
#include "keyhash.h"
#include "slice.h"
#include "sync_acks.h"
#include "sync_gate.h"

/* What slots[] holds: the owner's index in nodes[], and whether we move the slot. So an entry of
 * exactly CLUSTER_VIEW_SELF is the common case, ours and at rest. */
#define CLUSTER_VIEW_NONE 0u /* nobody serves it */
#define CLUSTER_VIEW_SELF 1u
#define CLUSTER_VIEW_OWNER 0x1fffu
/* The owner is this node, but an atomic migration's target may take over at any moment. Reads and
 * writes wait for a view without this flag. */
#define CLUSTER_VIEW_HELD 0x2000u
#define CLUSTER_VIEW_IMPORTING 0x4000u /* the owner is another node */
#define CLUSTER_VIEW_MIGRATING 0x8000u /* the owner is this node */

/* Of a client's address: by it, nodes are told where others are. With CLUSTER_OTHER_PORT it speaks
 * TLS where the bus does not, or the other way round, and is sent to the nodes' other port. */
enum cluster_family {
    CLUSTER_FAMILY_NONE,
    CLUSTER_FAMILY_IP4,
    CLUSTER_FAMILY_IP6,
    CLUSTER_OTHER_PORT = 4, /* and one of these */
};
#define CLUSTER_FAMILIES 3
#define CLUSTER_ASKERS 7 /* all values are below */

struct cluster_view_node {
    char id[BUS_NAME_SIZE + 1];
    struct slice redirect; /* "endpoint:port", as MOVED and ASK name it; in the view's memory */
    /* The same for clients of this family; no data: as redirect. */
    struct slice redirect_ip4, redirect_ip6;
    struct slice redirect_other[CLUSTER_FAMILIES]; /* with CLUSTER_OTHER_PORT; the same */
    struct slice ip;                               /* as the bus knows it; may be empty */
    uint16_t port;
    uint16_t flags; /* enum bus_node_flags */
    bool confirms;  /* it may understand MIGRATE's request to confirm keys on its replicas */
    /* It failed, and all of its slots went to this node: the how-manieth time that we saw such a
     * thing. 0: it did not. */
    uint16_t successor;
    uint64_t succession;
    uint64_t config_epoch;
};

/* A slot that leaves (owner self) or comes (owner other), and the node at its other end. */
struct cluster_view_move {
    uint16_t slot;
    uint16_t node;
};

struct cluster_view {
    uint64_t version;
    /* By hash slot. The entries above SLOTS are NONE, so that a fast path can index the table with
     * any keyspace slot: a key outside database 0 takes the slow path without a test of its own. */
    uint16_t slots[UINT16_MAX + 1];
    bool ok;          /* cluster_state; false: -CLUSTERDOWN, by the options about reads when down */
    bool primary;     /* our role */
    bool quorum_lost; /* a majority of the explicit voters is unreachable */
    uint16_t self_primary; /* a replica: the index of its primary, or NONE; a primary: SELF */
    uint16_t replicas, replicas_failed; /* of this node: all, and those flagged FAIL */
    uint32_t node_count;  /* nodes[1 … node_count - 1]; [CLUSTER_VIEW_SELF] is this node */
    uint32_t move_count;  /* moves[], ascending by slot */
    uint64_t successions; /* the greatest of nodes[]; 0: not to be looked at yet */
    struct cluster_view_node *nodes;
    struct cluster_view_move *moves;
    char shard_id[BUS_NAME_SIZE + 1];
    /* A bitmap of the slots whose import this shard may have committed. Their keys must survive a
     * promotion or a restart, even if slots[] still shows another owner. */
    uint8_t incoming[BUS_SLOTS_SIZE];
    /* Those of them for which this node has no commit, although another node of the shard may. */
    uint8_t undecided[BUS_SLOTS_SIZE];
    struct sync_policy sync;
};

/* The extensions that a peer understands. It is sent no others. */
enum cluster_dialect {
    CLUSTER_DIALECT_PLAIN,   /* HOSTNAME only: Redis 7.0, which logs a warning for any other */
    CLUSTER_DIALECT_FULL,    /* up to SHARD_ID: later Redis versions, earlier slotwire versions */
    CLUSTER_DIALECT_VALKEY,  /* all: Valkey and slotwire, which show it in their header's flags */
    CLUSTER_DIALECT_RECORDS, /* the same, and no gossip section: its header has a record's version
                              */
    CLUSTER_DIALECTS,
};

/* What answers PING and MEET: a complete PONG frame for each dialect, to patch with
 * bus_patch_offset() in a copy. */
struct cluster_pong {
    uint64_t version;
    uint32_t plain_len, full_len;
    uint32_t valkey_len; /* 0: the same as full */
    uint32_t bare_len;   /* for CLUSTER_DIALECT_RECORDS; 0: the same as for Valkey */
    uint8_t *plain, *full, *valkey, *bare; /* in this object's memory */
    bool exclusive; /* only senders with BUS_MFLAG_VOTERS are answered, so no others can join */
};

/* What the lcores show of a cluster that has or is a standby site. One allocation. */
struct site_view {
    bool own_data;    /* every slot is readable, with or without a position */
    char active[272]; /* "host:port" of a node of the active site, for MOVED; empty: unknown */
    char info[];      /* the fields of INFO site */
};

#define CLUSTER_SHARD_DIRECT (UINT64_C(1) << 63)

/* One per process, in the control thread's hands. */
struct cluster_shared {
    _Atomic(struct cluster_view *) view; /* w: control (release), r: lcores (acquire); NULL: none */
    _Atomic(struct cluster_pong *) pong; /* the same; NULL: nothing is answered */
    /* Past it the control plane counts as dead: no PONG, and clients see the cluster as down.
     * w: control, r: lcores; relaxed, monotonic µs. */
    _Atomic(uint64_t) lease_until_us;
    _Atomic(uint64_t) links_bytes; /* what waits to be sent on the bus; w: control, relaxed */
    /* When a Valkey primary that shuts down named this node as its successor; 0: it has not.
     * w: the lcore that applies the stream; the control thread clears it. Relaxed, monotonic µs. */
    _Atomic(uint64_t) named_successor_us;
    /* Synchronous replication: no other node can become this shard's primary before this time.
     * w: control (release), r: lcores (acquire, before the view); on the clock of lease_until_us.
     */
    _Atomic(uint64_t) sync_lease_until_us;
    struct sync_acks sync_acks; /* w: lcores, r: any */
    /* The INFO fields about the in-sync set, as text. Published like the view; NULL: none. */
    _Atomic(char *) sync_info;
    _Atomic(struct site_view *) site; /* the same */
    /* This site is not the active one. w: an lcore, in a write barrier, which orders it; relaxed.
     */
    _Atomic(bool) site_read_only;
    /* For SPUBLISH: a bit for each lcore that has a link to another node of this shard, and
     * CLUSTER_SHARD_DIRECT if no such link is missing. Without that flag, messages go through the
     * control thread. w: control (release), after the version; r: lcores (acquire). */
    _Atomic(uint64_t) shard_route;
    /* Changes after in_shard of some link has (bus_mail.h). The same ordering. */
    _Atomic(uint64_t) shard_version;
};

static inline const struct cluster_view *cluster_view_get(struct cluster_shared *shared)
{
    return atomic_load_explicit(&shared->view, memory_order_acquire);
}

static inline const struct cluster_pong *cluster_pong_get(struct cluster_shared *shared)
{
    return atomic_load_explicit(&shared->pong, memory_order_acquire);
}

static inline bool cluster_lease_holds(struct cluster_shared *shared, uint64_t now_us)
{
    return now_us < atomic_load_explicit(&shared->lease_until_us, memory_order_relaxed);
}

/* shared is NULL outside a cluster. */
static inline bool site_is_read_only(struct cluster_shared *shared)
{
    return shared && atomic_load_explicit(&shared->site_read_only, memory_order_relaxed);
}

static inline unsigned cluster_view_entry(const struct cluster_view *view, unsigned slot)
{
    return view->slots[slot];
}

static inline bool cluster_entry_is_ours(unsigned entry)
{
    return (entry & CLUSTER_VIEW_OWNER) == CLUSTER_VIEW_SELF;
}

/* NULL: nobody serves the slot. */
static inline const struct cluster_view_node *cluster_view_owner(const struct cluster_view *view,
                                                                 unsigned entry)
{
    unsigned owner = entry & CLUSTER_VIEW_OWNER;
    return owner == CLUSTER_VIEW_NONE ? NULL : &view->nodes[owner];
}

static inline struct slice cluster_redirect_for(const struct cluster_view_node *node,
                                                enum cluster_family family)
{
    if (family & CLUSTER_OTHER_PORT && node->redirect_other[0].data) {
        const struct slice *other = &node->redirect_other[family & ~CLUSTER_OTHER_PORT];
        return other->data ? *other : node->redirect_other[0];
    }
    family &= ~CLUSTER_OTHER_PORT;
    if (family == CLUSTER_FAMILY_IP4 && node->redirect_ip4.data)
        return node->redirect_ip4;
    if (family == CLUSTER_FAMILY_IP6 && node->redirect_ip6.data)
        return node->redirect_ip6;
    return node->redirect;
}

/* The node at the other end of a slot that moves; NULL: it does not. O(log moves). */
const struct cluster_view_node *cluster_view_move_peer(const struct cluster_view *view,
                                                       unsigned slot);

/* Returns the dialect of the sender of m, a PING, PONG or MEET. */
enum cluster_dialect cluster_peer_dialect(const struct bus_message *m);
struct slice cluster_pong_in(const struct cluster_pong *pong, enum cluster_dialect dialect);
static inline bool cluster_pong_answers(const struct cluster_pong *pong,
                                        const struct bus_message *m)
{
    return !pong->exclusive || m->header.mflags & BUS_MFLAG_VOTERS;
}
/* The PONG that answers m. */
static inline struct slice cluster_pong_for(const struct cluster_pong *pong,
                                            const struct bus_message *m)
{
    return cluster_pong_in(pong, cluster_peer_dialect(m));
}

/* One allocation each; plain free() ends them. */
struct cluster_view *cluster_view_alloc(uint32_t node_count, uint32_t move_count, size_t text_size,
                                        char **text);
struct cluster_pong *cluster_pong_alloc(uint32_t plain_len, uint32_t full_len, uint32_t valkey_len,
                                        uint32_t bare_len);

/* Exchange what is published; return the old one, to be freed after a grace period (NULL: none).
 * Control thread. */
struct cluster_view *cluster_view_publish(struct cluster_shared *shared, struct cluster_view *view);
struct cluster_pong *cluster_pong_publish(struct cluster_shared *shared, struct cluster_pong *pong);
