/* What clients may do at a site that is not active (site_is_read_only()), apart from the refusal of
 * writes, which admit.h shares with replicas. Owner: the calling lcore. */
#pragma once
#include "command.h"

#define SITE_TEXT_SIZE 128

#define SITE_READONLY "READONLY You can't write against a standby site."

/* Returns true if site_admit_slot() sends clients to the active site. */
bool site_redirects_clients(const struct worker *w);
/* Returns false, with the error in text, if the client must not use this slot's keys here. */
bool site_admit_slot(const struct call *c, unsigned slot, bool writes, char text[SITE_TEXT_SIZE]);
/* Returns the error for a command with these flags, whether or not it has keys, or NULL. */
const char *site_refusal(const struct call *c, uint32_t flags);
