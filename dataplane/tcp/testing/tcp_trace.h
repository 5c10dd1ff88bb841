/* Parsing and printing of trace lines (traces/README.md). */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "tcp_options.h"

/* The segment that a line describes, in the trace's numbering. */
struct trace_segment {
    uint16_t flags;
    bool has_range, has_ack, has_window, has_ts_ecr, marked;
    uint32_t left, right, ack, window, ts_val, ts_ecr, times;
    struct tcp_block sack[4];
    uint8_t sack_count;
};

/* Fails the current test and prints the trace's file and line. Does not return. */
__attribute__((noreturn, format(printf, 1, 2))) void trace_fail(const char *format, ...);

/* Parses a number. Fails the test if word is NULL or invalid. */
uint32_t trace_number(const char *word);
/* Parses LEFT-RIGHT, or a single number as an empty range. */
struct tcp_block trace_range(const char *word);
/* Parses a NULL-terminated list of words. */
struct trace_segment trace_segment_read(char **word);
/* Formats T.last and its options in trace syntax. */
void trace_sent_print(char *out, size_t size);

/* Runs an assertion on the node's current state. Returns false if the line is not an assertion. */
bool trace_expect(char **word);
