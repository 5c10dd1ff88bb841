/* The names of the bus messages in cluster_messages.def. */
#pragma once
#include <stdint.h>
#include "bus_wire.h"

enum cluster_message {
#define MESSAGE(name, number, handler) name = (number),
#define SYNC_MESSAGE MESSAGE
#include "cluster_messages.def"
};

struct bus_message;
struct cluster;
struct cluster_node;
typedef void cluster_message_handler(struct cluster *c, struct cluster_node *sender,
                                     const struct bus_message *m);

static inline bool cluster_message_is_sync(unsigned type)
{
    switch (type) {
#define MESSAGE(name, number, handler)
#define SYNC_MESSAGE(name, number, handler) case name:
#include "cluster_messages.def"
        return true;
    default:
        return false;
    }
}
