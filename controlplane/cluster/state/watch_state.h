/* The state of the heartbeats between nodes with records (cluster_watch.c, cluster_alert.c). All
 * zero is the initial state. */
#pragma once
#include <stdint.h>

struct watch_peer {
    uint64_t pinged_us, ping_received_us; /* the last PING in each direction */
    uint64_t probed_us;                   /* the last probe after a missed heartbeat of any node */
    uint64_t missed_life_us;              /* node_life_us() of its last missed heartbeat */
    bool has_turn;                        /* this node sends the next regular PING */
    bool is_neighbour;                    /* on the ring of the primaries and voters */
};

struct watch {
    bool has_news;          /* the view, a record or the voters have changed since the last TICK */
    bool has_later_news;    /* the same, since news_us */
    bool has_foreigners;    /* some known node has no records */
    bool is_confirming;     /* some node may have had no exchange since news_us */
    uint64_t news_us;       /* when the last round of confirmations began */
    uint64_t confirm_us;    /* the next PINGs for that are not sent before */
    uint64_t all_probed_us; /* when this node last probed all voters */
};
