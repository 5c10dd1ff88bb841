/* Asks the nodes themselves whether a command's promise holds. Each function prints the nodes for
 * which it does not, and those that are unreachable. */
#pragma once
#include "site_client.h"

/* Returns false, after naming it, if a node's last report shows that it would evict its data.
 * `source` is the site that it replaces, or NULL if that is unknown. */
bool site_verify_memory(struct survey *s, struct survey *source);
/* Waits until every reachable member has this role, and each slot belongs to one of them. At an
 * active site, they must also accept writes. */
bool site_verify_role(struct site *s, const char *role, uint64_t until_ms);
/* Returns true if every member can save a new role, and every primary could accept writes. */
bool site_verify_takeover(struct site *s, struct survey *source);
/* Makes each other active site of the group poll this one, and waits until it is fenced. Returns
 * false if one stays writable although the sites can talk, or would stay so once they can. */
bool site_verify_sole_writer(struct site *active);
/* Returns true if a node of another site polls a working member of the surveyed one. */
bool member_polls(const struct member *m, const struct survey *s);
