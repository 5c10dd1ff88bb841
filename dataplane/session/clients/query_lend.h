/* Lets a value stay in the query buffer in which it arrived, for a command that is not time-sliced.
 * A time-sliced one owns its buffer (struct kept_args).
 *
 * Owner: the session's lcore, while it executes the command. */
#pragma once
#include "slice.h"

struct lent;
struct session;

/* Returns the query buffer, or NULL unless value lies in it and fills most of it. The session's
 * reference lasts until session_input_done(), and the value must not be changed until then. */
struct lent *session_query_lend(struct session *s, struct slice value);
