/* Operations whose commands a script calls, in the place of MULTI and EXEC. All these scripts do
 * the same, but each number makes one of its own, of which nobody knows yet what it touches: it
 * runs with the whole keyspace at first, then with the keys that it declares, and begins anew when
 * it reaches for another one. */
#pragma once
#include "lane.h"

/* Asks for o, which has a script. */
void scripted_send(struct lane *l, const struct operation *o);
/* Takes what is replied before o's own reply. */
void scripted_take(struct lane *l, const struct operation *o);
/* Any function may be called from now on. */
void scripted_load(struct lane *l);
