/* The session tickets of clients, under keys that rotate and that nodes can share (ADR 45).
 *
 * The keys (ticket_keys.h) belong to one set of contexts, so reloading the TLS files ends all
 * sessions. A connection can export or import them only if its full handshake, under those
 * contexts, has verified a certificate that tls-ticket-peers names.
 *
 * Any thread. A mutex protects the keys and the reference count; no cryptography runs under it. */
#pragma once
#include <openssl/types.h>
#include "config.h"
#include "ticket_keys.h"

#define TLS_TICKET_PERIOD_MIN_S 60
#define TLS_TICKET_PERIOD_MAX_S 604800 /* the longest lifetime of a ticket: RFC 8446, 4.6.1 */

struct tls_tickets;

/* Creates keys for the server context, which peers of both contexts may share. Each context holds a
 * reference, and the result is borrowed. Returns NULL without memory or random bytes. */
struct tls_tickets *tls_tickets_attach(SSL_CTX *server, SSL_CTX *client,
                                       const struct config *config,
                                       const uint8_t trust[TICKET_TRUST_BYTES]);
/* Rotates and expires keys. Call it at least once per second, from one thread. */
void tls_tickets_tick(struct tls_tickets *t, uint64_t now_us);
/* Erases the keys for good, because the contexts are being replaced. t may be NULL. */
void tls_tickets_retire(struct tls_tickets *t);

/* Call after a handshake. Returns a new reference if the peer may share the keys, or else NULL. */
struct tls_tickets *tls_tickets_for_peer(const SSL *ssl);
/* t may be NULL. */
void tls_tickets_release(struct tls_tickets *t);
/* Returns false if the keys are retired. The caller must erase the text. */
bool tls_tickets_export(struct tls_tickets *t, char text[TICKET_TEXT_MAX + 1]);
/* Returns NULL, or the reason for refusing the text. */
const char *tls_tickets_import(struct tls_tickets *t, struct slice text);
