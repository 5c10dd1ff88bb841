/* What ACL SETUSER and ACL DELUSER do to the table of users. The writer (users.h). */
#pragma once
#include "users.h"

#define USERS_ERROR_SIZE 512

/* Changes a user's rules by words, or makes a new user of them; all of them hold, or none. False:
 * err is a sentence in Redis' words, in which passwords are not shown. open_channels: as
 * rules_edit(). */
bool users_change(struct slice name, const struct slice *words, uint32_t count, bool open_channels,
                  char err[USERS_ERROR_SIZE]);
/* How many there were. Not the default user. */
uint32_t users_remove(const struct slice *names, uint32_t count);

/* A sentence about words that rules_set() has refused. */
void users_format_error(enum rules_error fault, const struct slice *words, struct rules_place place,
                        char err[USERS_ERROR_SIZE]);
