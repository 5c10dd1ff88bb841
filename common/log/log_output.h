/* Settings for the form of the log's lines. They are separate from log.h, which only the writers of
 * messages need. Any thread; a change also applies to the lines that are still queued. */
#pragma once
#include "log_format.h"

void log_format_set(enum log_format format, enum log_time_format time_format);
/* Returns true with log-format logfmt or json. Nothing else may then be written to the log's
 * file. */
bool log_is_structured(void);
void log_role_set(bool is_replica);
