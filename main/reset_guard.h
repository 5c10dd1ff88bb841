/* The process slotwire-guard: does for the connections of a node that dies what the kernel does for
 * those of an ordinary server. It is forked before the node has threads or memory worth mentioning,
 * sleeps until the node's main thread is gone, then resets what the node has left open and answers
 * as a closed port does, until the next node wants the port, somebody else has the address, or
 * GUARD_RESPONDS_MS have passed.
 *
 * Both share only the memory of the TCP engines' connections, so the lcores do nothing for it. Main
 * thread. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "responder.h"
#include "port_spec.h"

/* Beyond the longest failover: clients that look for the new primary ask the dead node, too, and
 * wait for an answer. */
#define GUARD_RESPONDS_MS 600000

struct reset_guard_options {
    struct port_spec port;
    uint16_t vlan;      /* 0: none */
    unsigned engines;   /* one per lcore */
    uint32_t conns_max; /* of each */
};

/* No other thread may run. Without a guard, for want of memory or processes, the node does as well:
 * logged. */
void reset_guard_begin(const struct reset_guard_options *options);
/* tcp_config.pool of an engine; NULL: there is no guard. */
void *reset_guard_pool(unsigned engine);
/* The port is open, the engines are about to start: from now on the node's death is answered. */
void reset_guard_arm(const struct responder_host *host);
/* The node begins to end by command: what it may leave open is reset, but tells of no death. */
void reset_guard_stopping(void);
/* The node ends in order, its connections are closed: ends the guard, which lets go of the port.
 * Not begun: nothing. */
void reset_guard_end(void);
