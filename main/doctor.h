/* slotwire doctor [FILE] [--directive value ...]: what this machine lacks for line rate, and for
 * starting at all. It reads and changes nothing, needs neither rights nor DPDK's EAL, and may run
 * beside a node. */
#pragma once
#include "config.h"
#include "config_trace.h"
#include "doctor_files.h"

enum doctor_outcome { DOCTOR_OK = 0, DOCTOR_LACKING = 1, DOCTOR_MISUSED = 2 };

extern const char doctor_usage[];

/* config: of a node, with its port; NULL: there is none, and the machine's cards are judged. trace:
 * what is to be told of it, as by slotwire --test-config, comes first. refused: why a node would
 * not take it on this machine, or "". What is wrong with it goes to standard error, the rest to
 * standard output. */
enum doctor_outcome doctor_run(const struct doctor_files *files, const struct config *config,
                               const struct config_trace *trace, const char *refused);
