/* Two engines and a link between them in virtual time: loss, duplication, reordering, delay and a
 * rate, all from one seed. Each side sends a pattern, checks what it receives, and closes. */
#pragma once
#include "link_model.h"
#include "rng.h"
#include "tcp_engine.h"
#include "test_port.h"

#define SIM_FRAMES_MAX 16384

/* Answers that a run keeps the times of. */
#define SIM_REQUESTS_MAX 512

struct sim_frame {
    uint64_t at_us, order;
    struct rte_mbuf *m;
    uint8_t to; /* node */
    bool held;  /* a bare ACK that gives way to a later one */
};

struct sim_app {
    struct stream *stream;
    uint64_t send_total, sent; /* appended to stream.out */
    uint64_t expect_total, received;
    uint64_t progress_us;    /* when bytes last arrived */
    uint64_t rto_max_us;     /* the sender's largest timeout since then */
    uint32_t front_lost;     /* how often the link has lost the very bytes that come next */
    uint32_t read_per_round; /* 0: everything at once */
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
    struct link_direction way; /* from here */
};

struct sim {
    struct flow_steering steering;
    struct sim_node node[2];
    struct link_config link;
    bool blank[9]; /* by option kind */
    struct rng rng;
    uint64_t now_us, frames_order;
    uint64_t stall_max_us;  /* longest time without progress beyond what the RTO explains */
    struct sim_frame *heap; /* by at_us, then order */
    uint32_t heap_count;
    uint64_t frames, lost, marked;
    uint32_t requests;
    uint64_t asked_us, answer_us[SIM_REQUESTS_MAX];
    uint32_t log_request;
    uint32_t log_end; /* of what the server has sent for the first time */
};

struct sim_config {
    struct link_config link;
    uint64_t seed;
    uint64_t bytes[2]; /* node 0 (client) sends, node 1 (server) sends */
    /* Not 0: the client sends its bytes in so many requests, and each when it has the whole answer
     * to the last one. */
    uint32_t requests;
    enum tcp_cc cc;
    uint32_t caps;
    uint32_t read_per_round; /* of both */
    uint64_t rx_memory_bytes;
    uint64_t start_us;             /* on the clock of both; 0: TEST_NOW_US */
    uint64_t limit_us;             /* gives up after it */
    bool no_sack, no_ts, no_scale; /* the link blanks these options in SYNs */
    bool validate_rarely;
    uint32_t log_request; /* prints how the answer to this one leaves, the first is 1; 0: none */
};

struct sim_result {
    bool done;           /* both sides got everything, byte for byte, and ended */
    uint64_t elapsed_us; /* until the last byte arrived */
    uint64_t stall_us;
    uint64_t retransmits[2], timeouts[2], frames, lost, marked;
    uint64_t received;                    /* bytes, by the client */
    uint64_t answer_us[SIM_REQUESTS_MAX]; /* of each request; the first with the handshake */
};

/* Runs one transfer to its end; CHECKs data, invariants and that nothing is left over. */
void sim_run(const struct sim_config *c, struct sim_result *r);

/* For sim_config.log_request: what the server sends at one moment, and how that is printed: a line
 * with its segments and the state of its congestion control. */
struct sim_moment {
    uint32_t fresh, again, lost;
};
void sim_moment_add(struct sim *s, struct sim_moment *m, const uint8_t *frame, uint32_t len,
                    bool lost);
void sim_moment_print(const struct sim *s, const struct sim_moment *m);

/* --- connections that share the queues of one link, each between nodes of its own --- */

/* Two transfers from client to server: how much each gets from from_us on, until c[0].limit_us. The
 * second begins half way there; both have more to send than that. */
void sim_share(const struct sim_config c[2], uint64_t from_us, uint64_t bytes[2]);

/* Runs until each client with requests has all its answers. Those without are cut off then. */
void sim_together(const struct sim_config *c, uint32_t count, struct sim_result *r);

/* --- the pieces of a run --- */

void sim_begin(struct sim *s, const struct sim_config *c, uint64_t start_us);
/* When something happens next; never UINT64_MAX before the end. */
uint64_t sim_next_us(const struct sim *s);
void sim_step(struct sim *s, bool validate);
/* Neither side has a connection any more. */
bool sim_over(const struct sim *s);
void sim_result_fill(const struct sim *s, struct sim_result *r);
/* orderly: CHECKs that nothing is left over. */
void sim_end(struct sim *s, bool orderly);
