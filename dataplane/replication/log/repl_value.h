/* Propagates an aggregate as the commands that its type writes (command_sink.h).
 *
 * Owner: an lcore with an open record (repl_feed.h) that holds the key. The pace may yield. */
#pragma once
#include "rdb_value.h"
#include "repl_feed.h"

/* Propagates commands that create the value. Its type must write whole commands without RESTORE,
 * as all but streams do. */
void repl_value(struct worker *w, struct slice key, const struct rdb_value *v, struct pace pace);
/* Propagates what a payload for RDB_FOR_ALL omits, if anything. */
void repl_value_omitted(struct worker *w, struct slice key, const struct rdb_value *v,
                        struct pace pace);
