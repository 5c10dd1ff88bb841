/* Executes the commands in the payload of a resync by slot (ADR 31) on the keyspace that a loader
 * thread is building. It is a node of its own, with one worker and no clients, so the live node
 * sees none of their effects. A follower applies them, as it does a primary's stream.
 *
 * Owner: the loader thread. Bound: one incomplete command, and repl-backlog-size. */
#pragma once
#include "load_thread.h"

extern const struct load_replayer_ops replayer_ops;
