/* What INFO says of the machine below the commands: port, EAL, network and TCP counters. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "tcp.h"

struct machine;
struct node;

/* Counters that take long to read, or need a lock. w: the control thread, r: any (relaxed: each
 * stands alone). */
struct machine_sample {
    _Atomic(uint64_t) buffers_used;
    _Atomic(uint64_t) rx_missed, rx_no_buffer, tx_errors, driver_blocked_ms;
    uint64_t tcp_due_us; /* the log tells what TCP had to send again since tcp_told */
    struct tcp_stats tcp_told;
};

/* Control thread, some times per second; before the lcores run, too. Says once a minute in the log
 * what was sent again, and why. */
void machine_info_sample(struct machine *m, uint64_t now_us);

/* Appends "name:value\r\n" lines to *text (malloc, may be NULL with *len 0). Any lcore; counters of
 * other lcores are read without their knowledge and may lag by a moment. */
void machine_info_network(struct node *node, char **text, size_t *len);
