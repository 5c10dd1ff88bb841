/* Applies the logging directives. Control thread. */
#pragma once
#include "config.h"

/* Opens the log file and the system log. Returns false and sets errno if the file cannot be opened.
 * An invalid syslog directive only causes a warning, because earlier versions ignored them. */
bool config_log_open(const struct config *config);
/* Returns false, and the warning that config_log_open() logs, if a syslog directive is invalid. */
bool config_log_check(const struct config *config, char *warning, size_t size);
/* Applies the directives that CONFIG SET can change. */
void config_log_follow(const struct config *config);
