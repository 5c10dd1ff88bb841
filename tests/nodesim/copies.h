/* Compares each replica with its primary, and each AOF with its node. No client may write. */
#pragma once
#include "world.h"

void copies_check(void);
/* Deletes most keys of the general workload, to keep later checks quick. */
void copies_trim(void);

/* Returns the sorted keys of the database, which the caller frees, or NULL. */
redisReply *keys_fetch(struct client *c, const struct host *host, unsigned database);
/* Returns what a copy of a standalone node must preserve, if no clock has been set. */
struct text copy_describe(const struct host *host);
/* Fails the run with the first key in which two descriptions differ. */
void copy_compare(const char *kind, const char *const names[2], const char *a, const char *b);
