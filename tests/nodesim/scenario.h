/* One run: episodes of traffic and faults, each followed by the general checks. */
#pragma once

/* For os_run(). Returns if every check has passed. */
void scenario_run(void *arg);
