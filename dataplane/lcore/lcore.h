/* One lcore: everything that it owns, and its loop.
 *
 * Thread: each struct lcore belongs to the thread that runs lcore_run(); others touch
 * only its mailbox, its ring of steered frames and the atomics below. No lcore waits for another.
 */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>
#include "defrag_cycle.h"
#include "flow.h"
#include "local_stream.h"
#include "low_memory.h"
#include "netif.h"
#include "tcp.h"
#include "session_queue.h"
#include "steer.h"
#include "ticket_fetch.h"
#include "worker.h"

struct rte_ring;
struct session;
struct batch;
struct bus_links;
struct bus_path;
struct host_net;
struct idle;
struct link_stream;
struct tcp_orphan;

struct lcore_config {
    unsigned id;
    struct node *node;
    struct keyspace *keyspace;
    struct port_queue *queue;             /* NULL: all connections use kernel sockets (no_port.h) */
    struct host_net *host;                /* NULL unless the queue belongs to a shared interface */
    const struct flow_steering *steering; /* for net and tcp, too */
    struct netif_config net;
    struct tcp_config tcp;
    struct bus_path *bus_path; /* the cluster bus; NULL: there is none */
    uint16_t bus_port;
    uint32_t bus_publish_max; /* bytes of the longest PUBLISH */
    /* Connections of the node that was here before: their peers are told. Lives as long. */
    const struct tcp_orphan *left;
    uint32_t left_count;
    /* Runs on the control thread for each struct address_conflict (addresses.h); NULL: nobody is
     * told.
     */
    void (*address_claimed)(struct mail *mail, void *control);
    uint64_t seed;
};

struct lcore {
    struct worker worker; /* first: mail and sessions know only this */
    struct lcore_config config;
    struct netif *net;
    struct tcp *tcp;
    struct rte_ring *steered; /* w: other lcores, r: this one */
    struct lcore **peers;     /* all lcores, by id */
    struct batch *batch;
    struct idle *idle;
    struct session_queue ready;                            /* sessions with bytes to parse */
    LIST_HEAD(link_stream_list, link_stream) link_streams; /* link_stream.h: all of this lcore */
    struct bus_links *bus;                                 /* bus/bus_link.h; NULL: no cluster */
    struct bus_auth *bus_auth;                             /* bus/bus_auth.h; NULL: no cluster */
    uint16_t port, tls_port; /* where clients come (listeners.h); 0: nowhere */
    bool refuses;            /* nowhere any more */
    bool no_port;            /* config.queue is from no_port.h */
    struct local_streams local;
    struct low_memory low_memory;
    struct defrag_cycle defrag;
    uint64_t cron_due_us;
    /* lcore_cron_advance() has advanced cron_due_us by this much. */
    uint64_t cron_lead_us;
    bool cron_goes_on;    /* with the sessions of this background round */
    bool reclaims_lua;    /* script_reclaim_run() has more to do */
    uint32_t turn_rounds; /* for which deferred input has prolonged the turn of the clients */
    uint64_t wall_due_us; /* the next reading of the wall clock */
    uint64_t keepalive_s;    /* as last told to TCP */
    uint64_t expire_due_us;  /* the next piece of expiry; UINT64_MAX: the next background round */
    uint64_t expire_paid_us; /* when its share of the time will have covered the slices so far */
    uint32_t expire_pieces;  /* of this background round that are still to come */
    uint64_t stage_tsc;      /* end of the last stage of this round */
    bool link_up;            /* as last seen */
    bool addresses_moved;    /* and connections to them do not know yet */
    uint32_t left_told;      /* of config.left, each LEFT_TIMES times */
    void (*autoconf_received)(struct mail *mail, void *control); /* autoconf_mail.h */
    struct mail probes_done;  /* posted once, when the floating IPs have been probed */
    struct mail host_changed; /* host_mail.h */
    _Atomic(bool) host_change_posted;
    struct ticket_fetch ticket_fetch;
    struct steer_batch foreign;

    _Alignas(CACHE_LINE) _Atomic(bool) stop; /* w: control */
    _Atomic(bool) stopped;                   /* w: lcore: left its loop, mail is read no more */
};

/* Builds what the lcore owns; NULL (with a line in the log) when memory is short. Control thread.
 */
struct lcore *lcore_new(const struct lcore_config *config);
/* After all are built: tells each about the others. */
void lcore_link(struct lcore **all, unsigned count);
/* After lcore_run() has returned on all, before the first is freed: runs, on the calling thread,
 * commands that were begun to their end, since others may have to hear of what they change, and
 * mail that came when its lcore had left already, a burst for each. False: there was none. What
 * they send control is for the caller to have read. A snapshot in progress is given up. */
bool lcores_read_mail(struct lcore **all, unsigned count);
/* After lcore_run() has returned on all. */
void lcore_free(struct lcore *l);

/* The loop: until stop is set, then closes its clients. On its own thread. */
int lcore_run(void *lcore);
/* One round without the idle ladder (tests drive this): true when it did something. */
bool lcore_round(struct lcore *l);
/* Call it before running input that was read from a socket in the middle of an iteration. Updates
 * the time, or returns false after a stall: the input must then wait for the next iteration. */
bool lcore_advance_clock(struct lcore *l);
/* Behind qsbr_offline() and a wait: reads anew what may be gone by now, the configuration. */
void lcore_online(struct lcore *l);
/* When the next timer of any kind is due. */
uint64_t lcore_deadline_us(const struct lcore *l);
/* Before a sleep: makes the periodic tasks due now if they are within half a period, which saves a
 * wake-up. Their rate stays `hz`. Returns true if it has done so. */
bool lcore_cron_advance(struct lcore *l);
/* Notifies the tracking, subscribed and blocked clients of slots that have moved. */
void lcore_follow_view(struct worker *w);

/* Asks an lcore to leave its loop, and wakes it. Any thread. */
void lcore_stop(struct lcore *l);
