/* The clients of the load generator: each keeps one pipeline of commands in flight, and measures
 * from its first byte queued to its last reply. Owner: one lcore. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "histogram.h"
#include "ip_addr.h"
#include "mailbox.h"
#include "reply_count.h"
#include "rng.h"
#include "tcp.h"
#include "tls_stream.h"

enum load_command { LOAD_GET, LOAD_SET, LOAD_PING, LOAD_WORDS };

struct load_plan {
    enum load_command command;
    const char *words; /* of LOAD_WORDS: a command, each '#' in it a number from 1000000 on */
    unsigned pipeline; /* 1 … 1024 commands in flight per connection */
    unsigned keys;     /* "key:0000000" …, chosen at random; with fill each once, in order */
    unsigned value_bytes; /* at most 512 MB */
    bool tls;             /* TLS 1.3 without certificate checks */
    bool fill; /* SET every key once, then finish */
    bool hold; /* open, send nothing */
    const char *cert_file, *key_file; /* the client certificate; may be NULL */
    const char *user;                 /* may be NULL */
    struct slice password;            /* if it is empty and there is no user, AUTH is not sent */
};

/* One lcore's part of the plan. */
struct load_share {
    unsigned clients;
    unsigned fill_first, fill_end; /* the keys that it sets with plan.fill */
    uint64_t seed;
};

struct load_client;

struct load {
    struct load_plan plan;
    struct rng rng;
    struct load_client *clients;
    unsigned client_count, client_max, connected, broken;
    uint64_t now_us, start_us, stop_us;
    uint64_t progress_us, progress_due_us; /* when the next two last changed; the next sample */
    uint64_t progress_replies, progress_queued;
    uint64_t filled, fill_end; /* the next key to set, and the end of the share */
    unsigned resting; /* clients that have nothing left to do */
    bool running, error_printed;
    struct reply_count counted; /* sums over all clients */
    uint64_t replies, reply_bytes;
    struct histogram latency_us;
    uint8_t *value;
    struct load_template *template; /* of LOAD_WORDS */
    struct tls *tls;                /* NULL without plan.tls */
    SSL_CTX *tls_context;
    struct mailbox mailbox; /* handshake steps return through it */
};

bool load_init(struct load *l, const struct load_plan *plan, const struct load_share *share);
/* Opens one connection, which counts as connected after AUTH. Returns false to be called again. */
bool load_client_open(struct load *l, struct tcp *tcp, const struct ip_addr *server, uint16_t port);
/* Advances TLS; call in each loop iteration, before TCP transmits. */
void load_flush(struct load *l);
/* Call after all TCP connections have ended. The results remain valid. */
void load_fini(struct load *l);
/* All clients begin; the clock of the result starts. */
void load_start(struct load *l);
void load_stop(struct load *l);
bool load_finished(const struct load *l); /* fill: every key was answered */
/* Returns for how long the server has neither replied nor taken request bytes. Call it regularly,
 * and only while no connection is broken. */
uint64_t load_stalled_us(struct load *l);
/* Adds the results of another lcore. */
void load_add(struct load *sum, const struct load *l);
void load_print(const struct load *l);
