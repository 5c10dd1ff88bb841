/* The order of the databases in the keyspace's slots. Private to the keyspace. */
#pragma once
#include "keyspace.h"

/* Gives to, which has as many databases, the order of from. */
void databases_copy(struct keyspace *to, const struct keyspace *from);
