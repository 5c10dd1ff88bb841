/* The inside of struct cluster, shared by the files of this folder only. Each group of functions
 * names its file. All times are monotonic µs, 0 = never, unless a name says otherwise.
 *
 * Three pictures of ourselves (struct cluster_image): what the state has decided (in the table),
 * what is durable, and what is shown. A change of role, primary, shard, slots or epoch is decided,
 * then persisted, then published as a view, then, when every lcore has seen that, shown: headers
 * and PONG are built from the shown one only. Slots that are lost leave the view at once. */
#pragma once
#include <stdalign.h>
#include "check.h"
#include "cluster.h"
#include "cluster_election.h"
#include "open_slots.h"
#include "rng.h"
#include "slot_handover.h"
#include "slot_jobs.h"
#include "sync.h"

#define MS 1000ull
#define SECOND 1000000ull

struct cluster_link {
    cluster_link_id id;
    struct cluster_node *node; /* ours: always; a peer's: once a known sender spoke */
    bool up;
    bool met; /* by a MEET of ours */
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
    uint16_t flags; /* enum bus_node_flags */
    uint32_t report_count;
    uint64_t ping_sent_us, pong_received_us;
    char ip[BUS_IP_SIZE];
    uint16_t port, pport, cport; /* clients: by TLS if the bus speaks it, and the others; the bus */
    uint32_t slot_count;
    struct cluster_link *link;
    struct cluster_link *inbound;
    char shard_id[BUS_NAME_SIZE + 1]; /* empty: not known */
    bool heard;                       /* since our last long stall */
    uint16_t handle;                  /* in the slot table; stable for the node's life */
    uint32_t replica_count;
    uint32_t open_backoff_ms;
    char *hostname; /* NULL: none */
    struct cluster_node *primary;
    uint64_t config_epoch, offset, offset_us;
    uint64_t current_epoch; /* the greatest that it has shown: an older header came late */
    uint64_t doubt_us;      /* since when its headers show an older epoch; 0: they do not */
    uint64_t created_us, data_received_us, fail_us;
    uint64_t died_us;     /* a link ended with its process, nothing was heard since; 0: none did */
    uint64_t open_at_us;  /* not before */
    uint64_t gossip_mark; /* the last gossip section that has it */
    uint64_t claim_hash;  /* of a claim that was exactly what the table says; 0: none */
    struct cluster_node *successor; /* got its last slot while it was FAIL; NULL: nobody did */
    uint64_t succession;            /* which one that was of all that we saw */
    struct cluster_report *reports;
    uint32_t report_size;
    struct election_node election;
    struct handover_peer handover;
    struct open_slots_peer open;
    struct sync_peer sync;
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
    struct rng rng;
    uint64_t now_us, wall_ms; /* of the event at hand; now_us never goes back */
    uint64_t event_us;        /* when it happened, also if later ones were looked at before it */
    struct cluster_actions *out;
    bool started;
    struct cluster_counts counts;
    uint64_t refused_us; /* the last alarm about words from where they may not come from */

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
    uint32_t link_count, link_size;
    cluster_link_id link_next;
    struct cluster_forgotten *forgotten;
    uint32_t forgotten_count, forgotten_size;
    uint32_t handshake_count, pfail_count;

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
    uint64_t view_version, view_settled, settling_version; /* 0: nothing is settling */
    enum cluster_want view_want, pong_want;
    bool broadcast_want;                            /* PONG to all at the end of the step */
    uint64_t pong_version, pong_used, pong_turn_us; /* other gossip in it, not before */
    char following_id[BUS_NAME_SIZE + 1];           /* last REPLICATE; empty: none */
    char following_ip[BUS_IP_SIZE];
    uint16_t following_port;
    bool follow_by_command;
    struct cluster_held *held;
    uint32_t held_count, held_size;
    struct cluster_pending *pending;
    uint32_t pending_count, pending_size;

    /* cluster_health.c */
    bool ok, health_want;
    bool stalled; /* stood still for longer than the lease; not heard a majority since */
    uint64_t first_us, minority_us, ok_not_before_us;

    /* cluster_ping.c */
    uint64_t chain_us;         /* since when our primary is a replica */
    uint64_t stall_noticed_us; /* the tick_due_us that it was noticed for */
    uint64_t tick_due_us, tick_next_us, ring_due_us, suspicion_due_us, suspicion_us;
    char ring_id[BUS_NAME_SIZE + 1];
    uint64_t gossip_sequence;

    /* cluster_probe.c */
    bool calm; /* nothing has changed for a while, and no node is suspected */
    uint64_t calm_from_us, calm_view_version;
    uint64_t calm_seen_us; /* the last TICK at which it was calm; 0: none */

    struct election election;
    struct slot_jobs jobs;
    struct handovers handovers;
    struct open_slots open;
    struct sync sync;
};

static inline uint64_t cluster_timeout_us(const struct cluster *c)
{
    return c->config.node_timeout_ms * MS;
}

static inline bool node_is_primary(const struct cluster_node *n)
{
    return n->flags & BUS_NODE_MASTER;
}

static inline bool node_has(const struct cluster_node *n, unsigned flags)
{
    return n->flags & flags;
}

extern const struct bus_announced cluster_nothing_announced;

static inline const struct bus_announced *node_announced(const struct cluster_node *n)
{
    return n->announced ? n->announced : &cluster_nothing_announced;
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

/* Counts for majorities: a primary that owns slots. */
static inline bool node_votes(const struct cluster_node *n)
{
    return node_is_primary(n) && n->slot_count > 0;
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

/* ---- cluster_actions.c ---- */
struct cluster_action *cluster_emit(struct cluster *c, enum cluster_action_kind kind);
void cluster_log(struct cluster *c, enum log_level level, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* A warning that an operator should act upon. */
void cluster_alarm(struct cluster *c, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Now, on a link that is up (else nothing). The frame is shared, not taken. */
void cluster_send(struct cluster *c, cluster_link_id link, struct cluster_frame *frame);
/* Once ticket is durable; dropped when the link ends or the disk fails before. */
void cluster_send_durable(struct cluster *c, cluster_link_id link, struct cluster_frame *frame,
                          uint64_t ticket);
/* Sends one of cluster_messages.def, unless the link is down or the node is not a slotwire node. */
void cluster_message_send(struct cluster *c, const struct cluster_node *to,
                          enum cluster_message type, struct slice payload);
void cluster_held_release(struct cluster *c);
void cluster_held_drop(struct cluster *c);
void cluster_held_drop_link(struct cluster *c, cluster_link_id link);

/* ---- cluster_nodes.c: the table ---- */
struct cluster_node *cluster_node_find(const struct cluster *c, const void *id);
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

/* ---- cluster_probe.c: when a node is due for a PING ---- */
#define CLUSTER_TICK_LONGEST_US (100 * MS)
/* Ends the calm at the next TICK, for news that publishes no view. */
void cluster_probe_unsettle(struct cluster *c);
/* Updates c->calm. Called once per TICK. */
void cluster_probe_tick(struct cluster *c);
/* Returns when n, which has answered every PING, is due for the next. */
uint64_t cluster_probe_due_us(const struct cluster *c, const struct cluster_node *n);
/* Returns the time, now or earlier, from which the timeout of a PING that is sent to n now counts.
 * It is earlier only after a calm gap, and only where a failover waits for the timeout: between
 * voters, and at a replica, which collects the reports of Redis and Valkey voters on its primary. */
uint64_t cluster_probe_counts_from_us(const struct cluster *c, const struct cluster_node *n);

/* ---- cluster_failure.c: reports, PFAIL, FAIL ---- */
bool cluster_report_add(struct cluster *c, struct cluster_node *n, struct cluster_node *by);
bool cluster_report_remove(struct cluster_node *n, const struct cluster_node *by);
/* Of primaries with slots, younger than two node timeouts. */
uint32_t cluster_report_count(const struct cluster *c, const struct cluster_node *n);
void cluster_suspect(struct cluster *c, struct cluster_node *n);
/* Only the flag and its count. */
void cluster_pfail_set(struct cluster *c, struct cluster_node *n, bool on);
/* PFAIL becomes FAIL when a majority says so; tells everybody then. */
void cluster_fail_if_majority(struct cluster *c, struct cluster_node *n);
/* FAIL came from another node. */
void cluster_fail_learnt(struct cluster *c, struct cluster_node *n, const struct cluster_node *by);
/* A PONG came: PFAIL goes, FAIL when it may. */
void cluster_failure_clear(struct cluster *c, struct cluster_node *n);
/* Primaries with slots; half of them and one more. */
uint32_t cluster_size(const struct cluster *c);
uint32_t cluster_quorum(const struct cluster *c);

/* ---- cluster_death.c: processes that have died ---- */
/* A link says so. */
void cluster_death_note(struct cluster *c, struct cluster_node *n);
/* Until when it may be back; UINT64_MAX: nobody says that it has died. */
uint64_t cluster_death_us(const struct cluster *c, const struct cluster_node *n);
/* To suspect it early: a replica with data can take its place, and enough primaries live to vote.
 * Otherwise FAIL would only keep its slots down for longer than a restart does. */
bool cluster_death_helps(const struct cluster *c, const struct cluster_node *primary);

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
/* The slot was ours, and a claim takes it: what keys it has go, but not at once (CLUSTER_QUIET_US).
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
/* After a load: a slot that holds keys is ours, or comes from its owner. */
void cluster_slots_loaded(struct cluster *c);

/* ---- cluster_claim.c ---- */
/* What a primary's header or an UPDATE says of its slots. */
void cluster_claim(struct cluster *c, struct cluster_node *claimant, uint64_t epoch,
                   const uint8_t *slots);
/* A header claims slots that others own by a newer epoch: tell it of one of them. */
void cluster_claim_correct(struct cluster *c, struct cluster_node *sender,
                           const struct bus_header *h);

/* ---- cluster_self.c: our own picture ---- */
/* `redis-cli --cluster fix` gives a slot to one node by ADDSLOTS and BUMPEPOCH, and only then tells
 * the others that hold keys of it to import it, so that these are not deleted. Between stock nodes
 * that goes well since a second or so passes until they hear of such a claim. We probe much more
 * often: so our claims by these commands show in no frame for this time, and a slot that we lose
 * keeps its keys for it. */
#define CLUSTER_QUIET_US SECOND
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
void cluster_self_persisted(struct cluster *c, const struct cluster_event_persisted *event);
void cluster_self_settled(struct cluster *c, uint64_t version);
/* End of each step, whose actions begin at first: persists, publishes, shows what the step wants.
 */
void cluster_self_flush(struct cluster *c, size_t first);
/* Become a replica of primary, or follow another one. */
void cluster_self_follow(struct cluster *c, struct cluster_node *primary);
/* Become a primary with the slots of our primary. epoch: the one that is ours for it. */
void cluster_self_promote(struct cluster *c, uint64_t epoch);
/* The same, by votes: it is given up when it is not durable in time, since the old primary may be
 * back by then and serve, and nobody has told it. */
void cluster_self_win(struct cluster *c, uint64_t epoch);
void cluster_self_tick(struct cluster *c);
/* Before the frames of a TICK: what was kept quiet long enough is shown from now on. */
void cluster_self_speak(struct cluster *c);
void cluster_self_init(struct cluster *c, bool is_new);

/* ---- cluster_epoch.c ---- */
void cluster_epoch_adopt(struct cluster *c, struct cluster_node *sender,
                         const struct bus_header *h);
uint64_t cluster_epoch_max(const struct cluster *c);
/* A new epoch for us without asking anyone; false: ours is the greatest already. */
bool cluster_epoch_bump(struct cluster *c);
/* Takes an epoch above all that are known, even if ours is the greatest: another node may have a
 * greater one that has not reached us. */
void cluster_epoch_renew(struct cluster *c);
void cluster_epoch_collision(struct cluster *c, struct cluster_node *sender);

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

/* ---- cluster_build.c: frames out; each returns one reference ---- */
/* AUTH_REQUEST, MFSTART. */
struct cluster_frame *cluster_build_plain(struct cluster *c, unsigned type, unsigned mflags);
/* AUTH_ACK. Its header shows the election's epoch as the current one. */
struct cluster_frame *cluster_build_vote(struct cluster *c, uint64_t epoch);
struct cluster_frame *cluster_build_fail(struct cluster *c, const struct cluster_node *failed);
struct cluster_frame *cluster_build_update(struct cluster *c, const struct cluster_node *about);
struct cluster_frame *cluster_build_module(struct cluster *c, enum cluster_message type,
                                           struct slice payload);
/* Returns NULL if memory is short. */
struct cluster_frame *cluster_build_publish(struct cluster *c, const struct cluster_publish *p);
/* random: how many nodes besides the PFAIL ones; CLUSTER_GOSSIP_USUAL for a tenth of them. */
#define CLUSTER_GOSSIP_USUAL UINT32_MAX
struct cluster_frame *cluster_build_ping(struct cluster *c, unsigned type,
                                         enum cluster_dialect dialect, uint32_t random);
struct cluster_pong *cluster_build_pong(struct cluster *c);

/* ---- cluster_ping.c: the schedule ---- */
void cluster_tick(struct cluster *c);
/* Each event, first: the TICK before it is missing for so long that the lease has run out. */
void cluster_stall_notice(struct cluster *c);
/* Between that and the TICK: what comes now waited while we stood still. */
bool cluster_stall_pending(const struct cluster *c);
/* PING (MEET until the node knows us) on our link, if it is up. */
void cluster_ping(struct cluster *c, struct cluster_node *n, uint32_t random);
/* To all nodes on our links. */
void cluster_broadcast(struct cluster *c, struct cluster_frame *frame);
void cluster_broadcast_pong(struct cluster *c);
/* A suspicion is new: tell the primaries now. */
void cluster_spread_suspicion(struct cluster *c);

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

/* ---- cluster_frame.c ---- */
void cluster_frame_take(struct cluster *c, const struct cluster_event_frame *event);

/* ---- cluster_health.c ---- */
void cluster_health_update(struct cluster *c);
/* How long a primary waits after a minority. */
uint64_t cluster_rejoin_us(const struct cluster *c);

/* ---- cluster_map.c: the view for lcores ---- */
struct cluster_view *cluster_map_build(struct cluster *c);

/* ---- cluster_print.c ---- */
/* Whose shard id counts: a replica may not have told its new primary's yet, so its primary's does,
 * at the top of a chain of replicas; where they go round in a ring for a moment, that of the
 * smallest id in it. */
const struct cluster_node *cluster_shard_of(const struct cluster_node *n);

/* ---- cluster_save.c: nodes.conf ---- */
char *cluster_save_text(struct cluster *c, size_t *len);
bool cluster_load(struct cluster *c, const struct nodes_conf *saved);

/* ---- cluster_admin*.c: commands ---- */
void cluster_admin_take(struct cluster *c, const struct cluster_admin *admin);
void cluster_admin_ok(struct cluster *c, const struct cluster_admin *admin);
/* +OK once everything decided in this step is durable and every lcore has seen it. */
void cluster_admin_ok_settled(struct cluster *c, const struct cluster_admin *admin);
void cluster_admin_error(struct cluster *c, const struct cluster_admin *admin, const char *format,
                         ...) __attribute__((format(printf, 3, 4)));
void cluster_pending_durable(struct cluster *c, bool ok);
void cluster_pending_settled(struct cluster *c);
