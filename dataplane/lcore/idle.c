#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>
#include <rte_pause.h>
#include <rte_ring.h>
#include "idle.h"
#include "clock.h"
#include "log.h"
#include "metrics.h"
#include "poll_policy.h"
#include "port.h"
#include "qsbr.h"
#include "repl_feed.h"
#include "sleep_policy.h"

struct idle {
    struct lcore *lcore;
    int epoll_fd;
    int port_fd; /* in the epoll set; -1: none */
    uint32_t port_fd_generation;
    uint64_t idle_since_us;  /* 0: the last round had work */
    uint64_t short_sleep_us; /* a sleep of this length is no longer short */
    uint64_t slack_us;       /* constant */
    struct poll_policy policy;
    uint64_t handed_over_us; /* when partial batches of retired memory last were */
    bool interrupt_lost;     /* the port has fallen back to its timer */
    struct sleep_policy sleep;
    struct {
        uint64_t bytes_in, commands, forwarded, node_commands;
    } seen; /* the counters at the last request */
};

struct idle *idle_new(struct lcore *l)
{
    struct idle *i = calloc(1, sizeof(*i));
    if (i == NULL)
        return NULL;
    i->lcore = l;
    i->short_sleep_us = l->no_port ? IDLE_SHORT_SLEEP_KERNEL_US : IDLE_SHORT_SLEEP_US;
    i->slack_us = l->no_port && config_get()->cluster_arbiter ? IDLE_ARBITER_SLACK_US : 0;
    i->policy.backs_off = l->no_port;
    i->port_fd = -1;
    i->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    struct epoll_event mail = {.events = EPOLLIN};
    if (i->epoll_fd < 0 ||
        epoll_ctl(i->epoll_fd, EPOLL_CTL_ADD, l->worker.mailbox.event_fd, &mail) != 0) {
        log_warning("Cannot create the epoll set of lcore %u: %s", l->config.id, strerror(errno));
        idle_free(i);
        return NULL;
    }
    return i;
}

void idle_free(struct idle *i)
{
    if (i == NULL)
        return;
    if (i->epoll_fd >= 0)
        close(i->epoll_fd);
    free(i);
}

int idle_epoll_fd(const struct idle *i)
{
    return i->epoll_fd;
}

uint64_t idle_slack_us(const struct idle *i)
{
    return i->slack_us;
}

/* The port's descriptor may change when a vhost peer reconnects. */
static void idle_follow_port(struct idle *i)
{
    struct port_queue *q = i->lcore->config.queue;
    if (i->port_fd == q->wake_fd && i->port_fd_generation == q->wake_fd_generation)
        return;
    if (i->port_fd >= 0)
        (void)epoll_ctl(i->epoll_fd, EPOLL_CTL_DEL, i->port_fd, NULL);
    i->port_fd = q->wake_fd;
    i->port_fd_generation = q->wake_fd_generation;
    struct epoll_event event = {.events = EPOLLIN};
    if (i->port_fd >= 0 && epoll_ctl(i->epoll_fd, EPOLL_CTL_ADD, i->port_fd, &event) != 0) {
        log_warning("Cannot add the port's wake-up descriptor to the epoll set of lcore %u: %s",
                    i->lcore->config.id, strerror(errno));
        i->port_fd = -1;
    }
}

/* The epoll set is also readable for mail, which is no input, so the port's descriptor is better.
 */
int idle_input_fd(const struct idle *i)
{
    const struct lcore *l = i->lcore;
    if (l->local.count == 0)
        return l->config.queue->wake_fd;
    return i->port_fd >= 0 ? i->epoll_fd : -1;
}

/* Returns true if the time has run out. */
static bool idle_wait(const struct idle *i, uint64_t timeout_us, bool port_wakes)
{
    struct lag *lag = &i->lcore->worker.lag;
    struct timespec t = {(time_t)(timeout_us / 1000000), (long)(timeout_us % 1000000) * 1000};
    struct pollfd any = {.fd = i->epoll_fd, .events = POLLIN};
    qsbr_offline();
    if (port_wakes)
        lag_rest(lag, idle_input_fd(i));
    if (lag->unprobed)
        lag_probe(&i->lcore->worker, clock_now_us());
    /* Not epoll_pwait2(): older kernels and containers' filters do not have it. */
    bool timed_out = ppoll(&any, 1, &t, NULL) == 0;
    if (!(i->lcore->config.queue->info->caps & PORT_SLOW))
        lag_wake(lag); /* the descriptor is about to be disarmed */
    lcore_online(i->lcore);
    return timed_out;
}

/* After a sleep that the timer has ended, with the port still armed. Packets that are waiting may
 * have arrived just now, so their interrupt counts as missed only if it does not follow. */
static void idle_interrupt_check(struct idle *i)
{
    struct lcore *l = i->lcore;
    struct port_queue *q = l->config.queue;
    uint64_t packets = atomic_load_explicit(&metrics_mine->rx_packets, memory_order_relaxed);
    (void)lcore_round(l);
    if (atomic_load_explicit(&metrics_mine->rx_packets, memory_order_relaxed) != packets &&
        idle_wait(i, IDLE_INTERRUPT_LATE_US, false)) {
        q->wake_missed(q);
        i->interrupt_lost = q->wake_missed == NULL;
    }
}

/* Rate-limited, because all lcores take part in each grace period. */
static void idle_hand_over(struct idle *i)
{
    struct worker *w = &i->lcore->worker;
    if (w->now_us - i->handed_over_us >= IDLE_HAND_OVER_US) {
        i->handed_over_us = w->now_us;
        (void)ks_reclaim(w->ks, true, 0);
    }
}

static void idle_sleep(struct idle *i, uint64_t timeout_us)
{
    struct lcore *l = i->lcore;
    struct port_queue *q = l->config.queue;
    idle_hand_over(i);
    /* Announce sleep first, then look once more: whoever posts after the look sees the flag and
     * writes the eventfd (the fence is in mailbox_sleep_begin()). */
    if (!mailbox_sleep_begin(&l->worker.mailbox))
        return;
    bool port_wakes = q->wake_arm(q);
    idle_follow_port(i);
    port_wakes &= i->port_fd >= 0;
    if (!port_wakes)
        timeout_us = timeout_us < q->idle_max_us ? timeout_us : q->idle_max_us;
    /* A frame may have come between the last poll and the arming: poll again. */
    l->local.sleep_follows = true;
    bool has_work = !rte_ring_empty(l->steered) || lcore_round(l);
    l->local.sleep_follows = false;
    if (!has_work && timeout_us > 0) {
        metric_inc(lcore_sleeps);
        bool timed_out = idle_wait(i, timeout_us, port_wakes);
        poll_policy_slept(&i->policy, clock_now_us() - l->worker.now_us < i->short_sleep_us);
        if (timed_out && q->wake_missed != NULL && timeout_us >= IDLE_SHORT_SLEEP_US)
            idle_interrupt_check(i);
    }
    q->wake_disarm(q);
    mailbox_sleep_end(&l->worker.mailbox);
}

/* Returns true if the lcore has both received data from the port and run commands since it last
 * returned true. The cluster bus and HTTP run no commands, and local clients wake the lcore. */
static bool idle_has_served(struct idle *i)
{
    uint64_t bytes_in = tcp_stats(i->lcore->tcp)->bytes_in;
    uint64_t commands =
        atomic_load_explicit(&metrics_mine->commands_processed, memory_order_relaxed) +
        atomic_load_explicit(&metrics_mine->apply_batches, memory_order_relaxed);
    if (bytes_in == i->seen.bytes_in || commands == i->seen.commands)
        return false;
    i->seen.bytes_in = bytes_in;
    i->seen.commands = commands;
    return true;
}

/* Returns true if the lcore has forwarded packets that may be requests. They are only heartbeats
 * unless some lcore runs commands. */
static bool idle_has_forwarded(struct idle *i)
{
    uint64_t forwarded = atomic_load_explicit(&metrics_mine->rx_steered, memory_order_relaxed);
    if (forwarded == i->seen.forwarded)
        return false;
    uint64_t before = i->seen.node_commands;
    i->seen.forwarded = forwarded;
    i->seen.node_commands = metric_sum(METRIC_commands_processed);
    return i->seen.node_commands != before;
}

/* Returns the longest sleep that recent requests allow, or 0 if the lcore must poll. */
static uint64_t idle_traffic_limit_us(struct idle *i, uint64_t now_us)
{
    if (i->lcore->config.queue->wake_fd >= 0 && !i->interrupt_lost)
        return UINT64_MAX;
    if (sleep_policy_accepts(&i->sleep, now_us) && (idle_has_served(i) || idle_has_forwarded(i)))
        sleep_policy_request(&i->sleep, now_us);
    return sleep_policy_limit_us(&i->sleep, now_us);
}

void idle_step(struct idle *i, bool had_work)
{
    struct lcore *l = i->lcore;
    repl_feed_space(&l->worker);
    sleep_policy_iterated(&i->sleep, l->worker.now_us);
    if (had_work || l->worker.config->idle == IDLE_BUSY) {
        poll_policy_worked(&i->policy);
        i->idle_since_us = 0;
        return;
    }
    uint64_t now_us = l->worker.now_us;
    if (i->idle_since_us == 0)
        i->idle_since_us = now_us;
    uint64_t limit_us = idle_traffic_limit_us(i, now_us);
    if (limit_us == 0) {
        idle_hand_over(i);
        return;
    }
    uint64_t idle_us = now_us - i->idle_since_us;
    bool polls = poll_policy_polls(&i->policy);
    if (polls && idle_us < IDLE_POLL_US)
        return;
    if (polls && idle_us < IDLE_PAUSE_US) {
        for (int n = 0; n < 8; n++)
            rte_pause();
        return;
    }
    if (l->bus != NULL && lcore_cron_advance(l)) /* heartbeats wake it often enough */
        return;
    if (!polls)
        tcp_timers_postpone(l->tcp);
    uint64_t deadline_us = lcore_deadline_us(l);
    uint64_t timeout_us = deadline_us > now_us ? deadline_us - now_us : 0;
    if (timeout_us > IDLE_SLEEP_MAX_US + i->slack_us)
        timeout_us = IDLE_SLEEP_MAX_US + i->slack_us;
    if (timeout_us > 0)
        idle_sleep(i, timeout_us < limit_us ? timeout_us : limit_us);
}
