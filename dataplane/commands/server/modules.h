/* Clients detect JSON and Bloom filters by the names of the Redis modules that provide them. The
 * node reports its built-in types under those names. Any thread. */
#pragma once
#include "slice.h"

/* Returns the ACL category of the module's commands, or 0 if there is no such module. */
uint32_t module_category(struct slice name);
