/* Restricts the responder's answers after the guard has been off the network for a while. It may
 * then have missed the announcements of a host that has taken over the node's address, and possibly
 * its MAC address. The guard must neither reset that host's connections nor draw its traffic
 * away. The functions are pure. */
#pragma once
#include <stddef.h>
#include "responder.h"

struct answer_filter {
    struct tcp_orphan *orphans; /* the dead node's connections: no others are ever reset */
    size_t count;
    bool refuses;  /* refuse new connections */
    bool resolves; /* answer ARP requests and neighbour solicitations */
};

/* Sorts the connections. Call it once they are filled in. */
void answer_filter_prepare(struct answer_filter *filter);
/* Returns true if this result of responder_input() may be sent. */
bool answer_filter_permits(const struct answer_filter *filter,
                           const struct responder_frame *answer);
