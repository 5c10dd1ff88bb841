/* Builds a page in Prometheus's text format 0.0.4. Samples may be added in any order; the page
 * groups them by metric, as the format requires. Owner: one thread. A zeroed page is empty. */
#pragma once
#include <stddef.h>
#include "slice.h"
#include "text.h"

#define PROMETHEUS_CONTENT_TYPE "text/plain; version=0.0.4; charset=utf-8"
#define PROMETHEUS_PREFIX "slotwire_"

enum prometheus_type { PROMETHEUS_GAUGE, PROMETHEUS_COUNTER, PROMETHEUS_HISTOGRAM };

struct prometheus_page {
    struct text metrics, lines; /* arrays of private structures */
    struct text bytes;          /* the metrics' names and the text of the lines */
    struct text labels;         /* of the next samples */
    size_t current;             /* the selected metric */
};

/* Selects the metric for the next samples. name is without PROMETHEUS_PREFIX. Returns true if the
 * metric is new; otherwise type and help are ignored. */
bool prometheus_metric(struct prometheus_page *page, const char *name, enum prometheus_type type,
                       const char *help);
/* Adds a label to all following samples, of any metric. value may contain any bytes: '%' and those
 * that are not printable ASCII are percent-encoded, because one invalid UTF-8 sequence would make
 * Prometheus reject the whole page. Returns a mark for prometheus_labels_reset(). */
size_t prometheus_label(struct prometheus_page *page, const char *name, struct slice value);
/* Removes the label that returned mark, and all later ones. 0 removes all labels. */
void prometheus_labels_reset(struct prometheus_page *page, size_t mark);
/* Adds a sample. suffix is "", or "_bucket", "_sum" or "_count" for a histogram. */
void prometheus_sample(struct prometheus_page *page, const char *suffix, double value);
/* Appends the page to out and releases its memory. */
void prometheus_finish(struct prometheus_page *page, struct text *out);
