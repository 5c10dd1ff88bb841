/* TLS as a stream (common/net/stream.h) layered on another stream, called below: TCP, a kernel
 * socket or memory. The user sees plaintext. OpenSSL performs the handshake and the cryptography;
 * the caller supplies the contexts (certificates, versions, ciphers).
 *
 * Owner: each lcore has one struct tls, and makes all calls. A handshake step takes up to a
 * millisecond, so it runs on a helper thread (tls_helpers.h), which owns the stream until it
 * returns it by mail. Data that the user queues during the handshake is sent afterwards.
 *
 * Admission: a client's handshake starts only while the helpers have fewer than TLS_HELPED_MAX
 * steps of this lcore's clients. Later steps do not wait, so started handshakes finish first, and
 * new ones start at the rate at which others complete (ADR 45).
 *
 * Backpressure: a stream encrypts at most TLS_AHEAD_BYTES ahead of what below has sent, and all
 * streams together about TLS_FLUSH_BYTES per loop iteration. Encrypted data that the peer has not
 * acknowledged has left the user's queue and its limits, so it is bounded by TLS_IN_FLIGHT_BYTES,
 * whatever the peer's window. Input is decrypted one record at a time, after the user has consumed
 * the previous one.
 *
 * Closing: close() sends the queued data and close_notify, then closes below. It aborts below if
 * the peer accepts no data for TLS_CLOSING_US. The peer's close_notify, or a FIN without it, is
 * reported as eof(). A protocol error ends the stream with STREAM_END_ABORTED, and is counted and
 * logged. Renegotiation is refused. */
#pragma once
#include <openssl/ssl.h>
#include <stdint.h>
#include "ip_addr.h"
#include "mailbox.h"
#include "stream.h"
#include "tls_names.h"

#define TLS_AHEAD_BYTES 65536
#define TLS_IN_FLIGHT_BYTES (16u << 20) /* fills a path of 400 Mbit/s at 300 ms */
#define TLS_FLUSH_BYTES 131072          /* about 60 us */
#define TLS_RECORD_COST 2048            /* fixed cost of a record (1 us), expressed in bytes */

/* Timeout for each of the peer's handshake flights. */
#define TLS_HANDSHAKE_US 10000000
#define TLS_CLOSING_US 30000000
/* Enough steps to keep all helpers busy during one loop iteration. */
#define TLS_HELPED_MAX 16
/* Started but unfinished handshakes per lcore at which ordinary clients wait, unless they can
 * replace one whose peer has stalled for TLS_STALLED_US. */
#define TLS_STARTED_MAX 1024
#define TLS_STALLED_US 1000000
/* The same including those with priority. Above this limit the oldest is closed. */
#define TLS_ANSWERED_MAX (TLS_STARTED_MAX + 256)
/* While a handshake has waited this long, most turns go to the newest one. */
#define TLS_OVERLOAD_US 250000
/* Waiting handshakes per lcore that would only deliver an error, such as that of maxclients. */
#define TLS_REFUSED_MAX 256
/* Maximum number of helper steps per handshake. */
#define TLS_STEPS_MAX 16
/* Limit on consecutive records without data (KeyUpdate, refused renegotiation). Data in either
 * direction, or a pause of two seconds, restarts the count. Also limits the replies to such records
 * that may be queued while the peer reads nothing. */
#define TLS_EMPTY_RECORDS_MAX 32
/* With TLS 1.3, both directions get new keys after this many records in total. An AES-GCM key is
 * safe for 2^24.5 records (RFC 8446, 5.5), and OpenSSL does not enforce that. */
#define TLS_KEY_RECORDS (1U << 24)

struct config;
struct tls;

struct tls_options {
    struct mailbox *home;   /* the owner's mailbox, which it must run with any receiver */
    const uint64_t *now_us; /* monotonic time of the owner's current loop iteration */
    bool *waits;            /* set while tls_flush() has work; may be NULL */
    /* Where the owner keeps its current configuration; may be NULL. With fast-paths no, new
     * connections keep their SSL objects. */
    const struct config *const *config;
};

struct tls *tls_new(const struct tls_options *options);
/* Call after all underlying streams have ended. Blocks until the helpers have finished. */
void tls_free(struct tls *t);

/* Call once for a server context, before its first connection. Lets TLS 1.3 connections free their
 * SSL objects after the handshake (tls_seal.h). */
void tls_server_prepare(SSL_CTX *ctx);
/* tls_accept() wraps an accepted stream; tls_connect() wraps one whose connected() has not yet been
 * called. TLS becomes the user of below, and takes over the reference to ctx. The caller must set
 * user_ops and user of the result immediately. As with any accepted stream, connected() is not
 * called after tls_accept().
 *
 * Both functions return NULL if there is no memory: ctx is released, below is still the
 * caller's. */
struct stream *tls_accept(struct tls *t, struct stream *below, SSL_CTX *ctx);
/* connected() is called when the handshake completes. host is sent as SNI, unless it is NULL or an
 * IP address. The certificate is verified against the CAs of ctx, but not against host. */
struct stream *tls_connect(struct tls *t, struct stream *below, SSL_CTX *ctx, const char *host);
/* Requires this IP address in the server's certificate, unless the context requires names. Call
 * immediately after tls_connect(). */
void tls_expect_address(struct stream *s, const struct ip_addr *address);

/* Gives the handshake priority over those of clients, as tls_connect() does, so that the node's own
 * links do not wait when thousands of clients reconnect. Call immediately after tls_accept(). */
void tls_prioritize(struct stream *s);
/* Admits a client's handshake before those of other clients. It does not use the helper of the
 * node's own links. Call immediately after tls_accept(). */
void tls_prefer(struct stream *s);

/* Requests the names in the client's certificate. `identified` is called when the handshake has
 * completed, before any data is readable, unless the user has closed the stream. It must not
 * close the stream itself. Call immediately after tls_accept(). */
void tls_identify(struct stream *s, enum tls_name_field field,
                  void (*identified)(struct stream *s, const struct tls_names *names));

/* Returns the session ticket keys if the peer may share them (tls_tickets.h), or else NULL. s may
 * be any stream. The result lives as long as the stream. */
struct tls_tickets *tls_peer_tickets(struct stream *s);

/* Encrypts the output of kicked streams. Call in each loop iteration, before below transmits. */
void tls_flush(struct tls *t);
/* Times out stalled handshakes and closing streams. Call several times per second. */
void tls_tick(struct tls *t);
