/* Sends log messages to the system logger. It does not use syslog(3), which blocks while the logger
 * is not reading. Each message is a datagram addressed to the path, so a logger may start or
 * restart at any time.
 *
 * Open it before other threads log. Sending is safe on any thread and in a signal handler. */
#pragma once
#include "log_format.h"

#define LOG_SYSLOG_PATH "/dev/log"

/* Returns false and sets errno if the socket cannot be created. */
bool system_log_open(const char *ident, int facility);
void system_log_close(void);
bool system_log_is_open(void);
/* Returns false and sets errno if the logger has not accepted the message. */
bool system_log_send(const struct log_record *record);
