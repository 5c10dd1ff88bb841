/* What clients say of themselves: CLIENT SETNAME and SETINFO.
 *
 * Nearly all of them name one of a few libraries as they connect, and many have no name of their
 * own. What such clients say is there once for each lcore, so that it takes none of their memory.
 *
 * Owner: the lcore of the session. Bound: CLIENT_NAMES_SHARED of what is shared; others have their
 * own, which counts as theirs. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include "slice.h"

struct session;

enum client_attr { CLIENT_NAME, CLIENT_LIB_NAME, CLIENT_LIB_VERSION, CLIENT_ATTRS };

#define CLIENT_NAMES_SHARED 64
#define CLIENT_NAMES_SHARED_BYTES 256 /* longer ones are not */

/* Empty: it has not said it. Until it says another, or ends. */
const char *client_attr(const struct session *s, enum client_attr which);
/* word has no NUL; empty: none. False: no memory for it, nothing has changed. An empty one always
 * succeeds; without memory it takes the others along. */
bool client_attr_set(struct session *s, enum client_attr which, struct slice word);
/* The session ends. */
void client_attrs_drop(struct session *s);
/* Memory that is this client's own. */
size_t client_attrs_mem_bytes(const struct session *s);
