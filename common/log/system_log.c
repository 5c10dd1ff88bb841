#include "system_log.h"
#include <stdio.h>
#include <strings.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <syslog.h>
#include <unistd.h>
#include "check.h"

static struct {
    int fd, facility;
    char ident[LOG_IDENT_MAX + 1];
} logger = {.fd = -1};

int system_log_facility(const char *name)
{
    static const struct {
        const char *name;
        int value;
    } facilities[] = {{"user", LOG_USER},     {"daemon", LOG_DAEMON}, {"local0", LOG_LOCAL0},
                      {"local1", LOG_LOCAL1}, {"local2", LOG_LOCAL2}, {"local3", LOG_LOCAL3},
                      {"local4", LOG_LOCAL4}, {"local5", LOG_LOCAL5}, {"local6", LOG_LOCAL6},
                      {"local7", LOG_LOCAL7}};
    for (size_t i = 0; i < count_of(facilities); i++) {
        if (strcasecmp(name, facilities[i].name) == 0)
            return facilities[i].value;
    }
    return -1;
}

bool system_log_open(const char *ident, int facility)
{
    system_log_close();
    snprintf(logger.ident, sizeof(logger.ident), "%s", ident);
    logger.facility = facility;
    logger.fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    return logger.fd >= 0;
}

void system_log_close(void)
{
    if (logger.fd >= 0)
        close(logger.fd);
    logger.fd = -1;
}

bool system_log_is_open(void)
{
    return logger.fd >= 0;
}

bool system_log_send(const struct log_record *record)
{
    static const int severities[] = {LOG_DEBUG, LOG_INFO, LOG_NOTICE, LOG_WARNING};
    static const struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = LOG_SYSLOG_PATH};
    char line[LOG_LINE_SIZE];
    size_t len =
        log_format_syslog(record, logger.facility | severities[record->level], logger.ident, line);
    return sendto(logger.fd, line, len, MSG_NOSIGNAL, (const struct sockaddr *)&address,
                  sizeof(address)) >= 0;
}
