/* Runs a workload against a server over kernel sockets, and measures the server's user-space CPU
 * time per request. bench/workloads.sh starts the servers. */
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <getopt.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include "user_time.h"
#include "workload.h"

#define CONNECTIONS 16
#define TIMEOUT_S 20
#define WARM_UP_S 0.1
#define PROFILER_START_S 0.4
#define CALIBRATION_US 200000

static const char usage[] =
    "usage: slotwire-workload --server IP --pid PID [OPTION...] WORKLOAD\n"
    "Prints the server's user-space ns per request, the ns of idle polling that were subtracted\n"
    "from it, the requests per second and the hit ratio.\n"
    "  --pipeline N      requests in flight on each of the 16 connections (default: 32)\n"
    "  --seconds S       duration of the measurement (default: 1.5); 0 only fills\n"
    "  --keys N          number of keys instead of the workload's default\n"
    "  --no-fill         use the data set of an earlier run\n"
    "  --cluster         give the keys of one request a common hash tag\n"
    "  --setup COMMAND   inline command for each new connection, such as AUTH; can be repeated\n"
    "  --during COMMAND  shell command to run during the measurement; it is ended by SIGINT\n";

struct settings {
    struct workload_options workload;
    const char *server, *during, *setup[4];
    unsigned setups;
    pid_t pid;
    double seconds;
    bool no_fill;
};

struct client {
    struct workload *workload;
    int admin_fd;
    struct user_time user_time;
    struct pollfd fds[CONNECTIONS];
    size_t held[CONNECTIONS]; /* bytes of an incomplete reply at the start of in */
    uint8_t in[CONNECTIONS][4 * WORKLOAD_MESSAGE_MAX];
    uint8_t out[WORKLOAD_PIPELINE_MAX * WORKLOAD_MESSAGE_MAX];
};

struct reading {
    double user_ns, idle_loops;
};

static double now_s(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static int connect_to(const char *server)
{
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(6379)};
    if (inet_pton(AF_INET, server, &to.sin_addr) != 1)
        errx(2, "'%s' is not an IPv4 address", server);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
    struct timeval timeout = {.tv_sec = TIMEOUT_S};
    if (fd < 0 || setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) != 0 ||
        connect(fd, (struct sockaddr *)&to, sizeof(to)) != 0)
        err(1, "cannot connect to %s", server);
    return fd;
}

static size_t receive(int fd, void *to, size_t capacity)
{
    ssize_t n = recv(fd, to, capacity, 0);
    if (n <= 0)
        errx(1, "cannot read a reply: %s", n == 0 ? "connection closed" : strerror(errno));
    return (size_t)n;
}

/* Sends an inline command. Returns its reply, a line or a bulk string, until the next call. */
static const char *query(int fd, const char *command)
{
    static char reply[65536];
    if (dprintf(fd, "%s\r\n", command) < 0)
        err(1, "cannot send %s", command);
    for (size_t len = 0;;) {
        len += receive(fd, reply + len, sizeof(reply) - 1 - len);
        reply[len] = '\0';
        const char *body = strchr(reply, '\n');
        if (body != NULL && reply[0] == '-')
            errx(1, "%s failed: %s", command, reply);
        if (body != NULL && (reply[0] != '$' || reply + len >= body + 3 + atoi(reply + 1)))
            return reply;
    }
}

/* Returns 0 if the server has no such field. */
static double info_field(const char *info, const char *name)
{
    const char *at = strstr(info, name);
    return at != NULL ? atof(at + strlen(name)) : 0;
}

static struct reading take_reading(const struct client *c)
{
    const char *info = query(c->admin_fd, "INFO slotwire");
    return (struct reading){(double)user_time_ns(&c->user_time),
                            info_field(info, "\nlcore_loops:") -
                                info_field(info, "\nlcore_busy_loops:")};
}

/* Returns the user-space time of a loop iteration without work; 0 if the server does not poll. */
static double idle_loop_ns(const struct client *c)
{
    struct reading before = take_reading(c);
    if (before.idle_loops == 0)
        return 0;
    usleep(CALIBRATION_US);
    struct reading after = take_reading(c);
    double loops = after.idle_loops - before.idle_loops;
    return loops > 0 ? (after.user_ns - before.user_ns) / loops : 0;
}

/* Returns false if the connection has nothing more to send. */
static bool send_turn(struct client *c, uint32_t i)
{
    size_t len = workload_write(c->workload, i, c->out);
    if (len > 0 && send(c->fds[i].fd, c->out, len, 0) != (ssize_t)len)
        err(1, "cannot send requests");
    return len > 0;
}

/* Returns true if the turn is complete. */
static bool receive_replies(struct client *c, uint32_t i)
{
    size_t len = c->held[i];
    len += receive(c->fds[i].fd, c->in[i] + len, sizeof(c->in[i]) - len);
    size_t used = workload_read(c->workload, i, c->in[i], len);
    if (workload_error(c->workload) != NULL)
        errx(1, "%s", workload_error(c->workload));
    c->held[i] = len - used;
    memmove(c->in[i], c->in[i] + used, c->held[i]);
    return workload_outstanding(c->workload, i) == 0;
}

/* Runs until the phase ends or the time is over, and waits for the outstanding replies. */
static void run(struct client *c, double seconds)
{
    double end_s = now_s() + seconds;
    unsigned active = 0;
    for (uint32_t i = 0; i < CONNECTIONS; i++)
        active += send_turn(c, i);
    while (active > 0) {
        if (poll(c->fds, CONNECTIONS, TIMEOUT_S * 1000) <= 0)
            errx(1, "no reply within %d s", TIMEOUT_S);
        bool more = now_s() < end_s;
        for (uint32_t i = 0; i < CONNECTIONS; i++)
            if (c->fds[i].revents != 0 && receive_replies(c, i) && !(more && send_turn(c, i)))
                active--;
    }
}

static pid_t spawn(const char *command)
{
    pid_t pid = fork();
    if (pid < 0)
        err(1, "cannot start '%s'", command);
    if (pid == 0) {
        execl("/bin/sh", "sh", "-c", command, (char *)NULL);
        _exit(127);
    }
    return pid;
}

static void measure(struct client *c, const struct settings *s)
{
    if (!user_time_start(&c->user_time, s->pid))
        err(1, "cannot sample process %d with perf events", (int)s->pid);
    workload_set_phase(c->workload, WORKLOAD_RUN);
    pid_t child = s->during != NULL ? spawn(s->during) : 0;
    run(c, child > 0 ? PROFILER_START_S : WARM_UP_S);

    struct workload_counts first = workload_counts(c->workload);
    struct reading before = take_reading(c);
    double start_s = now_s();
    run(c, s->seconds);
    double took_s = now_s() - start_s;
    struct reading after = take_reading(c);
    struct workload_counts last = workload_counts(c->workload);
    if (child > 0 && kill(child, SIGINT) == 0)
        waitpid(child, NULL, 0);

    double requests = (double)(last.replies - first.replies);
    double hits = (double)(last.hits - first.hits), misses = (double)(last.misses - first.misses);
    double polling_ns = (after.idle_loops - before.idle_loops) * idle_loop_ns(c);
    printf("%.0f %.0f %.0f ", (after.user_ns - before.user_ns - polling_ns) / requests,
           polling_ns / requests, requests / took_s);
    if (hits + misses > 0)
        printf("%.3f\n", hits / (hits + misses));
    else
        printf("-\n");
}

static struct settings parse(int argc, char **argv)
{
    static const struct option options[] = {{"server", 1, NULL, 'h'},   {"pid", 1, NULL, 'p'},
                                            {"pipeline", 1, NULL, 'P'}, {"seconds", 1, NULL, 's'},
                                            {"keys", 1, NULL, 'k'},     {"no-fill", 0, NULL, 'n'},
                                            {"cluster", 0, NULL, 'c'},  {"setup", 1, NULL, 'a'},
                                            {"during", 1, NULL, 'd'},   {0}};
    struct settings s = {.workload = {.connections = CONNECTIONS, .pipeline = 32, .seed = 1},
                         .seconds = 1.5};
    for (int o; (o = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        if (o == 'h')
            s.server = optarg;
        else if (o == 'p')
            s.pid = atoi(optarg);
        else if (o == 'P')
            s.workload.pipeline = (uint32_t)atoi(optarg);
        else if (o == 's')
            s.seconds = atof(optarg);
        else if (o == 'k')
            s.workload.keys = (uint32_t)atoi(optarg);
        else if (o == 'n')
            s.no_fill = true;
        else if (o == 'c')
            s.workload.cluster = true;
        else if (o == 'a' && s.setups < sizeof(s.setup) / sizeof(*s.setup))
            s.setup[s.setups++] = optarg;
        else if (o == 'd')
            s.during = optarg;
        else
            errx(2, "%s", usage);
    }
    if (optind != argc - 1 || s.server == NULL || s.pid <= 0)
        errx(2, "%s", usage);
    s.workload.name = argv[optind];
    return s;
}

int main(int argc, char **argv)
{
    static struct client c;
    struct settings s = parse(argc, argv);
    signal(SIGPIPE, SIG_IGN);
    c.workload = workload_new(&s.workload);
    if (c.workload == NULL)
        errx(2, "unknown workload '%s', or --keys or --pipeline is out of range", s.workload.name);
    c.admin_fd = connect_to(s.server);
    for (unsigned i = 0; i < CONNECTIONS; i++) {
        c.fds[i] = (struct pollfd){.fd = connect_to(s.server), .events = POLLIN};
        for (unsigned k = 0; k < s.setups; k++)
            (void)query(c.fds[i].fd, s.setup[k]);
    }
    if (!s.no_fill)
        run(&c, 1e9);
    if (workload_evicts(c.workload) &&
        info_field(query(c.admin_fd, "INFO stats"), "\nevicted_keys:") == 0)
        errx(1, "the server has evicted no keys during the fill; check its maxmemory");
    if (s.seconds > 0)
        measure(&c, &s);
    workload_free(c.workload);
    return 0;
}
