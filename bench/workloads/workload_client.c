/* Runs a workload against several servers over kernel sockets, and measures each server's
 * user-space CPU time per request. The servers take short turns, so that a change in the machine's
 * speed affects all of them. run.sh starts the servers. */
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <getopt.h>
#include <math.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>
#include "user_time.h"
#include "workload.h"

#define CONNECTIONS_MAX 64
#define SERVERS_MAX 8
#define TIMEOUT_S 40
#define TURN_S 0.25
#define WARM_UP_S 0.1 /* before each turn: the other servers have displaced the CPU's caches */
#define CALIBRATION_US 60000

static const char usage[] =
    "usage: slotwire-workload [OPTION...] SERVER... WORKLOAD\n"
    "Prints one line per server: its user-space ns per request, the ns of idle polling that were\n"
    "subtracted from it, the requests per second and the hit ratio.\n"
    "  --connections N  at most 64 (default: 16)\n"
    "  --pipeline N     requests in flight on each connection (default: 32)\n"
    "  --seconds S      measured time per server (default: 1.5); 0 only fills\n"
    "  --keys N         number of keys instead of the workload's default\n"
    "  --no-fill        use the data set of an earlier run\n"
    "Each SERVER is --server IP, followed by its own options:\n"
    "  --pid PID        the server's process (required)\n"
    "  --cluster        give the keys of one request a common hash tag\n"
    "  --no-info        the server has no INFO command, so its evictions are not checked\n"
    "  --setup COMMAND  inline command for each new connection, such as AUTH; can be repeated\n"
    "  --wait           wait for the server's replica after the fill and after each turn\n"
    "  --samples FILE   append the addresses of the samples to FILE, for stages.py\n";

struct server {
    const char *address, *setup[4];
    unsigned setups;
    pid_t pid;
    bool cluster, wait, no_info;
    FILE *samples;
};

struct settings {
    struct workload_options workload;
    struct server servers[SERVERS_MAX];
    unsigned server_count;
    double seconds;
    bool no_fill;
};

/* Sums over the turns of one server. */
struct totals {
    double user_ns, polling_ns, seconds, requests, hits, misses;
};

/* The connections to one server. */
struct client {
    const struct server *server;
    struct workload *workload;
    int admin_fd;
    bool polls; /* the server is slotwire */
    struct user_time user_time;
    struct totals totals;
    uint32_t connections;
    struct pollfd fds[CONNECTIONS_MAX];
    size_t held[CONNECTIONS_MAX]; /* bytes of an incomplete reply at the start of in */
    uint8_t in[CONNECTIONS_MAX][4 * WORKLOAD_MESSAGE_MAX];
    uint8_t out[WORKLOAD_PIPELINE_MAX * WORKLOAD_MESSAGE_MAX];
};

struct reading {
    struct user_time_mark mark;
    double idle_loops;
};

static double clock_s(clockid_t clock)
{
    struct timespec t;
    clock_gettime(clock, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static double now_s(void)
{
    return clock_s(CLOCK_MONOTONIC);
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
    const char *info = c->server->no_info ? "" : query(c->admin_fd, "INFO slotwire");
    return (struct reading){user_time_now(&c->user_time),
                            info_field(info, "\nlcore_loops:") -
                                info_field(info, "\nlcore_busy_loops:")};
}

/* Returns the user-space time between two readings, times weight, and adds it to the profile. */
static double user_ns(const struct client *c, const struct reading *from, const struct reading *to,
                      double weight)
{
    if (c->server->samples != NULL)
        user_time_print(&c->user_time, &from->mark, &to->mark, weight, c->server->samples);
    return weight * user_time_ns(&c->user_time, &from->mark, &to->mark);
}

/* Returns the user-space time of that many loop iterations without work, and subtracts it from the
 * profile. */
static double polling_ns(const struct client *c, double loops)
{
    struct reading before = take_reading(c);
    usleep(CALIBRATION_US);
    struct reading after = take_reading(c);
    double measured = after.idle_loops - before.idle_loops;
    return measured > 0 ? -user_ns(c, &before, &after, -loops / measured) : 0;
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
    for (uint32_t i = 0; i < c->connections; i++)
        active += send_turn(c, i);
    while (active > 0) {
        if (poll(c->fds, c->connections, TIMEOUT_S * 1000) <= 0)
            errx(1, "no reply within %d s", TIMEOUT_S);
        bool more = now_s() < end_s;
        for (uint32_t i = 0; i < c->connections; i++)
            if (c->fds[i].revents != 0 && receive_replies(c, i) && !(more && send_turn(c, i)))
                active--;
    }
}

/* Keeps a replica that lags from using the client's CPU during another server's turn. */
static void replica_wait(const struct client *c)
{
    if (!c->server->wait)
        return;
    (void)query(c->admin_fd, "SET key:last 1");
    if (strcmp(query(c->admin_fd, "WAIT 1 30000"), ":1\r\n") != 0)
        errx(1, "the replica of %s does not catch up", c->server->address);
}

/* All servers share one CPU, so slotwire polls only during its own turn. With busy polling every
 * idle iteration costs the same, so they can be subtracted. */
static void measure_turn(struct client *c, double seconds)
{
    struct totals *sum = &c->totals;
    if (c->polls)
        (void)query(c->admin_fd, "CONFIG SET idle busy");
    run(c, WARM_UP_S);

    struct workload_counts first = workload_counts(c->workload);
    struct reading before = take_reading(c);
    double start_s = now_s();
    run(c, seconds);
    sum->seconds += now_s() - start_s;
    struct reading after = take_reading(c);
    struct workload_counts last = workload_counts(c->workload);
    sum->user_ns += user_ns(c, &before, &after, 1);
    sum->requests += (double)(last.replies - first.replies);
    sum->hits += (double)(last.hits - first.hits);
    sum->misses += (double)(last.misses - first.misses);

    replica_wait(c);
    if (c->polls) {
        sum->polling_ns += polling_ns(c, after.idle_loops - before.idle_loops);
        (void)query(c->admin_fd, "CONFIG SET idle adaptive");
    }
}

static void report(const struct client *c)
{
    const struct totals *sum = &c->totals;
    FILE *samples = c->server->samples;
    printf("%.0f %.0f %.0f ", (sum->user_ns - sum->polling_ns) / sum->requests,
           sum->polling_ns / sum->requests, sum->requests / sum->seconds);
    if (sum->hits + sum->misses > 0)
        printf("%.3f\n", sum->hits / (sum->hits + sum->misses));
    else
        printf("-\n");
    if (samples != NULL &&
        (fprintf(samples, "requests %.0f\n", sum->requests) < 0 || fclose(samples) != 0))
        err(1, "cannot write the samples of %s", c->server->address);
}

static void server_option(struct server *server, int option)
{
    if (option == 'p')
        server->pid = atoi(optarg);
    else if (option == 'c')
        server->cluster = true;
    else if (option == 'i')
        server->no_info = true;
    else if (option == 'w')
        server->wait = true;
    else if (option == 'a' && server->setups < sizeof(server->setup) / sizeof(*server->setup))
        server->setup[server->setups++] = optarg;
    else if (option != 'f')
        errx(2, "%s", usage);
    else if ((server->samples = fopen(optarg, "a")) == NULL)
        err(1, "cannot open %s", optarg);
}

static struct settings parse(int argc, char **argv)
{
    static const struct option options[] = {{"server", 1, NULL, 'h'},
                                            {"pid", 1, NULL, 'p'},
                                            {"pipeline", 1, NULL, 'P'},
                                            {"seconds", 1, NULL, 's'},
                                            {"keys", 1, NULL, 'k'},
                                            {"no-fill", 0, NULL, 'n'},
                                            {"cluster", 0, NULL, 'c'},
                                            {"no-info", 0, NULL, 'i'},
                                            {"setup", 1, NULL, 'a'},
                                            {"wait", 0, NULL, 'w'},
                                            {"samples", 1, NULL, 'f'},
                                            {"connections", 1, NULL, 'C'},
                                            {0}};
    struct settings s = {.workload = {.connections = 16, .pipeline = 32, .seed = 1},
                         .seconds = 1.5};
    for (int o; (o = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        if (o == 'h' && s.server_count < SERVERS_MAX)
            s.servers[s.server_count++].address = optarg;
        else if (o == 'P')
            s.workload.pipeline = (uint32_t)atoi(optarg);
        else if (o == 's')
            s.seconds = atof(optarg);
        else if (o == 'k')
            s.workload.keys = (uint32_t)atoi(optarg);
        else if (o == 'n')
            s.no_fill = true;
        else if (o == 'C' && atoi(optarg) > 0 && atoi(optarg) <= CONNECTIONS_MAX)
            s.workload.connections = (uint32_t)atoi(optarg);
        else if (s.server_count > 0)
            server_option(&s.servers[s.server_count - 1], o);
        else
            errx(2, "%s", usage);
    }
    if (optind != argc - 1 || s.server_count == 0)
        errx(2, "%s", usage);
    s.workload.name = argv[optind];
    return s;
}

/* Connects to the server and creates its data set. */
static void client_start(struct client *c, const struct settings *s, const struct server *server)
{
    struct workload_options options = s->workload;
    options.cluster = server->cluster;
    c->server = server;
    c->connections = options.connections;
    c->workload = workload_new(&options);
    if (c->workload == NULL)
        errx(2, "unknown workload '%s', or --keys or --pipeline is out of range", options.name);
    c->admin_fd = connect_to(server->address);
    c->polls = take_reading(c).idle_loops > 0;
    for (unsigned i = 0; i < c->connections; i++) {
        c->fds[i] = (struct pollfd){.fd = connect_to(server->address), .events = POLLIN};
        for (unsigned k = 0; k < server->setups; k++)
            (void)query(c->fds[i].fd, server->setup[k]);
    }
    if (!s->no_fill)
        run(c, 1e9);
    replica_wait(c);
    if (workload_evicts(c->workload) && !server->no_info &&
        info_field(query(c->admin_fd, "INFO stats"), "\nevicted_keys:") == 0)
        errx(1, "%s has evicted no keys during the fill; check its maxmemory", server->address);
    if (s->seconds > 0 && !user_time_start(&c->user_time, server->pid))
        err(1, "cannot sample process %d with perf events", (int)server->pid);
    workload_set_phase(c->workload, WORKLOAD_RUN);
}

int main(int argc, char **argv)
{
    static struct client clients[SERVERS_MAX];
    struct settings s = parse(argc, argv);
    double turns = ceil(s.seconds / TURN_S);
    signal(SIGPIPE, SIG_IGN);
    for (unsigned i = 0; i < s.server_count; i++)
        client_start(&clients[i], &s, &s.servers[i]);
    for (int turn = 0; turn < turns; turn++) {
        for (unsigned i = 0; i < s.server_count; i++)
            measure_turn(&clients[i], s.seconds / turns);
    }
    for (unsigned i = 0; i < s.server_count; i++) {
        if (turns > 0)
            report(&clients[i]);
        workload_free(clients[i].workload);
    }
    return 0;
}
