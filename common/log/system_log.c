#include "system_log.h"
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <syslog.h>
#include <unistd.h>
#include "check.h"

static struct {
    int fd, facility;
    char ident[LOG_IDENT_MAX + 1];
} logger = {.fd = -1};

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
