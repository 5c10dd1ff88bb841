/* Links that prove the cluster secret: TLS 1.3 with an external pre-shared key and (EC)DHE, without
 * certificates (RFC 8446, RFC 9257; ADR 43). The stream below may itself be TLS.
 *
 * The control thread (or main, before the lcores start) loads and publishes the secrets, and does
 * so before it publishes the configuration that names them. Any thread may read them; a mutex is
 * held only for the lookup. A stream belongs to its lcore, as in tls_stream.h. */
#pragma once
#include "secret_file.h"
#include "tls_stream.h"

/* Where CLUSTER SETSECRET stores the secret, in dir. */
#define CLUSTER_SECRET_STORED_FILE "cluster-secret"
/* For each message about cluster_bus_is_confined(). */
#define CLUSTER_BUS_REMEDY                                                              \
    "Give all nodes the same cluster-secret-file; 'slotwire cluster create' does that " \
    "for a new cluster. With Redis or Valkey members, set tls-cluster and "             \
    "tls-expected-peer-name, or on a trusted network cluster-bus-port-protected-mode no"

/* Sent in the handshake, so that a link cannot be relayed to another kind of listener. */
enum secret_use { SECRET_FOR_BUS = 1, SECRET_FOR_REPLICATION };

/* Reads the configured file, and prepares OpenSSL. Returns false on error. */
bool cluster_secret_load(const struct config *config, struct secret_list *list,
                         char err[CONFIG_ERROR_SIZE]);
/* Applies a loaded list to all further handshakes, and wipes the argument. */
void cluster_secret_publish(struct secret_list *list);

/* Returns the ID of the secret for outgoing links, or SECRET_NONE. */
uint64_t cluster_secret_outgoing(void);
/* Returns true if incoming links may use this ID, which may be SECRET_NONE. */
bool cluster_secret_accepts(uint64_t id);
/* Returns true if cluster-bus-port-protected-mode allows bus links only over the loopback, because
 * nothing would authenticate them (ADR 64). Pure. */
bool cluster_bus_is_confined(const struct config *config);
/* Returns true if a confined bus cannot reach this IP address or host name. Pure. */
bool cluster_host_is_remote(const char *host);
/* Returns true if clients or replicas use a password, but the operator has opened the bus to hosts
 * with neither the secret nor a name in a certificate. The caller must be an RCU reader, or the
 * control thread. */
bool cluster_bus_is_exposed(const struct config *config);

/* Returns true if the first unread byte starts a handshake, and a secret has been configured. */
bool cluster_secret_is_offered(struct stream *below);
/* As tls_accept(), after cluster_secret_is_offered(). Once the result has a user, the caller must
 * repeat the readable() callback of below. */
struct stream *cluster_secret_accept(struct tls *t, struct stream *below, enum secret_use use);
/* As tls_connect(), with an ID from cluster_secret_outgoing() other than SECRET_NONE. */
struct stream *cluster_secret_connect(struct tls *t, struct stream *below, enum secret_use use,
                                      uint64_t id);
/* Returns the ID of a link's secret, or SECRET_NONE. An accepted link must have delivered data. */
uint64_t cluster_secret_of(const struct stream *s);
