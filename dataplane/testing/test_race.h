/* Helpers for race tests, which run each lcore of a node on its own thread with its own clients. */
#pragma once
#include "test_node.h"

/* Calls run() for each element of the racers array on that lcore's thread; run() drives the lcore
 * with test_lcore_run(). The threads then keep looping until all lcores are idle. The caller must
 * be registered with QSBR, and only one race may run at a time. */
void test_race(struct test_node *n, unsigned lcores, void (*run)(void *racer), void *racers,
               size_t racer_size);

/* Queues input for the client without running its lcore. Call it on that lcore's thread. */
void test_push(struct test_client *c, const char *text);
/* Runs the client's lcore, on its thread, until all queued input is answered. Returns the replies,
 * which the caller frees. */
char *test_await(struct test_client *c);
