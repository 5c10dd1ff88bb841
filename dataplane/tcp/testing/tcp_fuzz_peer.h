/* A well-behaved peer for the fuzzer. It acknowledges the engine's segments one RTT later, with
 * timestamps, SACK and D-SACK. This reaches states that random segments do not: SYN cookie
 * handshakes, window growth and long recoveries. The fuzzer's input selects the losses and the
 * RTT. */
#pragma once
#include "tcp_engine.h"
#include "test_port.h"

#define FUZZ_PEER_RUNS 512

struct fuzz_peer {
    struct test_net *net;
    struct tcp *engine;
    struct ip_addr address, to; /* the peer's and the engine's address */
    uint16_t port, to_port;
    bool ts, sack, scale, ecn;
    uint16_t mss;
    bool dry;                              /* the engine is short of mbufs for sending */
    uint32_t seq;                          /* next sequence number to send */
    uint32_t edge;                         /* right edge of the engine's window */
    uint32_t next;                         /* next expected sequence number; 0: none yet */
    uint32_t ts_val;                       /* the engine's last timestamp */
    struct tcp_block runs[FUZZ_PEER_RUNS]; /* out-of-order data, newest last */
    uint32_t run_count;
};

/* Sends a SYN. */
void fuzz_peer_open(struct fuzz_peer *p);
/* Sends a FIN that acknowledges all received data. */
void fuzz_peer_close(struct fuzz_peer *p);
/* Acknowledges the engine's segments after rtt_us. Bit i of losses drops the segments i, i + 32 and
 * so on. */
void fuzz_peer_receive(struct fuzz_peer *p, uint32_t rtt_us, uint32_t losses);
/* Sends segments of len bytes, as far as the window allows. If mixed, every second segment is sent
 * after all the others. */
void fuzz_peer_send(struct fuzz_peer *p, uint32_t segments, uint32_t len, bool mixed);
/* Runs one loop iteration of the engine and validates it. */
void fuzz_engine_round(struct fuzz_peer *p);
