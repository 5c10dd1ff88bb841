#include "reset_guard.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#include "answer_filter.h"
#include "capabilities.h"
#include "check.h"
#include "clock.h"
#include "guard_reopen.h"
#include "orphan_file.h"
#include "log.h"
#include "port_claim.h"
#include "port_standby.h"
#include "tcp_orphan.h"
#include "trunk.h"

#define NAME "slotwire-guard"
#define FRAME_SIZE 65536

/* Times at which the RSTs are sent, after the crash or after a reopened port's link has come up.
 * They are repeated because they can be lost and are not acknowledged. Linux sends at most two
 * challenge ACKs per second and connection. The steps after RESET_STEPS are for a reopened port: a
 * switch may discard frames for a while after the link is up, with spanning tree for 30 s. */
static const uint16_t reset_times_ms[] = {0,    100,  700,  1400,  2200,  3000, 4000,
                                          5000, 7000, 9000, 12000, 20000, 32000};
#define RESET_STEPS 4
/* ECHO_MS: how long frames sent by the crashed node may still arrive. PROBE_MS: interval at which
 * the guard probes for another host with the node's address. PROBE_WAIT_MS: time for that host to
 * answer. REPLACED_MS: how long the guard goes on with its RSTs on a reopened port if it does. */
#define ECHO_MS 1000
#define PROBE_MS 10000
#define PROBE_WAIT_MS 300
#define REPLACED_MS 1500
#define BURST 256 /* frames or connections between two checks for a successor */

/* Shared by both processes. The connection pools of the TCP engines follow, each page-aligned. */
struct guard_memory {
    /* Robust mutex held by the node's main thread. The kernel releases it when that thread dies,
     * before it tears down the node's memory, which can take seconds. A pipe would close only
     * afterwards. */
    pthread_mutex_t node_lives;
    struct responder_host host;
    uint64_t lease_expire_us;           /* of host.address[LEASED]; 0: there is no lease */
    bool hugepages, physical_addresses; /* as in struct eal */
    int cpu;                            /* of the first lcore */
};

/* With DHCP, the list of addresses has one entry fewer, so its last place is free. */
#define LEASED (RESPONDER_ADDRESSES - 1)

static struct {
    struct reset_guard_options options;
    char orphan_file[PATH_MAX];  /* in `dir`, the node's working directory */
    struct guard_memory *memory; /* NULL: there is no guard */
    size_t pool_bytes;
    int socket; /* this process's end of the socket pair */
    pid_t pid;
    int claim;    /* the node's claim on its port, which it shares with a guard that reopens it */
    int listener; /* in the guard: for the next node's request for the port */
    int sender; /* in the node: the guard's socket on a shared interface, until it is handed over */
} guard = {.socket = -1, .claim = -1, .listener = -1, .sender = -1};

static size_t pages(size_t bytes)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    return (bytes + page - 1) / page * page;
}

void *reset_guard_pool(unsigned engine)
{
    if (guard.memory == NULL || engine >= guard.options.engines)
        return NULL;
    return (char *)guard.memory + pages(sizeof(*guard.memory)) + engine * guard.pool_bytes;
}

/* ---- in the guard ---- */

static void capabilities_drop(uint64_t kept)
{
    /* After other errors, the kernel or a seccomp filter does not let the process change them. */
    if (!capabilities_keep(kept) && errno == ENOMEM)
        _exit(EXIT_FAILURE);
}

/* The guard parses frames from the network, and needs no capability for the descriptors that the
 * node passes. Only root's access to a `dir` of another user is kept, for the orphan file. A guard
 * that reopens the port drops its capabilities only after that, before it reads a frame. */
static void privileges_drop(void)
{
    char dir[PATH_MAX];
    bool writable = getcwd(dir, sizeof(dir)) != NULL && capabilities_needless_for_writing(dir);
    capabilities_drop(writable ? 0 : CAPABILITY(CAP_DAC_OVERRIDE));
}

/* Detaches from the node's terminal, log, listening sockets and working directory. */
static void detach(void)
{
    log_close();
    int null = open("/dev/null", O_RDWR);
    for (int fd = 0; fd <= STDERR_FILENO; fd++)
        dup2(null, fd);
    dup2(guard.socket, STDERR_FILENO + 1);
    guard.socket = STDERR_FILENO + 1;
    close_range((unsigned)guard.socket + 1, ~0u, 0);
    (void)!chdir("/");
    setsid();
}

/* Overwrites the node's command line with the guard's name, for ps. */
static void name_set(void)
{
    char line[4096];
    int fd = open("/proc/self/cmdline", O_RDONLY | O_CLOEXEC);
    ssize_t len = fd < 0 ? 0 : read(fd, line, sizeof(line));
    if (fd >= 0)
        close(fd);
    prctl(PR_SET_NAME, NAME);
    if (len <= 0)
        return;
    memset(program_invocation_name, 0, (size_t)len);
    snprintf(program_invocation_name, (size_t)len, NAME " of %d", (int)getppid());
}

/* Descriptors that the node passes once it is ready: one for access to its port, then its TAP
 * queues. For a port that the guard reopens, the only one is the node's claim. */
#define HANDED_MAX (1 + PORT_TAP_QUEUES_MAX)

union handed {
    struct cmsghdr header;
    char bytes[CMSG_SPACE(HANDED_MAX * sizeof(int))];
};

/* Waits for the node's descriptors and returns their count, which is 0 if the guard cannot use
 * the port. Returns -1 if the node exited before it was ready. */
static int handover_await(int fds[HANDED_MAX])
{
    union handed control;
    char byte;
    struct iovec data = {&byte, 1};
    struct msghdr message = {.msg_iov = &data,
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof(control)};
    ssize_t got;
    while ((got = recvmsg(guard.socket, &message, 0)) < 0 && errno == EINTR)
        continue;
    if (got != 1)
        return -1;
    if (message.msg_controllen < CMSG_LEN(sizeof(int)))
        return 0;
    size_t bytes = control.header.cmsg_len - CMSG_LEN(0);
    memcpy(fds, CMSG_DATA(&control.header), bytes);
    return (int)(bytes / sizeof(int));
}

struct walk {
    unsigned engine;
    uint32_t at;
};

/* Iterates over the open connections of all engines. Returns false at the end. */
static bool orphan_next(void *walk, struct tcp_orphan *left)
{
    struct walk *w = walk;
    for (; w->engine < guard.options.engines; w->engine++, w->at = 0)
        if (tcp_orphan_next(reset_guard_pool(w->engine), guard.options.conns_max, &w->at, left))
            return true;
    return false;
}

/* Sends a frame of the responder in the VLAN of its network, with the marks of its class. */
static void frame_send(const struct port_standby *port, uint8_t *frame, size_t len)
{
    if (!guard.options.networks.marked) {
        port_standby_send(port, frame, len);
        return;
    }
    uint16_t control = trunk_frame_mark(&guard.options.networks, frame, len);
    responder_checksum_update(frame);
    port_standby_send_tagged(port, frame, len, control);
}

/* Returns the length of the next frame for one of the node's networks, or 0 if none is pending. */
static size_t frame_receive(const struct port_standby *port, uint8_t *frame, size_t size)
{
    if (!guard.options.networks.trunk)
        return port_standby_receive(port, frame, size);
    for (;;) {
        uint16_t vlan;
        size_t len = port_standby_receive_any(port, frame, size, &vlan);
        if (len == 0 || trunk_frame_admit(&guard.options.networks, frame, len, vlan))
            return len;
    }
}

/* Returns true once a new node wants the port. Versions without claims only send the request. */
static bool has_successor(void)
{
    static bool found;
    found =
        found || port_standby_accept(guard.listener) ||
        (guard.claim >= 0 && port_claim_exists(&guard.options.port, PORT_CLAIM_NODE, guard.claim));
    return found;
}

static void resets_send(const struct port_standby *port)
{
    uint8_t frame[RESPONDER_FRAME_MAX];
    struct tcp_orphan left;
    struct walk walk = {0};
    for (unsigned count = 1; orphan_next(&walk, &left); count++) {
        const struct responder_host *host = &guard.memory->host;
        if (left.snd_una != left.snd_nxt)
            frame_send(port, frame, responder_reset(host, &left, left.snd_una, frame));
        frame_send(port, frame, responder_reset(host, &left, left.snd_nxt, frame));
        /* The successor finds the rest in the orphan file. */
        if (port->relay != NULL && count % BURST == 0 && has_successor())
            return;
    }
}

static void probes_send(const struct port_standby *port)
{
    uint8_t frame[RESPONDER_FRAME_MAX];
    for (int i = 0; i < RESPONDER_ADDRESSES; i++) {
        size_t len = responder_probe_address(&guard.memory->host, i, frame);
        if (len > 0)
            frame_send(port, frame, len);
    }
}

/* The guard's work after the crash. Times are in ms since the crash. */
struct response {
    struct port_standby port;
    uint64_t crash_us, now_ms, end_ms;
    uint64_t start_ms, next_ms; /* of the timer's first and next step */
    unsigned step;
    /* For a reopened port only. */
    enum link_state { LINK_DOWN, LINK_UP, LINK_FORWARDING } link;
    bool received; /* a frame has arrived since the link came up */
    struct answer_filter filter;
};

/* Answers a burst of frames. Returns false if the guard must exit, because another host now has the
 * address. */
static bool frames_answer(struct response *r)
{
    static uint8_t frame[FRAME_SIZE];
    const bool reopened = r->port.relay != NULL;
    struct responder_frame answer;
    size_t len;
    for (int i = 0; i < BURST && (len = frame_receive(&r->port, frame, sizeof(frame))) > 0; i++) {
        enum responder_result result = responder_input(&guard.memory->host, frame, len, &answer);
        r->received = true;
        if ((result == RESPONDER_REPLACED && !reopened) ||
            (result == RESPONDER_ECHO && r->now_ms > ECHO_MS))
            return false;
        /* An ARP proxy may answer the very first probe, when the peers still need their RSTs. */
        if (result == RESPONDER_REPLACED && r->filter.refuses) {
            r->filter.refuses = r->filter.resolves = false;
            r->end_ms = r->now_ms + REPLACED_MS;
        }
        if (result == RESPONDER_ANSWER && (!reopened || answer_filter_permits(&r->filter, &answer)))
            frame_send(&r->port, answer.bytes, answer.len);
    }
    return true;
}

/* Restarts the timer when a reopened port's link comes up, and again when the first frame shows
 * that the switch is forwarding. Only then can the probes find another owner of the address. */
static void link_follow(struct response *r)
{
    r->received &= r->port.relay->link_up;
    enum link_state link = r->received              ? LINK_FORWARDING
                           : r->port.relay->link_up ? LINK_UP
                                                    : LINK_DOWN;
    if (link != r->link) {
        r->link = link;
        r->step = 0;
        r->start_ms = r->now_ms;
        r->next_ms = link == LINK_DOWN ? r->end_ms : r->now_ms;
    }
    r->filter.resolves = r->filter.refuses && link == LINK_FORWARDING && r->step > 0 &&
                         r->now_ms >= r->start_ms + PROBE_WAIT_MS;
}

/* Allows SIGTERM once the peers have been notified, or the orphan file has been written. A service
 * manager kills the remaining processes of the node before it starts the next one. */
static void signals_allow(void)
{
    sigset_t set;
    sigemptyset(&set);
    signal(SIGTERM, SIG_DFL);
    sigprocmask(SIG_SETMASK, &set, NULL);
}

/* Sends the packets of this timer step: RSTs at first, later a probe for another owner of the
 * address. Returns false if the port is gone. */
static bool timer_step(struct response *r)
{
    const bool reopened = r->port.relay != NULL;
    const unsigned reset_steps = reopened ? count_of(reset_times_ms) : RESET_STEPS;
    uint8_t frame[RESPONDER_FRAME_MAX];
    size_t len;
    if (r->step < reset_steps) {
        if (reopened && r->filter.refuses)
            probes_send(&r->port);
        resets_send(&r->port);
        signals_allow();
    } else if (!port_standby_exists(&r->port)) {
        return false;
    } else if ((len = responder_probe(&guard.memory->host, frame)) > 0) {
        frame_send(&r->port, frame, len);
    }
    r->step++;
    r->next_ms =
        r->step < reset_steps ? r->start_ms + reset_times_ms[r->step] : r->now_ms + PROBE_MS;
    return true;
}

static void respond(struct response *r)
{
    const bool reopened = r->port.relay != NULL;
    struct pollfd fds[] = {{.fd = r->port.fd, .events = POLLIN},
                           {.fd = guard.listener, .events = POLLIN}};
    while ((r->now_ms = (clock_now_us() - r->crash_us) / 1000) < r->end_ms) {
        if (guard.memory->lease_expire_us != 0 && clock_now_us() >= guard.memory->lease_expire_us)
            guard.memory->host.address[LEASED] = (struct ip_addr){0};
        if ((r->now_ms >= r->next_ms && !timer_step(r)) || !frames_answer(r))
            return;
        if (reopened)
            link_follow(r);
        int wait_ms = r->next_ms > r->now_ms ? (int)(r->next_ms - r->now_ms) : 0;
        (void)poll(fds, 2, reopened && wait_ms > 0 ? GUARD_SUCCESSOR_POLL_MS : wait_ms);
        bool suspect = reopened || (fds[0].revents & POLLERR) != 0;
        if ((suspect && !port_standby_exists(&r->port)) || has_successor())
            return;
    }
}

/* Without memory, the filter knows no connection, and only the timer's RSTs are sent. */
static void filter_fill(struct answer_filter *filter)
{
    struct tcp_orphan left;
    size_t count = 0;
    for (struct walk walk = {0}; orphan_next(&walk, &left);)
        count++;
    *filter = (struct answer_filter){.orphans = calloc(count, sizeof(left)), .refuses = true};
    for (struct walk walk = {0};
         filter->orphans != NULL && filter->count < count && orphan_next(&walk, &left);)
        filter->orphans[filter->count++] = left;
    answer_filter_prepare(filter);
}

/* Returns false if the port cannot be reopened, or if no crash has left a peer to notify. */
static bool port_reopen(struct response *r)
{
    static struct port_relay relay;
    struct guard_reopen plan = {.relay = {.config = guard.options.config,
                                          .spec = guard.options.port,
                                          .lcore_count = (int)guard.options.engines,
                                          .cpu = guard.memory->cpu,
                                          .hugepages = guard.memory->hugepages,
                                          .node_claim = guard.claim},
                                .needs_hugepages = guard.memory->physical_addresses,
                                .node_socket = guard.socket,
                                .end_us = r->crash_us + r->end_ms * 1000,
                                .has_successor = has_successor};
    memcpy(plan.relay.mac, guard.memory->host.mac, sizeof(plan.relay.mac));
    if (guard.memory->host.stopped || !orphan_next(&(struct walk){0}, &(struct tcp_orphan){0}))
        return false;
    signals_allow();
    if (!guard_reopen(&plan, &relay))
        return false;
    capabilities_drop(0);
    r->port.fd = relay.fd;
    r->port.relay = &relay;
    r->next_ms = r->end_ms;
    filter_fill(&r->filter);
    return true;
}

/* On a shared interface, the addresses and all other ports are the host's, and its kernel answers
 * for the closed ports. The guard therefore receives nothing, and only resets the connections. */
static void shared_resets_send(struct response *r)
{
    for (unsigned step = 0; step < RESET_STEPS; step++) {
        uint64_t due_us = r->crash_us + reset_times_ms[step] * UINT64_C(1000);
        uint64_t now_us = clock_now_us();
        if (due_us > now_us)
            usleep((useconds_t)(due_us - now_us));
        resets_send(&r->port);
        signals_allow();
    }
}

[[noreturn]] static void guard_run(void)
{
    const bool reopens = port_relay_is_needed(&guard.options.port);
    sigset_t all;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    if (!reopens)
        privileges_drop();
    detach();
    name_set();
    int fds[HANDED_MAX], count = handover_await(fds);
    if (count < 0 || pthread_mutex_lock(&guard.memory->node_lives) != EOWNERDEAD)
        _exit(EXIT_SUCCESS);
    struct response r = {.port.vlan = guard.options.networks.network[0].vlan,
                         .crash_us = clock_now_us(),
                         .end_ms = GUARD_RESPONDS_MS};
    if (guard.options.port.shared && count > 0) {
        r.port.fd = fds[0];
        shared_resets_send(&r);
        _exit(EXIT_SUCCESS);
    }
    guard.claim = reopens && count > 0 ? fds[0] : -1;
    guard.listener = port_standby_listen(&guard.options.port);
    port_standby_silence(fds + 1, count - 1);
    bool shared = !reopens && count > 0 && port_standby_take(&r.port, fds[0]);
    /* The next node may arrive before the port is reopened, and then sends the RSTs itself. */
    if (!shared)
        orphan_file_write(guard.orphan_file, orphan_next, &(struct walk){0});
    if (shared || (guard.claim >= 0 && port_reopen(&r))) {
        respond(&r);
        close(r.port.fd); /* before the next node sees this process exit */
    }
    _exit(EXIT_SUCCESS);
}

/* ---- in the node ---- */

/* Without them, as under qemu-user, a guard would miss the node's death and keep the port. */
static bool has_robust_futexes(void)
{
    void *head;
    size_t len;
    return syscall(SYS_get_robust_list, 0, &head, &len) == 0;
}

static bool memory_make(void)
{
    pthread_mutexattr_t kind;
    size_t bytes = pages(sizeof(*guard.memory)) + guard.options.engines * guard.pool_bytes;
    void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED)
        return false;
    guard.memory = memory;
    pthread_mutexattr_init(&kind);
    pthread_mutexattr_setpshared(&kind, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setrobust(&kind, PTHREAD_MUTEX_ROBUST);
    pthread_mutex_init(&guard.memory->node_lives, &kind);
    pthread_mutexattr_destroy(&kind);
    return pthread_mutex_lock(&guard.memory->node_lives) == 0;
}

void reset_guard_begin(const struct reset_guard_options *options)
{
    int ends[2] = {-1, -1};
    signal(SIGCHLD, SIG_DFL); /* if SIG_IGN was inherited, an exited guard's PID could be reused */
    guard.options = *options;
    guard.claim = port_claim_take(&options->port, PORT_CLAIM_NODE);
    if (getcwd(guard.orphan_file, sizeof(guard.orphan_file) - sizeof("/" ORPHAN_FILE)) != NULL)
        strcat(guard.orphan_file, "/" ORPHAN_FILE);
    guard.pool_bytes = pages(tcp_pool_bytes(options->conns_max));
    bool made = has_robust_futexes() && memory_make() &&
                socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) == 0;
    guard.pid = made ? fork() : -1;
    if (guard.pid == 0) {
        guard.socket = ends[1];
        guard_run();
    }
    if (guard.pid < 0)
        log_warning(
            "Cannot start slotwire-guard: %s. Connections will not be reset if this node crashes",
            strerror(errno));
    if (ends[1] >= 0)
        close(ends[1]);
    guard.socket = ends[0];
    if (guard.pid > 0 && options->port.shared) /* the node is about to drop CAP_NET_RAW */
        guard.sender = port_standby_open(&options->port);
}

void reset_guard_arm(const struct responder_host *host, const struct eal *eal)
{
    union handed control = {.header = {.cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS}};
    struct iovec data = {"", 1};
    struct msghdr message = {.msg_iov = &data, .msg_iovlen = 1};
    int fds[HANDED_MAX];
    if (guard.pid <= 0)
        return;
    guard.memory->host = *host;
    guard.memory->hugepages = eal->hugepages;
    guard.memory->physical_addresses = eal->physical_addresses;
    guard.memory->cpu = eal->lcore[0].cpu;
    int queues = port_standby_node_queues(&guard.options.port, fds + 1);
    if (guard.options.port.shared)
        fds[0] = guard.sender;
    else if (port_relay_is_needed(&guard.options.port))
        fds[0] = dup(guard.claim);
    else
        fds[0] = port_standby_open(&guard.options.port);
    if (fds[0] >= 0) {
        size_t bytes = (size_t)(1 + queues) * sizeof(int);
        memcpy(CMSG_DATA(&control.header), fds, bytes);
        control.header.cmsg_len = CMSG_LEN(bytes);
        message.msg_control = &control;
        message.msg_controllen = CMSG_SPACE(bytes);
    }
    (void)!sendmsg(guard.socket, &message, MSG_NOSIGNAL);
    if (fds[0] >= 0)
        close(fds[0]);
}

void reset_guard_lease(const struct ip_addr *address, uint64_t expire_us)
{
    if (guard.memory == NULL)
        return;
    guard.memory->host.address[LEASED] = *address;
    guard.memory->lease_expire_us = expire_us;
}

void reset_guard_stopping(void)
{
    if (guard.memory != NULL)
        guard.memory->host.stopped = true;
}

void reset_guard_end(void)
{
    if (guard.pid <= 0)
        return;
    kill(guard.pid, SIGKILL);
    close(guard.socket);
    while (waitpid(guard.pid, NULL, 0) < 0 && errno == EINTR)
        continue;
    guard.pid = 0;
}
