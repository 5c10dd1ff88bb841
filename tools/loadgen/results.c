#include "results.h"
#include <math.h>
#include "check.h"

#define HDR_ROWS_PER_HALF 5

void results_add(struct results *sum, const struct results *r)
{
    sum->lcores++;
    if (r->start_ns == 0)
        return;
#define X(name) sum->name += r->name;
    RESULT_COUNTERS
#undef X
    if (sum->start_ns == 0 || r->start_ns < sum->start_ns)
        sum->start_ns = r->start_ns;
    if (r->stop_ns > sum->stop_ns)
        sum->stop_ns = r->stop_ns;
    sum->cpu_ns += r->cpu_ns;
    sum->utilisation = fmax(sum->utilisation, r->utilisation);
    results_losses_add(sum, (struct losses){0}, r->losses);
    histogram_merge(&sum->latency_ns, &r->latency_ns);
    histogram_merge(&sum->late_ns, &r->late_ns);
}

/* The counters of a socket vanish when it is closed, so their sum can fall. */
void results_losses_add(struct results *r, struct losses before, struct losses after)
{
    if (after.drops > before.drops)
        r->losses.drops += after.drops - before.drops;
    if (after.retransmissions > before.retransmissions)
        r->losses.retransmissions += after.retransmissions - before.retransmissions;
}

static double quotient(double dividend, uint64_t divisor)
{
    return divisor > 0 ? dividend / (double)divisor : 0;
}

static double rate_of(const struct results *r)
{
    return quotient((double)r->replies * 1e9, r->stop_ns - r->start_ns);
}

static double percentile_us(const struct histogram *h, double percent)
{
    return (double)histogram_percentile(h, percent) / 1e3;
}

/* Returns the mean of the values' distances from the origin, raised to the power. */
static double moment(const struct histogram *h, double origin, int power)
{
    double sum = 0;
    for (unsigned p = 0; p < HISTOGRAM_POWERS; p++) {
        for (uint64_t s = 0; s < HISTOGRAM_SUB; s++)
            sum += (double)h->bucket[p][s] * pow((double)(s << p) - origin, power);
    }
    return quotient(sum, h->count);
}

void results_print_text(const struct results *r, FILE *to)
{
    const struct {
        const char *name;
        double value;
        const char *unit;
    } rows[] = {
        {"requests", rate_of(r), "req/s"},
        {"answered", (double)r->replies, "requests"},
        {"received", (double)r->received_bytes, "bytes"},
        {"p50", percentile_us(&r->latency_ns, 50), "us"},
        {"p99", percentile_us(&r->latency_ns, 99), "us"},
        {"p99.9", percentile_us(&r->latency_ns, 99.9), "us"},
        {"errors", (double)r->errors, "replies"},
        {"p99.99", percentile_us(&r->latency_ns, 99.99), "us"},
        {"max", percentile_us(&r->latency_ns, 100), "us"},
        {"hits", (double)r->hits, "replies"},
        {"misses", (double)r->misses, "replies"},
        {"pending", (double)r->unanswered, "commands"},
        {"redirects", (double)r->redirects, "replies"},
        {"retries", (double)r->retries, "commands"},
        {"lost", (double)r->lost_connections, "connections"},
        {"utilisation", r->utilisation * 100, "%"},
        {"cpu", quotient((double)r->cpu_ns, r->replies), "ns/req"},
        {"late", percentile_us(&r->late_ns, 99), "us"},
        {"drops", (double)r->losses.drops, "packets"},
        {"retransmissions", (double)r->losses.retransmissions, "segments"},
    };
    for (unsigned i = 0; i < count_of(rows); i++)
        fprintf(to, "loadgen %s %.0f %s\n", rows[i].name, rows[i].value, rows[i].unit);
}

void results_print_json(const struct results *r, FILE *to)
{
    static const double percents[] = {50, 90, 99, 99.9, 99.99};
    const struct histogram *h = &r->latency_ns;
    fprintf(to, "{\"seconds\": %.6f, \"offered_rate\": %.15g, \"rate\": %.3f",
            (double)(r->stop_ns - r->start_ns) / 1e9, r->offered_rate, rate_of(r));
#define X(name) fprintf(to, ", \"" #name "\": %lu", r->name);
    RESULT_COUNTERS
#undef X
    fputs(", \"latency_us\": {", to);
    for (unsigned i = 0; i < count_of(percents); i++)
        fprintf(to, "\"p%g\": %.2f, ", percents[i], percentile_us(h, percents[i]));
    fprintf(to, "\"max\": %.2f, \"mean\": %.2f}", (double)h->max / 1e3, moment(h, 0, 1) / 1e3);
    fprintf(
        to,
        ", \"generator\": {\"lcores\": %u, \"utilisation\": %.4f, \"cpu_ns_per_request\": %.1f, "
        "\"late_p99_us\": %.2f, \"drops\": %lu, \"retransmissions\": %lu, \"hugepages\": %s}}\n",
        r->lcores, r->utilisation, quotient((double)r->cpu_ns, r->replies),
        percentile_us(&r->late_ns, 99), r->losses.drops, r->losses.retransmissions,
        r->hugepages ? "true" : "false");
}

/* Returns a row's fraction. The steps halve whenever the distance to 1 has halved. */
static double hdr_fraction(int row)
{
    double within = row % HDR_ROWS_PER_HALF / (2.0 * HDR_ROWS_PER_HALF);
    return 1 - ldexp(1 - within, -(row / HDR_ROWS_PER_HALF));
}

void results_print_hdr(const struct results *r, FILE *to)
{
    const struct histogram *h = &r->latency_ns;
    double mean = moment(h, 0, 1), max_ms = (double)h->max / 1e6, count = (double)h->count;
    fprintf(to, "%12s %14s %10s %14s\n\n", "Value", "Percentile", "TotalCount", "1/(1-Percentile)");
    uint64_t seen = 0;
    int row = 0;
    for (unsigned p = 0; p < HISTOGRAM_POWERS; p++) {
        for (uint64_t s = 0; s < HISTOGRAM_SUB; s++) {
            seen += h->bucket[p][s];
            for (double f; (f = hdr_fraction(row)) * count < fmin((double)seen, count - 1); row++)
                fprintf(to, "%12.4f %2.12f %10lu %14.2f\n", (double)(s << p) / 1e6, f, seen,
                        1 / (1 - f));
        }
    }
    if (h->count > 0)
        fprintf(to, "%12.4f %2.12f %10lu\n", max_ms, 1.0, h->count);
    fprintf(to, "#[Mean    = %12.4f, StdDeviation   = %12.4f]\n", mean / 1e6,
            sqrt(moment(h, mean, 2)) / 1e6);
    fprintf(to, "#[Max     = %12.4f, Total count    = %12lu]\n", max_ms, h->count);
    fprintf(to, "#[Buckets = %12d, SubBuckets     = %12d]\n", HISTOGRAM_POWERS, HISTOGRAM_SUB);
}
