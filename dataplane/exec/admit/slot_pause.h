/* Stops writes to some hash slots, for an atomic slot migration. Each lcore has its own sets of
 * such slots, and WRITES_SLOTS_PAUSED while it has any, so there is no cost otherwise.
 *
 * Pausing a slot stops the admission of commands. Those that have begun still run, so a write
 * barrier must follow, in which the slot is sealed. From then on, a script that reaches the slot
 * from another one gets an error. */
#pragma once
#include "command.h"

enum slot_pause { SLOTS_OPEN, SLOTS_PAUSED, SLOTS_SEALED };

/* Sets the state of a bitmap's slots on every lcore, by mail. The slots of concurrent pauses must
 * not overlap. */
void slot_pause_order(struct node *node, const uint64_t slots[SLOTS / 64], enum slot_pause state);

/* Also true for a sealed slot. */
static inline bool slot_is_paused(const struct worker *w, unsigned hash_slot)
{
    return w->paused_slots[hash_slot / 64] >> (hash_slot % 64) & 1;
}

/* For a command that may write: returns true if its keys are in a paused slot, or if it has none
 * and so may change any slot. */
bool slot_pause_holds(struct call *c);
/* The same for sealed slots. */
bool slot_seal_holds(struct call *c);
