/* What the lcores report about active defragmentation, for INFO and for the purging of the pages
 * that it frees. All accesses are relaxed: the values only inform, and order nothing. */
#pragma once
#include <stdint.h>

/* Publishes the share of its time that an lcore spends on defragmentation; 0: it has no pass. */
void defrag_status_set(unsigned lcore, unsigned percent);
/* Returns the highest share of any lcore. Any thread. */
unsigned defrag_status_percent(void);
/* Returns for how long passes have been running without a break, or 0. Any thread. */
uint64_t defrag_status_current_ms(void);
/* Counts the time, and makes jemalloc return free pages sooner during and shortly after a pass, or
 * a call with purge set. Control thread, several times per second. */
void defrag_status_watch(uint64_t now_us, bool purge);
