/* Converts the text of INFO or CLUSTER INFO to Prometheus metrics. Every field is converted, so a
 * new one needs no change here unless the rules of prometheus_fields.def give it the wrong type or
 * unit. Only the *_human fields are omitted. Pure; any thread. */
#pragma once
#include <stdint.h>
#include "prometheus.h"
#include "slice.h"

/* tsc_hz converts cycles to seconds. Each metric's help text ends with its source, as in
 * "(INFO used_memory)" or, for a column of a row, "(INFO db keys)". */
void prometheus_from_info(struct prometheus_page *page, struct slice info, uint64_t tsc_hz);
