#include "tcp_trace.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "tcp_test.h"

static const struct {
    const char *name;
    uint8_t flag;
} flag_names[] = {{"SYN", SYN}, {"FIN", FIN}, {"RST", RST}, {"ECE", ECE}, {"CWR", CWR}};

uint32_t trace_number(const char *word)
{
    char *end;
    if (!word)
        trace_fail("a number is missing");
    unsigned long value = strtoul(word, &end, 10);
    if (end == word || *end)
        trace_fail("%s is not a number", word);
    return (uint32_t)value;
}

struct tcp_block trace_range(const char *word)
{
    unsigned left, right;
    char rest;
    int count = word ? sscanf(word, "%u-%u%c", &left, &right, &rest) : 0;
    if (count == 2)
        return (struct tcp_block){left, right};
    left = trace_number(word);
    return (struct tcp_block){left, left};
}

static bool flag_read(const char *word, struct trace_segment *s)
{
    for (size_t i = 0; i < count_of(flag_names); i++) {
        if (strcmp(word, flag_names[i].name) == 0) {
            s->flags |= flag_names[i].flag;
            return true;
        }
    }
    return false;
}

struct trace_segment trace_segment_read(char **word)
{
    struct trace_segment s = {.times = 1};
    while (*word) {
        const char *w = *word++;
        if (flag_read(w, &s)) {
            continue;
        } else if (strcmp(w, "ack") == 0) {
            s.has_ack = true;
            s.ack = trace_number(*word++);
        } else if (strcmp(w, "window") == 0) {
            s.has_window = true;
            s.window = trace_number(*word++);
        } else if (strcmp(w, "tsval") == 0) {
            s.ts_val = trace_number(*word++);
        } else if (strcmp(w, "tsecr") == 0) {
            s.has_ts_ecr = true;
            s.ts_ecr = trace_number(*word++);
        } else if (strcmp(w, "marked") == 0) {
            s.marked = true;
        } else if (strcmp(w, "sack") == 0) {
            while (*word && strchr(*word, '-') && s.sack_count < count_of(s.sack))
                s.sack[s.sack_count++] = trace_range(*word++);
        } else if (w[0] == 'x') {
            s.times = trace_number(w + 1);
        } else {
            struct tcp_block range = trace_range(w);
            s.has_range = true;
            s.left = range.left;
            s.right = range.right;
        }
    }
    return s;
}

void trace_sent_print(char *out, size_t size)
{
    size_t len = 0;
    for (size_t i = 0; i < count_of(flag_names); i++)
        if (T.last.flags & flag_names[i].flag)
            len += (size_t)snprintf(out + len, size - len, "%s ", flag_names[i].name);
    uint32_t seq = T.last.seq - T.iss;
    len += (size_t)snprintf(out + len, size - len, "%u", seq);
    if (T.last.data_len)
        len += (size_t)snprintf(out + len, size - len, "-%u", seq + T.last.data_len);
    if (T.last.flags & ACK)
        len += (size_t)snprintf(out + len, size - len, " ack %u", T.last.ack);
    for (uint8_t i = 0; i < T.last_options.sack_count; i++)
        len += (size_t)snprintf(out + len, size - len, "%s %u-%u", i ? "" : " sack",
                                T.last_options.sack[i].left, T.last_options.sack[i].right);
    if (T.last_options.has_ts)
        snprintf(out + len, size - len, " tsecr %u", T.last_options.ts_ecr);
}
