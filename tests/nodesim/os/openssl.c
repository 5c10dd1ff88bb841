/* What OpenSSL needs beyond the node's own calls. It is linked into the node's shared object, so
 * each process has its own copy, which uses the simulated heap, clock and files. */
#include <sys/time.h>
#include "kernel.h"

char *os_getenv(const char *name);
ssize_t os_getrandom(unsigned char *to, size_t len, unsigned flags);

/* ---- randomness: OpenSSL's generator mixes in addresses, so the linker bypasses it ---- */

int os_RAND_bytes_ex(void *library, unsigned char *to, size_t len, unsigned strength)
{
    return os_getrandom(to, len, 0) >= 0;
}

int os_RAND_bytes(unsigned char *to, int len)
{
    return os_getrandom(to, (size_t)len, 0) >= 0;
}

int os_RAND_priv_bytes_ex(void *library, unsigned char *to, size_t len, unsigned strength)
    __attribute__((alias("os_RAND_bytes_ex")));
int os_RAND_priv_bytes(unsigned char *to, int len) __attribute__((alias("os_RAND_bytes")));

/* ---- read-write locks: the first word counts the readers, or is -1 for a writer ---- */

static bool is_free(void *lock)
{
    return *(int *)lock == 0;
}

static bool has_no_writer(void *lock)
{
    return *(int *)lock >= 0;
}

int os_pthread_rwlock_init(int *lock, const void *attr)
{
    *lock = 0;
    return 0;
}

int os_pthread_rwlock_rdlock(int *lock)
{
    thread_await(has_no_writer, lock, NEVER);
    ++*lock;
    return 0;
}

int os_pthread_rwlock_wrlock(int *lock)
{
    thread_await(is_free, lock, NEVER);
    *lock = -1;
    return 0;
}

int os_pthread_rwlock_unlock(int *lock)
{
    *lock = *lock > 0 ? *lock - 1 : 0;
    process_notify(current->process);
    return 0;
}

/* ---- the environment ---- */

int os_gettimeofday(struct timeval *now, void *zone)
{
    struct timespec t = timespec_from(clock_ns(CLOCK_REALTIME));
    *now = (struct timeval){t.tv_sec, t.tv_nsec / 1000};
    return 0;
}

char *os_secure_getenv(const char *name)
{
    return os_getenv(name);
}
