/* Shifts on hot slots (docs/internals/concurrency.md#hot-slots, ADR 58).
 *
 * An lcore that keeps finding a slot's lock taken marks the slot as hot. It then queues for a
 * *shift*, in which it runs a burst's commands for that slot while the other lcores stay away. The
 * slot's cache lines thus change cores once per burst instead of once per command.
 *
 * A shift is only a schedule. It protects no data, so its atomic accesses are relaxed: commands
 * lock the slot as always, and may do so without a shift. No function here waits. Lcores get their
 * shifts roughly in the order of their tickets, but pass a ticket whose lcore is busy or
 * descheduled. If the queue makes no progress for SHIFT_PATIENCE_US, a shift begins regardless.
 *
 * A *place* is the index of a hot slot in the lcore's table. now is a reading of clock_tsc().
 *
 * Owner: the lcore of ks. */
#pragma once
#include "keyspace.h"

#define HOT_PLACES 8
#define HOT_NO_PLACE HOT_PLACES
#define SHIFT_PATIENCE_US 1000

/* Reports that the slot's lock was found taken. A second report soon after marks the slot, if the
 * table has a free place. */
void ks_hot_note(struct ks *ks, uint16_t slot, uint64_t now);
/* Returns one bit for each place that is in use. */
unsigned ks_hot_places(const struct ks *ks);
/* Returns the slot's place, or HOT_NO_PLACE. */
unsigned ks_hot_place(const struct ks *ks, uint16_t slot);
uint16_t ks_hot_slot(const struct ks *ks, unsigned place);
/* For a place at which no client waits: returns its ticket, and frees the place if its shifts have
 * ceased or no longer alternate with those of another lcore. Nothing else frees a place. */
void ks_hot_idle(struct ks *ks, unsigned place, uint64_t now);

/* Takes a ticket unless the lcore has one. Returns true if the shift can probably begin soon. It
 * may be called in every loop iteration, and reads the shared queue only a few times per ticket. */
bool ks_shift_is_near(struct ks *ks, unsigned place, uint64_t now);
/* After ks_shift_is_near() has returned true: begins the shift, or returns false if another lcore
 * is in its own. The lcore must hold no lock, and be in no other shift. */
bool ks_shift_try(struct ks *ks, unsigned place, uint64_t now);
/* Ends the shift, which uses up the ticket. */
void ks_shift_end(struct ks *ks, unsigned place, uint64_t now);

/* A *run* is one locked section for several commands on keys of the slot. ks_lock() and ks_unlock()
 * of that slot nest inside it. Unlike ks_lock_many(), it does not hide its changes from lock-free
 * readers of one key.
 *
 * Returns false, with no lock held, if the commands must lock one by one: another thread waits for
 * the lock, a claim may affect the slot, or clients are blocked on its keys. */
bool ks_lock_run(struct ks *ks, uint16_t slot);
/* Call it between two commands. Returns false if the run must end: another thread waits for the
 * lock, a claim has arrived, or the lcore must allocate index memory. */
bool ks_run_continues(const struct ks *ks);
void ks_unlock_run(struct ks *ks);
