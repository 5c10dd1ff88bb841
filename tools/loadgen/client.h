/* The connections to a server: opening them, AUTH, sending pipelines and counting their replies.
 * A lost connection fails the run, except in a cluster after the start. Owner: the load's lcore. */
#pragma once
#include "ip_addr.h"
#include "reply_count.h"
#include "stream.h"

struct load;

struct client {
    struct load *load;
    struct server *server;
    struct stream *stream; /* NULL while it is closed */
    struct client *next_idle;
    uint64_t due_ns;         /* of the pipeline; in a cluster, when it was sent */
    unsigned sent, answered; /* commands of the pipeline */
    bool ready;              /* connected and logged in */
    bool listed;             /* in the idle list, where it may stay after it has been closed */
    bool is_probe;           /* it belongs to topology.h, and not to the server's clients */
    struct reply_count replies;
};

struct server {
    struct ip_addr address;
    uint16_t port, index;
    bool wanted; /* closed clients are opened */
    struct client *clients;
    unsigned client_count; /* 0 until the server is first wanted */
    unsigned opened, ready, next_to_open;
    uint64_t open_due_ns;
    struct client *idle_first, *idle_last; /* a FIFO, which loads all of the server's threads */
};

/* Opens missing connections, and gives due requests to idle clients. */
void server_poll(struct load *l, struct server *s);

/* Starts to connect a closed client, whose load and server are set. Returns false if it cannot. */
bool client_open(struct client *c);
/* Resets the connection, if there is one. */
void client_close(struct client *c);
/* The same for a connection that has failed. In a cluster, its requests are sent again. */
void client_lose(struct client *c, const char *cause);
/* Prints the error that the client has just received, if it is the lcore's first. */
void client_error_print(struct client *c);
