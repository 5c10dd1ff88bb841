/* TLS as a stream over a stream (common/stream.h): who uses it sees plain bytes, and need not know.
 * Below may be TCP, a client that came through the kernel, or memory. OpenSSL's part is the
 * handshake and the records; contexts (certificates, versions, ciphers) are the caller's.
 *
 * Owner: one struct tls for each lcore, and all calls happen there. A handshake's steps cost up to
 * a millisecond, so they run on helpers (tls_helpers.h): the stream is theirs meanwhile, and comes
 * back by mail. What the user queues before the handshake is over waits for it.
 *
 * What is queued is encrypted no further ahead than below can send: TLS_AHEAD_BYTES, and in all
 * TLS_FLUSH_BYTES a round. What the peer has not acknowledged is no part of the user's queue any
 * more, nor of its limits: of that there are TLS_IN_FLIGHT_BYTES at most, however large a window
 * the peer offers. Of what arrives one record is decrypted at a time, once the user has consumed
 * the one before it.
 *
 * Ends: close() sends what is queued, close_notify behind it, then closes below; a peer that takes
 * nothing of it for TLS_CLOSING_US is cut. A peer's close_notify, or a FIN without it, is eof().
 * What breaks the protocol ends with STREAM_END_ABORTED, a counter and a line in the log.
 * Renegotiation is refused. */
#pragma once
#include <openssl/ssl.h>
#include <stdbool.h>
#include <stdint.h>
#include "mailbox.h"
#include "stream.h"

#define TLS_AHEAD_BYTES 65536
#define TLS_IN_FLIGHT_BYTES (16u << 20) /* fills a path of 400 Mbit/s at 300 ms */
#define TLS_FLUSH_BYTES 131072          /* some 60 us */
#define TLS_RECORD_COST 2048            /* what a record takes beside its data, as bytes: 1 us */

/* Each wait for the peer's next part of a handshake; then the connection is closed. */
#define TLS_HANDSHAKE_US 10000000
#define TLS_CLOSING_US 30000000
/* Handshakes of one lcore that we have answered and the peer has not finished; the oldest goes. */
#define TLS_ANSWERED_MAX 1024
/* Times that a helper looks at one handshake. */
#define TLS_STEPS_MAX 16
/* Records without data (KeyUpdate, refused renegotiation) in a row: data in either direction, or a
 * pause of two seconds, restarts the count. Also the limit of those that we answer before the peer
 * has taken anything. */
#define TLS_EMPTY_RECORDS_MAX 32
/* With TLS 1.3, both ways get new keys after so many records of either. Those of AES-GCM are good
 * for 2^24.5 (RFC 8446, 5.5), which OpenSSL leaves to its user. */
#define TLS_KEY_RECORDS (1U << 24)

struct config;
struct tls;

struct tls_options {
    struct mailbox *home;   /* of the owner: it must be run, with any receiver */
    const uint64_t *now_us; /* monotonic, as of the owner's round */
    bool *waits;            /* becomes true when tls_flush() has something to do; may be NULL */
    /* Where the owner keeps its current configuration; may be NULL. With fast-paths no, new
     * connections keep their SSL objects. */
    const struct config *const *config;
};

struct tls *tls_new(const struct tls_options *options);
/* After everything below has ended. Waits for the helpers. */
void tls_free(struct tls *t);

/* Once for a server's context, before its first connection: lets those of TLS 1.3 do without their
 * SSL objects after the handshake (tls_seal.h). */
void tls_server_prepare(SSL_CTX *ctx);
/* below: a stream that was accepted, or one that is still being connected (connected() has not been
 * called); TLS becomes its user. ctx: the reference becomes the stream's. Set user_ops and user of
 * what is returned at once. As with any accepted stream there is no call of connected().
 * Both functions return NULL if there is no memory: ctx is released, below is still the caller's.
 */
struct stream *tls_accept(struct tls *t, struct stream *below, SSL_CTX *ctx);
/* connected() is called when the handshake is over. host: the name to ask for (SNI); NULL or an
 * address: none. Whether the certificate has that name is not looked at; ctx says what it must be
 * signed by. */
struct stream *tls_connect(struct tls *t, struct stream *below, SSL_CTX *ctx, const char *host);

/* At once after tls_accept(): its handshake is done before those of clients, as are those of
 * tls_connect(). When thousands of clients come back, the node's own links do not wait for them. */
void tls_prioritize(struct stream *s);

/* Encrypts what was kicked; before below sends, each round. */
void tls_flush(struct tls *t);
/* Handshakes and closed streams that have waited too long: some times a second. */
void tls_tick(struct tls *t);
