#include "engine_writer.h"
#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>
#include "aof_rewrite.h"
#include "aof_thread.h"
#include "engine_samples.h"
#include "persistence_worker.h"

#define POLL_US 1000

static struct {
    struct node *node;
    struct mail pause;
    sem_t paused, resumed;
    /* The writer's thread stores these before it posts `paused`. */
    uint64_t cpu_ns;
    struct rusage usage;
} writer;

static void pause_run(struct mail *mail, void *aof)
{
    writer.cpu_ns = engine_cpu_ns();
    CHECK(getrusage(RUSAGE_THREAD, &writer.usage) == 0);
    sem_post(&writer.paused);
    while (sem_timedwait(&writer.resumed, &(struct timespec){.tv_sec = time(NULL) + 2}) != 0) {
        if (aof_behind(writer.node) > AOF_BEHIND_BYTES) /* the clients wait for the writer */
            (void)aof_copy(aof, UINT64_MAX);
    }
}

static void writer_pause(void)
{
    writer.pause.run = pause_run;
    mail_post(&writer.node->persistence->aof->orders, &writer.pause);
    while (sem_wait(&writer.paused) != 0)
        ;
}

[[noreturn]] static void die(const char *why)
{
    fprintf(stderr, "engine-bench: cannot write an AOF in the directory of --aof: %s\n", why);
    exit(EXIT_FAILURE);
}

void engine_writer_start(struct node *node, const char *dir)
{
    struct aof *a = node->persistence->aof;
    char error[AOF_ERROR_SIZE] = "";
    if (chdir(dir) != 0 || !aof_open(a, config_get(), error) ||
        !aof_start(a, node, &(struct copy_cursor){0}))
        die(error[0] != '\0' ? error : strerror(errno));
    writer.node = node;
    CHECK(sem_init(&writer.paused, 0, 0) == 0 && sem_init(&writer.resumed, 0, 0) == 0);
    writer_pause();
}

void engine_writer_release(void)
{
    sem_post(&writer.resumed);
}

/* A hypervisor may have taken the free pages away, and its faults would count as the writer's time.
 * On a node that runs for long, the page cache reuses its pages. */
static void page_cache_warm(uint64_t bytes)
{
    static uint8_t zeros[1 << 20];
    int fd = open(".", O_TMPFILE | O_WRONLY, 0600);
    if (fd < 0)
        return;
    for (uint64_t done = 0; done < bytes; done += sizeof(zeros))
        (void)!write(fd, zeros, sizeof(zeros));
    close(fd);
}

uint64_t engine_writer_catch_up(void)
{
    page_cache_warm(2 * aof_behind(writer.node));
    engine_writer_release();
    for (; aof_behind(writer.node) > 0; usleep(POLL_US)) {
        if (aof_fails(writer.node))
            die(aof_refusal(writer.node, false));
    }
    writer_pause();
    return writer.cpu_ns;
}

double engine_writer_kernel_percent(void)
{
    struct timeval kernel = writer.usage.ru_stime;
    return 100 * ((double)kernel.tv_sec * 1e9 + (double)kernel.tv_usec * 1e3) /
           (double)writer.cpu_ns;
}
