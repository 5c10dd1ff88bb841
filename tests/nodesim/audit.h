/* Exact checks of the data, on a primary and a replica of their own that store it differently.
 *
 * After an episode, a snapshot's contents are unknown, and the replay of idempotent commands hides
 * its errors. Here one client writes, nothing expires and nothing fails, so every copy and every
 * file has one correct content, and a check follows every few writes to a key. */
#pragma once

/* Call it before the nodes of world.h start, because it borrows hosts. */
void audit_run(void);
