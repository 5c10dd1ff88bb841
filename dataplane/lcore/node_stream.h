/* TCP connections to and from other nodes, optionally with TLS: tls-cluster covers the cluster bus
 * and MIGRATE, and tls-replication the link to the primary.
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

/* As tcp_connect_to(). With tls, connected() is called after the TLS handshake. */
struct stream *node_stream_open(struct lcore *l, const struct node_target *target,
                                const struct stream_user_ops *user_ops, void *user);
/* The tcp_accept_fn of the cluster bus port. lcore is a struct lcore. */
bool node_stream_accept_bus(void *lcore, struct stream *s);
