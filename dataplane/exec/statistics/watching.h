/* What dispatch reports to the latency monitor (latency.c).
 *
 * Owner: the lcore of the worker. Called after a command has run, outside any lock. */
#pragma once
#include <stdint.h>
#include "slice.h"

struct worker;
struct command;

/* An event of latency-monitor-threshold or more: "command", "fast-command", "eviction-cycle" … */
void latency_note(struct worker *w, const char *event, uint64_t duration_ms);
/* Samples of a command's histogram, all of one duration (latency-tracking). */
void latency_sample(struct worker *w, const struct command *cmd, uint64_t duration_us,
                    uint32_t count);
