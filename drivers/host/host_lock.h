/* A file on which the nodes of one machine can take locks. Nodes of different users and in
 * different containers share no directory, but they nearly always share the time namespace, or on
 * kernels before 5.6 the user namespace. The file is read-only, so byte-range locks are shared. */
#pragma once
#include <fcntl.h>

/* Returns a new descriptor of the file, or -1. */
static inline int host_lock_open(void)
{
    int fd = open("/proc/self/ns/time", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        fd = open("/proc/self/ns/user", O_RDONLY | O_CLOEXEC);
    return fd;
}
