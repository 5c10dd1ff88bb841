#include "local_listeners.h"
#include <errno.h>
#include <sys/resource.h>
#include "config.h"
#include "log.h"
#include "startup_retry.h"

#define TOLD UINT64_MAX
#define FILES_OF_NODE 1024 /* descriptors that are not clients; DPDK has one per hugepage */

/* Each local client needs a file descriptor. Raises the soft limit so that maxclients of them fit,
 * and warns if the hard limit is too low for that. */
static void file_limit_follow(struct local_listeners *ways)
{
    const struct config *config = config_get();
    struct rlimit limit;
    if (ways->maxclients == config->maxclients)
        return;
    ways->maxclients = config->maxclients;
    rlim_t wanted = (rlim_t)config->maxclients + FILES_OF_NODE;
    bool listens = ways->loopback_count > 0 || config->unixsocket[0] != '\0';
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

/* False: err. */
static bool loopback_open(struct local_listeners *ways, unsigned at, char *err, size_t err_size)
{
    struct unix_pump_options options = ways->options;
    struct unix_pump *pump = ways->loopbacks[at].pump;
    options.path = NULL;
    options.address = ways->loopbacks[at].address;
    options.port = ways->loopbacks[at].port;
    options.tls = ways->loopbacks[at].tls;
    if (pump)
        return ways->loopbacks[at].opened = unix_pump_move(pump, &options, err, err_size);
    ways->loopbacks[at].pump = pump = unix_pump_new(&options, err, err_size);
    ways->loopbacks[at].opened = pump != NULL;
    if (pump && ways->lcore_count > 0)
        unix_pump_start(pump, ways->lcores, ways->lcore_count);
    return pump != NULL;
}

static void loopbacks_add(struct local_listeners *ways, const char *bind, bool tls)
{
    char addresses[LOOPBACK_ADDRESSES_MAX][LOOPBACK_TEXT_SIZE];
    unsigned count = loopback_addresses(bind, addresses);
    for (unsigned i = 0; i < count; i++) {
        unsigned at = ways->loopback_count++;
        memcpy(ways->loopbacks[at].address, addresses[i], LOOPBACK_TEXT_SIZE);
        ways->loopbacks[at].tls = tls;
    }
}

/* The old ports first: two may have changed places. Without a change, a port that was given up is
 * left to whoever has it. */
void local_listeners_follow(struct local_listeners *ways)
{
    const struct config *config = config_get();
    char ignored[256];
    bool changed = false;
    file_limit_follow(ways);
    for (unsigned i = 0; i < ways->loopback_count; i++) {
        uint16_t port = (uint16_t)(ways->loopbacks[i].tls ? config->tls_port : config->port);
        if (port == ways->loopbacks[i].port)
            continue;
        changed = true;
        ways->loopbacks[i].port = port;
        ways->loopbacks[i].opened = false;
        ways->port_until_us = 0;
        if (ways->loopbacks[i].pump)
            unix_pump_stop(ways->loopbacks[i].pump);
    }
    for (unsigned i = 0; changed && i < ways->loopback_count; i++) {
        if (ways->loopbacks[i].port != 0 && !ways->loopbacks[i].opened)
            (void)loopback_open(ways, i, ignored, sizeof(ignored)); /* tried again */
    }
}

bool local_listeners_open(struct local_listeners *ways, const struct unix_pump_options *common,
                          char *err, size_t err_size)
{
    const struct config *config = config_get();
    *ways = (struct local_listeners){.options = *common};
    loopbacks_add(ways, config->bind, false);
    loopbacks_add(ways, config->bind, true);
    local_listeners_follow(ways);
    if (config->unixsocket[0] == '\0')
        return true;
    struct unix_pump_options options = *common;
    options.path = config->unixsocket;
    options.permissions = (unsigned)config->unixsocketperm;
    ways->unix_socket = unix_pump_new(&options, err, err_size);
    return ways->unix_socket != NULL;
}

static void each(struct local_listeners *ways, void (*call)(struct unix_pump *pump))
{
    if (ways->unix_socket)
        call(ways->unix_socket);
    for (unsigned i = 0; i < ways->loopback_count; i++) {
        if (ways->loopbacks[i].pump)
            call(ways->loopbacks[i].pump);
    }
}

void local_listeners_start(struct local_listeners *ways, struct mailbox *const *lcores,
                           unsigned lcore_count)
{
    ways->lcores = lcores;
    ways->lcore_count = lcore_count;
    if (lcore_count == 0)
        return;
    if (ways->unix_socket)
        unix_pump_start(ways->unix_socket, lcores, lcore_count);
    for (unsigned i = 0; i < ways->loopback_count; i++) {
        if (ways->loopbacks[i].pump)
            unix_pump_start(ways->loopbacks[i].pump, lcores, lcore_count);
    }
}

/* For a while only: later the port may be free for a moment, while its server starts anew. */
static void loopbacks_retry(struct local_listeners *ways, uint64_t now_us)
{
    char err[256];
    if (ways->port_until_us == 0)
        ways->port_until_us = now_us + STARTUP_RETRY_MS * 1000;
    bool last = now_us >= ways->port_until_us;
    for (unsigned i = 0; i < ways->loopback_count; i++) {
        if (ways->loopbacks[i].port != 0 && !ways->loopbacks[i].opened &&
            !loopback_open(ways, i, err, sizeof(err)) && last)
            log_warning("bind: %s. Local clients must connect to the node's ip instead", err);
    }
    if (last)
        ways->port_until_us = TOLD;
}

void local_listeners_tick(struct local_listeners *ways, uint64_t now_us)
{
    if (ways->lcore_count > 0 && ways->port_until_us != TOLD)
        loopbacks_retry(ways, now_us);
    if (ways->unix_socket)
        unix_pump_tick(ways->unix_socket, now_us);
    for (unsigned i = 0; i < ways->loopback_count; i++) {
        if (ways->loopbacks[i].pump)
            unix_pump_tick(ways->loopbacks[i].pump, now_us);
    }
}

void local_listeners_reap(struct local_listeners *ways)
{
    each(ways, unix_pump_reap);
}

void local_listeners_stop(struct local_listeners *ways)
{
    ways->port_until_us = TOLD;
    each(ways, unix_pump_stop);
}

void local_listeners_free(struct local_listeners *ways)
{
    each(ways, unix_pump_free);
}
