#include "cgroup_limits.h"
#include <limits.h>
#include <stdio.h>
#include <string.h>

/* cgroup v1 reports a number just below 2^63 when there is no memory limit. */
#define MEMORY_UNLIMITED (INT64_C(1) << 62)

/* Reads up to two numbers. Those that are absent, such as "max", are left unchanged. */
static void numbers_read(const char *directory, const char *name, long long *first,
                         long long *second)
{
    char path[2 * PATH_MAX];
    snprintf(path, sizeof(path), "%s/%s", directory, name);
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return;
    (void)!fscanf(file, "%19lld %19lld", first, second);
    fclose(file);
}

static void memory_lower(const char *directory, const char *name, bool throttles,
                         struct cgroup_limits *limits)
{
    long long bytes = 0, ignored;
    numbers_read(directory, name, &bytes, &ignored);
    if (bytes <= 0 || bytes >= MEMORY_UNLIMITED || (uint64_t)bytes >= limits->memory_bytes)
        return;
    limits->memory_bytes = (uint64_t)bytes;
    limits->memory_throttles = throttles;
}

static void limits_lower(const char *directory, struct cgroup_limits *limits)
{
    long long quota = 0, period = 0, ignored;
    memory_lower(directory, "memory.max", false, limits);
    memory_lower(directory, "memory.limit_in_bytes", false, limits);
    memory_lower(directory, "memory.high", true, limits);
    numbers_read(directory, "cpu.max", &quota, &period);
    numbers_read(directory, "cpu.cfs_quota_us", &quota, &ignored);
    numbers_read(directory, "cpu.cfs_period_us", &period, &ignored);
    if (quota > 0 && period > 0 && (uint64_t)quota * 1000 / (uint64_t)period < limits->milli_cpus)
        limits->milli_cpus = (uint64_t)quota * 1000 / (uint64_t)period;
}

/* A line of /proc/self/cgroup is ID:CONTROLLERS:PATH. A v1 hierarchy is mounted under the name of
 * its controllers, which is empty for v2. In a container PATH may not exist, and the mount point is
 * the container's own cgroup. */
static void hierarchy_read(const char *root, char *line, struct cgroup_limits *limits)
{
    char directory[PATH_MAX];
    (void)strsep(&line, ":");
    const char *controllers = strsep(&line, ":"), *path = strsep(&line, "\n");
    if (path == NULL)
        return;
    int len =
        snprintf(directory, sizeof(directory), "%s/sys/fs/cgroup/%s%s/", root, controllers, path);
    if (len < 0 || (size_t)len >= sizeof(directory))
        return;
    const char *mount_end = directory + (size_t)len - strlen(path) - 1;
    for (char *slash; (slash = strrchr(mount_end, '/')) != NULL;) {
        *slash = '\0';
        limits_lower(directory, limits);
    }
}

struct cgroup_limits cgroup_limits_read(const char *root)
{
    struct cgroup_limits limits = {.memory_bytes = UINT64_MAX, .milli_cpus = UINT64_MAX};
    char line[PATH_MAX];
    snprintf(line, sizeof(line), "%s/proc/self/cgroup", root);
    FILE *file = fopen(line, "re");
    if (file == NULL)
        return limits;
    while (fgets(line, sizeof(line), file) != NULL)
        hierarchy_read(root, line, &limits);
    fclose(file);
    return limits;
}
