#include "cpu_claims.h"
#include <fcntl.h>

/* Nodes of different users and in different containers share no directory, but they nearly always
 * share the time namespace, or on kernels before 5.6 the user namespace. */
int cpu_claims_open(void)
{
    int fd = open("/proc/self/ns/time", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        fd = open("/proc/self/ns/user", O_RDONLY | O_CLOEXEC);
    return fd;
}

static struct flock byte_of(int cpu, short type)
{
    return (struct flock){.l_type = type, .l_whence = SEEK_SET, .l_start = cpu, .l_len = 1};
}

bool cpu_claims_is_free(int fd, int cpu)
{
    struct flock other = byte_of(cpu, F_WRLCK);
    return fcntl(fd, F_OFD_GETLK, &other) != 0 || other.l_type == F_UNLCK;
}

/* The file is read-only, which rules out exclusive locks. Locking before testing ensures that two
 * nodes that start concurrently cannot both find the CPU free. */
bool cpu_claims_take(int fd, int cpu)
{
    struct flock own = byte_of(cpu, F_RDLCK);
    return fcntl(fd, F_OFD_SETLK, &own) != 0 || cpu_claims_is_free(fd, cpu);
}

static bool contains(const int *cpus, int count, int cpu)
{
    for (int i = 0; i < count; i++)
        if (cpus[i] == cpu)
            return true;
    return false;
}

int cpu_claims_choose(int fd, const int *candidates, int candidate_count, int *chosen, int count)
{
    int taken = 0, shared = 0;
    for (int i = 0; i < candidate_count && taken < count; i++) {
        struct flock release = byte_of(candidates[i], F_UNLCK);
        if (cpu_claims_take(fd, candidates[i]))
            chosen[taken++] = candidates[i];
        else
            (void)fcntl(fd, F_OFD_SETLK, &release);
    }
    for (int i = 0; i < candidate_count && taken < count; i++) {
        if (contains(chosen, taken, candidates[i]))
            continue;
        chosen[taken++] = candidates[i];
        shared += !cpu_claims_take(fd, candidates[i]);
    }
    return shared;
}
