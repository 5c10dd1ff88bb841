#include "config_log.h"
#include <errno.h>
#include <string.h>
#include <syslog.h>
#include "log_output.h"
#include "system_log.h"

/* In the order of the values of syslog-facility. */
static const int facilities[] = {LOG_USER,   LOG_DAEMON, LOG_LOCAL0, LOG_LOCAL1, LOG_LOCAL2,
                                 LOG_LOCAL3, LOG_LOCAL4, LOG_LOCAL5, LOG_LOCAL6, LOG_LOCAL7};

bool config_log_open(const struct config *config)
{
    if (!log_open(config->logfile, (enum log_level)config->loglevel))
        return false;
    config_log_follow(config);
    if (config->syslog_enabled &&
        !system_log_open(config->syslog_ident, facilities[config->syslog_facility]))
        log_warning("Cannot create a socket for the system log: %s", strerror(errno));
    return true;
}

void config_log_follow(const struct config *config)
{
    log_level_set((enum log_level)config->loglevel);
    log_hide_user_data(config->hide_user_data_from_log);
    log_format_set((enum log_format)config->log_format,
                   (enum log_time_format)config->log_timestamp_format);
}
