#include "acceptor.h"
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>
#include "check.h"
#include "config.h"
#include "clock.h"
#include "kernel_socket.h"
#include "log.h"
#include "metrics.h"
#include "priority_subnets.h"
#include "reserve.h"

#define ACCEPT_BURST 16
#define REFUSAL_LOG_INTERVAL_US 60000000

struct local_client {
    struct local_socket socket;
    struct acceptor *acceptor;
    struct local_client *next, *prev;
};

static int client_files; /* of all acceptors */

struct acceptor {
    struct control_source source; /* first: the listener's */
    int fd;
    int epoll_fd;
    bool tcp;
    enum local_service service;
    bool paused; /* accept failed: not before the next tick */
    struct mailbox *control;
    void (*lcore_run)(struct mail *open, void *worker);
    struct mailbox *const *lcores;
    unsigned lcore_count, lcore_next;
    struct local_client *clients; /* not yet released by their lcores */
    unsigned open_count;
    uint64_t now_us; /* of the last tick */
    uint64_t refusal_log_due_us;
    char path[LOCAL_NAME_SIZE];
    char file[PATH_MAX]; /* the same, absolute: dir may change */
    dev_t file_dev;
    ino_t file_ino;
};

/* ---- clients ---- */

static void client_free(struct local_client *c)
{
    struct acceptor *p = c->acceptor;
    if (c->prev)
        c->prev->next = c->next;
    else
        p->clients = c->next;
    if (c->next)
        c->next->prev = c->prev;
    p->open_count--;
    client_files -= p->service != LOCAL_BUS;
    if (p->service == LOCAL_BUS) {
        static char unread[65536]; /* MSG_TRUNC discards the bytes instead of copying them */
        /* Unread input would also cause an RST. The FIN precedes one for later input. */
        kernel_socket_reset_on_close(c->socket.fd, false);
        (void)shutdown(c->socket.fd, SHUT_WR);
        (void)!recv(c->socket.fd, unread, sizeof(unread), MSG_DONTWAIT | MSG_TRUNC);
    }
    close(c->socket.fd);
    free(c);
}

static void client_released(struct mail *mail, void *control)
{
    client_free(container_from(mail, struct local_client, socket.released));
}

static void tcp_prepare(struct local_socket *socket)
{
    (void)kernel_socket_name_local(socket->fd, socket->name, sizeof(socket->name));
    (void)kernel_socket_name_peer(socket->fd, socket->peer, sizeof(socket->peer));
    socket->loopback = kernel_socket_peer_is_loopback(socket->fd);
    if (!socket->loopback)
        kernel_socket_keepalive(socket->fd, (unsigned)config_get()->tcp_keepalive_s);
    if (socket->service == LOCAL_BUS)
        kernel_socket_reset_on_close(socket->fd, true);
}

static bool client_new(struct acceptor *p, int fd)
{
    struct local_client *c = malloc(sizeof(*c));
    if (!c)
        return false;
    *c = (struct local_client){.socket = {.open.run = p->lcore_run,
                                          .released.run = client_released,
                                          .control = p->control,
                                          .fd = fd,
                                          .service = p->service,
                                          .accepted_us = clock_now_us()},
                               .acceptor = p,
                               .next = p->clients};
    if (p->clients)
        p->clients->prev = c;
    p->clients = c;
    p->open_count++;
    client_files += p->service != LOCAL_BUS;
    if (p->tcp)
        tcp_prepare(&c->socket);
    else
        memcpy(c->socket.name, p->path, sizeof(c->socket.name));
    mail_post(p->lcores[p->lcore_next], &c->socket.open);
    p->lcore_next = (p->lcore_next + 1) % p->lcore_count;
    return true;
}

/* ---- the listener ---- */

static void listener_watch(struct acceptor *p, bool on)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = &p->source};
    p->paused = !on;
    if (epoll_ctl(p->epoll_fd, on ? EPOLL_CTL_ADD : EPOLL_CTL_DEL, p->fd, &event) != 0)
        log_warning("Cannot pause or resume accepting clients on %s: epoll_ctl failed: %s", p->path,
                    strerror(errno));
}

static bool log_is_due(struct acceptor *p)
{
    if (p->now_us < p->refusal_log_due_us)
        return false;
    p->refusal_log_due_us = p->now_us + REFUSAL_LOG_INTERVAL_US;
    return true;
}

static void client_refuse(struct acceptor *p, int fd, const char *why)
{
    static const char text[] = "-ERR max number of clients reached\r\n";
    bool bus = p->service == LOCAL_BUS;
    if (bus) {
        metric_inc(bus_links_refused);
    } else {
        metric_inc(connections_rejected);
        (void)!send(fd, text, sizeof(text) - 1, MSG_DONTWAIT | MSG_NOSIGNAL);
    }
    close(fd);
    if (!log_is_due(p))
        return;
    if (bus)
        log_warning("Refusing cluster bus connections on %s: %s", p->path, why);
    else
        log_warning("Refusing clients on %s: %s. rejected_connections in INFO counts them", p->path,
                    why);
}

/* Returns the number of descriptors that the listener's connections must leave to others. */
static rlim_t files_reserved(const struct acceptor *p, rlim_t limit)
{
    const struct config *config = config_get();
    if (p->service == LOCAL_BUS)
        return KERNEL_SOCKET_FILES_RESERVED;
    rlim_t of_bus = config->kernel_sockets && config->cluster_enabled ? limit / 8 : 0;
    return LOCAL_FILES_RESERVED +
           (of_bus < LOCAL_FILES_OF_BUS_MAX ? of_bus : LOCAL_FILES_OF_BUS_MAX);
}

/* Returns true if the new connection has taken a reserved descriptor. The kernel hands out the
 * lowest free one, so all below fd are in use. That also gives a lower bound for the descriptors
 * that are not clients'. It replaces a higher estimate only without clients, or at the limit. */
static bool files_are_exhausted(const struct acceptor *p, int fd, rlim_t limit, bool priority)
{
    static int other_files;
    bool exhausted = (rlim_t)fd + files_reserved(p, limit) >= limit;
    if (p->service == LOCAL_BUS)
        return exhausted;
    /* Priority clients may use any descriptor, and only they use the highest ones. */
    if (!priority)
        exhausted =
            (rlim_t)(fd + priority_reserved(config_get())) + files_reserved(p, limit) >= limit;
    if (exhausted || client_files == 0 || fd - client_files > other_files)
        other_files = fd > client_files ? fd - client_files : 0;
    kernel_socket_unavailable_set(files_reserved(p, limit) + (rlim_t)other_files);
    return exhausted;
}

static bool has_priority(const struct acceptor *p, int fd)
{
    char peer[LOCAL_NAME_SIZE];
    const char *subnets = config_get()->priority_subnets;
    if (p->service == LOCAL_BUS || subnets[0] == '\0' ||
        (p->tcp && !kernel_socket_name_peer(fd, peer, sizeof(peer))))
        return false;
    return priority_subnets_include(subnets, p->tcp ? peer : NULL);
}

static void client_accept(struct acceptor *p, int fd)
{
    char why[100];
    struct rlimit files;
    long long maxclients = config_get()->maxclients;
    bool priority = has_priority(p, fd);
    int64_t extra = LOCAL_CLIENTS_EXTRA + (priority ? priority_reserved(config_get()) : 0);
    if (getrlimit(RLIMIT_NOFILE, &files) == 0 &&
        files_are_exhausted(p, fd, files.rlim_cur, priority))
        snprintf(why, sizeof(why), "the open file limit (%llu) is reached; raise 'ulimit -n'",
                 (unsigned long long)files.rlim_cur);
    else if (p->service != LOCAL_BUS && p->open_count >= maxclients + extra)
        snprintf(why, sizeof(why), "maxclients (%lld) is reached", maxclients);
    else if (!client_new(p, fd))
        snprintf(why, sizeof(why), "out of memory");
    else
        return;
    metric_add(connections_rejected_priority, priority);
    client_refuse(p, fd, why);
}

static void listener_ready(struct control_source *source, uint32_t events)
{
    struct acceptor *p = (struct acceptor *)source;
    for (int i = 0; i < ACCEPT_BURST; i++) {
        int fd = accept4(p->fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
        if (fd < 0 && (errno == EINTR || errno == ECONNABORTED))
            continue;
        if (fd < 0 && errno == EAGAIN)
            return;
        if (fd < 0) {
            /* Out of descriptors or memory: the listener would be told again at once. */
            if (log_is_due(p))
                log_warning("Cannot accept a client on %s: %s", p->path, strerror(errno));
            listener_watch(p, false);
            return;
        }
        client_accept(p, fd);
    }
}

static int tcp_listen_at(const struct acceptor_options *options, char *err, size_t err_size)
{
    int fd = kernel_socket_listen(options->address, options->port), why = errno;
    if (fd < 0)
        snprintf(err, err_size, "can't listen on port %u of %s: %s", options->port,
                 options->address, strerror(why));
    errno = why;
    return fd;
}

/* What CLIENT LIST says of the socket, and what is removed in the end. */
static void acceptor_name(struct acceptor *p, const struct acceptor_options *options)
{
    struct stat file;
    if (p->tcp) {
        snprintf(p->path, sizeof(p->path), strchr(options->address, ':') ? "[%s]:%u" : "%s:%u",
                 options->address, options->port);
        return;
    }
    strcpy(p->path, options->path); /* unix_listen() has seen that it fits */
    if (realpath(options->path, p->file) && stat(p->file, &file) == 0) {
        p->file_dev = file.st_dev;
        p->file_ino = file.st_ino;
    }
}

struct acceptor *acceptor_new(const struct acceptor_options *options, char *err, size_t err_size)
{
    bool tcp = options->path == NULL;
    int fd = tcp ? tcp_listen_at(options, err, err_size)
                 : unix_listen(options->path, options->permissions, options->group, err, err_size);
    if (fd < 0)
        return NULL;
    struct acceptor *p = must_calloc(1, sizeof(*p));
    p->source.ready = listener_ready;
    p->fd = fd;
    p->tcp = tcp;
    p->service = options->service;
    p->paused = true;
    p->epoll_fd = options->epoll_fd;
    p->control = options->control;
    p->lcore_run = options->lcore_run;
    acceptor_name(p, options);
    return p;
}

void acceptor_start(struct acceptor *p, struct mailbox *const *lcores, unsigned lcore_count)
{
    CHECK(lcore_count > 0);
    CHECK(p->lcore_count == 0);
    p->lcores = lcores;
    p->lcore_count = lcore_count;
    if (p->fd >= 0)
        listener_watch(p, true);
}

void acceptor_stop(struct acceptor *p)
{
    struct stat file;
    if (p->fd < 0)
        return;
    close(p->fd);
    p->fd = -1;
    p->paused = false;
    /* Not another process' that has replaced it. */
    if (stat(p->file, &file) == 0 && file.st_dev == p->file_dev && file.st_ino == p->file_ino)
        unlink(p->file);
}

bool acceptor_move(struct acceptor *p, const struct acceptor_options *options, char *err,
                   size_t err_size)
{
    CHECK(p->tcp);
    acceptor_stop(p);
    p->fd = tcp_listen_at(options, err, err_size);
    if (p->fd < 0)
        return false;
    acceptor_name(p, options);
    if (p->lcore_count > 0)
        listener_watch(p, true);
    return true;
}

bool acceptor_restore(struct acceptor *p, const struct acceptor_options *options, char *err,
                      size_t err_size)
{
    CHECK(!p->tcp);
    if (p->fd < 0 || access(p->file, F_OK) == 0 || access(options->path, F_OK) == 0)
        return true;
    int fd = unix_listen(options->path, options->permissions, options->group, err, err_size);
    if (fd < 0)
        return false;
    close(p->fd);
    p->fd = fd;
    acceptor_name(p, options);
    if (p->lcore_count > 0)
        listener_watch(p, true);
    return true;
}

void acceptor_tick(struct acceptor *p, uint64_t now_us)
{
    p->now_us = now_us;
    if (p->paused && p->lcore_count > 0)
        listener_watch(p, true);
}

int acceptor_fd(const struct acceptor *p)
{
    return p->fd;
}

unsigned acceptor_clients(const struct acceptor *p)
{
    return p->open_count;
}

void acceptor_free(struct acceptor *p)
{
    if (!p)
        return;
    acceptor_stop(p);
    while (p->clients)
        // NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a freed client has left the list
        client_free(p->clients);
    free(p);
}
