/* The words of a trace's line that describe a segment (traces/README.md). */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "tcp_options.h"

/* What a line says of a segment. Numbers are those of the trace. */
struct trace_segment {
    uint16_t flags;
    bool has_range, has_ack, has_window, has_ts_ecr, marked;
    uint32_t left, right, ack, window, ts_val, ts_ecr, times;
    struct tcp_block sack[4];
    uint8_t sack_count;
};

/* Fails the test that runs, with the line of the trace. Does not return. */
__attribute__((noreturn, format(printf, 1, 2))) void trace_fail(const char *format, ...);

/* Of words that may be missing (NULL). */
uint32_t trace_number(const char *word);
/* LEFT-RIGHT, or LEFT alone, which is empty. */
struct tcp_block trace_range(const char *word);
/* Of words up to NULL. */
struct trace_segment trace_segment_read(char **word);
/* T.last and its options, in these words. */
void trace_sent_print(char *out, size_t size);

/* Words that ask something of the node, as it is now; false: they do not. */
bool trace_expect(char **word);
