/* A fixture with one TLS stream over an in-memory stream, and plain OpenSSL as the peer. Bytes
 * travel in both directions in chunks of random size. */
#pragma once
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
    struct stream *stream; /* the stream under test; NULL after it has ended */
    SSL *peer;
    BIO *peer_in, *peer_out;
    struct rng rng;
    size_t chunk_max; /* bytes per step and direction */
    bool holds;       /* the user consumes nothing */
    unsigned damage;  /* corrupts, truncates or repeats 1 in this many incoming chunks; 0: none */
    size_t ahead_max; /* peak length of below's send queue */
    /* Data and events that the stream's user has received. */
    struct test_bytes got;
    bool connected, eof, ended;
    enum stream_end why;
    /* Data that the peer has received, and its state. */
    struct test_bytes peer_got;
    bool peer_ready, peer_eof, peer_failed;
};

/* The configuration for new streams; NULL selects the defaults. */
extern const struct config *test_tls_config;

/* server: the stream under test is the server. Takes over the references to both contexts. */
void test_tls_begin(struct test_tls *t, uint64_t seed, bool server, SSL_CTX *ours, SSL_CTX *peers);
void test_tls_end(struct test_tls *t);
/* Runs one lcore loop iteration and transfers a chunk in each direction. */
void test_tls_step(struct test_tls *t);
/* Steps until *done is true, for about 20 seconds at most. Returns false on timeout. */
bool test_tls_until(struct test_tls *t, const bool *done);
/* Like test_tls_until(), until *len reaches bytes. */
bool test_tls_until_bytes(struct test_tls *t, const size_t *len, size_t bytes);
/* Sends data from the peer, which must accept all of it. */
void test_tls_peer_send(struct test_tls *t, const void *data, size_t len);
void test_tls_send(struct test_tls *t, const void *data, size_t len);

/* Creates a context. own may be NULL for no certificate. verify is an SSL_VERIFY_* mode that uses
 * authority as the CA. version 0 allows any version. */
SSL_CTX *test_context(bool server, const struct test_certificate *own,
                      const struct test_certificate *authority, int verify, int version);

/* A CA and the certificates that it has signed, shared by a test group. */
struct test_certificates {
    struct test_certificate authority, server, client;
};
extern struct test_certificates test_certificates;
int test_tls_set_up(void **state);
int test_tls_tear_down(void **state);
/* test_context() with the shared certificates. */
SSL_CTX *test_server_context(int verify, int version);
SSL_CTX *test_client_context(const struct test_certificate *own, int version);
/* Starts a server stream, completes the handshake and receives six bytes from the peer. */
void test_tls_begin_open(struct test_tls *t, uint64_t seed, int version);
