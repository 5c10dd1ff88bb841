/* TCP connections to other nodes, optionally with TLS: tls-cluster covers the cluster bus and
 * MIGRATE, and tls-replication the link to the primary. Bus and replication traffic also uses the
 * cluster secret, so a connection that sends masterauth must be opened as TRAFFIC_REPLICATION.
 *
 * Owner: the lcore. */
#pragma once
#include "lcore.h"

struct node_target {
    const uint8_t *address; /* 16 bytes */
    uint16_t port;
    bool tls;
    enum traffic_class traffic;
};

/* As tcp_connect_to(). connected() is called when the peer has passed all configured checks. */
struct stream *node_stream_open(struct lcore *l, const struct node_target *target,
                                const struct stream_user_ops *user_ops, void *user);
/* The same for a node of another site, at its address for clients. Uses site-tls with its name
 * check, and never the cluster secret, which the other site does not have. */
struct stream *node_stream_open_site(struct worker *w, const uint8_t address[16], uint16_t port,
                                     const struct stream_user_ops *user_ops, void *user);
