/* A visit sends one mail to every lcore, which runs it between two commands. When the visit
 * completes, no lcore still uses a lookup, hash or lock from before it. It takes about 10 to 100
 * us, regardless of the data size.
 *
 * While databases are swapped, no client command may run between two visits, so commands are held
 * back (HOLD_ALL). The caller must have an exclusive claim on the whole keyspace. That makes it the
 * only holder and ensures that writers and long readers have finished. */
#pragma once
#include "worker.h"

/* Calls run (may be NULL) on each lcore, then visited(w, arg) on the caller's lcore. */
void workers_visit(struct worker *w, void (*run)(struct worker *w),
                   void (*visited)(struct worker *w, void *arg), void *arg);

/* Holds back or releases the commands of all clients, starting with each client's next command. */
void clients_hold_back(struct node *node, bool hold);
