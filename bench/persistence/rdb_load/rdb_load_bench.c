/* How long it takes to load an RDB file, as a node does it at start: prints keys, seconds, seconds
 * of CPU, of all threads, and how many milliseconds writers wait while it is put in its place. The
 * last figure is the seconds in the serial stage.
 *
 * usage: rdb-load-bench FILE [THREADS] */
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include "check.h"
#include "clock.h"
#include "config.h"
#include "hash_slots.h"
#include "ks_memory.h"
#include "load_thread.h"
#include "metrics.h"
#include "qsbr.h"

static double cpu_s(void)
{
    struct rusage use;
    CHECK(getrusage(RUSAGE_SELF, &use) == 0);
    return (double)(use.ru_utime.tv_sec + use.ru_stime.tv_sec) +
           (double)(use.ru_utime.tv_usec + use.ru_stime.tv_usec) / 1e6;
}

static void on_ended(void *arg, struct load *load)
{
    *(bool *)arg = true;
}

static double place_ms(struct keyspace *data)
{
    struct ks *ks = ks_new(keyspace_new_configured(object_ops, config_get()), 0, 1);
    (void)ks_lock_many(ks, NULL, 0, true); /* that of a node has been used before */
    ks_flush_all(ks);
    ks_unlock_many(ks);
    uint64_t start_us = clock_now_us();
    (void)ks_lock_many(ks, NULL, 0, true);
    ks_replace_all(ks, data);
    ks_unlock_many(ks);
    return (double)(clock_now_us() - start_us) / 1000;
}

int main(int argc, char **argv)
{
    struct mailbox mailbox;
    bool ended = false;
    int fd = argc == 2 || argc == 3 ? open(argv[1], O_RDONLY) : -1;
    if (fd < 0) {
        fprintf(stderr, "usage: rdb-load-bench FILE [THREADS]\n");
        return EXIT_FAILURE;
    }
    clock_init();
    config_publish(config_new());
    CHECK(mailbox_init(&mailbox));
    ks_mem_init();
    struct load_options options = {.fd = fd, .mailbox = &mailbox, .ended = on_ended, .arg = &ended};
    options.threads = argc == 3 ? (unsigned)atoi(argv[2]) % LCORES_MAX : 1;
    for (unsigned i = 0; i < options.threads; i++)
        ks_mem_attach(i); /* creates the arenas of that many lcores */
    uint64_t start_us = clock_now_us();
    double start_cpu_s = cpu_s();
    struct load *load = load_new(&options);
    CHECK(load != NULL);
    while (!ended) {
        struct pollfd wake = {.fd = mailbox.event_fd, .events = POLLIN};
        if (mailbox_run(&mailbox, NULL, 1) > 0 || !mailbox_sleep_begin(&mailbox))
            continue;
        (void)poll(&wake, 1, -1);
        mailbox_sleep_end(&mailbox);
    }
    double end_cpu_s = cpu_s();
    uint64_t end_us = clock_now_us();
    const struct load_result *result = load_result(load);
    if (!result->good) {
        fprintf(stderr, "%s: %s\n", argv[1], result->error);
        return EXIT_FAILURE;
    }
    qsbr_register();
    printf("%llu %.3f %.3f %.1f %.4f\n", (unsigned long long)result->info.keys,
           (double)(end_us - start_us) / 1e6, end_cpu_s - start_cpu_s, place_ms(result->data),
           (double)result->serial_cycles / (double)clock_tsc_hz());
    return EXIT_SUCCESS; /* memory goes with the process */
}
