/* Executes short writes to a hot slot as runs (hot_slot.h), so that little more than their handlers
 * is serial. Their log records are encoded before the shift. Admission and the lock are paid once
 * per run, and the statistics once per timing group (burst.h).
 *
 * Owner: the lcore. */
#pragma once
#include "command_hint.h"

#define HOT_WRITES_MAX 64
#define HOT_RECORDS_BYTES 16384 /* further commands are encoded under the lock */

/* Consecutive commands of a burst, of any kind and of any clients. */
struct hot_writes {
    struct worker *worker;
    uint16_t slot;
    uint32_t count;
    struct hot_write {
        struct command_hint *hint;
        struct key *key; /* of a short write; may belong to an earlier hint with the same key */
        bool is_short;   /* a short write to one key of the slot, so it may join a run */
        bool repeats; /* the previous command has the same client, name and number of arguments */
        struct slice record;
    } commands[HOT_WRITES_MAX];
    uint8_t records[HOT_RECORDS_BYTES];
};

/* Call it before the shift, with an array of 1 to HOT_WRITES_MAX prefetched hints. */
void hot_writes_prepare(struct hot_writes *h, uint16_t slot, struct command_hint *first,
                        uint32_t count);
/* Call it at the start of the shift, for the lookups that ks_prefetch() has left out. */
void hot_writes_prefetch(struct hot_writes *h);
/* Executes the commands from index `from` on, as far as they can form one run, and stops once
 * worker->tsc has passed until_tsc. Returns their number. If it is 0, the caller uses
 * command_execute(). The commands have changed nothing except their keys. */
uint32_t hot_writes_run(struct hot_writes *h, uint32_t from, uint64_t until_tsc);
