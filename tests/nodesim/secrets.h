/* An operator who keeps switching the cluster secret on, rotating it and switching it off, as the
 * manual describes, whatever faults are in progress. */
#pragma once
#include "world.h"

#define SECRET_PATH "/cluster-secret"

/* Writes the first file, before the node starts. */
void secret_install(const struct server *n);
/* A thread that never ends. */
void secrets_rotate(void *arg);
