/* What systemd is told of the process, by datagrams to the socket that the environment variable
 * NOTIFY_SOCKET names (sd_notify(3)). The main thread, and before the lcores start_guard's. */
#pragma once
#include <stdbool.h>

/* mode: SUPERVISED_… of config.h. True: somebody is told, and waits for it, so the process stays in
 * the foreground. Otherwise the calls below do nothing, and note says why, if that may surprise. */
#define SUPERVISOR_NOTE_SIZE 192
bool supervisor_begin(int mode, char note[SUPERVISOR_NOTE_SIZE]);
void supervisor_ready(void);
/* The node still loads, or saves for the last time: the time limits of the unit begin anew. As
 * often as the loop comes by; told every SUPERVISOR_BUSY_US. */
#define SUPERVISOR_BUSY_US 5000000
void supervisor_busy(unsigned long now_us, const char *status);
/* Restores the normal status if supervisor_busy() has replaced it. */
void supervisor_serving(void);
void supervisor_stopping(void);
