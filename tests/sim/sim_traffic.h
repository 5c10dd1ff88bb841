/* The traffic of a simulated cluster as a network would count it. */
#pragma once
#include "sim.h"

/* The allowance for TCP/IP. An exchange of two messages takes three packets, including the last
 * ACK, and each has 52 bytes of IPv4 and TCP headers with timestamps. */
#define SIM_MESSAGE_OVERHEAD_BYTES (3 * 52 / 2)

/* Returns the bytes that all nodes have sent so far, including the allowance. */
static inline uint64_t sim_traffic_bytes(const struct sim *sim)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < sim->count; i++)
        bytes += sim->nodes[i].bytes_out + sim->nodes[i].frames_out * SIM_MESSAGE_OVERHEAD_BYTES;
    return bytes;
}

/* Returns the time after which an unchecked cluster is idle. Its nodes start during half a node
 * timeout, and the first heartbeats on each link are long. */
static inline uint64_t sim_traffic_warm_up_us(const struct sim *sim)
{
    return sim_timeout_us(sim) * 3 / 2 + 2 * SECOND;
}
