/* slotwire doctor [FILE] [--directive value ...]: reports problems of this host that prevent a node
 * from starting or from reaching line rate. It changes nothing, needs neither privileges nor the
 * DPDK EAL, and can run while a node is running. */
#pragma once
#include "config.h"
#include "config_trace.h"
#include "doctor_files.h"

enum doctor_outcome { DOCTOR_OK = 0, DOCTOR_LACKING = 1, DOCTOR_MISUSED = 2 };

extern const char doctor_usage[];

/* Runs the checks and returns the exit status. config is the node's configuration, or NULL to check
 * the host's NICs. The notes in trace, which --test-config also prints, come first. refused is the
 * reason why a node would reject config on this host, or "". An invalid nic or lcores directive is
 * reported on standard error, everything else on standard output. */
enum doctor_outcome doctor_run(const struct doctor_files *files, const struct config *config,
                               const struct config_trace *trace, const char *refused);
