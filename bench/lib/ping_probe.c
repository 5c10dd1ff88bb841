/* How long a PING takes, one at a time, over kernel TCP: on the cluster bus (answered with a PONG
 * by whoever owns the port, known or not) or as a client; or a client's GET of any of KEYS keys
 * that DEBUG POPULATE has made.
 *
 *   slotwire-ping-probe bus|client|get:KEYS ADDRESS PORT COUNT THREAD
 *
 * Prints the median, the 99th and the 99.9th percentile and the maximum, in µs; then the same of
 * those requests during which the kernel left the CPU to THREAD, which answers them, and how many
 * percent they are: on a busy machine the rest says more of the scheduler than of the server. */
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include "bus_codec.h"
#include "check.h"
#include "clock.h"
#include "histogram.h"
#include "rng.h"

#define GAP_US 500 /* between two: this much, and up to as much again, so that no rhythm is met */
#define ANSWER_S 5
#define WAITED_NS 100000 /* a thread that waited less for its CPU had it */

static int peer_connect(const char *address, uint16_t port)
{
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(port)};
    struct timeval patience = {.tv_sec = ANSWER_S};
    int on = 1, fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (inet_pton(AF_INET, address, &to.sin_addr) != 1 ||
        connect(fd, (struct sockaddr *)&to, sizeof(to)) != 0) {
        perror(address);
        exit(1);
    }
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    return fd;
}

static size_t bus_ping_write(uint8_t *buf, size_t size)
{
    static const uint8_t no_slots[BUS_SLOTS_SIZE];
    struct bus_header header = {.type = BUS_PING,
                                .port = 6379,
                                .cport = 6379 + BUS_PORT_OFFSET,
                                .flags = BUS_NODE_MASTER | BUS_NODE_MYSELF,
                                .sender = (const uint8_t *)"ffffffffffffffffffff"
                                                           "ffffffffffffffffffff",
                                .slots = no_slots};
    struct bus_writer w;
    bus_write_begin(&w, buf, size, &header);
    return bus_write_end(&w);
}

static void read_all(int fd, uint8_t *to, size_t len)
{
    while (len > 0) {
        ssize_t got = recv(fd, to, len, 0);
        if (got <= 0) {
            fprintf(stderr, "no answer within %d s\n", ANSWER_S);
            exit(1);
        }
        to += got;
        len -= (size_t)got;
    }
}

/* "+PONG", or a value behind its length. */
static void read_reply(int fd)
{
    static uint8_t value[65536];
    char line[32] = "";
    for (size_t len = 0; !strchr(line, '\n') && len + 1 < sizeof(line); len++)
        read_all(fd, (uint8_t *)line + len, 1);
    long len = line[0] == '$' ? atol(line + 1) + 2 : 0;
    if (len < 0 || len > (long)sizeof(value) || (line[0] != '$' && line[0] != '+')) {
        fprintf(stderr, "unexpected reply: %s\n", line);
        exit(1);
    }
    read_all(fd, value, (size_t)len);
}

static void read_pong(int fd)
{
    static const struct bus_limits limits = {BUS_FRAME_MAX, BUS_FRAME_MAX, false};
    static uint8_t answer[BUS_FRAME_MAX];
    uint32_t len;
    enum bus_reason why;
    read_all(fd, answer, BUS_HEADER_SIZE);
    CHECK(bus_frame_length((struct slice){answer, BUS_HEADER_SIZE}, &limits, &len, &why) == BUS_OK);
    read_all(fd, answer + BUS_HEADER_SIZE, len - BUS_HEADER_SIZE);
}

/* How long the thread was ready to run and did not, since it exists. */
static uint64_t waited_ns(const char *thread)
{
    char path[64];
    unsigned long ran, waited;
    snprintf(path, sizeof(path), "/proc/%s/schedstat", thread);
    FILE *f = fopen(path, "re");
    if (!f || fscanf(f, "%lu %lu", &ran, &waited) != 2) {
        perror(path);
        exit(1);
    }
    fclose(f);
    return waited;
}

static void percentiles_print(const struct histogram *h)
{
    printf("%lu %lu %lu %lu ", histogram_percentile(h, 50), histogram_percentile(h, 99),
           histogram_percentile(h, 99.9), h->max);
}

/* One request, answered. */
static void ask(int fd, const char *kind, struct rng *rng)
{
    uint8_t request[BUS_SIZE_PLAIN] = "PING\r\n";
    bool bus = strcmp(kind, "bus") == 0;
    size_t len = bus ? bus_ping_write(request, sizeof(request)) : 6;
    if (strncmp(kind, "get:", 4) == 0)
        len = (size_t)snprintf((char *)request, sizeof(request), "GET key:%lu\r\n",
                               rng_below(rng, strtoul(kind + 4, NULL, 10)));
    CHECK(send(fd, request, len, 0) == (ssize_t)len);
    if (bus)
        read_pong(fd);
    else
        read_reply(fd);
}

int main(int argc, char **argv)
{
    if (argc != 6) {
        fprintf(stderr, "usage: %s bus|client|get:KEYS ADDRESS PORT COUNT THREAD\n", argv[0]);
        return 2;
    }
    int fd = peer_connect(argv[2], (uint16_t)atoi(argv[3]));
    clock_init();
    static struct histogram times, undisturbed;
    struct rng rng;
    rng_seed(&rng, 1);
    for (long left = atol(argv[4]); left > 0; left--) {
        usleep(GAP_US + (useconds_t)rng_below(&rng, GAP_US));
        uint64_t waited = waited_ns(argv[5]), sent_us = clock_now_us();
        ask(fd, argv[1], &rng);
        uint64_t took_us = clock_now_us() - sent_us;
        histogram_add(&times, took_us);
        if (waited_ns(argv[5]) - waited < WAITED_NS)
            histogram_add(&undisturbed, took_us);
    }
    percentiles_print(&times);
    percentiles_print(&undisturbed);
    printf("%lu\n", undisturbed.count * 100 / times.count);
    close(fd);
    return 0;
}
