#include "local_listeners.h"
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include "check.h"
#include "log.h"
#include "reserve.h"
#include "startup_retry.h"
#include "work_dir.h"

#define RETRIES_ENDED UINT64_MAX
/* Descriptors that are not clients: DPDK has one per hugepage, and the bus two per node. */
#define FILES_OF_NODE 1024
#define REASON_SIZE 160

#define LISTENERS_EACH(listeners, l)                  \
    for (struct local_listener *l = (listeners)->tcp; \
         l < (listeners)->tcp + count_of((listeners)->tcp); l++)

/* Each client on a kernel socket needs a file descriptor. Raises the soft limit so that maxclients
 * of them fit, and warns if the hard limit is too low for that. */
static void file_limit_follow(struct local_listeners *listeners)
{
    const struct config *config = config_get();
    struct rlimit limit;
    if (listeners->maxclients == config->maxclients)
        return;
    listeners->maxclients = config->maxclients;
    rlim_t wanted = (rlim_t)config->maxclients + FILES_OF_NODE;
    bool listens =
        config->kernel_sockets || listeners->addresses.count > 0 || config->unixsocket[0] != '\0';
    if (!listens || getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= wanted)
        return;
    rlim_t before = limit.rlim_cur;
    limit.rlim_cur = limit.rlim_max < wanted ? limit.rlim_max : wanted;
    if (setrlimit(RLIMIT_NOFILE, &limit) != 0)
        limit.rlim_cur = before;
    if (limit.rlim_cur < wanted)
        log_warning("The open file limit (%llu) may be too low for maxclients (%lld)%s. Raise "
                    "'ulimit -Hn' to %llu",
                    (unsigned long long)limit.rlim_cur, (long long)config->maxclients,
                    config->kernel_sockets ? "" : " on the loopback addresses and the unix socket",
                    (unsigned long long)wanted);
}

/* ---- one listener ---- */

static enum local_service service_of(const struct local_listeners *listeners,
                                     const struct local_listener *l)
{
    return (enum local_service)((l - listeners->tcp) / BIND_ADDRESSES_MAX);
}

/* Returns false, with the reason in err and errno, if the listener remains pending. */
static bool listener_open(struct local_listeners *listeners, struct local_listener *l,
                          char err[REASON_SIZE])
{
    struct acceptor_options options = listeners->options;
    options.address = l->address.text;
    options.port = l->port;
    options.service = service_of(listeners, l);
    bool opened;
    if (l->acceptor != NULL) {
        opened = acceptor_move(l->acceptor, &options, err, REASON_SIZE);
    } else {
        opened = (l->acceptor = acceptor_new(&options, err, REASON_SIZE)) != NULL;
        if (opened && listeners->lcore_count > 0)
            acceptor_start(l->acceptor, listeners->lcores, listeners->lcore_count);
    }
    l->pending =
        !opened && !(config_get()->kernel_sockets && bind_address_is_skipped(&l->address, errno));
    return !l->pending;
}

/* Closes the listener if its address or port changes. Returns true if it does. */
static bool listener_aim(struct local_listener *l, const struct bind_address *address,
                         uint16_t port)
{
    if (port == l->port && (port == 0 || (strcmp(address->text, l->address.text) == 0 &&
                                          address->optional == l->address.optional)))
        return false;
    if (port != 0)
        l->address = *address;
    l->port = port;
    l->pending = port != 0;
    if (l->acceptor != NULL)
        acceptor_stop(l->acceptor);
    return true;
}

/* ---- all listeners ---- */

/* The control thread must not wait for a name server, so names count only at startup. */
static bool addresses_get(const struct local_listeners *listeners, const struct config *config,
                          struct bind_list *list, char err[REASON_SIZE])
{
    if (listeners->bind != NULL && strcmp(listeners->bind, config->bind) == 0)
        *list = listeners->addresses;
    else if (config->kernel_sockets)
        return bind_list_parse(config->bind, listeners->bind == NULL, list, err, REASON_SIZE);
    else
        bind_list_loopbacks(config->bind, list);
    return true;
}

/* Closes all old ports before it opens new ones, because port and tls-port may have been swapped. A
 * port whose retries have ended is tried again only if a setting has changed. Returns false, with
 * the reason in err and errno, if a listener remains pending after that. */
static bool listeners_move(struct local_listeners *listeners, const struct config *config,
                           char err[REASON_SIZE])
{
    const uint16_t ports[LOCAL_SERVICES] = {[LOCAL_CLIENTS] = (uint16_t)config->port,
                                            [LOCAL_TLS_CLIENTS] = (uint16_t)config->tls_port,
                                            [LOCAL_BUS] = listeners->bus_port};
    struct bind_list now;
    bool changed = false;
    int error = 0;
    if (!addresses_get(listeners, config, &now, err))
        return false;
    LISTENERS_EACH(listeners, l)
    {
        enum local_service service = service_of(listeners, l);
        const struct bind_list *list = service == LOCAL_BUS ? &listeners->addresses : &now;
        size_t at = (size_t)(l - listeners->tcp) % BIND_ADDRESSES_MAX;
        changed |= listener_aim(l, &list->at[at], at < list->count ? ports[service] : 0);
    }
    if (!changed)
        return true;
    listeners->port_until_us = 0;
    LISTENERS_EACH(listeners, l)
    {
        if (l->pending && !listener_open(listeners, l, err))
            error = errno;
    }
    errno = error;
    return error == 0;
}

/* Returns the directive that has made listeners_move() fail with this errno value, or NULL. */
static const char *culprit_find(struct local_listeners *listeners, const struct config *next,
                                int error)
{
    const struct config *now = config_get();
    const char *port = NULL;
    LISTENERS_EACH(listeners, l)
    {
        enum local_service service = service_of(listeners, l);
        if (l->pending && service == LOCAL_CLIENTS && next->port != now->port)
            port = "port";
        if (l->pending && service == LOCAL_TLS_CLIENTS && next->tls_port != now->tls_port)
            port = "tls-port";
    }
    bool is_port_error = port != NULL && (error == EADDRINUSE || error == EACCES);
    return !is_port_error && strcmp(next->bind, now->bind) != 0 ? "bind" : port;
}

bool local_listeners_try(struct local_listeners *listeners, const struct config *next,
                         const char **culprit, char reason[CONFIG_ERROR_SIZE])
{
    char err[REASON_SIZE];
    if (!next->kernel_sockets || listeners->stopped || listeners_move(listeners, next, err))
        return true;
    *culprit = culprit_find(listeners, next, errno);
    bool rebinds = *culprit != NULL && strcmp(*culprit, "bind") == 0;
    snprintf(reason, CONFIG_ERROR_SIZE, "%s: %s",
             rebinds ? "Failed to bind to specified addresses" : "Unable to listen on this port",
             err);
    return false;
}

void local_listeners_follow(struct local_listeners *listeners)
{
    char ignored[REASON_SIZE];
    file_limit_follow(listeners);
    if (!listeners->stopped)
        (void)listeners_move(listeners, config_get(), ignored); /* the tick retries */
}

/* For `nic kernel`: opens the pending listeners, and waits for ports that a killed node holds. */
static bool listeners_require(struct local_listeners *listeners, char err[REASON_SIZE])
{
    unsigned waited_ms = 0;
    bool listens = config_get()->unixsocket[0] != '\0';
    LISTENERS_EACH(listeners, l)
    {
        while (l->pending && !listener_open(listeners, l, err)) {
            if (errno != EADDRINUSE)
                return false;
            if (waited_ms == 0)
                log_notice("Port %u is in use: waiting up to %d s for it", l->port,
                           STARTUP_RETRY_MS / 1000);
            if (!startup_retry_wait(&waited_ms))
                return false;
        }
        listens |= l->acceptor != NULL;
    }
    if (!listens)
        snprintf(err, REASON_SIZE,
                 "bind names no address of this host, and unixsocket is not set, so no client "
                 "could connect");
    return listens;
}

static struct acceptor_options unix_options(const struct local_listeners *listeners)
{
    const struct config *config = config_get();
    struct acceptor_options options = listeners->options;
    options.path = config->unixsocket;
    options.permissions = (unsigned)config->unixsocketperm;
    options.group = config->unixsocketgroup;
    return options;
}

bool local_listeners_open(struct local_listeners *listeners, const struct acceptor_options *common,
                          uint16_t bus_port, char *err, size_t err_size)
{
    const struct config *config = config_get();
    char why[REASON_SIZE];
    *listeners = (struct local_listeners){.options = *common,
                                          .bus_port = config->kernel_sockets ? bus_port : 0};
    bool opened = addresses_get(listeners, config, &listeners->addresses, why);
    if (opened) {
        listeners->bind = must_strdup(config->bind);
        local_listeners_follow(listeners);
        opened = !config->kernel_sockets || listeners_require(listeners, why);
    }
    if (!opened)
        snprintf(err, err_size, "%s", why);
    if (!opened || config->unixsocket[0] == '\0')
        return opened;
    const struct acceptor_options options = unix_options(listeners);
    listeners->unix_socket = acceptor_new(&options, err, err_size);
    return listeners->unix_socket != NULL;
}

void local_listeners_each(const struct local_listeners *listeners,
                          void (*each)(void *arg, const char *address, uint16_t port, int fd),
                          void *arg)
{
    for (size_t i = 0; i < count_of(listeners->tcp) && !listeners->stopped; i++) {
        const struct local_listener *l = &listeners->tcp[i];
        if (l->port != 0 && !l->pending && l->acceptor != NULL)
            each(arg, l->address.text, l->port, acceptor_fd(l->acceptor));
    }
}

static void each(struct local_listeners *listeners, void (*call)(struct acceptor *acceptor))
{
    if (listeners->unix_socket)
        call(listeners->unix_socket);
    LISTENERS_EACH(listeners, l)
    {
        if (l->acceptor)
            call(l->acceptor);
    }
}

void local_listeners_start(struct local_listeners *listeners, struct mailbox *const *lcores,
                           unsigned lcore_count)
{
    listeners->lcores = lcores;
    listeners->lcore_count = lcore_count;
    if (lcore_count == 0)
        return;
    if (listeners->unix_socket)
        acceptor_start(listeners->unix_socket, lcores, lcore_count);
    LISTENERS_EACH(listeners, l)
    {
        if (l->acceptor)
            acceptor_start(l->acceptor, lcores, lcore_count);
    }
}

/* Retries busy ports for STARTUP_RETRY_MS only. A later attempt could take the port from another
 * server while that server restarts. */
static void listeners_retry(struct local_listeners *listeners, uint64_t now_us)
{
    char err[REASON_SIZE];
    if (listeners->port_until_us == 0)
        listeners->port_until_us = now_us + STARTUP_RETRY_MS * 1000;
    bool last = now_us >= listeners->port_until_us;
    LISTENERS_EACH(listeners, l)
    {
        if (!l->pending || listener_open(listeners, l, err) || !last)
            continue;
        if (config_get()->kernel_sockets)
            log_warning("bind: %s. Another process took the port during CONFIG SET", err);
        else
            log_warning("bind: %s. Local clients must connect to the node's ip instead", err);
    }
    if (last)
        listeners->port_until_us = RETRIES_ENDED;
}

/* A socket file in dir is lost with that directory. */
static void unix_socket_restore(struct local_listeners *listeners)
{
    char err[2 * REASON_SIZE];
    uint64_t changes = work_dir_changes();
    if (changes == listeners->dir_changes || work_dir_is_lost())
        return;
    listeners->dir_changes = changes;
    const struct acceptor_options options = unix_options(listeners);
    if (!acceptor_restore(listeners->unix_socket, &options, err, sizeof(err)))
        log_warning("The unix socket was lost with dir, and returns at the next start: %s", err);
}

void local_listeners_tick(struct local_listeners *listeners, uint64_t now_us)
{
    if (listeners->lcore_count > 0 && listeners->port_until_us != RETRIES_ENDED)
        listeners_retry(listeners, now_us);
    if (listeners->unix_socket) {
        unix_socket_restore(listeners);
        acceptor_tick(listeners->unix_socket, now_us);
    }
    LISTENERS_EACH(listeners, l)
    {
        if (l->acceptor)
            acceptor_tick(l->acceptor, now_us);
    }
}

void local_listeners_stop(struct local_listeners *listeners)
{
    listeners->stopped = true;
    listeners->port_until_us = RETRIES_ENDED;
    each(listeners, acceptor_stop);
}

void local_listeners_free(struct local_listeners *listeners)
{
    each(listeners, acceptor_free);
    free(listeners->bind);
}
