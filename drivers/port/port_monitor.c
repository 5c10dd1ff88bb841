#include "port_monitor.h"
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <rte_ethdev.h>
#include <rte_lcore.h>
#include "beside.h"
#include "clock.h"

#define POLL_NS 100000000 /* bounds the failover time of a bond */
#define SAMPLE_US 1000000
#define BLOCKED_US 1000000
#define FLOATING_SIZE (FLOATING_IP_MAX * (IP_ADDR_TEXT_SIZE + 1))

struct xstats {
    struct xstat {
        char name[RTE_ETH_XSTATS_NAME_SIZE];
        uint64_t value;
    } * entry;
    size_t count, capacity;
};

struct port_monitor {
    pthread_t thread;
    unsigned lcore_id;
    uint64_t sample_due_us;

    pthread_mutex_t lock; /* for the following fields; never held during a driver call */
    pthread_cond_t changed;
    struct port_monitor_options options;
    bool stopping, floating_changed;
    char floating_ip[FLOATING_SIZE];
    uint64_t busy_since_us; /* 0 while the thread sleeps */
    struct port_stats stats;
    struct xstats xstats;
};

/* Omits the entry if there is no memory. */
static void xstat_add(void *arg, const char *name, uint64_t value)
{
    struct xstats *x = arg;
    if (x->count == x->capacity) {
        size_t capacity = 2 * x->capacity + 64;
        struct xstat *grown = realloc(x->entry, capacity * sizeof(*grown));
        if (grown == NULL)
            return;
        x->entry = grown;
        x->capacity = capacity;
    }
    snprintf(x->entry[x->count].name, sizeof(x->entry->name), "%s", name);
    x->entry[x->count++].value = value;
}

static void sample(struct port_monitor *m, bool with_xstats)
{
    struct port_stats stats;
    struct xstats xstats = {0};
    (void)port_stats_get(m->options.port, &stats);
    if (with_xstats)
        port_xstats_each(m->options.port, xstat_add, &xstats);
    m->sample_due_us = clock_now_us() + SAMPLE_US;
    pthread_mutex_lock(&m->lock);
    struct xstat *old = m->xstats.entry;
    m->stats = stats;
    m->xstats = xstats;
    pthread_mutex_unlock(&m->lock);
    free(old);
}

/* Called with the lock, which it releases for the driver calls. */
static void port_serve(struct port_monitor *m)
{
    char floating_ip[FLOATING_SIZE];
    bool floating_changed = m->floating_changed, with_xstats = m->options.xstats;
    memcpy(floating_ip, m->floating_ip, sizeof(floating_ip));
    m->floating_changed = false;
    m->busy_since_us = clock_now_us();
    pthread_mutex_unlock(&m->lock);

    if (floating_changed)
        port_floating_follow(m->options.port, floating_ip);
    port_poll(m->options.port);
    uint64_t now_us = clock_now_us();
    pthread_mutex_lock(&m->lock);
    if (!m->stopping)
        m->options.polled(m->options.arg, now_us);
    pthread_mutex_unlock(&m->lock);
    if (now_us >= m->sample_due_us)
        sample(m, with_xstats);

    pthread_mutex_lock(&m->lock);
    m->busy_since_us = 0;
}

static void *monitor_run(void *arg)
{
    struct port_monitor *m = arg;
    RTE_PER_LCORE(_lcore_id) = m->lcore_id;
    (void)pthread_setname_np(pthread_self(), "port-monitor");
    pthread_mutex_lock(&m->lock);
    while (!m->stopping) {
        struct timespec due;
        clock_gettime(CLOCK_MONOTONIC, &due);
        due.tv_sec += (due.tv_nsec + POLL_NS) / 1000000000;
        due.tv_nsec = (due.tv_nsec + POLL_NS) % 1000000000;
        if (!m->floating_changed)
            (void)pthread_cond_clockwait(&m->changed, &m->lock, CLOCK_MONOTONIC, &due);
        if (!m->stopping)
            port_serve(m);
    }
    pthread_mutex_unlock(&m->lock);
    return NULL;
}

static void monitor_release(struct port_monitor *m)
{
    RTE_PER_LCORE(_lcore_id) = m->lcore_id;
    pthread_cond_destroy(&m->changed);
    pthread_mutex_destroy(&m->lock);
    free(m->xstats.entry);
    free(m);
}

struct port_monitor *port_monitor_new(const struct port_monitor_options *options)
{
    struct port_monitor *m = calloc(1, sizeof(*m));
    if (m == NULL)
        return NULL;
    m->options = *options;
    pthread_mutex_init(&m->lock, NULL);
    pthread_cond_init(&m->changed, NULL);
    sample(m, options->xstats);
    m->lcore_id = rte_lcore_id();
    RTE_PER_LCORE(_lcore_id) = LCORE_ID_ANY; /* an ID also selects an unlocked mempool cache */
    if (beside_start(&m->thread, monitor_run, m))
        return m;
    monitor_release(m);
    return NULL;
}

void port_monitor_floating_set(struct port_monitor *m, const char *floating_ip)
{
    pthread_mutex_lock(&m->lock);
    snprintf(m->floating_ip, sizeof(m->floating_ip), "%s", floating_ip);
    m->floating_changed = true;
    pthread_cond_signal(&m->changed);
    pthread_mutex_unlock(&m->lock);
}

struct port_stats port_monitor_stats(struct port_monitor *m)
{
    pthread_mutex_lock(&m->lock);
    struct port_stats stats = m->stats;
    pthread_mutex_unlock(&m->lock);
    return stats;
}

void port_monitor_xstats_each(struct port_monitor *m,
                              void (*each)(void *arg, const char *name, uint64_t value), void *arg)
{
    pthread_mutex_lock(&m->lock);
    m->options.xstats = true;
    for (size_t i = 0; i < m->xstats.count; i++)
        each(arg, m->xstats.entry[i].name, m->xstats.entry[i].value);
    pthread_mutex_unlock(&m->lock);
}

uint64_t port_monitor_blocked_ms(struct port_monitor *m, uint64_t now_us)
{
    pthread_mutex_lock(&m->lock);
    uint64_t since_us = m->busy_since_us;
    pthread_mutex_unlock(&m->lock);
    return since_us != 0 && now_us >= since_us + BLOCKED_US ? (now_us - since_us) / 1000 : 0;
}

void port_monitor_stop(struct port_monitor *m)
{
    pthread_mutex_lock(&m->lock);
    m->stopping = true;
    pthread_cond_signal(&m->changed);
    pthread_mutex_unlock(&m->lock);
}

void port_monitor_free(struct port_monitor *m)
{
    if (m == NULL)
        return;
    port_monitor_stop(m);
    pthread_join(m->thread, NULL);
    monitor_release(m);
}
