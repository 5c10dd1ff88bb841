/* Scripts that find a value which is wrong on all copies alike. They use only commands, so they do
 * not depend on how a type is stored. */
#pragma once
#include "client.h"
#include "random_command.h"

/* Appends a read that compares the value's count, order, ranks and lookups with its elements. HLEN
 * may count expired fields, so it is only an upper bound if fields may expire. */
void invariants_value_add(struct request *r, const char *key, bool fields_expire);
/* Appends the start of a script call that checks the effect of the command, which the caller then
 * appends. Appends nothing if no check suits the command. Nothing may expire meanwhile. */
void invariants_write_begin(struct request *r, const struct command *cmd, const char *key);
/* Fails the run if the reply, or one in it, is a finding of these scripts. */
void invariants_reply_check(const char *node_name, const redisReply *reply);
