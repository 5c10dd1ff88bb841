/* Status notifications to systemd, sent as datagrams to the socket in the environment variable
 * NOTIFY_SOCKET (sd_notify(3)). Called by the main thread and, before the lcores run, by the thread
 * of start_guard.h. */
#pragma once

/* supervisor_begin() takes a SUPERVISED_* mode of config.h. It returns true if a supervisor expects
 * notifications, in which case the process must stay in the foreground. Otherwise the other
 * functions do nothing, and `note` gives the reason if the user may not expect that. */
#define SUPERVISOR_NOTE_SIZE 192
bool supervisor_begin(int mode, char note[SUPERVISOR_NOTE_SIZE]);
void supervisor_ready(void);
/* supervisor_busy() extends the unit's start or stop timeout while the node is loading or writing
 * its final save. It may be called in every loop iteration and sends at most one notification per
 * SUPERVISOR_BUSY_US. */
#define SUPERVISOR_BUSY_US 5000000
void supervisor_busy(unsigned long now_us, const char *status);
/* Restores the normal status if supervisor_busy() has replaced it. */
void supervisor_serving(void);
/* Reports to the unit's watchdog that the node is not hung. It may be called in every loop
 * iteration and sends four notifications per WatchdogSec, or none without a watchdog. */
void supervisor_alive(unsigned long now_us);
void supervisor_stopping(void);
