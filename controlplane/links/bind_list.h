/* The addresses on which the node listens through the kernel, from the bind directive. Control
 * thread. */
#pragma once
#include <stddef.h>

#define BIND_ADDRESSES_MAX 16
#define BIND_ADDRESS_SIZE 64 /* an IPv6 address with its interface */

struct bind_list {
    unsigned count;
    struct bind_address {
        char text[BIND_ADDRESS_SIZE]; /* numeric */
        bool optional;                /* the word began with '-' */
    } at[BIND_ADDRESSES_MAX];
};

/* For `nic kernel`: takes every word of bind, as Redis does. "*" and "::*" are the wildcards. With
 * resolve, a word may be a host name, and the call may block. Returns false, with the reason in
 * err, for too many words or one that is no address. */
bool bind_list_parse(const char *bind, bool resolve, struct bind_list *list, char *err,
                     size_t err_size);
/* The same for the value of metrics-bind, which takes no host names. */
bool bind_list_metrics(const char *bind, struct bind_list *list, char *err, size_t err_size);
/* For a DPDK port: takes the first loopback address of each family. A wildcard stands for the
 * loopback address, and other words are ignored. */
void bind_list_loopbacks(const char *bind, struct bind_list *list);
/* Returns true if listening on the address failed with an errno that is no error: the host lacks
 * its family, or lacks an optional address. */
bool bind_address_is_skipped(const struct bind_address *address, int error);
