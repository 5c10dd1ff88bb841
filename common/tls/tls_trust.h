/* A digest of the settings that decide which certificates a node accepts, and which nodes get its
 * ticket keys. A resumed session skips certificate verification, so a node accepts the ticket keys
 * of another only if their digests are equal.
 *
 * Owner: the thread that builds the contexts. */
#pragma once
#include "config.h"
#include "ticket_keys.h"

/* Computes the SHA-256 of tls-auth-clients, tls-ticket-peers, the contents of tls-ca-cert-file, and
 * the hashed files of tls-ca-cert-dir. Returns false on a read error or without memory. */
bool tls_trust_digest(const struct config *config, uint8_t digest[TICKET_TRUST_BYTES]);
