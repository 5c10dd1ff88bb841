/* A plain OpenSSL peer for the streams of cluster_secret.h. */
#pragma once
#include "cluster_secret.h"
#include "test_stream.h"

/* Publishes the secrets of a file with this text, and returns the first. */
struct secret test_psk_publish(const char *text);
/* Returns a client that offers this identity and key, which must outlive its first exchange. */
SSL *test_psk_client(struct slice identity, const uint8_t key[SECRET_KEY_BYTES]);
/* Returns a peer on memory BIOs. Takes over the reference to ctx. */
SSL *test_psk_peer(SSL_CTX *ctx, bool server);
/* Runs the owner's mail until no helper has a stream. */
void test_psk_settle(struct tls *t);
/* Carries bytes both ways, often enough for a handshake. `sent` may be NULL, or collects the
 * peer's bytes. */
void test_psk_exchange(struct tls *t, struct test_stream *below, SSL *peer, struct outbuf *sent);
