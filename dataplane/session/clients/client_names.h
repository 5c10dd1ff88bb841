/* The client attributes set by CLIENT SETNAME and CLIENT SETINFO.
 *
 * Most clients report one of a few libraries when they connect, and many set no name. Such clients
 * share one record per lcore, so their attributes need no per-client memory.
 *
 * Owner: the lcore of the session. Bound: CLIENT_NAMES_SHARED shared records per lcore. Other
 * clients have a private record, which counts as their memory. */
#pragma once
#include <stddef.h>
#include "slice.h"

struct session;

enum client_attr { CLIENT_NAME, CLIENT_LIB_NAME, CLIENT_LIB_VERSION, CLIENT_ATTRS };

#define CLIENT_NAMES_SHARED 64
#define CLIENT_NAMES_SHARED_BYTES 256 /* larger records are not shared */

/* Returns the attribute, or "" if it is not set. The string is valid until any attribute of the
 * client is set or the session ends. */
const char *client_attr(const struct session *s, enum client_attr which);
/* Sets an attribute; an empty word clears it. word must not contain NUL. Returns false, with
 * nothing changed, when out of memory. Clearing always succeeds, but without memory it clears the
 * other attributes too. */
bool client_attr_set(struct session *s, enum client_attr which, struct slice word);
/* Called when the session ends. */
void client_attrs_drop(struct session *s);
/* Returns the size of the client's private record, or 0 if it has none. */
size_t client_attrs_mem_bytes(const struct session *s);
