/* The prerequisites of a shared interface, for the start and for `slotwire doctor`. The functions
 * change nothing and need no capabilities. Any thread. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#define SHARED_ERROR_SIZE 400

/* Formats a message into err, and evaluates to false. */
#define shared_fail(err, ...) (snprintf(err, SHARED_ERROR_SIZE, __VA_ARGS__), false)

/* Checks the kernel and the interface. Returns false with the cause and its remedy in err. */
bool shared_check(const char *name, char err[SHARED_ERROR_SIZE]);
/* Waits briefly while the interface has an XDP program. That of a killed node stays until the
 * kernel has freed the node's memory. */
void shared_check_await(const char *name);
/* Returns the memory that the interface's sockets lock. */
size_t shared_check_locked_bytes(const char *name);
