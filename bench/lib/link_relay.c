/* Emulates a bad link: forwards frames between two TAP devices in real time, with the impairments
 * of link_model.h. It does not depend on netem, which some kernels lack.
 *
 * link-relay LINK DEVICE DEVICE SEED creates the devices, and the caller moves each into its own
 * namespace. Runs until it is killed. */
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>
#include "bad_links.h"

#define FRAMES_MAX 8192 /* in flight; more wait in the devices */
#define FRAME_BYTES 1600

struct frame {
    uint64_t at_us, order;
    uint16_t len;
    uint8_t to;
    bool held, used;
    uint8_t bytes[FRAME_BYTES];
};

static struct frame frames[FRAMES_MAX];
static uint32_t heap[FRAMES_MAX], heap_count, unused[FRAMES_MAX], unused_count;
static struct link_direction ways[2];
static int devices[2];

static uint64_t now_us(void)
{
    struct timespec ts;
    clock_gettime(CLOCK_MONOTONIC, &ts);
    return (uint64_t)ts.tv_sec * 1000000 + (uint64_t)ts.tv_nsec / 1000;
}

static bool before(uint32_t a, uint32_t b)
{
    const struct frame *x = &frames[a], *y = &frames[b];
    return x->at_us != y->at_us ? x->at_us < y->at_us : x->order < y->order;
}

static void heap_push(uint32_t f)
{
    uint32_t i = heap_count++;
    for (; i && before(f, heap[(i - 1) / 2]); i = (i - 1) / 2)
        heap[i] = heap[(i - 1) / 2];
    heap[i] = f;
}

static uint32_t heap_pop(void)
{
    uint32_t top = heap[0], last = heap[--heap_count], i = 0;
    for (;;) {
        uint32_t child = 2 * i + 1;
        if (child + 1 < heap_count && before(heap[child + 1], heap[child]))
            child++;
        if (child >= heap_count || !before(heap[child], last))
            break;
        heap[i] = heap[child];
        i = child;
    }
    heap[i] = last;
    return top;
}

static int device_open(const char *name)
{
    struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", name);
    if (fd < 0 || ioctl(fd, TUNSETIFF, &request) != 0) {
        fprintf(stderr, "link-relay: cannot create TAP device %s: %s\n", name, strerror(errno));
        exit(1);
    }
    return fd;
}

static void take(int from, const struct link_config *l, struct rng *rng)
{
    static uint64_t order;
    while (unused_count) {
        struct frame *f = &frames[unused[unused_count - 1]];
        ssize_t len = read(devices[from], f->bytes, sizeof(f->bytes));
        if (len <= 0)
            return;
        uint64_t at_us = now_us();
        bool tcp = len >= 54 && f->bytes[12] == 8 && f->bytes[13] == 0 && f->bytes[23] == 6;
        /* Only TCP over IPv4 is dropped or rate-limited, so ARP always succeeds. */
        enum link_frame kind = link_frame_of(f->bytes, (uint32_t)len);
        if (link_marks(l, &ways[from], at_us))
            link_mark(f->bytes);
        if (tcp && (link_loses(l, &ways[from], rng, at_us, kind) ||
                    !link_arrival(l, &ways[from], rng, at_us, (uint32_t)len, &at_us)))
            continue;
        f->held = l->ack_hold_us && kind == LINK_BARE_ACK;
        f->at_us = f->held ? link_ack_held(l, at_us) : at_us;
        f->order = order++;
        f->len = (uint16_t)len;
        f->to = (uint8_t)(1 - from);
        heap_push(unused[--unused_count]);
    }
}

/* A later acknowledgement of the same connection makes a held one superfluous. */
static bool replaces(const struct frame *next, const struct frame *f)
{
    const uint32_t addresses_and_ports = 26, len = 12; /* both are TCP over IPv4 */
    return f->held && next->held && next->at_us == f->at_us && next->to == f->to &&
           memcmp(next->bytes + addresses_and_ports, f->bytes + addresses_and_ports, len) == 0;
}

static void deliver(void)
{
    while (heap_count && frames[heap[0]].at_us <= now_us()) {
        uint32_t number = heap_pop();
        const struct frame *f = &frames[number];
        bool replaced = heap_count && replaces(&frames[heap[0]], f);
        if (!replaced && write(devices[f->to], f->bytes, f->len) < 0 && errno != EIO)
            fprintf(stderr, "link-relay: cannot forward a frame: %s\n", strerror(errno));
        unused[unused_count++] = number;
    }
}

int main(int argc, char **argv)
{
    const struct bad_link *link = argc == 5 ? bad_link_find(argv[1]) : NULL;
    if (!link) {
        fputs("usage: link-relay LINK DEVICE DEVICE SEED\n", stderr);
        return 2;
    }
    struct rng rng;
    rng_seed(&rng, strtoull(argv[4], NULL, 10));
    for (int i = 0; i < 2; i++)
        devices[i] = device_open(argv[2 + i]);
    for (uint32_t i = 0; i < FRAMES_MAX; i++)
        unused[unused_count++] = i;
    prctl(PR_SET_TIMERSLACK, 1);
    puts("ready");
    fflush(stdout);
    for (;;) {
        struct pollfd fds[2] = {{.fd = devices[0], .events = POLLIN},
                                {.fd = devices[1], .events = POLLIN}};
        uint64_t now = now_us(), at_us = heap_count ? frames[heap[0]].at_us : now + 100000;
        uint64_t wait_us = at_us > now ? at_us - now : 0;
        struct timespec wait = {(time_t)(wait_us / 1000000), (long)(wait_us % 1000000) * 1000};
        if (ppoll(fds, 2, &wait, NULL) < 0 && errno != EINTR)
            return 1;
        for (int i = 0; i < 2; i++)
            take(i, &link->config, &rng);
        deliver();
    }
}
