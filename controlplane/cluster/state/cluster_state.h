/* The data of the cluster state machine. All its layers share it, so this header declares no
 * function of theirs. All times are monotonic µs, 0 = never, unless a name says otherwise.
 *
 * Three pictures of ourselves (struct cluster_image): what the state has decided (in the table),
 * what is durable, and what is shown. A change of role, primary, shard, slots or epoch is decided,
 * then persisted, then published as a view, then, when every lcore has seen that, shown: headers
 * and PONG are built from the shown one only. Slots that are lost leave the view at once. */
#pragma once
#include "check.h"
#include "cluster_types.h"
#include "cluster_upcalls.h"
#include "election_state.h"
#include "migration_state.h"
#include "records_state.h"
#include "rng.h"
#include "sync_state.h"
#include "voters_state.h"
#include "watch_state.h"

#define MS 1000ull
#define SECOND 1000000ull

struct cluster_link {
    cluster_link_id id;
    struct cluster_node *node; /* ours: always; a peer's: once a known sender spoke */
    bool up;
    bool met;    /* by a MEET of ours */
    bool pinged; /* a peer's link: this node awaits a PONG on it */
    uint64_t created_us;
    uint64_t created_wall_ms;
    char local_ip[BUS_IP_SIZE], peer_ip[BUS_IP_SIZE];
};

struct cluster_report {
    struct cluster_node *by;
    uint64_t at_us;
};

struct cluster_node {
    /* The first cache line is what news of the node touches, the second what telling of it does:
     * of each message in a large cluster, that is nearly all. */
    alignas(CACHE_LINE) char id[BUS_NAME_SIZE + 1];
    uint8_t dialect; /* enum cluster_dialect */
    uint16_t flags;  /* enum bus_node_flags */
    uint32_t report_count;
    uint64_t ping_sent_us, pong_received_us;
    char ip[BUS_IP_SIZE];
    uint16_t port, pport, cport; /* clients: by TLS if the bus speaks it, and the others; the bus */
    uint32_t slot_count;
    struct cluster_link *link;
    struct cluster_link *inbound;
    char shard_id[BUS_NAME_SIZE + 1]; /* empty: not known */
    bool heard;                       /* since this node's start, or its last long stall */
    bool suspected;  /* first-hand, until its next PONG. PFAIL shows it unless FAIL is set */
    uint16_t handle; /* in the slot table; stable for the node's life */
    uint32_t replica_count;
    uint32_t open_backoff_ms;
    char *hostname; /* NULL: none */
    struct cluster_node *primary;
    uint64_t config_epoch, offset, offset_us;
    uint64_t current_epoch; /* the greatest that it has shown: an older header came late */
    uint64_t doubt_us;      /* since when its headers show an older epoch; 0: they do not */
    uint64_t created_us, data_received_us, fail_us;
    uint64_t relayed_us;  /* when its last message by a detour arrived */
    uint64_t forgiven_us; /* stall time added to its timeouts since its last message */
    uint64_t died_us;     /* a link ended with its process, nothing was heard since; 0: none did */
    uint64_t evidence_us; /* when its latest PING, PONG or death occurred; a stall keeps it */
    uint64_t open_at_us;  /* not before */
    /* Between these times, its link gets a MEET, unless it has shown that it knows this node. */
    uint64_t meet_from_us, meet_until_us;
    bool awaits_introduction;       /* learned of while joining; those times are not set yet */
    uint64_t gossip_mark;           /* the last gossip section that has it */
    uint64_t claim_hash;            /* of a claim that was exactly what the table says; 0: none */
    struct cluster_node *successor; /* got its last slot while it was FAIL; NULL: nobody did */
    uint64_t succession;            /* which one that was of all that we saw */
    uint64_t tied_epoch; /* this node's config epoch, if its replica was promoted in it; 0: none */
    struct cluster_report *reports;
    uint32_t report_size;
    struct watch_peer watch;
    struct records_peer records;
    struct election_node election;
    struct handover_peer handover;
    struct open_slots_peer open;
    struct sync_peer sync;
    struct voters_peer voters;
    struct site_peer site;
    bool arbiter;
    struct bus_announced *announced; /* NULL: nothing; see node_announced() */
    /* The last change of its address: when, a hash of the address before it, and how many
     * consecutive changes have returned to the previous address. */
    uint64_t moved_us, former_address;
    uint32_t returns;
};

struct cluster_image {
    uint64_t generation;
    bool primary;
    char primary_id[BUS_NAME_SIZE + 1]; /* a replica's */
    char shard_id[BUS_NAME_SIZE + 1];
    uint64_t config_epoch; /* a primary's */
    uint8_t slots[BUS_SLOTS_SIZE];
};

/* What the view showed of a slot before it came to us; handles, 0: nobody. */
struct cluster_before {
    uint16_t owner, importing;
};

struct cluster_held {
    uint64_t ticket;
    cluster_link_id link;
    struct cluster_frame *frame;
};

/* A reply that waits for a ticket, then for the view that follows it. */
struct cluster_pending {
    uint64_t id, ticket, version; /* version 0: the ticket is not durable yet */
    /* The open slots that the replicas must have first, and until when; version 0: none. */
    uint64_t open_version, open_until_us;
    uint64_t listed_until_us; /* the shard's record must list its slots first; 0: it need not */
    char *text;
    size_t len;
};

struct cluster_forgotten {
    char id[BUS_NAME_SIZE + 1];
    uint64_t until_us;
};

enum cluster_want { CLUSTER_WANT_NOT, CLUSTER_WANT_TICK, CLUSTER_WANT_NOW };

struct cluster {
    struct cluster_config config;
    struct cluster_env env;
    const struct cluster_upcalls *up;
    struct rng rng;
    uint64_t now_us, wall_ms; /* of the event at hand; now_us never goes back */
    uint64_t event_us;        /* when it happened, also if later ones were looked at before it */
    struct cluster_actions *out;
    bool started;
    struct cluster_counts counts;
    uint64_t joining_until_us; /* shortly after the handshake with the first peer */
    uint64_t refused_us;       /* the last alarm about words from where they may not come from */

    struct cluster_node *self;
    /* Which of our addresses the others use, by a MEET to us, or the first PING. */
    enum { OWN_IP_UNHEARD, OWN_IP_FIRST, OWN_IP_SECOND } own_ip;
    struct cluster_node **nodes; /* ascending by id */
    uint64_t *node_keys;         /* the first bytes of their ids, in the same order */
    uint64_t *node_due_us;       /* no TICK needs to look at them before; the same order */
    uint32_t node_count, node_size;
    struct cluster_node **handles; /* by handle; [0] and free ones are NULL */
    uint32_t handle_size;
    struct cluster_link **links; /* ascending by id */
    uint32_t link_count;
    cluster_link_id link_next;
    struct cluster_forgotten *forgotten;
    uint32_t forgotten_count;
    uint64_t forgotten_epoch; /* the greatest config epoch of a forgotten owner of slots */
    uint32_t handshake_count, pfail_count;
    uint64_t merges_until_us; /* after CLUSTER MEET ... FORCE */

    /* Slots: owner's handle; the other end of a move; owners whose header leaves the slot out. */
    uint16_t slots[SLOTS];
    uint16_t *migrating, *importing; /* NULL while no slot moves */
    struct cluster_before *before;   /* of slots that are not durably ours yet; NULL: none is */
    uint32_t moving_count;
    uint32_t assigned_count;
    uint8_t unclaimed[BUS_SLOTS_SIZE];
    uint64_t slots_generation; /* counts changes of the table */
    uint64_t successions;      /* failed nodes whose last slot somebody else got */
    struct {
        uint64_t generation;
        uint16_t handle;
        uint8_t bits[BUS_SLOTS_SIZE];
    } primary_slots;              /* what our headers show as a replica */
    uint8_t lost[BUS_SLOTS_SIZE]; /* were ours and hold keys: deleted once no lcore writes them */
    uint32_t lost_count;
    uint64_t lost_version;  /* the view that shows it; 0: not published yet */
    uint64_t lost_until_us; /* deleted then, at the earliest */

    uint64_t current_epoch, last_vote_epoch;
    struct cluster_replication replication;
    bool paused_shown; /* PAUSED: writes have stopped, the offset is final */

    /* cluster_self.c */
    uint64_t generation; /* of what is decided of ourselves */
    /* The last one that all are told of at once; later ones are kept quiet until then, 0: none is.
     */
    uint64_t told_generation, quiet_until_us;
    bool quiet;                /* the command at hand changes us without telling anybody */
    enum cluster_family asker; /* whose command is at hand; NONE: nobody's */
    struct cluster_image durable, in_flight, settling, shown;
    uint64_t identity_generation; /* our name is durable with this one; nothing is sent before */
    bool identity_durable;
    uint64_t ticket_issued, ticket_durable; /* equal: nothing is in flight, or the last failed */
    bool persist_in_flight;
    bool in_flight_void; /* what is in flight was taken back meanwhile: never to be shown */
    /* An election that was won, and is not durable yet: whom from, and how long it may take. */
    char won_from[BUS_NAME_SIZE + 1];
    uint64_t won_until_us; /* 0: none */
    bool won_abandoned;    /* the next REPLICATE returns to won_from */
    enum cluster_want persist_want;
    uint64_t persist_at_us, persist_retry_us; /* not before: when it can wait; after a failure */
    uint64_t persist_began_us;                /* of the save in flight */
    uint64_t view_version, view_settled, settling_version; /* 0: nothing is settling */
    enum cluster_want view_want, pong_want;
    bool broadcast_want; /* PONG to all at the end of the step */
    uint64_t pong_version, pong_built_us;
    uint64_t pong_stale_us; /* it has been used, and is built again from then on; 0: unused */
    char following_id[BUS_NAME_SIZE + 1]; /* last REPLICATE; empty: none */
    char following_ip[BUS_IP_SIZE];
    uint16_t following_port;
    bool follow_by_command;
    struct cluster_held *held;
    uint32_t held_count;
    struct cluster_pending *pending;
    uint32_t pending_count;

    /* cluster_health.c */
    bool ok, health_want;
    bool confirmed; /* a majority has sent it messages since its start */
    bool stalled;   /* for longer than the lease, and without messages from a majority since */
    /* The end of the last stall that outlasted the lease or a step-down; 0: none did. */
    uint64_t stall_end_us;
    uint64_t first_us, minority_us, ok_not_before_us;

    /* cluster_role.c */
    uint64_t chain_us; /* since when our primary is a replica */

    /* cluster_ping.c */
    uint64_t stall_noticed_us; /* the tick_due_us that it was noticed for */
    uint64_t tick_due_us, tick_next_us, ring_due_us, suspicion_due_us, suspicion_us;
    char ring_id[BUS_NAME_SIZE + 1];
    uint64_t gossip_sequence;

    /* cluster_probe.c */
    bool calm; /* nothing has changed for a while, and no node is suspected */
    uint64_t calm_from_us, calm_view_version;
    uint64_t calm_seen_us; /* the last TICK at which it was calm; 0: none */
    bool rests;            /* TICKs before tick_due_us are skipped, until any event comes */

    struct watch watch;
    struct records records;
    struct election election;
    struct slot_jobs jobs;
    struct handovers handovers;
    struct open_slots open;
    struct sync sync;
    struct voters voters;
    struct site_state site;
};

static inline uint64_t cluster_timeout_us(const struct cluster *c)
{
    return c->config.node_timeout_ms * MS;
}

/* The longest write pause of a manual failover or a slot migration. It is at least 10 s, because
 * peers with the default timeout rely on that. */
static inline uint64_t cluster_pause_longest_us(const struct cluster *c)
{
    uint64_t us = 2 * MS * c->config.manual_timeout_ms;
    return us > 10 * SECOND ? us : 10 * SECOND;
}

/* Returns the number of assigned slots, or 0 if this node may join any cluster. A node without
 * peers may, because it takes the slots of a backup that it restores. */
static inline uint16_t cluster_known_slots(const struct cluster *c)
{
    bool merges = c->now_us < c->merges_until_us || c->node_count == 1 + c->handshake_count;
    return merges ? 0 : (uint16_t)c->assigned_count;
}

/* For the peers in a bus header. It is on the wire, and never 0. */
static inline uint32_t node_digest(const struct cluster_node *n)
{
    uint32_t digest = 0;
    for (unsigned i = 0; i < BUS_NAME_SIZE; i += 4)
        digest = digest * 0x9e3779b1u + bus_load32((const uint8_t *)n->id + i);
    return digest | 1u << 31;
}

/* Converts a past time to the wall clock; 0 stays 0. */
static inline uint64_t cluster_wall_ms(const struct cluster *c, uint64_t at_us)
{
    if (at_us == 0)
        return 0;
    uint64_t ago_ms = (c->now_us - at_us) / MS;
    return ago_ms > c->wall_ms ? 0 : c->wall_ms - ago_ms;
}

static inline bool node_in_shard(const struct cluster_node *n, const char *shard_id)
{
    return memcmp(n->shard_id, shard_id, BUS_NAME_SIZE) == 0;
}

static inline bool node_is_primary(const struct cluster_node *n)
{
    return n->flags & BUS_NODE_MASTER;
}

static inline bool node_has(const struct cluster_node *n, unsigned flags)
{
    return n->flags & flags;
}

static inline const struct bus_announced *node_announced(const struct cluster_node *n)
{
    static const struct bus_announced nothing;
    return n->announced ? n->announced : &nothing;
}

/* For log messages: a node's ID, and its human name in parentheses if it has one. */
#define NODE_FORMAT "%s%s%.40s%s"
#define NODE_ARGS(n)                                                                      \
    (n)->id, node_announced(n)->human_name[0] ? " (" : "", node_announced(n)->human_name, \
        node_announced(n)->human_name[0] ? ")" : ""

/* Where a client of this family finds the node. */
static inline const char *node_client_ip(const struct cluster_node *n, enum cluster_family family)
{
    const struct bus_announced *a = node_announced(n);
    family &= ~CLUSTER_OTHER_PORT;
    if (family == CLUSTER_FAMILY_IP4 && a->client_ip4[0])
        return a->client_ip4;
    return family == CLUSTER_FAMILY_IP6 && a->client_ip6[0] ? a->client_ip6 : n->ip;
}

/* Returns the node's TLS or plain port for clients, or 0 if it has none of that kind. */
static inline uint16_t node_port_of_kind(const struct cluster *c, const struct cluster_node *n,
                                         bool tls)
{
    uint16_t announced = tls ? node_announced(n)->client_tls_port : node_announced(n)->client_port;
    if (announced)
        return announced;
    return tls == c->config.tls ? n->port : n->pport;
}

static inline uint16_t node_client_port(const struct cluster *c, const struct cluster_node *n,
                                        enum cluster_family family)
{
    uint16_t other = family & CLUSTER_OTHER_PORT ? node_port_of_kind(c, n, !c->config.tls) : 0;
    return other ? other : node_port_of_kind(c, n, c->config.tls);
}

static inline bool node_has_slots(const struct cluster_node *n)
{
    return node_is_primary(n) && n->slot_count > 0;
}

/* Returns the config epoch that the node's headers show: for a replica, that of its primary. */
static inline uint64_t node_shard_epoch(const struct cluster_node *n)
{
    return n->primary ? n->primary->config_epoch : n->config_epoch;
}

/* Returns true if the last header of another node had a record's version. */
static inline bool node_has_records(const struct cluster_node *n)
{
    return n->records.header_version != 0;
}

static inline bool node_record_says(const struct cluster_node *n, enum node_record_flags flag)
{
    return n->records.view.flags & flag;
}

/* Returns true if this node has a record of n, and no header of n has shown a later version. */
static inline bool node_record_is_current(const struct cluster_node *n)
{
    return n->records.bytes && n->records.view.version >= n->records.header_version;
}

/* On the link that we have to it now. */
static inline bool node_has_answered(const struct cluster_node *n)
{
    return n->link && n->pong_received_us >= n->link->created_us;
}

/* What clients and the other nodes hear of our replication: a replica at 0 has nothing for readers.
 * But a primary that was started anew, maybe without its data, has to hear that there is some here,
 * and we may not know yet that the load has ended with it. */
static inline uint64_t cluster_offset_told(const struct cluster *c)
{
    const struct cluster_node *primary = c->self->primary;
    bool hides = c->replication.loading && primary && node_has_answered(primary);
    return hides ? 0 : c->replication.offset;
}

static inline struct cluster_node *cluster_slot_node(const struct cluster *c, unsigned slot)
{
    return c->handles[c->slots[slot]];
}
