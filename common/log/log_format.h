/* Renders a log message as a line in the formats of log-format and log-timestamp-format, which are
 * those of Valkey. A logfmt or JSON line is valid UTF-8 for any bytes in the message.
 *
 * Pure. It uses no lock and no time zone function, so the crash report can call it. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "log.h"

/* In the order of the directives' values. */
enum log_format { LOG_FORMAT_LEGACY, LOG_FORMAT_LOGFMT, LOG_FORMAT_JSON };
enum log_time_format { LOG_TIME_LEGACY, LOG_TIME_ISO8601, LOG_TIME_MILLISECONDS };

struct log_record {
    int64_t time_ms;      /* since the Unix epoch */
    int32_t utc_offset_s; /* of the local time */
    int pid;
    bool is_replica;
    enum log_level level;
    struct slice text; /* shorter than LOG_TEXT_SIZE */
};

/* One byte of a message becomes at most three. A pipe accepts such a line atomically. */
#define LOG_LINE_SIZE (3 * LOG_TEXT_SIZE + 192)

/* Writes the line with its newline and without a NUL. Returns its length. Control characters in the
 * text become '?'. */
size_t log_format_line(const struct log_record *record, enum log_format format,
                       enum log_time_format time_format, char line[LOG_LINE_SIZE]);

#define LOG_IDENT_MAX 48
/* Writes the message as syslog(3) sends it to the local socket, and returns its length. priority is
 * the sum of a facility and a severity. ident is truncated to LOG_IDENT_MAX bytes. */
size_t log_format_syslog(const struct log_record *record, int priority, const char *ident,
                         char line[LOG_LINE_SIZE]);
