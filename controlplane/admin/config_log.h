/* Applies the logging directives. Control thread. */
#pragma once
#include "config.h"

/* Opens the log file and the system log. Returns false and sets errno if the file cannot be opened.
 */
bool config_log_open(const struct config *config);
/* Applies the directives that CONFIG SET can change. */
void config_log_follow(const struct config *config);
