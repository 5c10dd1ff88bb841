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
#include <sys/wait.h>
#include <unistd.h>
#include "clock.h"
#include "orphan_file.h"
#include "log.h"
#include "port_standby.h"
#include "tcp_orphan.h"

#define NAME "slotwire-guard"
#define FRAME_SIZE 65536

/* After the death: resets are lost on the way, and nobody acknowledges them. Linux doubts a reset
 * aloud only twice a second. */
static const uint16_t rounds_ms[] = {0, 100, 700, 1400};
/* How long a frame of the dead node's may still come, and how often the guard asks whether somebody
 * else has the address. */
#define ECHO_MS 1000
#define PROBE_MS 10000
#define ROUNDS (sizeof(rounds_ms) / sizeof(rounds_ms[0]))

/* Of both processes. The engines' pools follow, each on pages of its own. */
struct guard_memory {
    /* The node's main thread holds it. The kernel gives it away when that thread dies, and before
     * it takes the node's memory apart, which may last seconds; a pipe would tell after that. */
    pthread_mutex_t node_lives;
    struct responder_host host;
};

static struct {
    struct reset_guard_options options;
    char orphan_file[PATH_MAX];  /* in `dir`, which is the node's working folder */
    struct guard_memory *memory; /* NULL: there is no guard */
    size_t pool_bytes;
    int socket; /* the node's end, or the guard's */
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

/* Nothing of the node's stays open here: neither terminal, log, listening sockets nor folder. */
static void let_go(void)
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

/* For ps: in the place of the node's arguments. */
static void name_set(void)
{
    char line[4096];
    int fd = open("/proc/self/cmdline", O_RDONLY | O_CLOEXEC);
    ssize_t room = fd < 0 ? 0 : read(fd, line, sizeof(line));
    if (fd >= 0)
        close(fd);
    prctl(PR_SET_NAME, NAME);
    if (room <= 0)
        return;
    memset(program_invocation_name, 0, (size_t)room);
    snprintf(program_invocation_name, (size_t)room, NAME " of %d", (int)getppid());
}

/* What the node hands over once it is ready: the way into its port, and the queues it has there. */
#define HANDED_MAX (1 + PORT_TAP_QUEUES_MAX)

union handed {
    struct cmsghdr header;
    char bytes[CMSG_SPACE(HANDED_MAX * sizeof(int))];
};

/* How many descriptors came, none if nobody else can use the port; -1: the node has ended before it
 * was ready. */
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

/* The next connection that was open, of all engines. */
static bool left_next(void *walk, struct tcp_orphan *left)
{
    struct walk *w = walk;
    for (; w->engine < guard.options.engines; w->engine++, w->at = 0)
        if (tcp_orphan_next(reset_guard_pool(w->engine), guard.options.conns_max, &w->at, left))
            return true;
    return false;
}

static void resets_send(const struct port_standby *port)
{
    uint8_t frame[RESPONDER_FRAME_MAX];
    struct tcp_orphan left;
    struct walk walk = {0};
    while (left_next(&walk, &left)) {
        const struct responder_host *host = &guard.memory->host;
        if (left.snd_una != left.snd_nxt)
            port_standby_send(port, frame, responder_reset(host, &left, left.snd_una, frame));
        port_standby_send(port, frame, responder_reset(host, &left, left.snd_nxt, frame));
    }
}

/* Answers the frames that wait; false: the address is somebody else's now. */
static bool frames_answer(const struct port_standby *port, uint64_t dead_ms)
{
    static uint8_t frame[FRAME_SIZE];
    struct responder_frame answer;
    size_t len;
    while ((len = port_standby_receive(port, frame, sizeof(frame))) > 0) {
        enum responder_result heard = responder_input(&guard.memory->host, frame, len, &answer);
        if (heard == RESPONDER_REPLACED || (heard == RESPONDER_ECHO && dead_ms > ECHO_MS))
            return false;
        if (heard == RESPONDER_ANSWER)
            port_standby_send(port, answer.bytes, answer.len);
    }
    return true;
}

/* A service manager ends what is left of the node before it starts the next one: that may happen
 * now, since the peers know. */
static void signals_allow(void)
{
    sigset_t set;
    sigemptyset(&set);
    signal(SIGTERM, SIG_DFL);
    sigprocmask(SIG_SETMASK, &set, NULL);
}

/* What falls due at that time: the resets, or a look for others who have the address. When there is
 * more to do; 0: never, since the interface has been taken away. */
static uint64_t speak_unasked(const struct port_standby *port, unsigned round)
{
    uint8_t frame[RESPONDER_FRAME_MAX];
    size_t len;
    if (round >= ROUNDS) {
        if (!port_standby_exists(port))
            return 0;
        if ((len = responder_probe(&guard.memory->host, frame)) > 0)
            port_standby_send(port, frame, len);
        return (round - ROUNDS + 2) * (uint64_t)PROBE_MS;
    }
    resets_send(port);
    signals_allow();
    return round + 1 < ROUNDS ? rounds_ms[round + 1] : PROBE_MS;
}

static void speak(const struct port_standby *port)
{
    uint64_t begin_us = clock_now_us(), next_ms = 0;
    struct pollfd fds[] = {{.fd = port->fd, .events = POLLIN},
                           {.fd = port_standby_listen(&guard.options.port), .events = POLLIN}};
    for (unsigned round = 0;;) {
        uint64_t now_ms = (clock_now_us() - begin_us) / 1000;
        if (now_ms >= next_ms && (next_ms = speak_unasked(port, round++)) == 0)
            return;
        if (now_ms >= GUARD_RESPONDS_MS || !frames_answer(port, now_ms))
            return;
        (void)poll(fds, 2, next_ms > now_ms ? (int)(next_ms - now_ms) : 0);
        if ((fds[0].revents & POLLERR) != 0 && !port_standby_exists(port))
            return;
        if ((fds[1].revents & POLLIN) != 0 && port_standby_accept(fds[1].fd)) {
            close(port->fd); /* before the next node hears of our end */
            return;
        }
    }
}

static _Noreturn void guard_run(void)
{
    sigset_t all;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
    let_go();
    name_set();
    int fds[HANDED_MAX], count = handover_await(fds);
    struct port_standby port = {.vlan = guard.options.vlan};
    if (count < 0 || pthread_mutex_lock(&guard.memory->node_lives) != EOWNERDEAD)
        _exit(EXIT_SUCCESS);
    port_standby_silence(fds + 1, count - 1);
    if (count > 0 && port_standby_take(&port, fds[0]))
        speak(&port);
    else
        orphan_file_write(guard.orphan_file, left_next, &(struct walk){0});
    _exit(EXIT_SUCCESS);
}

/* ---- in the node ---- */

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
    signal(SIGCHLD, SIG_DFL); /* a parent's habit, maybe: a guard that has gone keeps its number */
    guard.options = *options;
    if (getcwd(guard.orphan_file, sizeof(guard.orphan_file) - sizeof("/" ORPHAN_FILE)) != NULL)
        strcat(guard.orphan_file, "/" ORPHAN_FILE);
    guard.pool_bytes = pages(tcp_pool_bytes(options->conns_max));
    bool made = memory_make() && socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) == 0;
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
