/* The tool's contact with the user and the process: messages, the progress bar, signals and time.
 * Only the tool's main thread may print. */
#pragma once
#include <stdint.h>
#include "text.h"

/* The exit status. */
enum tool_outcome { TOOL_DONE, TOOL_FAILED, TOOL_MISUSED, TOOL_STOPPED, TOOL_AT_RISK };

/* Prints a line to standard output, in place of the progress bar. */
void tool_print(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Prints a line to standard error. */
void tool_error(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Prints the error and evaluates to false. */
#define TOOL_FAIL(...) (tool_error(__VA_ARGS__), false)

/* Discards all output from now on, or stops doing so. Returns the previous setting. */
bool tool_mute(bool mutes);
/* Appends the errors to the text from now on, even while muted. NULL prints them again. */
void tool_errors_collect(struct text *errors);
/* From now on, each line starts with the time in UTC. */
void tool_timestamps_enable(void);

/* Redraws the bar on a terminal. Otherwise it prints a line, if milestone is set or after ten
 * seconds without one. */
void tool_progress(unsigned done, unsigned total, const char *detail, bool milestone);
/* Asks on the terminal, unless yes is set. Returns TOOL_DONE for a yes, TOOL_STOPPED for another
 * answer, and TOOL_MISUSED, after printing an error that names the action, without a terminal. */
enum tool_outcome tool_consent(bool yes, const char *question, const char *action);

/* From now on the first SIGINT, SIGTERM or SIGHUP only sets tool_interrupted(). */
void tool_catch_signals(void);
bool tool_interrupted(void);

uint64_t tool_now_ms(void);
/* Returns early after a signal. */
void tool_sleep_ms(unsigned ms);
