/* One TLS stream over a stream in memory, with OpenSSL's own code as the peer. Bytes go both ways
 * in pieces of random size. */
#pragma once
#include <stdbool.h>
#include "mailbox.h"
#include "rng.h"
#include "test_certificate.h"
#include "test_stream.h"
#include "tls_stream.h"

struct test_bytes {
    uint8_t *data;
    size_t len;
};

struct test_tls {
    struct mailbox home;
    uint64_t now_us;
    struct tls *tls;
    struct test_stream *below;
    struct stream *stream; /* ours; NULL: it has ended */
    SSL *peer;
    BIO *peer_in, *peer_out;
    struct rng rng;
    size_t chunk_max; /* of one step, each way */
    bool holds;       /* the user consumes nothing */
    unsigned
        damage; /* one in so many pieces to us has a wrong byte, is cut or comes twice; 0: none */
    size_t ahead_max; /* the most that waited below */
    /* What our user has heard. */
    struct test_bytes got;
    bool connected, eof, ended;
    enum stream_end why;
    /* What the peer has. */
    struct test_bytes peer_got;
    bool peer_ready, peer_eof, peer_failed;
};

/* The configuration of the streams that begin from now on; NULL: the defaults. */
extern const struct config *test_tls_config;

/* server: ours is one. The references of the contexts are taken. */
void test_tls_begin(struct test_tls *t, uint64_t seed, bool server, SSL_CTX *ours, SSL_CTX *peers);
void test_tls_end(struct test_tls *t);
/* A round of the lcore, and what is on the way. */
void test_tls_step(struct test_tls *t);
/* Steps until *done, or for 20 seconds; whether it is. */
bool test_tls_until(struct test_tls *t, const bool *done);
/* The same until *len reaches so many. */
bool test_tls_until_bytes(struct test_tls *t, const size_t *len, size_t bytes);
/* The peer says it; all of it must be taken. */
void test_tls_peer_send(struct test_tls *t, const void *data, size_t len);
void test_tls_send(struct test_tls *t, const void *data, size_t len);

/* own NULL: without a certificate. verify: SSL_VERIFY_…, against authority. version 0: any. */
SSL_CTX *test_context(bool server, const struct test_certificate *own,
                      const struct test_certificate *authority, int verify, int version);

/* Set up and torn down with a group of tests: an authority, and what it has signed. */
struct test_certificates {
    struct test_certificate authority, server, client;
};
extern struct test_certificates test_certificates;
int test_tls_set_up(void **state);
int test_tls_tear_down(void **state);
/* With these certificates, as above. */
SSL_CTX *test_server_context(int verify, int version);
SSL_CTX *test_client_context(const struct test_certificate *own, int version);
/* A server of ours, and both sides know that the handshake is over: the peer has said six bytes. */
void test_tls_begin_open(struct test_tls *t, uint64_t seed, int version);
