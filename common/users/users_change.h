/* Applies ACL SETUSER and ACL DELUSER to the user table. Owner: the writer (users.h). */
#pragma once
#include "users.h"

#define USERS_ERROR_SIZE 512

/* Creates or modifies a user atomically: all words apply, or none. Returns false on error; err then
 * has the message, worded as in Redis and with passwords redacted. open_channels is as for
 * rules_edit(). */
bool users_change(struct slice name, const struct slice *words, uint32_t count, bool open_channels,
                  char err[USERS_ERROR_SIZE]);
/* Deletes the users and returns how many existed. names must not include the default user. */
uint32_t users_remove(const struct slice *names, uint32_t count);

/* Formats the error message for words that rules_set() rejected. */
void users_format_error(enum rules_error fault, const struct slice *words, struct rules_place place,
                        char err[USERS_ERROR_SIZE]);
