/* The prerequisites of a shared interface, for the start and for `slotwire doctor`. The functions
 * change nothing and need no capabilities. Any thread. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#define SHARED_ERROR_SIZE 400

/* Formats a message into err, and evaluates to false. */
#define shared_fail(err, ...) (snprintf(err, SHARED_ERROR_SIZE, __VA_ARGS__), false)

/* Each of these three returns false with the cause and its remedy in err. The first checks the
 * interface. */
bool shared_check(const char *name, char err[SHARED_ERROR_SIZE]);
/* Checks that the kernel lets a process use its BPF objects, with the caller's capabilities. */
bool shared_check_bpf(char err[SHARED_ERROR_SIZE]);
/* Checks that the kernel can run the program, if the caller may load it. */
bool shared_check_program(char err[SHARED_ERROR_SIZE]);
/* Describes the errno of xdp_program_load() in err, and returns false. */
bool shared_refuse_program(char err[SHARED_ERROR_SIZE]);
/* Returns the MTU of the interface, or 0. */
uint32_t shared_check_mtu(const char *name);
/* Waits briefly while the interface has an XDP program. That of a killed node stays until the
 * kernel has freed the node's memory. */
void shared_check_await(const char *name);
/* Returns the number of sockets that the interface needs once the program is attached. */
unsigned shared_check_socket_count(const char *name);
/* Returns the memory that the interface's sockets lock. */
size_t shared_check_locked_bytes(const char *name);
