/* Parses the reply to CLUSTER NODES, as slotwire, Redis and Valkey write it. Pure. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "keyhash.h"

#define NODE_ID_SIZE 41
#define NODE_HOST_SIZE 256
#define NODE_NONE UINT16_MAX
#define NODE_LIST_MAX 16384

struct listed_node {
    char id[NODE_ID_SIZE];
    char primary_id[NODE_ID_SIZE]; /* of a replica */
    char ip[NODE_HOST_SIZE];       /* empty if unknown */
    char hostname[NODE_HOST_SIZE]; /* empty unless announced */
    unsigned port, bus_port;
    /* Where the other nodes reach it. Until node_list_internal_read(), the address for clients. */
    char internal_ip[NODE_HOST_SIZE];
    unsigned internal_port;
    unsigned slots;
    uint64_t epoch;
    uint64_t ping_sent_ms; /* of the oldest unanswered PING, or 0 */
    bool myself, primary, failing, handshake, no_failover, connected;
    bool suspected; /* failing, but no majority has confirmed it */
    bool arbiter;   /* this text reveals it only for other nodes */
};

struct node_list {
    struct listed_node *nodes;
    unsigned count;
    unsigned myself;
    unsigned open_slot;     /* one that is MIGRATING or IMPORTING, or SLOTS */
    uint16_t owners[SLOTS]; /* indexes into nodes, or NODE_NONE */
    /* Bitmaps of the open slots, for node_list_has(). */
    uint8_t migrating[SLOTS / 8], importing[SLOTS / 8];
};

static inline bool node_list_has(const uint8_t bitmap[SLOTS / 8], unsigned slot)
{
    return bitmap[slot / 8] >> slot % 8 & 1;
}

/* Overwrites the list. Returns false, and leaves it empty, if the text is malformed or if memory is
 * exhausted. */
bool node_list_parse(struct node_list *list, const char *text, size_t len);
/* Takes the nodes' internal addresses from the CLUSTER INFO of the node that has sent the list. */
void node_list_internal_read(struct node_list *list, const char *cluster_info);
void node_list_free(struct node_list *list);
/* Returns the node's index, or NODE_NONE. */
unsigned node_list_find(const struct node_list *list, const char *id);

/* Parses "N" or "FIRST-LAST". Returns false unless it is a valid range of slots. */
bool slot_range_parse(const char *text, unsigned *first, unsigned *last);
/* Parses "HOST:PORT" or "[HOST]:PORT". The port follows the last colon. */
bool node_address_parse(const char *text, char host[NODE_HOST_SIZE], unsigned *port);
