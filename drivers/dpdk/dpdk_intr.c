/* Works around defects of EAL's interrupt handling, all of which DPDK 22.11 to 25.11 have. The
 * linker substitutes the __wrap_ functions for DPDK's (--wrap). */
#define ALLOW_EXPERIMENTAL_API
#define ALLOW_INTERNAL_API
#include "dpdk_intr.h"
#include <errno.h>
#include <semaphore.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include <rte_interrupts.h>

#define HANDLER_WAIT_US 100000
#define HANDLER_LOOK_US 100
#define HALT_WAIT_US 1000000 /* a handler may hang */

void __real_rte_intr_efd_disable(struct rte_intr_handle *handle);
void __wrap_rte_intr_efd_disable(struct rte_intr_handle *handle);
int __real_rte_intr_callback_unregister(const struct rte_intr_handle *handle,
                                        rte_intr_callback_fn call, void *arg);
int __wrap_rte_intr_callback_unregister(const struct rte_intr_handle *handle,
                                        rte_intr_callback_fn call, void *arg);
int __real_epoll_wait(int epoll_fd, struct epoll_event *events, int most, int timeout_ms);
int __wrap_epoll_wait(int epoll_fd, struct epoll_event *events, int most, int timeout_ms);

/* The event descriptors of a virtio-user port are those of its queues, which the port closes as it
 * ends. rte_intr_efd_disable() closes them before, and who has got such a number meanwhile loses
 * it: another port's connection, or the thread of interrupts, which then aborts the process. */
void __wrap_rte_intr_efd_disable(struct rte_intr_handle *handle)
{
    if (rte_intr_type_get(handle) == RTE_INTR_HANDLE_VDEV) {
        rte_intr_free_epoll_fd(handle);
        rte_intr_nb_efd_set(handle, 0);
    } else {
        __real_rte_intr_efd_disable(handle);
    }
}

/* A handler that runs just now stays registered, and few drivers look whether it does: once its
 * port is gone, the next event on a descriptor of the same number calls it with memory that is
 * freed. Waits for a bounded time: the handler may want a lock of the caller's. Who removes the
 * handler that it runs in is told so: memif then frees what that uses only after its end. */
int __wrap_rte_intr_callback_unregister(const struct rte_intr_handle *handle,
                                        rte_intr_callback_fn call, void *arg)
{
    int code = __real_rte_intr_callback_unregister(handle, call, arg);
    if (code != -EAGAIN)
        return code;
    int marked = rte_intr_callback_unregister_pending(handle, call, arg, NULL);
    if (rte_thread_is_intr())
        return code;
    for (unsigned us = 0; us < HANDLER_WAIT_US && code == -EAGAIN; us += HANDLER_LOOK_US) {
        usleep(HANDLER_LOOK_US);
        code = __real_rte_intr_callback_unregister(handle, call, arg);
    }
    return marked > 0 ? marked : code;
}

/* EAL's thread takes many events at once and finds the handler of each by the descriptor's number.
 * One that closes descriptors leaves their events behind, and who has got such a number meanwhile
 * is called without one of his own: memif then waits for a message that only this thread could
 * send. Of one event at a time, none is left behind. */
int __wrap_epoll_wait(int epoll_fd, struct epoll_event *events, int most, int timeout_ms)
{
    return __real_epoll_wait(epoll_fd, events, rte_thread_is_intr() ? 1 : most, timeout_ms);
}

static void stay(void *halted)
{
    sem_post(halted);
    while (true)
        pause();
}

void dpdk_intr_halt(void)
{
    static sem_t halted; /* the thread outlives this call */
    struct rte_intr_handle *handle = rte_intr_instance_alloc(RTE_INTR_INSTANCE_F_PRIVATE);
    int fd = eventfd(1, EFD_CLOEXEC); /* an event is there already */
    sem_init(&halted, 0, 0);
    if (handle != NULL && fd >= 0 && rte_intr_fd_set(handle, fd) == 0 &&
        rte_intr_type_set(handle, RTE_INTR_HANDLE_EXT) == 0 &&
        rte_intr_callback_register(handle, stay, &halted) == 0) {
        for (unsigned us = 0; us < HALT_WAIT_US && sem_trywait(&halted) != 0; us += HANDLER_LOOK_US)
            usleep(HANDLER_LOOK_US);
    }
    rte_intr_instance_free(handle);
}
