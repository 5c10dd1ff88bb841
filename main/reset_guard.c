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
#include "capabilities.h"
#include "clock.h"
#include "orphan_file.h"
#include "log.h"
#include "port_standby.h"
#include "tcp_orphan.h"
#include "trunk.h"

#define NAME "slotwire-guard"
#define FRAME_SIZE 65536

/* Times after the crash at which the RSTs are sent. They are repeated because they can be lost and
 * are not acknowledged. Linux sends at most two challenge ACKs per second and connection. */
static const uint16_t reset_times_ms[] = {0, 100, 700, 1400};
/* ECHO_MS: how long frames sent by the crashed node may still arrive. PROBE_MS: interval at which
 * the guard probes for another host with the node's address. */
#define ECHO_MS 1000
#define PROBE_MS 10000
#define RESET_STEPS (sizeof(reset_times_ms) / sizeof(reset_times_ms[0]))

/* Shared by both processes. The connection pools of the TCP engines follow, each page-aligned. */
struct guard_memory {
    /* Robust mutex held by the node's main thread. The kernel releases it when that thread dies,
     * before it tears down the node's memory, which can take seconds. A pipe would close only
     * afterwards. */
    pthread_mutex_t node_lives;
    struct responder_host host;
    uint64_t lease_expire_us; /* of host.address[LEASED]; 0: there is no lease */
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
} guard = {.socket = -1};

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

/* The guard parses frames from the network, and needs no capability for the descriptors that the
 * node passes. Only root's access to a `dir` of another user is kept, for the orphan file. */
static void privileges_drop(void)
{
    char dir[PATH_MAX];
    bool writable = getcwd(dir, sizeof(dir)) != NULL && capabilities_needless_for_writing(dir);
    (void)capabilities_keep(writable ? 0 : CAPABILITY(CAP_DAC_OVERRIDE));
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
}

/* Detaches from the node's terminal, log, listening sockets and working directory. */
static void detach(void)
{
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
 * queues. */
#define HANDED_MAX (1 + PORT_TAP_QUEUES_MAX)

union handed {
    struct cmsghdr header;
    char bytes[CMSG_SPACE(HANDED_MAX * sizeof(int))];
};

/* Waits for the node's descriptors and returns their count, which is 0 if no other process can use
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

static void resets_send(const struct port_standby *port)
{
    uint8_t frame[RESPONDER_FRAME_MAX];
    struct tcp_orphan left;
    struct walk walk = {0};
    while (orphan_next(&walk, &left)) {
        const struct responder_host *host = &guard.memory->host;
        if (left.snd_una != left.snd_nxt)
            frame_send(port, frame, responder_reset(host, &left, left.snd_una, frame));
        frame_send(port, frame, responder_reset(host, &left, left.snd_nxt, frame));
    }
}

/* Answers the pending frames. Returns false if another host now has the address. */
static bool frames_answer(const struct port_standby *port, uint64_t dead_ms)
{
    static uint8_t frame[FRAME_SIZE];
    struct responder_frame answer;
    size_t len;
    while ((len = frame_receive(port, frame, sizeof(frame))) > 0) {
        enum responder_result result = responder_input(&guard.memory->host, frame, len, &answer);
        if (result == RESPONDER_REPLACED || (result == RESPONDER_ECHO && dead_ms > ECHO_MS))
            return false;
        if (result == RESPONDER_ANSWER)
            frame_send(port, answer.bytes, answer.len);
    }
    return true;
}

/* Allows SIGTERM once the peers have been notified. A service manager kills the remaining processes
 * of the node before it starts the next one. */
static void signals_allow(void)
{
    sigset_t set;
    sigemptyset(&set);
    signal(SIGTERM, SIG_DFL);
    sigprocmask(SIG_SETMASK, &set, NULL);
}

/* Sends the packets of this timer step: RSTs at first, later a probe for another owner of the
 * address. Returns the time of the next step in ms since the crash, or 0 if the interface has been
 * removed. */
static uint64_t timer_step(const struct port_standby *port, unsigned step)
{
    uint8_t frame[RESPONDER_FRAME_MAX];
    size_t len;
    if (step >= RESET_STEPS) {
        if (!port_standby_exists(port))
            return 0;
        if ((len = responder_probe(&guard.memory->host, frame)) > 0)
            frame_send(port, frame, len);
        return (step - RESET_STEPS + 2) * (uint64_t)PROBE_MS;
    }
    resets_send(port);
    signals_allow();
    return step + 1 < RESET_STEPS ? reset_times_ms[step + 1] : PROBE_MS;
}

static void respond(const struct port_standby *port)
{
    uint64_t begin_us = clock_now_us(), next_ms = 0;
    struct pollfd fds[] = {{.fd = port->fd, .events = POLLIN},
                           {.fd = port_standby_listen(&guard.options.port), .events = POLLIN}};
    for (unsigned step = 0;;) {
        uint64_t now_ms = (clock_now_us() - begin_us) / 1000;
        if (guard.memory->lease_expire_us != 0 && clock_now_us() >= guard.memory->lease_expire_us)
            guard.memory->host.address[LEASED] = (struct ip_addr){0};
        if (now_ms >= next_ms && (next_ms = timer_step(port, step++)) == 0)
            return;
        if (now_ms >= GUARD_RESPONDS_MS || !frames_answer(port, now_ms))
            return;
        (void)poll(fds, 2, next_ms > now_ms ? (int)(next_ms - now_ms) : 0);
        if ((fds[0].revents & POLLERR) != 0 && !port_standby_exists(port))
            return;
        if ((fds[1].revents & POLLIN) != 0 && port_standby_accept(fds[1].fd)) {
            close(port->fd); /* before the next node sees this process exit */
            return;
        }
    }
}

static _Noreturn void guard_run(void)
{
    sigset_t all;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
    privileges_drop();
    detach();
    name_set();
    int fds[HANDED_MAX], count = handover_await(fds);
    struct port_standby port = {.vlan = guard.options.networks.network[0].vlan};
    if (count < 0 || pthread_mutex_lock(&guard.memory->node_lives) != EOWNERDEAD)
        _exit(EXIT_SUCCESS);
    port_standby_silence(fds + 1, count - 1);
    if (count > 0 && port_standby_take(&port, fds[0]))
        respond(&port);
    else
        orphan_file_write(guard.orphan_file, orphan_next, &(struct walk){0});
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
}

void reset_guard_arm(const struct responder_host *host)
{
    union handed control = {.header = {.cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS}};
    struct iovec data = {"", 1};
    struct msghdr message = {.msg_iov = &data, .msg_iovlen = 1};
    int fds[HANDED_MAX];
    if (guard.pid <= 0)
        return;
    guard.memory->host = *host;
    int queues = port_standby_node_queues(&guard.options.port, fds + 1);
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
