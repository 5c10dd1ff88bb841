/* Stalls the lcores of a primary at each boundary between two stages of their loop, in turn, and
 * sends requests meanwhile. Each request must be judged by a time after its arrival. */
#pragma once

/* Call it while no fault is active. */
void stalls_check(void);
