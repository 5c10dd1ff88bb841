/* The data path of cross-site replication (docs/internals/standby.md). Both ends of a feed run as
 * exports (export.h), which gives them a fiber, time slices and claims.
 *
 * Owner: one lcore for each end. Bounds: a sender holds repl-backlog-size and
 * slot-migration-buffer-limit, plus one byte of changes for each byte of the large values that have
 * delayed them. The long messages to all senders share another slot-migration-buffer-limit, plus
 * one message. A receiver holds one unit, which is about 64 KB or one transaction of the source. */
#pragma once
#include "feed_mail.h"
#include "worker.h"

struct call;

/* Control thread. Starts an incoming feed on w's lcore. */
void feed_start(struct worker *w, struct feed_job *job);
/* Handles CLUSTER SITEFEED, which turns the client's connection into an outgoing feed. */
void feed_command(struct call *c);
/* The first lcore, for each new cluster view and several times per second: forgets the positions of
 * slots that have left, and seals the slots of a demoted primary. */
void feeds_watch(struct worker *w);
