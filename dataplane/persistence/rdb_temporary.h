/* The name of a file that is still being written: "temp-PID.rdb", as in Redis. Pure. */
#pragma once
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RDB_TEMPORARY_SIZE 32
#define RDB_TEMPORARY_PREFIX "temp-"
#define LINUX_PID_MAX (4 << 20)

static inline void rdb_temporary_name(char name[RDB_TEMPORARY_SIZE], int pid)
{
    snprintf(name, RDB_TEMPORARY_SIZE, RDB_TEMPORARY_PREFIX "%d.rdb", pid);
}

/* Returns the PID in the name, or 0 if no process can have chosen the name. An operator's
 * temp-20240131.rdb or temp-01.rdb is not a temporary file. */
static inline int rdb_temporary_pid(const char *name)
{
    char expected[RDB_TEMPORARY_SIZE];
    size_t prefix = strlen(RDB_TEMPORARY_PREFIX);
    if (strncmp(name, RDB_TEMPORARY_PREFIX, prefix) != 0)
        return 0;
    long pid = strtol(name + prefix, NULL, 10);
    if (pid <= 0 || pid > LINUX_PID_MAX)
        return 0;
    rdb_temporary_name(expected, (int)pid);
    return strcmp(name, expected) == 0 ? (int)pid : 0;
}
