/* Copies an entry's value and expiry into a new entry for key, which is not yet in the index. Both
 * functions return NULL when out of memory. [locked] Owner: the lcore of the call. */
#pragma once
#include "command.h"

/* Copies any type. If the call is time-sliced, it may yield while an aggregate is copied. */
struct entry *call_entry_copy(struct call *c, const struct key *key, const struct entry *e);
/* Copies a small string, or shares the chunks of a large one. */
struct entry *call_string_copy(struct call *c, const struct key *key, const struct entry *e);
