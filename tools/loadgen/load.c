#include "load.h"
#include <stdarg.h>
#include <stdlib.h>
#include <strings.h>
#include "router.h"
#include "topology.h"

#define MAIL_BURST 64
#define SLEEP_MAX_NS 1000000 /* mail, timers and other threads do not end a sleep */
#define PROGRESS_SAMPLE_NS 100000000
#define LATE_SAMPLE_GAP_MIN_NS 10000
#define BACKLOG_STEPS_MAX 100000

void load_fail(struct load *l, const char *format, ...)
{
    char text[512];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    if (!l->failed)
        fprintf(stderr, "loadgen: %s\n", text);
    l->failed = true;
}

struct server *load_server(struct load *l, const struct ip_addr *address, unsigned port)
{
    for (unsigned i = 0; i < l->server_count; i++) {
        if (l->servers[i]->port == port && ip_addr_equal(&l->servers[i]->address, address))
            return l->servers[i];
    }
    struct server *s = l->server_count < LOAD_SERVERS_MAX ? calloc(1, sizeof(*s)) : NULL;
    if (s == NULL) {
        load_fail(l, "out of memory, or the cluster has more than %d nodes", LOAD_SERVERS_MAX);
        return NULL;
    }
    s->address = *address;
    s->port = (uint16_t)port;
    s->index = (uint16_t)l->server_count;
    return l->servers[l->server_count++] = s;
}

/* ---- Set-up ---- */

static bool tls_init(struct load *l)
{
    if (!mailbox_init(&l->mailbox))
        return false;
    l->tls = tls_new(
        &(struct tls_options){.home = &l->mailbox, .now_us = &l->now_us, .waits = &l->tls_waits});
    l->tls_context = SSL_CTX_new(TLS_client_method());
    if (l->tls == NULL || l->tls_context == NULL ||
        SSL_CTX_set_min_proto_version(l->tls_context, TLS1_3_VERSION) != 1)
        return false;
    const char *cert = l->plan.cert_file, *key = l->plan.key_file ? l->plan.key_file : cert;
    return cert == NULL ||
           (SSL_CTX_use_certificate_chain_file(l->tls_context, cert) == 1 &&
            SSL_CTX_use_PrivateKey_file(l->tls_context, key, SSL_FILETYPE_PEM) == 1);
}

/* Returns where the share of an lcore begins, if `total` items are divided among all lcores. */
static unsigned share_start(const struct load *l, unsigned total, unsigned lcore)
{
    return (unsigned)((uint64_t)total * lcore / l->host.lcores);
}

static bool command_may_block(const char *text)
{
    static const char *const blocking[] = {"blmove", "blmpop",   "blpop",    "brpop", "brpoplpush",
                                           "bzmpop", "bzpopmax", "bzpopmin", "wait",  "waitaof"};
    text += strspn(text, " ");
    size_t len = strcspn(text, " ");
    for (unsigned i = 0; i < count_of(blocking); i++) {
        if (strlen(blocking[i]) == len && strncasecmp(text, blocking[i], len) == 0)
            return true;
    }
    return strncasecmp(text, "xread", strlen("xread")) == 0 && strcasestr(text, " block ") != NULL;
}

static const char *cycle_init(struct load *l)
{
    const struct load_plan *plan = &l->plan;
    struct cycle_share share = {.first = share_start(l, plan->connections, l->host.lcore),
                                .count = l->clients_per_server,
                                .total = plan->connections};
    for (unsigned i = 0; i < plan->cycle.step_count; i++)
        l->may_block |= command_may_block(plan->cycle.steps[i].text);
    return cycle_new(&l->cycle, &plan->cycle, share, plan->seed);
}

const char *load_init(struct load *l, const struct load_plan *plan, const struct load_host *host)
{
    unsigned me = host->lcore, keys = plan->mix.keys;
    l->plan = *plan;
    l->host = *host;
    l->clients_per_server =
        share_start(l, plan->connections, me + 1) - share_start(l, plan->connections, me);
    const char *failure = mix_init(&l->mix, &plan->mix, (uint64_t)plan->seed << 8 | me);
    if (failure == NULL && plan->cycle.step_count > 0)
        failure = cycle_init(l);
    if (failure != NULL)
        return failure;
    for (unsigned i = 0; i < plan->mix.command_count; i++)
        l->may_block |= command_may_block(plan->mix.commands[i].text);
    mix_fill_range(&l->mix, share_start(l, keys, me), share_start(l, keys, me + 1));
    if (plan->rate > 0) {
        double rate = plan->rate * l->clients_per_server / plan->connections;
        arrivals_init(&l->arrivals, 0, 1e9 * plan->pipeline / rate, l->mix.random);
    }
    if (plan->tls && !tls_init(l))
        return "--cert or --key is unreadable, or they do not match";
    struct server *seed = load_server(l, &plan->server, plan->port);
    if (seed == NULL || (plan->cluster && (!router_init(l) || !topology_init(l))))
        return "out of memory";
    seed->wanted = !plan->cluster;
    return NULL;
}

void load_disconnect(struct load *l)
{
    if (l->topology != NULL)
        topology_disconnect(l);
    for (unsigned i = 0; i < l->server_count; i++) {
        for (unsigned j = 0; j < l->servers[i]->client_count; j++)
            client_close(&l->servers[i]->clients[j]);
    }
}

void load_fini(struct load *l)
{
    if (l->tls != NULL) {
        tls_free(l->tls);
        SSL_CTX_free(l->tls_context);
        mailbox_fini(&l->mailbox);
    }
    router_fini(l);
    topology_fini(l);
    for (unsigned i = 0; i < l->server_count; i++) {
        free(l->servers[i]->clients);
        free(l->servers[i]);
    }
    mix_fini(&l->mix);
    cycle_free(l->cycle);
}

struct load_connections load_connections(const struct load *l)
{
    struct load_connections sum = {0};
    for (unsigned i = 0; i < l->server_count; i++) {
        sum.wanted += l->servers[i]->wanted ? l->clients_per_server : 0;
        sum.opened += l->servers[i]->opened;
        sum.ready += l->servers[i]->ready;
    }
    if (sum.wanted == 0) /* the primaries are not known yet */
        sum.wanted = l->clients_per_server;
    return sum;
}

/* ---- The run ---- */

void load_start(struct load *l)
{
    l->started = l->running = true;
    l->progress.changed_ns = l->now_ns;
    if (l->plan.rate == 0)
        return;
    l->arrivals.next = (double)l->now_ns;
    (void)arrivals_take(&l->arrivals); /* or all lcores would begin at the same moment */
    l->samples = l->arrivals;
    l->samples.mean_gap = fmax(l->samples.mean_gap, LATE_SAMPLE_GAP_MIN_NS);
}

/* Unlike requests, the samples never wait for the server. */
static void lateness_sample(struct load *l)
{
    while (l->samples.next <= (double)l->now_ns) {
        uint64_t due_ns = (uint64_t)arrivals_take(&l->samples);
        bool late = due_ns >= l->slept_until_ns && due_ns < l->now_ns;
        histogram_add(&l->results.late_ns, late ? l->now_ns - due_ns : 0);
    }
}

/* Fails the run if the servers neither reply nor take the bytes of new requests. */
static void progress_check(struct load *l, unsigned timeout_s)
{
    uint64_t queued_bytes = 0, repeats = l->results.redirects + l->results.retries;
    for (unsigned i = 0; i < l->server_count; i++) {
        for (unsigned j = 0; j < l->servers[i]->client_count; j++) {
            const struct stream *s = l->servers[i]->clients[j].stream;
            queued_bytes += s != NULL ? s->out.len : 0;
        }
    }
    bool bytes_moved = queued_bytes != l->progress.queued_bytes ||
                       l->results.received_bytes != l->progress.received_bytes;
    if (l->outstanding == 0 || l->results.replies != l->progress.replies ||
        (bytes_moved && repeats == l->progress.repeats))
        l->progress.changed_ns = l->now_ns;
    l->progress.due_ns = l->now_ns + PROGRESS_SAMPLE_NS;
    l->progress.replies = l->results.replies;
    l->progress.repeats = repeats;
    l->progress.queued_bytes = queued_bytes;
    l->progress.received_bytes = l->results.received_bytes;
    if (l->now_ns - l->progress.changed_ns >= timeout_s * UINT64_C(1000000000))
        load_fail(l, "the server has not answered for %u s; check it, or raise --timeout",
                  timeout_s);
}

/* Only a closed loop of blocking commands on one server may wait indefinitely. */
static bool needs_progress(const struct load *l)
{
    return !l->may_block || l->plan.mix.fill || l->plan.rate > 0 || l->plan.cluster || l->finishing;
}

static void clients_poll(struct load *l)
{
    if (l->running && l->plan.rate > 0)
        lateness_sample(l);
    if (l->running && l->now_ns >= l->progress.due_ns && needs_progress(l))
        progress_check(l, l->plan.timeout_s);
    if (l->router != NULL) {
        topology_poll(l);
        router_draw(l);
    }
    for (unsigned i = 0; i < l->server_count; i++)
        server_poll(l, l->servers[i]);
}

void load_poll(struct load *l)
{
    if (l->failed)
        return;
    if (!l->started || l->running)
        clients_poll(l);
    /* TLS continues after load_stop(), because it may still have to send the last requests. */
    if (l->tls != NULL) {
        mailbox_run(&l->mailbox, l, MAIL_BURST);
        tls_flush(l->tls);
    }
}

uint64_t load_deadline_ns(const struct load *l)
{
    uint64_t latest_ns = l->now_ns + SLEEP_MAX_NS;
    if (l->tls_waits || (l->running && load_filled(l))) /* a sleep would count as measured time */
        return l->now_ns;
    /* A pipeline that is overdue waits for a reply. */
    bool waits = l->arrivals.next > (double)l->now_ns && l->arrivals.next < (double)latest_ns;
    return waits ? (uint64_t)l->arrivals.next : latest_ns;
}

void load_finish(struct load *l)
{
    l->finishing = true;
    l->arrivals.next = INFINITY;
    l->progress.changed_ns = l->now_ns;
}

bool load_filled(const struct load *l)
{
    if (l->outstanding > 0)
        return false;
    if (l->finishing)
        return true;
    return l->cycle != NULL ? cycle_ended(l->cycle) : mix_available(&l->mix, 1) == 0;
}

/* Counts the pipelines that are due and have not been drawn. A long backlog is sampled. */
static void backlog_count(struct load *l)
{
    double pipelines = fmax(0, (double)l->now_ns - l->arrivals.next) / l->arrivals.mean_gap;
    uint64_t step = 1 + (uint64_t)(pipelines / BACKLOG_STEPS_MAX);
    l->arrivals.mean_gap *= (double)step;
    while (l->arrivals.next <= (double)l->now_ns) {
        load_latency_add(l, (uint64_t)arrivals_take(&l->arrivals), step * l->plan.pipeline);
        l->results.unanswered += step * l->plan.pipeline;
    }
}

void load_stop(struct load *l)
{
    if (l->running && l->outstanding > 0 && load_connections(l).ready == 0)
        load_fail(l, "no primary is reachable at the end of the run");
    if (l->running && l->plan.rate > 0 && !l->plan.mix.fill) {
        lateness_sample(l);
        backlog_count(l);
    }
    l->started = true;
    l->running = false;
    l->results.unanswered += l->outstanding;
    if (l->router != NULL) {
        router_ages_add(l);
        return;
    }
    for (unsigned i = 0; i < l->servers[0]->client_count; i++) {
        const struct client *c = &l->servers[0]->clients[i];
        if (c->answered < c->sent)
            load_latency_add(l, c->due_ns, c->sent - (l->plan.rate > 0 ? c->answered : 0));
    }
}

static bool has_requests_in_flight(const struct load *l)
{
    for (unsigned i = 0; i < l->server_count; i++) {
        for (unsigned j = 0; j < l->servers[i]->client_count; j++) {
            const struct client *c = &l->servers[i]->clients[j];
            if (c->stream != NULL && c->answered < c->sent)
                return true;
        }
    }
    return false;
}

bool load_drained(struct load *l)
{
    if (l->may_block || !has_requests_in_flight(l))
        return true;
    if (l->now_ns >= l->progress.due_ns)
        progress_check(l, l->plan.drain_timeout_s);
    return false;
}
