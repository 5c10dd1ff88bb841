/* Writes a crash report to the log: the signal, the version, the thread's stack trace and the
 * configuration without secrets. The signal then terminates the process as usual, with a core dump
 * if enabled. Any thread may crash at any point, so the handler neither allocates nor takes a
 * lock. */
#pragma once
#include "config.h"

/* Installs the handler for SIGSEGV, SIGBUS, SIGFPE, SIGILL and SIGABRT. The log must be open.
 * Previous handlers receive the signal after the report. */
void crash_report_begin(void);
/* Records the current configuration for the report. Call it from one thread only, whenever the
 * configuration may have changed. */
void crash_report_configuration(const struct config *config);
