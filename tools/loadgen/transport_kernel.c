/* Kernel sockets. Each lcore is a pinned thread with an epoll set, and sleeps when it is idle. */
#include <dirent.h>
#include <errno.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>
#include "eal_args.h"
#include "local_stream.h"
#include "transport.h"

struct kernel_lcore {
    struct worker worker; /* the streams use only its time and configuration */
    struct local_streams streams;
    pthread_t thread;
    int (*run)(void *); /* NULL until the thread exists */
    void *arg;
};

static struct kernel_lcore *lcores[EAL_LCORES_MAX];
static int cpus[EAL_LCORES_MAX];

static bool lcore_build(unsigned index)
{
    struct kernel_lcore *k = aligned_alloc(alignof(struct kernel_lcore), sizeof(*k));
    if (k == NULL)
        return false;
    lcores[index] = memset(k, 0, sizeof(*k));
    k->worker.config = config_get();
    int epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    return epoll_fd >= 0 && local_streams_init(&k->streams, &k->worker, epoll_fd);
}

static bool kernel_open(const struct loadgen_options *o, unsigned count)
{
    static struct eal_machine machine;
    char err[EAL_ERROR_SIZE];
    eal_machine_look(&machine, "");
    if (eal_lcores_parse(o->lcores, &machine, cpus, err) == 0) {
        fprintf(stderr, "loadgen: %s\n", err);
        return false;
    }
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files);
    }
    for (unsigned i = 0; i < count; i++) {
        if (!lcore_build(i)) {
            fprintf(stderr, "loadgen: cannot set up lcore %u: %s\n", i, strerror(errno));
            return false;
        }
    }
    return true;
}

static void *thread_run(void *arg)
{
    struct kernel_lcore *k = arg;
    (void)prctl(PR_SET_TIMERSLACK, 1ul); /* the default would add 50 us to each latency */
    k->run(k->arg);
    return NULL;
}

static bool kernel_launch(unsigned lcore, int (*run)(void *), void *arg)
{
    struct kernel_lcore *k = lcores[lcore];
    pthread_attr_t attributes;
    cpu_set_t cpu;
    CPU_ZERO(&cpu);
    CPU_SET((size_t)cpus[lcore], &cpu);
    k->run = run;
    k->arg = arg;
    pthread_attr_init(&attributes);
    int error = pthread_attr_setaffinity_np(&attributes, sizeof(cpu), &cpu);
    if (error == 0)
        error = pthread_create(&k->thread, &attributes, thread_run, k);
    pthread_attr_destroy(&attributes);
    if (error != 0) {
        k->run = NULL;
        fprintf(stderr, "loadgen: cannot start a thread on CPU %d: %s\n", cpus[lcore],
                strerror(error));
    }
    return error == 0;
}

static bool kernel_link_poll(void)
{
    return true;
}

/* Sums over this process's sockets. The host's counters would include other programs. */
static struct losses sockets_losses(void)
{
    struct losses sum = {0};
    DIR *files = opendir("/proc/self/fd");
    if (files == NULL)
        return sum;
    for (const struct dirent *file; (file = readdir(files)) != NULL;) {
        int fd = atoi(file->d_name);
        struct tcp_info info = {0};
        uint32_t memory[SK_MEMINFO_VARS] = {0};
        if (fd <= STDERR_FILENO ||
            getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof(info)}) != 0)
            continue;
        (void)getsockopt(fd, SOL_SOCKET, SO_MEMINFO, memory, &(socklen_t){sizeof(memory)});
        sum.retransmissions += info.tcpi_total_retrans;
        sum.drops += memory[SK_MEMINFO_DROPS];
    }
    closedir(files);
    return sum;
}

/* Returns the segments that the host's TCP has dropped for lack of buffer space. */
static uint64_t host_overflows(void)
{
    char names[8192], values[8192];
    uint64_t sum = 0;
    FILE *file = fopen("/proc/net/netstat", "re");
    if (file == NULL)
        return 0;
    if (fgets(names, sizeof(names), file) != NULL && fgets(values, sizeof(values), file) != NULL) {
        for (char *next_name = names, *next_value = values; next_name && next_value;) {
            const char *name = strsep(&next_name, " \n"), *value = strsep(&next_value, " \n");
            if (strcmp(name, "TCPBacklogDrop") == 0 || strcmp(name, "TCPRcvQDrop") == 0 ||
                strcmp(name, "TCPOFODrop") == 0)
                sum += strtoull(value, NULL, 10);
        }
    }
    fclose(file);
    return sum;
}

/* A socket also counts harmless duplicates as drops, so its drops count only as far as the host's
 * overflows have grown since the last call. */
static struct losses kernel_shared_losses(void)
{
    static uint64_t drops, last_of_sockets, last_of_host;
    struct losses now = sockets_losses();
    uint64_t of_host = host_overflows();
    if (now.drops > last_of_sockets && of_host > last_of_host)
        drops += MIN(now.drops - last_of_sockets, of_host - last_of_host);
    last_of_sockets = now.drops;
    last_of_host = of_host;
    return (struct losses){.drops = drops, .retransmissions = now.retransmissions};
}

static void kernel_close(void)
{
    for (unsigned i = 0; i < EAL_LCORES_MAX && lcores[i] != NULL; i++) {
        if (lcores[i]->run != NULL)
            pthread_join(lcores[i]->thread, NULL);
        free(lcores[i]);
    }
}

static struct stream *kernel_connect(unsigned lcore, const struct ip_addr *address, uint16_t port)
{
    return local_streams_connect(&lcores[lcore]->streams, address, port);
}

static uint64_t kernel_iterate(struct load *l)
{
    struct kernel_lcore *k = lcores[l->host.lcore];
    /* Streams that count as active are polled in every iteration. */
    k->streams.active_us = k->worker.now_us = l->now_us;
    bool received = local_streams_receive(&k->streams);
    load_poll(l);
    bool sent = local_streams_send(&k->streams);
    uint64_t deadline_ns = load_deadline_ns(l), before_ns = loadgen_now_ns();
    if ((received && sent) || local_streams_pending(&k->streams) || deadline_ns <= before_ns) {
        load_time_set(l, before_ns);
        return 0;
    }
    struct pollfd events = {.fd = k->streams.epoll_fd, .events = POLLIN};
    (void)ppoll(&events, 1, &(struct timespec){.tv_nsec = (long)(deadline_ns - before_ns)}, NULL);
    load_time_set(l, loadgen_now_ns());
    l->slept_until_ns = l->now_ns < deadline_ns ? l->now_ns : deadline_ns;
    return l->now_ns - before_ns;
}

static struct losses kernel_lcore_losses(unsigned lcore)
{
    return (struct losses){0};
}

static void kernel_leave(unsigned lcore)
{
    int epoll_fd = lcores[lcore]->streams.epoll_fd;
    local_streams_fini(&lcores[lcore]->streams);
    close(epoll_fd);
}

const struct transport transport_kernel = {
    .open = kernel_open,
    .launch = kernel_launch,
    .link_poll = kernel_link_poll,
    .shared_losses = kernel_shared_losses,
    .close = kernel_close,
    .connect = kernel_connect,
    .iterate = kernel_iterate,
    .lcore_losses = kernel_lcore_losses,
    .leave = kernel_leave,
};
