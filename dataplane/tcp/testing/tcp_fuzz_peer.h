/* An honest peer for the fuzzer: it answers what the engine really sends, a round trip later, with
 * its own timestamps, and tells what is missing and what came twice. So handshakes by cookie,
 * growing windows and long recoveries come as far as in life, which random segments do not. The
 * fuzzer says what the path loses and how long it is. */
#pragma once
#include <stdbool.h>
#include "tcp_engine.h"
#include "test_port.h"

#define FUZZ_PEER_RUNS 512

struct fuzz_peer {
    struct test_net *net;
    struct tcp *engine;
    struct ip_addr address, to; /* its own, and the engine's */
    uint16_t port, to_port;
    bool ts, sack, scale, ecn;
    uint16_t mss;
    bool dry;                              /* the engine has few buffers to send with */
    uint32_t seq;                          /* it sends next, */
    uint32_t edge;                         /* up to here at most */
    uint32_t next;                         /* it expects this; 0: nothing has come yet */
    uint32_t ts_val;                       /* the engine's last one */
    struct tcp_block runs[FUZZ_PEER_RUNS]; /* behind next, the newest last */
    uint32_t run_count;
};

/* Its SYN. */
void fuzz_peer_open(struct fuzz_peer *p);
/* Its FIN, and an acknowledgement of all that it has heard. */
void fuzz_peer_close(struct fuzz_peer *p);
/* Takes what the engine has sent to it, and answers after rtt_us. losses: bit i stands for every
 * segment i, i + 32 and so on. */
void fuzz_peer_receive(struct fuzz_peer *p, uint32_t rtt_us, uint32_t losses);
/* Sends so many segments of len bytes, as far as the window lets it. mixed: every second one leaves
 * behind all the others. */
void fuzz_peer_send(struct fuzz_peer *p, uint32_t segments, uint32_t len, bool mixed);
/* What an lcore does with a connection in one round. */
void fuzz_engine_round(struct fuzz_peer *p);
