/* One lcore's share of the load: decides when requests are due, and gives them to idle clients.
 *
 * A client has at most one pipeline in flight. In a closed loop, the next one is due as soon as a
 * client is idle. In an open loop, pipelines are due at the times of a Poisson process, and their
 * latency includes any wait for a client. That backlog needs no memory, because each time is drawn
 * only when the previous one has been used.
 *
 * Owner: one lcore. Time and connections come from the caller. */
#pragma once
#include "arrivals.h"
#include "client.h"
#include "cycle.h"
#include "mix.h"
#include "results.h"
#include "tls_stream.h"

#define LOAD_SERVERS_MAX 2048

struct load_plan {
    struct mix_plan mix;
    struct ip_addr server;
    unsigned port;
    unsigned connections; /* of all lcores, to each primary */
    unsigned pipeline, timeout_s, seed;
    unsigned drain_timeout_s; /* replaces timeout_s after load_stop() */
    double rate;              /* requests per second of all lcores; 0: a closed loop */
    bool cluster;
    bool tls;                         /* TLS 1.3 without certificate checks */
    const char *cert_file, *key_file; /* the client certificate; may be NULL */
    const char *user;                 /* may be NULL */
    struct slice password;            /* if it is empty and there is no user, AUTH is not sent */
    struct cycle_plan cycle;          /* if it has steps, it replaces the mix; not in a cluster */
};

struct load_host {
    unsigned lcore, lcores;
    /* Starts to connect. Returns NULL with errno set, to EAGAIN if the caller should try again. */
    struct stream *(*connect)(unsigned lcore, const struct ip_addr *address, uint16_t port);
    /* If set, it times each read, because a loop iteration is too long to share one time. */
    uint64_t (*clock_ns)(void);
};

struct load {
    uint64_t now_ns, now_us;
    uint64_t slept_until_ns; /* the end of the caller's last sleep, at most its deadline */
    bool started, running;
    bool failed;     /* the run cannot continue; the cause has been printed */
    bool had_errors; /* including those during the warm-up */
    bool may_block;  /* the mix has a blocking command, so silence does not indicate a hang */
    bool finishing;  /* after load_finish() */
    bool error_printed, tls_waits;
    unsigned clients_per_server, server_count;
    uint64_t outstanding; /* requests that have been drawn, and have no final reply */
    struct load_host host;
    struct router *router;     /* NULL without plan.cluster */
    struct topology *topology; /* the same */
    struct cycle *cycle;       /* NULL without steps in plan.cycle */
    struct arrivals arrivals;
    struct arrivals samples; /* times at which the lcore's own delay is measured */
    struct {
        uint64_t changed_ns, due_ns, replies, repeats, queued_bytes, received_bytes;
    } progress;
    struct tls *tls; /* NULL without plan.tls */
    SSL_CTX *tls_context;
    struct load_plan plan;
    struct mix mix;
    struct results results; /* the caller may reset them */
    struct server *servers[LOAD_SERVERS_MAX];
    struct mailbox mailbox; /* handshake steps return through it */
};

/* Initialises a zeroed load, before any lcore runs. Returns NULL, or the cause of the failure. */
const char *load_init(struct load *l, const struct load_plan *plan, const struct load_host *host);
/* Resets all connections. */
void load_disconnect(struct load *l);
/* Call after the transport has ended all streams. */
void load_fini(struct load *l);

static inline void load_time_set(struct load *l, uint64_t now_ns)
{
    l->now_ns = now_ns;
    l->now_us = now_ns / 1000;
}

/* Opens connections and queues due requests. Call between receiving and transmitting. */
void load_poll(struct load *l);
/* Returns the time until which the caller may sleep if no input arrives. */
uint64_t load_deadline_ns(const struct load *l);

struct load_connections {
    unsigned wanted, opened, ready;
};
struct load_connections load_connections(const struct load *l);

void load_start(struct load *l);
/* Stops sending, but continues to measure the requests in flight. Only for a closed loop on one
 * server. */
void load_finish(struct load *l);
/* Returns true when the last request has been answered: that of a fill, of a cycle with a request
 * count, or before load_finish(). */
bool load_filled(const struct load *l);
/* Stops sending, and adds the unanswered requests to the results, with their ages. */
void load_stop(struct load *l);
/* Call after load_stop(), once per iteration. Returns true when the requests in flight have been
 * answered, or if they may block. Fails the run if a server stays silent instead. */
bool load_drained(struct load *l);

/* ---- For the clients and the router ---- */

static inline bool load_is_due(const struct load *l)
{
    return l->running && l->arrivals.next <= (double)(int64_t)l->now_ns;
}

/* Accounts for the pipeline that is due. Returns the time at which it was due. */
static inline uint64_t load_pipeline_add(struct load *l, unsigned count)
{
    l->outstanding += count;
    return l->plan.rate > 0 ? (uint64_t)(int64_t)arrivals_take(&l->arrivals) : l->now_ns;
}

/* Takes the mix's next pipeline if it is due. Returns its number of requests, or 0. */
static inline unsigned load_take(struct load *l, uint64_t *due_ns)
{
    if (!load_is_due(l))
        return 0;
    unsigned count = mix_available(&l->mix, l->plan.pipeline);
    *due_ns = load_pipeline_add(l, count);
    return count;
}

static inline void load_latency_add(struct load *l, uint64_t due_ns, uint64_t requests)
{
    uint64_t ns = l->now_ns > due_ns ? l->now_ns - due_ns : 0;
    histogram_add_many(&l->results.latency_ns, ns, requests);
}

/* Finds or adds a server. Returns NULL after failing the run. */
struct server *load_server(struct load *l, const struct ip_addr *address, unsigned port);
/* Ends the run. Only the first cause is printed. */
__attribute__((format(printf, 2, 3))) void load_fail(struct load *l, const char *format, ...);
