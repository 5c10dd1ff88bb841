/* Records which CPUs the nodes of a host have pinned lcores to, so that `lcores N` can avoid them.
 * A claim is a shared lock on one byte of a file that all nodes can open. The kernel releases it
 * when the descriptor is closed, also by a crash. */
#pragma once

/* Opens the host's file. Returns -1 on failure; all CPUs then appear to be free. */
int cpu_claims_open(void);
/* Returns false if another descriptor has claimed the CPU. */
bool cpu_claims_is_free(int fd, int cpu);
/* Claims the CPU in any case. Returns false if another descriptor has claimed it too. */
bool cpu_claims_take(int fd, int cpu);
/* Claims `count` of the candidates, preferring free ones and otherwise earlier ones, and stores
 * them in `chosen`. Returns how many of them were not free; these come last. count <=
 * candidate_count. */
int cpu_claims_choose(int fd, const int *candidates, int candidate_count, int *chosen, int count);
