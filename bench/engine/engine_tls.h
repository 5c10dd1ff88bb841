/* A transparent TLS 1.3 layer between a port's clients (clients.h) and the node. OpenSSL performs
 * each connection's handshake before the client sees the SYN-ACK. After that, each request segment
 * becomes one record, and replies are delivered as plaintext. The two sides use different sequence
 * numbers. The path to and from the node must be lossless.
 *
 * Owner: the lcore that polls the port. */
#pragma once
#include <stdint.h>
#include "clients.h"

#define ENGINE_TLS_BYTES 22 /* overhead per record */

struct engine_tls;

/* Takes the clients' options. Returns NULL if out of memory. */
struct engine_tls *engine_tls_new(const struct clients_options *options);
void engine_tls_free(struct engine_tls *t);
/* Returns the number of handshake and ACK frames that engine_tls_write() can produce now. */
uint32_t engine_tls_ready(const struct engine_tls *t);
/* Writes one such frame into an empty mbuf. */
void engine_tls_write(struct engine_tls *t, struct rte_mbuf *m);
/* Encrypts a client's frame in place. */
void engine_tls_seal(struct engine_tls *t, struct rte_mbuf *m);
/* Decrypts a frame from the node and passes it to clients_take(). Returns false on any error. */
bool engine_tls_take(struct engine_tls *t, struct clients *clients, const struct rte_mbuf *m);
