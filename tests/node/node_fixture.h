/* Lcores of a node over the memory port, run in turn by one thread, and clients on the wire's other
 * side with a stack of their own. Real time, but no assertion depends on it. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct node_fixture;
struct peer;
struct port_queue;

#define NODE_LCORES_MAX 3

/* cmocka's set-up and tear-down. Tear-down checks that connections, sessions and packet buffers are
 * back where they were. With two lcores all frames arrive at lcore 0's queue. */
int node_setup_one(void **state);
int node_setup_two(void **state);
int node_teardown(void **state);

/* Lcores behind a port of the test's own: its queues, and what carries frames between it and the
 * wire, once a round. The port must outlive the fixture. */
struct node_port {
    unsigned lcore_count;
    struct port_queue *queue[NODE_LCORES_MAX];
    void (*carry)(struct port_queue *wire);
};
int node_setup_behind(void **state, const struct node_port *port);
extern const uint8_t node_rss_key[40];

/* Has that lcore open a connection to the clients' side: whether it was answered. */
bool node_connects(struct node_fixture *f, unsigned lcore);
struct worker *node_worker(struct node_fixture *f, unsigned lcore);
/* While it is stalled, the rounds leave that lcore out. */
void node_stall(struct node_fixture *f, unsigned lcore, bool stalled);
/* What main/ does when the lcores have left. */
void node_read_last_mail(struct node_fixture *f);
/* Connections that clients opened and that the lcore took. */
uint64_t node_accepted(const struct node_fixture *f, unsigned lcore);

/* A connected client; fails the test when that does not work out. */
struct peer *peer_open(struct node_fixture *f);
void peer_close(struct peer *p);
void peer_abort(struct peer *p);
void peer_send(struct peer *p, const void *data, size_t len);
/* Rounds of all stacks. */
void peer_rounds(struct peer *p, int rounds);
/* Runs rounds until as many bytes have arrived as want has, and compares; takes them. */
void peer_expect(struct peer *p, const char *want);
/* The same without comparing: what arrived, until the next round. */
const char *peer_bytes(struct peer *p, size_t len);
/* Bytes that arrived and were not taken. */
size_t peer_received(const struct peer *p);
/* Runs rounds until the node has closed the connection. */
void peer_expect_end(struct peer *p);

#define PEER_SAYS(peer, request, reply)                \
    do {                                               \
        peer_send(peer, request, sizeof(request) - 1); \
        peer_expect(peer, reply);                      \
    } while (0)
