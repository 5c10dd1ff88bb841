#include "config_log.h"
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include "log_output.h"
#include "system_log.h"

static bool uses_syslog(const struct config *config)
{
    return strcasecmp(config->syslog_enabled, "yes") == 0;
}

bool config_log_check(const struct config *config, char *warning, size_t size)
{
    if (!uses_syslog(config) && strcasecmp(config->syslog_enabled, "no") != 0)
        snprintf(warning, size,
                 "syslog-enabled must be yes or no, not '%.64s'. The system log is not used",
                 config->syslog_enabled);
    else if (uses_syslog(config) && system_log_facility(config->syslog_facility) < 0)
        snprintf(warning, size,
                 "syslog-facility must be user, daemon or local0 to local7, not '%.64s'. Using "
                 "local0",
                 config->syslog_facility);
    else
        return true;
    return false;
}

static void syslog_start(const struct config *config)
{
    char warning[CONFIG_ERROR_SIZE];
    int facility = system_log_facility(config->syslog_facility);
    if (facility < 0)
        facility = system_log_facility("local0");
    if (uses_syslog(config) && !system_log_open(config->syslog_ident, facility))
        log_warning("Cannot create a socket for the system log: %s", strerror(errno));
    if (!config_log_check(config, warning, sizeof(warning)))
        log_warning("%s", warning);
}

bool config_log_open(const struct config *config)
{
    if (!log_open(config->logfile, (enum log_level)config->loglevel))
        return false;
    config_log_follow(config);
    syslog_start(config);
    return true;
}

void config_log_follow(const struct config *config)
{
    log_level_set((enum log_level)config->loglevel);
    log_hide_user_data(config->hide_user_data_from_log);
    log_format_set((enum log_format)config->log_format,
                   (enum log_time_format)config->log_timestamp_format);
}
