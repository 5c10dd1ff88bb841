/* Returns the message of check_failed() for the crash report ("file:line: check failed: expr"), or
 * "" if no check has failed. Any thread; async-signal-safe. */
#pragma once

const char *check_failure(void);
