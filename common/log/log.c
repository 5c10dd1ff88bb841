#include "log.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include "log_output.h"
#include "log_ring.h"
#include "system_log.h"
#include "metrics.h"

/* Lines per log_pump(): keeps it well under a millisecond. */
#define PUMP_LINES 128
#define SYSLOG_WARNING_INTERVAL_MS 60000

static struct {
    int fd;          /* w: the thread that opens, before others log */
    bool owned;      /* fd is ours to close */
    bool poll_first; /* fd may block: ask before each write */
    _Atomic(int) level;
    _Atomic(bool) hides_user_data;
    _Atomic(int) format, time_format;
    _Atomic(bool) is_replica;
    _Atomic(int32_t) utc_offset_s; /* at the last line, for log_raw() */
    _Atomic(int64_t) syslog_warned_ms;
    _Atomic(bool) queued; /* log_start() was called */
    _Atomic(uint64_t) dropped_count;
    uint64_t dropped_reported; /* w: the pumping thread */
    char path[PATH_MAX];       /* absolute; "": no file that could be moved away */
    bool follow_failed;        /* told already */
} log_state = {.fd = STDOUT_FILENO, .poll_first = true, .level = LOG_LEVEL_NOTICE};

static struct log_ring log_lines;
static thread_local bool is_pumping_thread;

static void log_count_dropped(void)
{
    metric_inc(log_lines_dropped);
    atomic_fetch_add_explicit(&log_state.dropped_count, 1, memory_order_relaxed);
}

/* A description of stdout of our own can be non-blocking without changing it for the shell that
 * shares it. Sockets and other people's terminals cannot be opened again: those are polled. */
static int stdout_reopen(void)
{
    struct stat info;
    if (fstat(STDOUT_FILENO, &info) != 0 || S_ISREG(info.st_mode))
        return -1;
    return open("/proc/self/fd/1", O_WRONLY | O_NONBLOCK | O_CLOEXEC | O_NOCTTY);
}

static int file_open(const char *path)
{
    /* The log can name keys and users. Log collectors read it through the group. */
    constexpr mode_t LOG_FILE_MODE = S_IRUSR | S_IWUSR | S_IRGRP;
    return open(path, O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK | O_CLOEXEC, LOG_FILE_MODE);
}

/* dir may change later; a name that is too long is not followed. */
static void path_remember(const char *path)
{
    char folder[PATH_MAX] = "";
    if (path[0] != '/' && path[0] != '\0' && getcwd(folder, sizeof(folder)) == NULL)
        path = "";
    int len = snprintf(log_state.path, sizeof(log_state.path), "%s%s%s", folder,
                       folder[0] != '\0' ? "/" : "", path);
    if (len < 0 || (size_t)len >= sizeof(log_state.path))
        log_state.path[0] = '\0';
}

bool log_open(const char *path, enum log_level level)
{
    bool to_stdout = !path || path[0] == '\0';
    int fd = to_stdout ? stdout_reopen() : file_open(path);
    if (fd < 0 && !to_stdout)
        return false;
    path_remember(to_stdout ? "" : path);
    if (log_state.owned)
        close(log_state.fd);
    log_state.owned = fd >= 0;
    log_state.poll_first = fd < 0;
    log_state.fd = fd >= 0 ? fd : STDOUT_FILENO;
    log_level_set(level);
    return true;
}

static bool file_is_in_place(void)
{
    struct stat named, open_one;
    return stat(log_state.path, &named) == 0 && fstat(log_state.fd, &open_one) == 0 &&
           named.st_dev == open_one.st_dev && named.st_ino == open_one.st_ino;
}

void log_follow(void)
{
    if (log_state.path[0] == '\0' || file_is_in_place())
        return;
    int fd = file_open(log_state.path);
    if (fd < 0 && !log_state.follow_failed)
        log_warning("Cannot reopen the log file after it was moved or deleted: %s",
                    strerror(errno));
    log_state.follow_failed = fd < 0;
    if (fd < 0)
        return;
    close(log_state.fd);
    log_state.fd = fd;
}

void log_level_set(enum log_level level)
{
    atomic_store_explicit(&log_state.level, (int)level, memory_order_relaxed);
}

bool log_is_on(void)
{
    return atomic_load_explicit(&log_state.level, memory_order_relaxed) != LOG_LEVEL_NOTHING;
}

void log_hide_user_data(bool hide)
{
    atomic_store_explicit(&log_state.hides_user_data, hide, memory_order_relaxed);
}

bool log_hides_user_data(void)
{
    return atomic_load_explicit(&log_state.hides_user_data, memory_order_relaxed);
}

const char *log_user_data(const char *text)
{
    return log_hides_user_data() ? "(redacted)" : text;
}

void log_format_set(enum log_format format, enum log_time_format time_format)
{
    atomic_store_explicit(&log_state.format, (int)format, memory_order_relaxed);
    atomic_store_explicit(&log_state.time_format, (int)time_format, memory_order_relaxed);
}

bool log_is_structured(void)
{
    return atomic_load_explicit(&log_state.format, memory_order_relaxed) != LOG_FORMAT_LEGACY;
}

void log_role_set(bool is_replica)
{
    atomic_store_explicit(&log_state.is_replica, is_replica, memory_order_relaxed);
}

static int64_t log_now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* A server on which AUTH is renamed repeats the password in its error reply, and every kind of link
 * logs such a reply. */
static void password_cut(char *text)
{
    static const char error[] = "unknown command 'AUTH'";
    char *at = strstr(text, error);
    if (at)
        at[strlen(error)] = '\0';
}

static void entry_fill(struct log_entry *entry, enum log_level level, const char *format,
                       va_list args)
{
    entry->time_ms = log_now_ms();
    entry->level = level;
    int len = vsnprintf(entry->text, sizeof(entry->text), format, args);
    if (len < 0)
        entry->text[0] = '\0';
    password_cut(entry->text);
}

static struct log_record record_make(int64_t time_ms, enum log_level level, struct slice text)
{
    return (struct log_record){
        .time_ms = time_ms,
        .utc_offset_s = atomic_load_explicit(&log_state.utc_offset_s, memory_order_relaxed),
        .pid = (int)getpid(),
        .is_replica = atomic_load_explicit(&log_state.is_replica, memory_order_relaxed),
        .level = level,
        .text = text};
}

static struct log_record record_of(const struct log_entry *entry)
{
    time_t seconds = entry->time_ms / 1000;
    struct tm parts;
    if (localtime_r(&seconds, &parts))
        atomic_store_explicit(&log_state.utc_offset_s, (int32_t)parts.tm_gmtoff,
                              memory_order_relaxed);
    return record_make(entry->time_ms, entry->level, slice_str(entry->text));
}

static size_t record_print(const struct log_record *record, char line[LOG_LINE_SIZE])
{
    return log_format_line(
        record, (enum log_format)atomic_load_explicit(&log_state.format, memory_order_relaxed),
        (enum log_time_format)atomic_load_explicit(&log_state.time_format, memory_order_relaxed),
        line);
}

enum sink_result { SINK_TAKEN, SINK_FULL, SINK_FAILED };

static enum sink_result file_write(const struct log_record *record)
{
    char line[LOG_LINE_SIZE];
    size_t len = record_print(record, line);
    struct pollfd ready = {.fd = log_state.fd, .events = POLLOUT};
    if (log_state.poll_first && poll(&ready, 1, 0) == 0)
        return SINK_FULL;
    ssize_t written;
    do {
        written = write(log_state.fd, line, len);
    } while (written < 0 && errno == EINTR);
    if (written < 0 && (errno == EAGAIN || errno == EWOULDBLOCK))
        return SINK_FULL;
    /* A line cut short by a full disk is lost as well: repeating it would mix with others. */
    return written == (ssize_t)len ? SINK_TAKEN : SINK_FAILED;
}

static void __attribute__((format(printf, 3, 4)))
entry_format(struct log_entry *entry, enum log_level level, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    entry_fill(entry, level, format, args);
    va_end(args);
}

/* A line that the system logger does not accept is not retried, so that it cannot delay the file.
 */
static void syslog_write(const struct log_record *record)
{
    if (!system_log_is_open() || system_log_send(record))
        return;
    int error = errno;
    metric_inc(syslog_lines_dropped);
    int64_t warned_ms = atomic_load_explicit(&log_state.syslog_warned_ms, memory_order_relaxed);
    if (record->time_ms >= warned_ms && record->time_ms < warned_ms + SYSLOG_WARNING_INTERVAL_MS)
        return;
    atomic_store_explicit(&log_state.syslog_warned_ms, record->time_ms, memory_order_relaxed);
    struct log_entry entry;
    entry_format(&entry, LOG_LEVEL_WARNING,
                 "Cannot send to the system logger at %s: %s. syslog_lines_dropped in INFO counts "
                 "the lost lines",
                 LOG_SYSLOG_PATH, strerror(error));
    struct log_record warning = record_of(&entry);
    (void)file_write(&warning);
}

static enum sink_result sink_write(const struct log_entry *entry)
{
    struct log_record record = record_of(entry);
    enum sink_result result = file_write(&record);
    if (result != SINK_FULL) /* otherwise the caller may repeat the line */
        syslog_write(&record);
    return result;
}

/* After the gap, so that a reader of the log knows of it. False: the sink is still full. */
static bool dropped_report(void)
{
    uint64_t dropped = atomic_load_explicit(&log_state.dropped_count, memory_order_relaxed);
    if (dropped == log_state.dropped_reported || !log_is_on())
        return true;
    struct log_entry entry;
    entry_format(&entry, LOG_LEVEL_WARNING,
                 "%llu log lines were lost: the log output could not keep up",
                 (unsigned long long)(dropped - log_state.dropped_reported));
    if (sink_write(&entry) != SINK_TAKEN)
        return false;
    log_state.dropped_reported = dropped;
    return true;
}

/* The number of lines that left the ring. */
static int pump_lines(int max)
{
    int count = 0;
    while (count < max) {
        const struct log_entry *entry = log_ring_first(&log_lines);
        if (!entry)
            break;
        enum sink_result result = sink_write(entry);
        if (result == SINK_FULL)
            return count;
        log_ring_pop(&log_lines);
        count++;
        if (result == SINK_FAILED)
            log_count_dropped();
    }
    if (count < max)
        dropped_report();
    return count;
}

void log_start(void)
{
    log_ring_init(&log_lines);
    is_pumping_thread = true;
    atomic_store_explicit(&log_state.queued, true, memory_order_release);
}

void log_pump(void)
{
    pump_lines(PUMP_LINES);
}

void log_close(void)
{
    if (atomic_load_explicit(&log_state.queued, memory_order_acquire)) {
        while (pump_lines(PUMP_LINES) == PUMP_LINES)
            ;
        atomic_store_explicit(&log_state.queued, false, memory_order_release);
        is_pumping_thread = false;
    }
    if (log_state.owned)
        close(log_state.fd);
    log_state.owned = false;
    log_state.poll_first = true;
    log_state.fd = STDOUT_FILENO;
    log_state.path[0] = '\0';
    system_log_close();
}

void log_line(enum log_level level, const char *format, ...)
{
    if ((int)level < atomic_load_explicit(&log_state.level, memory_order_relaxed))
        return;
    va_list args;
    va_start(args, format);
    if (atomic_load_explicit(&log_state.queued, memory_order_acquire)) {
        struct log_cell *cell = log_ring_push_begin(&log_lines);
        if (cell) {
            entry_fill(&cell->entry, level, format, args);
            log_ring_push_end(cell);
        } else {
            log_count_dropped();
        }
        if (is_pumping_thread)
            log_pump();
    } else {
        struct log_entry entry;
        entry_fill(&entry, level, format, args);
        if (sink_write(&entry) != SINK_TAKEN)
            log_count_dropped();
    }
    va_end(args);
}

static void raw_write(const char *text, size_t len)
{
    static int waited_ms; /* whoever crashes: they share the time */
    while (len > 0) {
        ssize_t written = write(log_state.fd, text, len);
        if (written > 0) {
            text += written;
            len -= (size_t)written;
        } else if (errno != EINTR) {
            struct pollfd ready = {.fd = log_state.fd, .events = POLLOUT};
            if (errno != EAGAIN || waited_ms >= LOG_RAW_WAIT_MS)
                return;
            waited_ms += 10;
            (void)poll(&ready, 1, 10);
        }
    }
}

static void raw_line_write(const char *text, size_t len)
{
    char line[LOG_LINE_SIZE];
    struct log_record record =
        record_make(log_now_ms(), LOG_LEVEL_WARNING,
                    slice_from(text, len < LOG_TEXT_SIZE ? len : LOG_TEXT_SIZE - 1));
    if (log_is_structured())
        raw_write(line, record_print(&record, line));
    if (system_log_is_open())
        (void)system_log_send(&record);
}

void log_raw(const char *text, size_t len)
{
    if (!log_is_on())
        return;
    if (!log_is_structured())
        raw_write(text, len);
    for (size_t at = 0; at < len;) {
        const char *newline = memchr(text + at, '\n', len - at);
        size_t line_len = newline ? (size_t)(newline - text) - at : len - at;
        if (line_len > 0)
            raw_line_write(text + at, line_len);
        at += line_len + 1;
    }
}

const char *log_escape(char buf[LOG_ESCAPE_SIZE], struct slice bytes)
{
    static const char hex[] = "0123456789abcdef";
    size_t at = 0;
    for (size_t i = 0; i < bytes.len; i++) {
        uint8_t c = bytes.data[i];
        bool plain = c >= ' ' && c < 0x7f && c != '\\';
        /* The dots and the NUL must still fit. */
        if (at + (plain ? 1 : 4) + 4 > LOG_ESCAPE_SIZE) {
            memcpy(buf + at, "...", 3);
            at += 3;
            break;
        }
        if (plain) {
            buf[at++] = (char)c;
        } else {
            buf[at++] = '\\';
            buf[at++] = 'x';
            buf[at++] = hex[c >> 4];
            buf[at++] = hex[c & 15];
        }
    }
    buf[at] = '\0';
    return buf;
}
