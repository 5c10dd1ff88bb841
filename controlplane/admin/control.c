#include "control.h"
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/signalfd.h>
#include <unistd.h>
#include "check.h"
#include "clock.h"
#include "cluster_mail.h"
#include "cluster_shell.h"
#include "config.h"
#include "control_serve.h"
#include "http_server.h"
#include "links.h"
#include "local_listeners.h"
#include "import_mail.h"
#include "log.h"
#include "metrics.h"
#include "qsbr.h"
#include "replication_cluster.h"
#include "replication_shell.h"
#include "reserve.h"
#include "tls_context.h"
#include "tls_reload.h"

#define MAIL_BURST 256
#define EVENT_BURST 64
#define STOPPING_TICK_US 5000
#define SETTLING_POLL_MIN_US 10
#define SETTLING_POLL_MAX_US 1000

struct control {
    struct control_server server; /* first: what mail to the control thread is run with */
    struct control_options options;
    struct mailbox mailbox;
    struct control_source mail_source, signal_source;
    int epoll_fd, signal_fd;
    struct local_listeners ways;
    struct http_server *http; /* NULL: metrics-port is off, or the node is stopping */
    struct bind_list metrics_bind;
    uint64_t http_due_us;
    struct tls_reload tls_reload;
    struct mailbox *const *lcores;
    unsigned lcore_count;
    _Atomic(const char *) stop_why; /* w: any thread; NULL: runs on */
    uint64_t tick_due_us;
    uint64_t stop_until_us; /* 0: the end was not asked for yet */
    bool end_soon;          /* replicas are waited for before it */
    bool settles;           /* a CONFIG SET is about to be in effect */
};

/* ---- signals ---- */

static void signals_of_ours(sigset_t *set)
{
    sigemptyset(set);
    sigaddset(set, SIGTERM);
    sigaddset(set, SIGINT);
}

void control_signals_setup(void)
{
    sigset_t set;
    signals_of_ours(&set);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    signal(SIGHUP, SIG_IGN);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN); /* a file that reaches `ulimit -f` is an error of write() */
}

static void signal_ready(struct control_source *source, uint32_t events)
{
    struct control *c = container_from(source, struct control, signal_source);
    struct signalfd_siginfo info;
    if (read(c->signal_fd, &info, sizeof(info)) != (ssize_t)sizeof(info))
        return;
    control_end_signal(&c->server, info.ssi_signo == SIGINT ? "SIGINT" : "SIGTERM");
}

static void mail_ready(struct control_source *source, uint32_t events)
{
    /* Its descriptor only wakes; the mail is run once per round. */
}

/* ---- life ---- */

static bool control_watch(struct control *c, int fd, struct control_source *source)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = source};
    return epoll_ctl(c->epoll_fd, EPOLL_CTL_ADD, fd, &event) == 0;
}

static bool control_open(struct control *c, char err[CONTROL_ERROR_SIZE])
{
    sigset_t set;
    signals_of_ours(&set);
    c->signal_fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    c->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (c->signal_fd < 0 || c->epoll_fd < 0 || !mailbox_init(&c->mailbox) ||
        !control_watch(c, c->signal_fd, &c->signal_source) ||
        !control_watch(c, c->mailbox.event_fd, &c->mail_source)) {
        snprintf(err, CONTROL_ERROR_SIZE, "can't set up the control thread: %s", strerror(errno));
        return false;
    }
    return true;
}

static bool control_listen(struct control *c, char err[CONTROL_ERROR_SIZE])
{
    struct acceptor_options common = {.epoll_fd = c->epoll_fd,
                                      .control = &c->mailbox,
                                      .lcore_run = c->options.local_lcore_run};
    if (!bind_list_metrics(config_get()->metrics_bind, &c->metrics_bind, err, CONTROL_ERROR_SIZE))
        return false;
    return local_listeners_open(&c->ways, &common, control_bus_port(c), err, CONTROL_ERROR_SIZE);
}

static bool control_open_cluster(struct control *c, char err[CONTROL_ERROR_SIZE])
{
    if (c->options.cluster == NULL)
        return true;
    c->server.cluster = cluster_shell_new(c->options.cluster, &c->mailbox, err);
    if (c->server.cluster == NULL)
        return false;
    cluster_shell_connect(c->server.cluster, c->server.replication);
    return true;
}

struct control *control_new(const struct control_options *options, char err[CONTROL_ERROR_SIZE])
{
    struct control *c;
    MUST(c = aligned_alloc(CACHE_LINE, (sizeof(*c) + CACHE_LINE - 1) / CACHE_LINE * CACHE_LINE));
    memset(c, 0, sizeof(*c));
    c->options = *options;
    c->mail_source.ready = mail_ready;
    c->signal_source.ready = signal_ready;
    c->mailbox.event_fd = c->signal_fd = c->epoll_fd = -1;
    control_server_init(&c->server, c, options->config_path);
    c->server.links = links_new(&c->mailbox, options->link_lcore_run);
    c->server.end =
        (struct control_end){.host = options->end, .arg = options->arg, .mailbox = &c->mailbox};
    c->server.load_file = options->load_file;
    c->server.will_save = options->will_save;
    c->server.configured = options->configured;
    c->server.settled = options->settled;
    c->server.capture = (struct capture_desk){.ops = options->capture, .arg = options->capture_arg};
    if (options->replication != NULL)
        c->server.replication = repl_shell_new(options->replication);
    if (options->replication != NULL)
        repl_shell_connect(c->server.replication, c->server.links, &c->mailbox);
    if (control_open(c, err) && control_open_cluster(c, err) && control_listen(c, err))
        return c;
    control_free(c);
    return NULL;
}

void control_cluster_publish(struct mail *mail, void *control)
{
    struct control *c = control;
    struct cluster_publication *p = container_from(mail, struct cluster_publication, mail);
    if (c->server.ending)
        cluster_publication_free(p);
    else
        cluster_shell_publish(c->server.cluster, p);
}

void control_cluster_import(struct mail *mail, void *control)
{
    struct control *c = control;
    cluster_shell_import(c->server.cluster, container_from(mail, struct import_event, mail));
}

void control_replica_seat(struct replica_seat *seat, struct seat_mail *mail, void *control)
{
    struct control *c = control;
    repl_shell_seat(c->server.replication, seat, mail);
}

void control_snapshot_news(struct mail *mail, void *control)
{
    struct control *c = control;
    repl_shell_snapshot(c->server.replication, container_from(mail, struct snapshot_news, mail));
}

void control_role_news(struct mail *mail, void *control)
{
    struct control *c = control;
    repl_shell_role(c->server.replication, container_from(mail, struct role_news, mail));
}

struct bus_path *control_bus_path(struct control *c, unsigned lcore)
{
    return c->server.cluster != NULL ? cluster_shell_path(c->server.cluster, lcore) : NULL;
}

uint16_t control_bus_port(const struct control *c)
{
    return c->server.cluster != NULL ? cluster_shell_bus_port(c->server.cluster) : 0;
}

const struct cluster *control_cluster(const struct control *c)
{
    return c->server.cluster != NULL ? cluster_shell_state(c->server.cluster) : NULL;
}

bool control_ports_try(struct control *c, const struct config *next, const char **culprit,
                       char *reason)
{
    return local_listeners_try(&c->ways, next, culprit, reason);
}

void control_ports_follow(struct control *c)
{
    local_listeners_follow(&c->ways);
}

void control_listeners_each(const struct control *c,
                            void (*each)(void *arg, const char *address, uint16_t port, int fd),
                            void *arg)
{
    local_listeners_each(&c->ways, each, arg);
}

bool control_begins_as_replica(const struct control *c)
{
    return c->server.cluster != NULL && cluster_shell_is_replica(c->server.cluster);
}

struct mailbox *control_mailbox(struct control *c)
{
    return &c->mailbox;
}

void control_lcores_set(struct control *c, struct mailbox *const *lcores, unsigned lcore_count)
{
    c->lcores = lcores;
    c->lcore_count = lcore_count;
}

void control_stop(struct control *c, const char *why)
{
    const char *none = NULL;
    atomic_compare_exchange_strong(&c->stop_why, &none, why);
    mailbox_wake(&c->mailbox);
}

void control_loading(struct control *c)
{
    if (c->server.replication != NULL)
        repl_shell_loading(c->server.replication);
    if (c->server.cluster != NULL)
        cluster_shell_loading(c->server.cluster);
}

void control_loads_anew(struct control *c)
{
    if (c->server.replication != NULL)
        repl_shell_anew(c->server.replication);
    control_restores(c);
    control_loading(c);
}

void control_restores(struct control *c)
{
    if (c->server.replication != NULL)
        repl_shell_restores(c->server.replication);
    if (c->server.cluster != NULL)
        cluster_shell_restores(c->server.cluster);
}

bool control_has_other_copy(const struct control *c)
{
    if (c->server.cluster != NULL)
        return cluster_shell_has_other_copy(c->server.cluster);
    return config_get()->replicaof[0] != '\0';
}

void control_no_file(struct control *c)
{
    if (c->server.replication != NULL)
        repl_shell_no_file(c->server.replication);
    if (c->server.cluster != NULL)
        cluster_shell_no_file(c->server.cluster);
}

bool control_loaded(struct control *c, const struct control_data *data)
{
    struct repl_shell *replication = c->server.replication;
    if (c->server.ending)
        return false;
    if (replication != NULL)
        repl_shell_loaded(replication, data->replid, data->offset, &data->history);
    if (replication != NULL && data->is_snapshot)
        repl_shell_snapshot_loaded(replication);
    if (c->server.cluster != NULL)
        cluster_shell_loaded(c->server.cluster, data->replid, data->offset, data->is_snapshot);
    return !(replication != NULL && repl_shell_yields(replication)) &&
           !(c->server.cluster != NULL && cluster_shell_yields(c->server.cluster));
}

void control_lcores_joined(struct control *c)
{
    if (c->server.replication != NULL)
        repl_shell_joined(c->server.replication);
}

void control_halted(struct control *c)
{
    if (c->server.replication != NULL)
        repl_shell_halted(c->server.replication);
    if (c->server.cluster != NULL)
        cluster_shell_halted(c->server.cluster);
}

const char *control_resume_id(const struct control *c)
{
    return c->server.replication != NULL ? repl_shell_resume_id(c->server.replication) : NULL;
}

void control_free(struct control *c)
{
    if (!c)
        return;
    bool has_stopped = c->server.ending; /* not if it has never run */
    c->server.ending = true;
    if (c->server.cluster != NULL) {
        if (!has_stopped)
            cluster_shell_stop(c->server.cluster);
        cluster_shell_free(c->server.cluster);
    }
    if (c->server.replication != NULL)
        repl_shell_free(c->server.replication);
    links_free(c->server.links);
    control_server_fini(&c->server);
    /* After the helper threads have ended: their mail is linked to that of the local clients. */
    local_listeners_free(&c->ways);
    if (c->epoll_fd >= 0)
        close(c->epoll_fd);
    if (c->signal_fd >= 0)
        close(c->signal_fd);
    if (c->mailbox.event_fd >= 0)
        mailbox_fini(&c->mailbox);
    free(c);
}

/* ---- the loop ---- */

/* epoll_wait() counts whole milliseconds: too many for messages that wait for the lcores. */
static int wait_for_events(int epoll_fd, struct epoll_event *events, uint64_t timeout_us)
{
    struct pollfd any = {.fd = epoll_fd, .events = POLLIN};
    const struct timespec timeout = {.tv_sec = (time_t)(timeout_us / 1000000),
                                     .tv_nsec = (long)(timeout_us % 1000000 * 1000)};
    if (ppoll(&any, 1, &timeout, NULL) == 0)
        return 0;
    return epoll_wait(epoll_fd, events, EVENT_BURST, 0);
}

static void control_wait(struct control *c, uint64_t timeout_us)
{
    struct epoll_event events[EVENT_BURST];
    if (!mailbox_sleep_begin(&c->mailbox) || (atomic_load(&c->stop_why) && c->stop_until_us == 0))
        timeout_us = 0;
    qsbr_offline();
    int count = wait_for_events(c->epoll_fd, events, timeout_us);
    qsbr_online();
    mailbox_sleep_end(&c->mailbox);
    for (int i = 0; i < count; i++) {
        struct control_source *source = events[i].data.ptr;
        source->ready(source, events[i].events);
    }
}

static void control_tick(struct control *c, uint64_t now_us)
{
    c->tick_due_us = now_us + CONTROL_TICK_US;
    log_follow();
    local_listeners_tick(&c->ways, now_us);
    tls_reload_tick(&c->tls_reload, config_get(), now_us);
    tls_contexts_tick(now_us);
    links_tick(c->server.links, now_us);
    if (!c->server.ending)
        capture_desk_tick(&c->server.capture);
    if (c->options.tick)
        c->options.tick(c->options.arg, now_us);
}

static void control_begin_stop(struct control *c, uint64_t now_us)
{
    const char *why = atomic_load(&c->stop_why);
    c->stop_until_us = now_us + CONTROL_STOP_US;
    c->server.ending = true;
    local_listeners_stop(&c->ways);
    http_server_free(c->http);
    c->http = NULL;
    if (c->server.cluster != NULL)
        cluster_shell_stop(c->server.cluster);
    if (c->server.replication != NULL)
        repl_shell_stop(c->server.replication);
    if (c->options.stopping)
        c->options.stopping(c->options.arg, why);
}

/* True: nobody has to be waited for any more. */
static bool control_is_over(struct control *c, uint64_t now_us)
{
    if (!atomic_load(&c->stop_why))
        return false;
    if (c->stop_until_us == 0)
        control_begin_stop(c, now_us);
    return now_us >= c->stop_until_us || !c->options.stopped || c->options.stopped(c->options.arg);
}

/* Busy lcores end a grace period within microseconds, but a stalled one must not keep this thread
 * spinning. So the interval grows with the time already spent. */
static uint64_t settling_poll_us(uint64_t waited_us)
{
    if (waited_us < SETTLING_POLL_MIN_US)
        return SETTLING_POLL_MIN_US;
    return waited_us < SETTLING_POLL_MAX_US ? waited_us : SETTLING_POLL_MAX_US;
}

/* How long nothing has to be done but for mail. */
static uint64_t control_rest_us(const struct control *c, uint64_t now_us)
{
    if (c->settles)
        return settling_poll_us(now_us - c->server.settling_since_us);
    if (c->stop_until_us > 0 || c->end_soon)
        return STOPPING_TICK_US;
    uint64_t due_us = c->tick_due_us;
    /* An arbiter has no data to look after, so only the cluster wakes it. */
    bool has_data = !config_get()->cluster_arbiter;
    /* This tick may also be a little late, or the two would never meet and wake the thread twice.
     */
    if (c->server.cluster != NULL &&
        (!has_data || cluster_shell_next_us(c->server.cluster) < due_us + CONTROL_TICK_US / 2))
        due_us = cluster_shell_next_us(c->server.cluster);
    if (has_data && c->server.replication != NULL &&
        repl_shell_next_us(c->server.replication) < due_us)
        due_us = repl_shell_next_us(c->server.replication);
    if (c->http != NULL && c->http_due_us < due_us)
        due_us = c->http_due_us;
    return due_us > now_us ? due_us - now_us : 0;
}

void control_read_mail(struct control *c)
{
    (void)mailbox_run(&c->mailbox, c, MAIL_BURST);
}

static void control_http_start(struct control *c)
{
    const struct bind_list *addresses = &c->metrics_bind;
    if (addresses->count == 0)
        addresses = &c->ways.addresses;
    const struct http_server_options options = {
        .router = c->options.http,
        .port = (uint16_t)config_get()->metrics_port,
        .addresses = addresses,
        .epoll_fd = c->epoll_fd,
        .links = config_get()->kernel_sockets ? NULL : c->server.links};
    if (options.router != NULL && options.port != 0)
        c->http = http_server_new(&options);
}

void control_run(struct control *c)
{
    local_listeners_start(&c->ways, c->lcores, c->lcore_count);
    links_start(c->server.links, c->lcores, c->lcore_count);
    control_http_start(c);
    if (c->server.cluster != NULL)
        cluster_shell_start(c->server.cluster, c->lcores, c->lcore_count, clock_now_us());
    while (true) {
        clock_check();
        uint64_t now_us = clock_now_us();
        bool over = control_is_over(c, now_us);
        (void)mailbox_run(&c->mailbox, c, over ? UINT32_MAX : MAIL_BURST);
        /* Early if the thread is awake anyway, which aligns this tick with the cluster's. */
        if (now_us + CONTROL_TICK_US / 2 >= c->tick_due_us)
            control_tick(c, now_us);
        if (c->server.cluster != NULL && !c->server.ending)
            cluster_shell_round(c->server.cluster, now_us);
        if (c->server.replication != NULL && !c->server.ending)
            repl_shell_round(c->server.replication, now_us);
        c->settles = !c->server.ending && control_server_round(&c->server, now_us);
        c->end_soon = !c->server.ending && control_end_round(&c->server, now_us);
        if (c->http != NULL)
            c->http_due_us = http_server_round(c->http, now_us);
        log_pump();
        if (over)
            return;
        control_wait(c, control_rest_us(c, now_us));
    }
}
