/* The node's OpenSSL contexts: certificates, keys and TLS settings. They are built from the tls-*
 * directives, all or none, and can be replaced while connections are open. A connection keeps the
 * context that it started with.
 *
 * The control thread (or main, before the lcores start) builds and publishes them. Files are read
 * only then, except for tls-ca-cert-dir, where OpenSSL looks up CAs on demand. */
#pragma once
#include <openssl/types.h>
#include <stdint.h>
#include "config.h"

/* Return a new reference to the current context (release it with SSL_CTX_free()), or NULL if TLS is
 * not in use. Any thread; a mutex is held only to take the reference.
 *
 * The server context is for clients, and requests certificates according to tls-auth-clients. The
 * bus context is for incoming cluster bus links, the client context for outgoing connections. Both
 * require a peer certificate signed by a trusted CA, with tls-expected-peer-name if that is set. */
SSL_CTX *tls_context_server(void);
SSL_CTX *tls_context_bus(void);
SSL_CTX *tls_context_client(void);
/* The same for connections to another site, with site-tls-name. NULL without site-tls. */
SSL_CTX *tls_context_site(void);

struct tls_contexts {
    SSL_CTX *server, *bus, *client; /* all NULL if TLS is not in use */
    uint64_t files_stamp;           /* tls_files_stamp() before the files were read */
    struct tls_tickets *tickets;    /* owned by the contexts; NULL without session caching */
    SSL_CTX *site;                  /* NULL without site-tls */
};

/* Returns true if any part of the node uses TLS. Otherwise the other tls-* directives are not
 * validated, as in Redis, so that they can be set one at a time. */
bool tls_is_used(const struct config *config);
/* Builds the contexts. Returns false on error; err then names the directive or file, and never
 * contains a passphrase. Logs a warning for a certificate that is expired or not yet valid. */
bool tls_contexts_make(const struct config *config, struct tls_contexts *made,
                       char err[CONFIG_ERROR_SIZE]);
void tls_contexts_free(struct tls_contexts *contexts);
/* Takes ownership of the contexts and releases the previous ones. At exit, publish an empty set. */
void tls_contexts_publish(struct tls_contexts *contexts);
/* Returns files_stamp of the published contexts. */
uint64_t tls_contexts_files_stamp(void);
/* Rotates their session ticket keys. Control thread, several times per second. */
void tls_contexts_tick(uint64_t now_us);
