/* The sockets, locks and interfaces of a killed process are released only after the kernel has torn
 * down its memory, and a supervisor may restart the node before that. Startup code that finds such
 * a resource busy therefore retries for a while before it reports a conflict:
 *
 *     unsigned waited_ms = 0;
 *     while (taken)
 *         if (!startup_retry_wait(&waited_ms))
 *             refuse; */
#pragma once

#define STARTUP_RETRY_MS 5000

/* Sleeps with exponential backoff. Returns false without sleeping once STARTUP_RETRY_MS have
 * passed. */
bool startup_retry_wait(unsigned *waited_ms);
