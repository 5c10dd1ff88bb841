/* The feature "hot": many clients on several lcores use a few keys in two slots. They send single
 * commands, pipelines, transactions and scripts, block, and disconnect at any byte. Each round has
 * new keys, and hot_history.h checks it. */
#pragma once
#include "world.h"

/* Runs and checks a round without faults, in which any error or missing reply fails the run. */
void hot_calm_run(void);

/* Starts a round that lasts while *is_active. *running counts its threads. */
void hot_start(const bool *is_active, unsigned *running);
/* Lets the clients send some more requests. */
void hot_rush(void);
/* The same, but returns when they are in the middle of those. */
void hot_rush_await(void);
/* Checks that round, once the nodes serve again. */
void hot_check(void);
