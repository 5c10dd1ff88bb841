/* /metrics: the fields of INFO, and the metrics that INFO does not have. */
#include <stdio.h>
#include <stdlib.h>
#include "check.h"
#include "clock.h"
#include "exec_worker.h"
#include "introspect.h"
#include "latency.h"
#include "machine.h"
#include "http_routes.h"
#include "prometheus_info.h"
#include "stats.h"
#include "tls_expiry.h"

static void counter_add(struct prometheus_page *page, const char *name, const char *help,
                        uint64_t value)
{
    (void)prometheus_metric(page, name, PROMETHEUS_COUNTER, help);
    prometheus_sample(page, "", (double)value);
}

static void labelled_add(struct prometheus_page *page, const char *label, const char *text,
                         double value)
{
    size_t mark = prometheus_label(page, label, slice_str(text));
    prometheus_sample(page, "", value);
    prometheus_labels_reset(page, mark);
}

static void checks_add(struct prometheus_page *page, const struct http_routes *routes)
{
    (void)prometheus_metric(page, "check_ok", PROMETHEUS_GAUGE,
                            "1 if this check of /healthz or /readyz passes.");
    for (enum health_check check = 0; check < HEALTH_CHECKS; check++)
        labelled_add(page, "check", health_check_name(check),
                     health_check_failure(routes, check) == NULL);
}

static void http_add(struct prometheus_page *page, const struct http_router *router)
{
    counter_add(page, "http_requests_total", "Requests that metrics-port has served.",
                router->requests);
    counter_add(page, "http_requests_rejected_total", "Requests that metrics-port has rejected.",
                router->rejected);
    counter_add(page, "http_connections_dropped_total",
                "Connections to metrics-port closed at a time limit or the connection limit.",
                router->dropped);
}

static void certificates_add(struct prometheus_page *page)
{
    static const char *const names[TLS_CERTIFICATE_KINDS] = {"server", "client", "ca"};
    for (enum tls_certificate_kind kind = 0; kind < TLS_CERTIFICATE_KINDS; kind++) {
        int64_t expiry_s;
        if (!tls_expiry_get(kind, &expiry_s))
            continue;
        (void)prometheus_metric(page, "tls_certificate_expiry_timestamp_seconds", PROMETHEUS_GAUGE,
                                "When the first of these loaded certificates expires.");
        labelled_add(page, "certificate", names[kind], (double)expiry_s);
    }
}

/* ---- lcores and the NIC ---- */

static uint64_t load(const _Atomic(uint64_t) *counter)
{
    return atomic_load_explicit(counter, memory_order_relaxed);
}

static void lcore_add(struct prometheus_page *page, const struct machine *m, unsigned id)
{
    const struct metrics *own = &metrics_lcore[id];
    char number[16];
    snprintf(number, sizeof(number), "%u", id);
    size_t mark = prometheus_label(page, "lcore", slice_str(number));
    (void)prometheus_metric(page, "lcore_stalled", PROMETHEUS_GAUGE,
                            "1 if the lcore has completed no loop iteration for a second.");
    prometheus_sample(page, "", m->heart_stopped[id]);
    counter_add(page, "lcore_long_loops_total", metric_help(METRIC_lcore_long_loops),
                load(&own->lcore_long_loops));
    prometheus_labels_reset(page, mark);

    /* Each lcore has one queue pair. */
    (void)prometheus_label(page, "queue", slice_str(number));
    counter_add(page, "queue_rx_packets_total", "Frames received from this NIC queue.",
                load(&own->rx_packets));
    counter_add(page, "queue_rx_steered_total", metric_help(METRIC_rx_steered),
                load(&own->rx_steered));
    counter_add(page, "queue_rx_steer_drops_total", metric_help(METRIC_rx_steer_drops),
                load(&own->rx_steer_drops));
    counter_add(page, "queue_tx_packets_total", "Frames sent on this NIC queue.",
                load(&own->tx_packets));
    counter_add(page, "queue_tx_drops_total", metric_help(METRIC_tx_drops), load(&own->tx_drops));
    prometheus_labels_reset(page, mark);
}

static void xstat_add(void *page, const char *name, uint64_t value)
{
    (void)prometheus_metric(page, "port_xstats_total", PROMETHEUS_COUNTER,
                            "Extended statistics of the NIC's driver, under the driver's names.");
    labelled_add(page, "name", name, (double)value);
}

/* ---- command latency ---- */

/* The recorded durations end at one second, so no bound may be that high. */
static const struct {
    uint32_t us;
    const char *text;
} bounds[] = {
    {1, "1e-06"},    {2, "2e-06"},    {5, "5e-06"},    {10, "1e-05"},
    {20, "2e-05"},   {50, "5e-05"},   {100, "0.0001"}, {200, "0.0002"},
    {500, "0.0005"}, {1000, "0.001"}, {2000, "0.002"}, {5000, "0.005"},
    {10000, "0.01"}, {50000, "0.05"}, {100000, "0.1"}, {500000, "0.5"},
};

static void bucket_add(struct prometheus_page *page, const char *bound, uint64_t count)
{
    size_t mark = prometheus_label(page, "le", slice_str(bound));
    prometheus_sample(page, "_bucket", (double)count);
    prometheus_labels_reset(page, mark);
}

static void histogram_add(struct prometheus_page *page, const struct node *node,
                          const struct command *cmd)
{
    struct latency_summary s;
    if (!latency_summarise(node->workers[0]->exec->latency, cmd, &s))
        return;
    (void)prometheus_metric(page, "command_duration_seconds", PROMETHEUS_HISTOGRAM,
                            "Execution time of commands.");
    size_t mark = prometheus_label(page, "command", slice_str(cmd->full_name));
    uint64_t count = 0;
    uint32_t at = 0;
    for (size_t i = 0; i < count_of(bounds); i++) {
        uint32_t last = latency_bucket_of_us(bounds[i].us);
        for (; at < s.row_count && s.rows[at].bucket <= last; at++)
            count += s.rows[at].count;
        bucket_add(page, bounds[i].text, count);
    }
    bucket_add(page, "+Inf", s.count);
    /* The histogram has whole microseconds, which would make the sum of fast commands zero. */
    prometheus_sample(page, "_sum", (double)command_stats_sum(node, cmd).usec / 1e6);
    prometheus_sample(page, "_count", (double)s.count);
    prometheus_labels_reset(page, mark);
    latency_summary_free(&s);
}

static void histograms_add(struct prometheus_page *page, const struct node *node)
{
    struct command_walk walk = {0};
    for (const struct command *cmd; (cmd = command_walk_next(&walk)) != NULL;)
        histogram_add(page, node, cmd);
}

enum http_status http_serve_metrics(void *arg, const struct http_request *request,
                                    struct text *body)
{
    const struct http_routes *routes = arg;
    const struct machine *m = routes->machine;
    struct prometheus_page page = {0};
    struct text info = {0};
    http_routes_info(routes, &info);
    prometheus_from_info(&page, slice_from(info.data, info.len), clock_tsc_hz());
    free(info.data);
    checks_add(&page, routes);
    for (unsigned i = 0; i < m->lcore_count; i++)
        lcore_add(&page, m, i);
    if (m->monitor != NULL)
        port_monitor_xstats_each(m->monitor, xstat_add, &page);
    certificates_add(&page);
    http_add(&page, &routes->http);
    if (config_get()->latency_tracking)
        histograms_add(&page, &m->node);
    prometheus_finish(&page, body);
    return HTTP_OK;
}
