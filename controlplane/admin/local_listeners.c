#include "local_listeners.h"
#include <errno.h>
#include <sys/resource.h>
#include "config.h"
#include "log.h"
#include "startup_retry.h"

#define RETRIES_ENDED UINT64_MAX
#define FILES_OF_NODE 1024 /* descriptors that are not clients; DPDK has one per hugepage */

/* Each local client needs a file descriptor. Raises the soft limit so that maxclients of them fit,
 * and warns if the hard limit is too low for that. */
static void file_limit_follow(struct local_listeners *listeners)
{
    const struct config *config = config_get();
    struct rlimit limit;
    if (listeners->maxclients == config->maxclients)
        return;
    listeners->maxclients = config->maxclients;
    rlim_t wanted = (rlim_t)config->maxclients + FILES_OF_NODE;
    bool listens = listeners->loopback_count > 0 || config->unixsocket[0] != '\0';
    if (!listens || getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= wanted)
        return;
    rlim_t before = limit.rlim_cur;
    limit.rlim_cur = limit.rlim_max < wanted ? limit.rlim_max : wanted;
    if (setrlimit(RLIMIT_NOFILE, &limit) != 0)
        limit.rlim_cur = before;
    if (limit.rlim_cur < wanted)
        log_warning("The open file limit (%llu) may be too low for maxclients (%lld) on the "
                    "loopback addresses and the unix socket. Raise 'ulimit -Hn' to %llu",
                    (unsigned long long)limit.rlim_cur, (long long)config->maxclients,
                    (unsigned long long)wanted);
}

/* Returns false, with the reason in err, if the port cannot be opened. */
static bool loopback_open(struct local_listeners *listeners, unsigned at, char *err,
                          size_t err_size)
{
    struct acceptor_options options = listeners->options;
    struct acceptor *acceptor = listeners->loopbacks[at].acceptor;
    options.path = NULL;
    options.address = listeners->loopbacks[at].address;
    options.port = listeners->loopbacks[at].port;
    options.tls = listeners->loopbacks[at].tls;
    if (acceptor)
        return listeners->loopbacks[at].opened = acceptor_move(acceptor, &options, err, err_size);
    listeners->loopbacks[at].acceptor = acceptor = acceptor_new(&options, err, err_size);
    listeners->loopbacks[at].opened = acceptor != NULL;
    if (acceptor && listeners->lcore_count > 0)
        acceptor_start(acceptor, listeners->lcores, listeners->lcore_count);
    return acceptor != NULL;
}

static void loopbacks_add(struct local_listeners *listeners, const char *bind, bool tls)
{
    char addresses[LOOPBACK_ADDRESSES_MAX][LOOPBACK_TEXT_SIZE];
    unsigned count = loopback_addresses(bind, addresses);
    for (unsigned i = 0; i < count; i++) {
        unsigned at = listeners->loopback_count++;
        memcpy(listeners->loopbacks[at].address, addresses[i], LOOPBACK_TEXT_SIZE);
        listeners->loopbacks[at].tls = tls;
    }
}

/* Closes all old ports before it opens new ones, because port and tls-port may have been swapped. A
 * port whose retries have ended is tried again only if a port setting has changed. */
void local_listeners_follow(struct local_listeners *listeners)
{
    const struct config *config = config_get();
    char ignored[256];
    bool changed = false;
    file_limit_follow(listeners);
    for (unsigned i = 0; i < listeners->loopback_count; i++) {
        uint16_t port = (uint16_t)(listeners->loopbacks[i].tls ? config->tls_port : config->port);
        if (port == listeners->loopbacks[i].port)
            continue;
        changed = true;
        listeners->loopbacks[i].port = port;
        listeners->loopbacks[i].opened = false;
        listeners->port_until_us = 0;
        if (listeners->loopbacks[i].acceptor)
            acceptor_stop(listeners->loopbacks[i].acceptor);
    }
    for (unsigned i = 0; changed && i < listeners->loopback_count; i++) {
        if (listeners->loopbacks[i].port != 0 && !listeners->loopbacks[i].opened)
            (void)loopback_open(listeners, i, ignored, sizeof(ignored)); /* the tick retries */
    }
}

bool local_listeners_open(struct local_listeners *listeners, const struct acceptor_options *common,
                          char *err, size_t err_size)
{
    const struct config *config = config_get();
    *listeners = (struct local_listeners){.options = *common};
    loopbacks_add(listeners, config->bind, false);
    loopbacks_add(listeners, config->bind, true);
    local_listeners_follow(listeners);
    if (config->unixsocket[0] == '\0')
        return true;
    struct acceptor_options options = *common;
    options.path = config->unixsocket;
    options.permissions = (unsigned)config->unixsocketperm;
    options.group = config->unixsocketgroup;
    listeners->unix_socket = acceptor_new(&options, err, err_size);
    return listeners->unix_socket != NULL;
}

static void each(struct local_listeners *listeners, void (*call)(struct acceptor *acceptor))
{
    if (listeners->unix_socket)
        call(listeners->unix_socket);
    for (unsigned i = 0; i < listeners->loopback_count; i++) {
        if (listeners->loopbacks[i].acceptor)
            call(listeners->loopbacks[i].acceptor);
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
    for (unsigned i = 0; i < listeners->loopback_count; i++) {
        if (listeners->loopbacks[i].acceptor)
            acceptor_start(listeners->loopbacks[i].acceptor, lcores, lcore_count);
    }
}

/* Retries busy ports for STARTUP_RETRY_MS only. A later attempt could take the port from another
 * server while that server restarts. */
static void loopbacks_retry(struct local_listeners *listeners, uint64_t now_us)
{
    char err[256];
    if (listeners->port_until_us == 0)
        listeners->port_until_us = now_us + STARTUP_RETRY_MS * 1000;
    bool last = now_us >= listeners->port_until_us;
    for (unsigned i = 0; i < listeners->loopback_count; i++) {
        if (listeners->loopbacks[i].port != 0 && !listeners->loopbacks[i].opened &&
            !loopback_open(listeners, i, err, sizeof(err)) && last)
            log_warning("bind: %s. Local clients must connect to the node's ip instead", err);
    }
    if (last)
        listeners->port_until_us = RETRIES_ENDED;
}

void local_listeners_tick(struct local_listeners *listeners, uint64_t now_us)
{
    if (listeners->lcore_count > 0 && listeners->port_until_us != RETRIES_ENDED)
        loopbacks_retry(listeners, now_us);
    if (listeners->unix_socket)
        acceptor_tick(listeners->unix_socket, now_us);
    for (unsigned i = 0; i < listeners->loopback_count; i++) {
        if (listeners->loopbacks[i].acceptor)
            acceptor_tick(listeners->loopbacks[i].acceptor, now_us);
    }
}

void local_listeners_stop(struct local_listeners *listeners)
{
    listeners->port_until_us = RETRIES_ENDED;
    each(listeners, acceptor_stop);
}

void local_listeners_free(struct local_listeners *listeners)
{
    each(listeners, acceptor_free);
}
