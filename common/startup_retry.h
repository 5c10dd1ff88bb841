/* What a killed process has had (sockets, locks, interfaces) is free only once the kernel has taken
 * its memory apart, some time behind the signal; a supervisor may have started us at once. So who
 * finds such a thing taken at the start looks again for a while before they say that another
 * process lives there:
 *
 *     unsigned waited_ms = 0;
 *     while (taken)
 *         if (!startup_retry_wait(&waited_ms))
 *             refuse;
 */
#pragma once
#include <stdbool.h>

#define STARTUP_RETRY_MS 5000

/* Rests for a moment, each time longer; false at once: STARTUP_RETRY_MS have passed. */
bool startup_retry_wait(unsigned *waited_ms);
