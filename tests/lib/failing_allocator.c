/* An LD_PRELOAD module that makes chosen allocations of a process fail, in all of its threads. The
 * schedule and the counters are in the file that FAILING_ALLOCATOR names, which
 * failing_allocator.py maps as well. All other calls go to the allocator that the process would use
 * anyway (jemalloc or a sanitizer's). Child processes are not affected. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

void *mallocx(size_t size, int flags);
void *rallocx(void *memory, size_t size, int flags);

/* The same layout as Control in failing_allocator.py. */
static struct control {
    _Atomic(uint64_t) calls;    /* so far; the first one has the number 1 */
    _Atomic(uint64_t) failures; /* so far */
    _Atomic(uint64_t) caller;   /* the return address of the last call that failed */
    _Atomic(uint64_t) first;    /* the number of the first call that fails; 0: none fails */
    _Atomic(uint64_t) run;      /* how many calls fail in a row */
    _Atomic(uint64_t) period;   /* the run repeats after this many calls; 0: it does not */
} * control;

static void control_forget(void)
{
    control = NULL;
}

__attribute__((constructor)) static void control_map(void)
{
    const char *name = getenv("FAILING_ALLOCATOR");
    if (!name)
        return;
    int fd = open(name, O_RDWR | O_CLOEXEC);
    void *page = mmap(NULL, sizeof(*control), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (page == MAP_FAILED)
        abort();
    close(fd);
    unsetenv("FAILING_ALLOCATOR");
    pthread_atfork(NULL, NULL, control_forget);
    control = page;
}

static thread_local __attribute__((tls_model("initial-exec"))) volatile bool spared;

static bool call_fails(void *caller)
{
    if (!control || spared)
        return false;
    uint64_t number = ++control->calls, first = control->first, period = control->period;
    if (first == 0 || number < first)
        return false;
    if ((period > 0 ? (number - first) % period : number - first) >= control->run)
        return false;
    control->caller = (uintptr_t)caller;
    control->failures++;
    errno = ENOMEM;
    return true;
}

/* Returns the allocator's own function. dlsym() may allocate; that call gets NULL and fails. */
static void *next_function(_Atomic(void *) *known, const char *name)
{
    static thread_local __attribute__((tls_model("initial-exec"))) volatile bool searching;
    if (!*known && !searching) {
        searching = true;
        *known = dlsym(RTLD_NEXT, name);
        searching = false;
    }
    return *known;
}

#define FORWARD(name, failed, ...)                     \
    static _Atomic(void *) known;                      \
    typeof(name) *next = next_function(&known, #name); \
    return !next || call_fails(__builtin_return_address(0)) ? (failed) : next(__VA_ARGS__)

/* AddressSanitizer calls this for each new thread, and aborts if its allocation fails. */
int pthread_getattr_np(pthread_t thread, pthread_attr_t *attributes)
{
    static _Atomic(void *) known;
    typeof(pthread_getattr_np) *next = next_function(&known, "pthread_getattr_np");
    spared = true;
    int result = next ? next(thread, attributes) : ENOMEM;
    spared = false;
    return result;
}

void *malloc(size_t size)
{
    FORWARD(malloc, NULL, size);
}

void *calloc(size_t count, size_t size)
{
    FORWARD(calloc, NULL, count, size);
}

void *realloc(void *memory, size_t size)
{
    if (memory && size == 0) { /* this frees, which cannot fail */
        free(memory);
        return NULL;
    }
    FORWARD(realloc, NULL, memory, size);
}

void *aligned_alloc(size_t alignment, size_t size)
{
    FORWARD(aligned_alloc, NULL, alignment, size);
}

void *memalign(size_t alignment, size_t size)
{
    FORWARD(memalign, NULL, alignment, size);
}

int posix_memalign(void **memory, size_t alignment, size_t size)
{
    FORWARD(posix_memalign, ENOMEM, memory, alignment, size);
}

void *mallocx(size_t size, int flags)
{
    FORWARD(mallocx, NULL, size, flags);
}

void *rallocx(void *memory, size_t size, int flags)
{
    FORWARD(rallocx, NULL, memory, size, flags);
}
