/* INFO's sections that have a line per command, error or lcore. */
#include <stdlib.h>
#include "clock.h"
#include "exec_worker.h"
#include "info.h"
#include "latency.h"
#include "numbers.h"
#include "replicas_worker.h"
#include "reserve.h"
#include "stats.h"

/* A piece: so many lines, or so many commands without one. */
#define LINES_PER_PIECE 4
#define COMMANDS_PER_PIECE 64
#define ERRORS_PER_PIECE 16

void info_place_free(struct info_place *at)
{
    free(at->errors);
    *at = (struct info_place){0};
}

/* write: true when the command has a line. */
static bool some_commands(const struct worker *w, struct text *t, struct info_place *at,
                          bool (*write)(const struct worker *w, struct text *t,
                                        const struct command *cmd))
{
    unsigned count = command_id_count(), lines = 0, *id = &at->walk.id;
    unsigned end = count - *id < COMMANDS_PER_PIECE ? count : *id + COMMANDS_PER_PIECE;
    while (lines < LINES_PER_PIECE && (*id = command_stats_next_used(w->node, *id, end)) < end)
        lines += write(w, t, command_by_id((*id)++));
    return *id == count;
}

static bool command_line(const struct worker *w, struct text *t, const struct command *cmd)
{
    struct command_totals n = command_stats_sum(w->node, cmd);
    if (n.calls == 0 && n.rejected == 0 && n.failed == 0)
        return false;
    text_printf(t,
                "cmdstat_%s:calls=%llu,usec=%llu,usec_per_call=%.2f,rejected_calls=%llu,"
                "failed_calls=%llu\r\n",
                cmd->full_name, (unsigned long long)n.calls, (unsigned long long)n.usec,
                n.calls ? (double)n.usec / (double)n.calls : 0.0, (unsigned long long)n.rejected,
                (unsigned long long)n.failed);
    return true;
}

bool info_commandstats(const struct worker *w, struct text *t, struct info_place *at)
{
    return some_commands(w, t, at, command_line);
}

/* An lcore at a time is added up, then some lines at a time are written. */
bool info_errorstats(const struct worker *w, struct text *t, struct info_place *at)
{
    if (!at->errors)
        at->errors = must_calloc(1, sizeof(*at->errors));
    const struct error_totals *totals = at->errors;
    if (at->lcore < w->node->lcore_count) {
        error_totals_add(w->node, at->lcore++, at->errors);
        if (at->lcore < w->node->lcore_count)
            return false;
    }
    for (unsigned i = 0; i < ERRORS_PER_PIECE && at->line < totals->count; i++, at->line++)
        text_printf(t, "errorstat_%s:count=%llu\r\n", totals->rows[at->line].code,
                    (unsigned long long)totals->rows[at->line].count);
    if (at->line < totals->count)
        return false;
    if (totals->other > 0)
        text_printf(t, "errorstat_other:count=%llu\r\n", (unsigned long long)totals->other);
    return true;
}

static bool latency_line(const struct worker *w, struct text *t, const struct command *cmd)
{
    struct latency_summary s;
    if (!latency_summarise(w->exec->latency, cmd, &s))
        return false;
    text_printf(t, "latency_percentiles_usec_%s:", cmd->full_name);
    for (const char *at = w->config->latency_percentiles; *at != '\0';) {
        const char *end = strchrnul(at, ' ');
        double percent = 0;
        (void)parse_double(slice_from(at, (size_t)(end - at)),
                           &percent); /* CONFIG has checked it */
        uint64_t ns = latency_percentile_ns(&s, percent);
        bool more = *end != '\0';
        text_printf(t, "p%.*s=%.3f%s", (int)(end - at), at, (double)ns / 1000, more ? "," : "");
        at = end + more;
    }
    text_printf(t, "\r\n");
    latency_summary_free(&s);
    return true;
}

bool info_latencystats(const struct worker *w, struct text *t, struct info_place *at)
{
    return !w->config->latency_tracking || some_commands(w, t, at, latency_line);
}

static unsigned long long of_lcore(const _Atomic(uint64_t) *counter)
{
    return (unsigned long long)atomic_load_explicit(counter, memory_order_relaxed);
}

static void lcore_line(struct text *t, unsigned i)
{
    const struct metrics *m = &metrics_lcore[i];
    text_printf(t,
                "lcore%u:commands=%llu,loops=%llu,sleeps=%llu,busy_cycles=%llu,cycles_rx=%llu,"
                "cycles_tcp_in=%llu,cycles_commands=%llu,cycles_tcp_out=%llu,cycles_tx=%llu,"
                "cycles_reclaim=%llu,rx_packets=%llu,tx_packets=%llu\r\n",
                i, of_lcore(&m->commands_processed), of_lcore(&m->lcore_loops),
                of_lcore(&m->lcore_sleeps), of_lcore(&m->lcore_busy_cycles),
                of_lcore(&m->cycles_rx), of_lcore(&m->cycles_tcp_in), of_lcore(&m->cycles_commands),
                of_lcore(&m->cycles_tcp_out), of_lcore(&m->cycles_tx), of_lcore(&m->cycles_reclaim),
                of_lcore(&m->rx_packets), of_lcore(&m->tx_packets));
}

/* Exporters refuse a reply with a field that comes twice. */
static bool is_in_stats(enum metric_id id)
{
    return id == METRIC_expired_keys || id == METRIC_evicted_keys || id == METRIC_keyspace_hits ||
           id == METRIC_keyspace_misses || id == METRIC_evicted_scripts ||
           (id >= METRIC_acl_access_denied_auth && id <= METRIC_acl_access_denied_tls_cert);
}

static void metric_lines(const struct worker *w, struct text *t, bool has_stats)
{
    struct node *node = w->node;
    text_printf(t, "lcores:%u\r\ntsc_hz:%llu\r\n", node->lcore_count,
                (unsigned long long)clock_tsc_hz());
    uint64_t lag_ms = repl_lag_ms(&node->repl, w->now_us);
    text_printf(t, "replica_lag_ms:%lld\r\nsync_other_history:%llu\r\nsync_behind_backlog:%llu\r\n",
                lag_ms == REPL_LAG_UNKNOWN ? -1 : (long long)lag_ms,
                (unsigned long long)atomic_load_explicit(&node->repl.sync_other_history,
                                                         memory_order_relaxed),
                (unsigned long long)atomic_load_explicit(&node->repl.sync_behind_backlog,
                                                         memory_order_relaxed));
    text_printf(t, "repl_spilled_bytes:%llu\r\n",
                (unsigned long long)atomic_load_explicit(&node->replicas->spilled_bytes,
                                                         memory_order_relaxed));
    for (int id = 0; id < METRIC_COUNT; id++) {
        if (!has_stats || !is_in_stats((enum metric_id)id))
            text_printf(t, "%s:%llu\r\n", metric_name((enum metric_id)id),
                        (unsigned long long)metric_sum((enum metric_id)id));
    }
}

static void network_lines(struct node *node, struct text *t)
{
    char *network = NULL;
    size_t len = 0;
    if (!node->info_network)
        return;
    node->info_network(node, &network, &len);
    text_append(t, network ? network : "", len);
    free(network);
}

bool info_slotwire(const struct worker *w, struct text *t, struct info_place *at)
{
    struct node *node = w->node;
    if (at->lcore == 0)
        metric_lines(w, t, at->has_stats);
    for (unsigned i = 0; i < LINES_PER_PIECE && at->lcore < node->lcore_count; i++)
        lcore_line(t, at->lcore++);
    if (at->lcore < node->lcore_count || !at->last) {
        at->last = at->lcore == node->lcore_count;
        return false;
    }
    network_lines(node, t);
    return true;
}
