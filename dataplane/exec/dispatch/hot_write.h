/* Executes consecutive short writes to a hot slot as a *run* (hot_slot.h), which takes the slot's
 * lock and its place in the log once. Repeated writes to one key also share their call.
 *
 * Owner: the lcore. */
#pragma once
#include "command_hint.h"

/* Call it at the start of the shift, for the lookups that ks_prefetch() has left out. */
void hot_writes_prefetch(struct command_hint *hint, uint32_t count, uint16_t slot);
/* Returns true if the command is of a kind that may join a run on the slot. */
bool hot_write_may_join(const struct command_hint *hint, uint16_t slot);
/* Executes the leading commands, of any clients, as far as they can form one run, and stops once
 * worker->tsc has passed until_tsc. Returns their number. If it is 0, the caller uses
 * pipeline_run(). The commands have changed nothing except their keys. */
uint32_t hot_writes_run(struct command_hint *hint, uint32_t count, uint16_t slot,
                        uint64_t until_tsc);
