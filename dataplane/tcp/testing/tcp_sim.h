/* Simulates two TCP engines and a link in virtual time, with loss, duplication, reordering, delay
 * and a rate limit, all derived from one seed. Each side sends a pattern, verifies the data that it
 * receives, and closes. */
#pragma once
#include "link_model.h"
#include "rng.h"
#include "tcp_engine.h"
#include "test_port.h"

#define SIM_FRAMES_MAX 16384

/* Maximum number of response times that a run records. */
#define SIM_REQUESTS_MAX 512

struct sim_frame {
    uint64_t at_us, order;
    struct rte_mbuf *m;
    uint8_t to; /* destination node */
    bool held;  /* a pure ACK that a later one may replace */
};

struct sim_app {
    struct stream *stream;
    uint64_t send_total, sent; /* appended to stream.out */
    uint64_t expect_total, received;
    uint64_t progress_us;    /* when bytes last arrived */
    uint64_t rto_max_us;     /* the sender's largest timeout since then */
    uint32_t front_lost;     /* how often the link has dropped the next expected bytes */
    uint32_t read_per_round; /* 0: no limit */
    bool eof, closed, ended, failed, slow_pending;
    enum stream_end why;
};

struct sim_node {
    struct test_port port;
    struct netif_config config;
    struct netif *nif;
    struct tcp *tcp;
    struct sim_app app;
    struct sim *sim;
    struct link_direction way; /* the outgoing direction */
};

struct sim {
    struct flow_steering steering;
    struct sim_node node[2];
    struct link_config link;
    bool blank[9]; /* TCP options to remove, by kind */
    struct rng rng;
    uint64_t now_us, frames_order;
    uint64_t stall_max_us;  /* longest time without progress beyond what the RTO explains */
    struct sim_frame *heap; /* by at_us, then order */
    uint32_t heap_count;
    uint64_t frames, lost, marked;
    uint32_t requests;
    uint64_t asked_us, answer_us[SIM_REQUESTS_MAX];
    uint32_t log_request;
    uint32_t log_end; /* end of the server's original transmissions */
};

struct sim_config {
    struct link_config link;
    uint64_t seed;
    uint64_t bytes[2]; /* node 0 (client) sends, node 1 (server) sends */
    /* If nonzero, the client splits its bytes into this many requests, and sends each after the
     * complete reply to the previous one. */
    uint32_t requests;
    enum tcp_cc cc;
    uint32_t caps;
    uint32_t read_per_round; /* for both sides */
    uint64_t rx_memory_bytes;
    uint64_t start_us;             /* initial clock of both sides; 0: TEST_NOW_US */
    uint64_t limit_us;             /* maximum duration */
    bool no_sack, no_ts, no_scale; /* the link removes these options from SYNs */
    bool validate_rarely;
    uint32_t log_request; /* print the transmissions of this reply (from 1); 0: none */
};

struct sim_result {
    bool done;           /* both sides received all data intact and closed */
    uint64_t elapsed_us; /* until the last byte arrived */
    uint64_t stall_us;
    uint64_t retransmits[2], timeouts[2], frames, lost, marked;
    uint64_t received;                    /* bytes received by the client */
    uint64_t answer_us[SIM_REQUESTS_MAX]; /* response times; the first includes the handshake */
};

/* Runs one transfer to completion. CHECKs the data, the invariants and the absence of leaks. */
void sim_run(const struct sim_config *c, struct sim_result *r);

/* For sim_config.log_request: counts the segments that the server sends at one instant. They are
 * printed on one line with the congestion control state. */
struct sim_moment {
    uint32_t fresh, again, lost;
};
void sim_moment_add(struct sim *s, struct sim_moment *m, const uint8_t *frame, uint32_t len,
                    bool lost);
void sim_moment_print(const struct sim *s, const struct sim_moment *m);

/* --- connections that share one link, each between its own pair of nodes --- */

/* Runs two uploads until c[0].limit_us, and stores in bytes how much each delivered from from_us
 * on. The second starts at from_us / 2. Neither may run out of data. */
void sim_share(const struct sim_config c[2], uint64_t from_us, uint64_t bytes[2]);

/* Runs until every client with requests has all its replies, then aborts the other transfers. */
void sim_together(const struct sim_config *c, uint32_t count, struct sim_result *r);

/* --- running a simulation step by step --- */

void sim_begin(struct sim *s, const struct sim_config *c, uint64_t start_us);
/* Returns the time of the next event; never UINT64_MAX before the end. */
uint64_t sim_next_us(const struct sim *s);
void sim_step(struct sim *s, bool validate);
/* Returns true when neither side has a connection. */
bool sim_over(const struct sim *s);
void sim_result_fill(const struct sim *s, struct sim_result *r);
/* If orderly, CHECKs that nothing has leaked. */
void sim_end(struct sim *s, bool orderly);
