/* Compares what a node announces on the cluster bus with its nodes.conf, as a power cut would leave
 * it at that moment (cluster rule 7). */
#pragma once
#include "world.h"

/* Checks a message that has just been sent. */
void votes_check(const struct host *from, const struct host *to, const uint8_t *message,
                 size_t len);
/* Returns a bit for each member of the in-sync set, by the newest record in any nodes.conf. Returns
 * 0 if that record is not from this primary. */
unsigned votes_members(const struct server *primary);
/* The node has a new identity, which its earlier votes do not bind. */
void votes_forget(const struct server *n);
