/* EAL's interrupt thread with the wrappers of dpdk_intr.c. */
#define ALLOW_EXPERIMENTAL_API /* rte_intr_instance_alloc, rte_intr_callback_unregister_pending */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <semaphore.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include <rte_alarm.h>
#include <rte_interrupts.h>
#include "check.h"
#include "test_eal.h"

/* Handlers run on the interrupt thread and use CHECK(): cmocka's assertions work only on the test's
 * thread. */
static struct rte_intr_handle *handle_new(int fd)
{
    struct rte_intr_handle *handle = rte_intr_instance_alloc(RTE_INTR_INSTANCE_F_PRIVATE);
    CHECK(fd >= 0 && handle != NULL);
    CHECK(rte_intr_fd_set(handle, fd) == 0 && rte_intr_type_set(handle, RTE_INTR_HANDLE_EXT) == 0);
    return handle;
}

static void handle_end(struct rte_intr_handle *handle)
{
    close(rte_intr_fd_get(handle));
    rte_intr_instance_free(handle);
}

static void on_alarm(void *done)
{
    sem_post(done);
}

/* Waits until the interrupt thread has polled for events again. */
static void thread_await(void)
{
    sem_t done;
    sem_init(&done, 0, 0);
    assert_int_equal(rte_eal_alarm_set(1, on_alarm, &done), 0);
    sem_wait(&done);
    sem_destroy(&done);
}

struct hold {
    sem_t begun, over;
};

static void on_hold(void *arg)
{
    struct hold *hold = arg;
    sem_post(&hold->begun);
    sem_wait(&hold->over);
}

static struct rte_intr_handle *pair[2];
static int served; /* index of the handler that ran first */
static sem_t taken_over;
static bool called_without_event;

static void on_nothing(void *arg)
{
    called_without_event = true;
}

/* Closes the other descriptor, whose event the thread may already have fetched, and reuses its
 * number for a new handler that has no event. */
static void on_either(void *arg)
{
    int own = arg == &pair[1], fd = rte_intr_fd_get(pair[!own]);
    eventfd_t value;
    CHECK(eventfd_read(rte_intr_fd_get(pair[own]), &value) == 0);
    CHECK(rte_intr_callback_unregister(pair[!own], on_either, &pair[!own]) == 1);
    int fresh = eventfd(0, EFD_CLOEXEC);
    CHECK(dup2(fresh, fd) == fd && close(fresh) == 0);
    CHECK(rte_intr_callback_register(pair[!own], on_nothing, NULL) == 0);
    served = own;
    sem_post(&taken_over);
}

static void test_number_taken_over(void **state)
{
    struct hold hold;
    sem_init(&hold.begun, 0, 0);
    sem_init(&hold.over, 0, 0);
    sem_init(&taken_over, 0, 0);
    for (int i = 0; i < 2; i++) {
        pair[i] = handle_new(eventfd(0, EFD_CLOEXEC));
        assert_int_equal(rte_intr_callback_register(pair[i], on_either, &pair[i]), 0);
    }
    assert_int_equal(rte_eal_alarm_set(1, on_hold, &hold), 0);
    sem_wait(&hold.begun);
    for (int i = 0; i < 2; i++) /* both are ready at the next poll */
        assert_int_equal(eventfd_write(rte_intr_fd_get(pair[i]), 1), 0);
    sem_post(&hold.over);
    sem_wait(&taken_over);
    thread_await();
    assert_false(called_without_event);
    assert_int_equal(rte_intr_callback_unregister(pair[served], on_either, &pair[served]), 1);
    assert_int_equal(rte_intr_callback_unregister(pair[!served], on_nothing, NULL), 1);
    for (int i = 0; i < 2; i++)
        handle_end(pair[i]);
}

static bool running;
static unsigned freed;

static void on_freed(struct rte_intr_handle *handle, void *arg)
{
    CHECK(!running);
    freed++;
}

/* memif does this when its peer disconnects. */
static void on_goodbye(void *arg)
{
    running = true;
    CHECK(rte_intr_callback_unregister(arg, on_goodbye, arg) == -EAGAIN);
    /* The callback's handle is const from DPDK 26.11 on. */
    CHECK(rte_intr_callback_unregister_pending(arg, on_goodbye, arg,
                                               (rte_intr_unregister_callback_fn)on_freed) == 1);
    running = false;
}

static void test_handler_removes_itself(void **state)
{
    struct rte_intr_handle *handle = handle_new(eventfd(1, EFD_CLOEXEC));
    assert_int_equal(rte_intr_callback_register(handle, on_goodbye, handle), 0);
    for (int i = 0; i < 5000 && __atomic_load_n(&freed, __ATOMIC_ACQUIRE) == 0; i++)
        usleep(1000);
    thread_await();
    assert_int_equal(freed, 1);
    assert_int_equal(rte_intr_callback_unregister(handle, on_goodbye, handle), -ENOENT);
    handle_end(handle);
}

static int setup(void **state)
{
    test_eal(1, 1023);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_number_taken_over),
        cmocka_unit_test(test_handler_removes_itself),
    };
    return cmocka_run_group_tests(tests, setup, NULL);
}
