#include "log_format.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TIME_SIZE 64
#define HEAD_SIZE 160
static_assert(LOG_LINE_SIZE <= 4096, "PIPE_BUF");

static const char month_names[][4] = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                      "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};

/* ---- the time ---- */

struct local_time {
    int year, month, day; /* month: 0 to 11 */
    int hour, minute, second, ms;
};

static int year_days(int year)
{
    return year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) ? 366 : 365;
}

static int month_days(int year, int month)
{
    static const int days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    return days[month] + (month == 1 && year_days(year) == 366);
}

/* Even gmtime_r() takes the time zone lock, which a crashed thread may hold. */
static struct local_time local_time_of(const struct log_record *record)
{
    int64_t ms = record->time_ms + (int64_t)record->utc_offset_s * 1000;
    if (ms < 0)
        ms = 0;
    int64_t seconds = ms / 1000, days = seconds / 86400;
    struct local_time t = {.year = 1970,
                           .hour = (int)(seconds / 3600 % 24),
                           .minute = (int)(seconds / 60 % 60),
                           .second = (int)(seconds % 60),
                           .ms = (int)(ms % 1000)};
    for (; days >= year_days(t.year); t.year++)
        days -= year_days(t.year);
    for (; days >= month_days(t.year, t.month); t.month++)
        days -= month_days(t.year, t.month);
    t.day = (int)days + 1;
    return t;
}

static void time_print(const struct log_record *record, enum log_time_format format,
                       char text[TIME_SIZE])
{
    struct local_time t = local_time_of(record);
    int offset_minutes = abs(record->utc_offset_s) / 60;
    if (format == LOG_TIME_MILLISECONDS)
        snprintf(text, TIME_SIZE, "%lld", (long long)record->time_ms);
    else if (format == LOG_TIME_ISO8601)
        snprintf(text, TIME_SIZE, "%04d-%02d-%02dT%02d:%02d:%02d.%03d%c%02d:%02d", t.year,
                 t.month + 1, t.day, t.hour, t.minute, t.second, t.ms,
                 record->utc_offset_s < 0 ? '-' : '+', offset_minutes / 60, offset_minutes % 60);
    else
        snprintf(text, TIME_SIZE, "%02d %s %d %02d:%02d:%02d.%03d", t.day, month_names[t.month],
                 t.year, t.hour, t.minute, t.second, t.ms);
}

/* ---- the message ---- */

static char printable(uint8_t byte)
{
    return (char)(byte < ' ' || byte == 0x7f ? '?' : byte);
}

static char *text_put_plain(char *to, struct slice text)
{
    for (size_t i = 0; i < text.len; i++)
        *to++ = printable(text.data[i]);
    return to;
}

/* Returns the length of the multibyte character at the start of bytes, or 0 if it is incomplete,
 * overlong, a surrogate or above U+10FFFF (RFC 3629). */
static size_t utf8_length(const uint8_t *bytes, size_t available)
{
    static const uint32_t smallest[] = {[2] = 0x80, [3] = 0x800, [4] = 0x10000};
    size_t len = bytes[0] >= 0xf0 ? 4 : bytes[0] >= 0xe0 ? 3 : 2;
    if (bytes[0] < 0xc0 || bytes[0] >= 0xf8 || len > available)
        return 0;
    uint32_t code = bytes[0] & (0x7fu >> len);
    for (size_t i = 1; i < len; i++) {
        if ((bytes[i] & 0xc0) != 0x80)
            return 0;
        code = code << 6 | (bytes[i] & 0x3fu);
    }
    return code >= smallest[len] && code <= 0x10ffff && (code < 0xd800 || code > 0xdfff) ? len : 0;
}

/* Writes the inside of a quoted string, which is the same in logfmt and JSON. */
static char *text_put_quoted(char *to, struct slice text)
{
    static const uint8_t replacement[] = {0xef, 0xbf, 0xbd}; /* U+FFFD */
    for (size_t i = 0; i < text.len;) {
        uint8_t byte = text.data[i];
        size_t len = byte < 0x80 ? 1 : utf8_length(text.data + i, text.len - i);
        if (byte == '"' || byte == '\\')
            *to++ = '\\';
        if (len == 1)
            *to++ = printable(byte);
        else if (len > 1)
            to = mempcpy(to, text.data + i, len);
        else
            to = mempcpy(to, replacement, sizeof(replacement));
        i += len > 0 ? len : 1;
    }
    return to;
}

/* ---- lines ---- */

static char *head_end(char *line, int len)
{
    return line + (len < 0 ? 0 : len < HEAD_SIZE ? len : HEAD_SIZE - 1);
}

size_t log_format_line(const struct log_record *record, enum log_format format,
                       enum log_time_format time_format, char line[LOG_LINE_SIZE])
{
    static const char *const levels[] = {"debug", "verbose", "notice", "warning"};
    static const char marks[] = {'.', '-', '*', '#'};
    const char *role = record->is_replica ? "replica" : "primary";
    char time[TIME_SIZE], *end;
    time_print(record, time_format, time);
    if (format == LOG_FORMAT_JSON) {
        int len = snprintf(line, HEAD_SIZE,
                           "{\"pid\":%d,\"role\":\"%s\",\"timestamp\":\"%s\",\"level\":\"%s\","
                           "\"message\":\"",
                           record->pid, role, time, levels[record->level]);
        end = text_put_quoted(head_end(line, len), record->text);
        *end++ = '"';
        *end++ = '}';
    } else if (format == LOG_FORMAT_LOGFMT) {
        int len = snprintf(line, HEAD_SIZE, "pid=%d role=%s timestamp=\"%s\" level=%s message=\"",
                           record->pid, role, time, levels[record->level]);
        end = text_put_quoted(head_end(line, len), record->text);
        *end++ = '"';
    } else {
        int len = snprintf(line, HEAD_SIZE, "%d:%c %s %c ", record->pid,
                           record->is_replica ? 'S' : 'M', time, marks[record->level]);
        end = text_put_plain(head_end(line, len), record->text);
    }
    *end++ = '\n';
    return (size_t)(end - line);
}

size_t log_format_syslog(const struct log_record *record, int priority, const char *ident,
                         char line[LOG_LINE_SIZE])
{
    struct local_time t = local_time_of(record);
    int len = snprintf(line, HEAD_SIZE, "<%d>%s %2d %02d:%02d:%02d %.*s[%d]: ", priority,
                       month_names[t.month], t.day, t.hour, t.minute, t.second, LOG_IDENT_MAX,
                       ident, record->pid);
    return (size_t)(text_put_plain(head_end(line, len), record->text) - line);
}
