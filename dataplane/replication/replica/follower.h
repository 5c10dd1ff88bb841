/* This node as a replica: the link to its primary, on the lcore that has the connection. A payload
 * is loaded, then the stream is applied: each command as if a client had sent it, but without a
 * reply, and by the primary's view of what has expired (ks->applying). What is applied goes to the
 * replication log byte by byte as it came, so that our own replicas, and whoever takes over, count
 * the same offsets; of a transaction all or nothing.
 *
 * Owner: the lcore. One link per lcore, one per node by the control thread's doing. The stream
 * waits in TCP while a command of it runs in pieces, so what is kept is one unfinished command, or
 * transaction, and a burst. A backlog is applied on all lcores (follower_batch.h).
 * common/mail/primary_link.h says how it begins and ends. A command that this node does not know
 * ends the replication: it never differs silently. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "primary_link.h"
#include "slice.h"
#include "stream.h"
#include "worker.h"

struct follower;

/* struct link's take. link: struct primary_link; worker: struct worker. */
void follower_take(void *link, void *worker, struct stream *stream, struct slice unused);
/* Reads up to max bytes of a stream, and returns their number. 0 means its end. */
typedef size_t (*follower_read_fn)(struct stream *stream, uint8_t *to, size_t max);
/* As follower_take(), for a file. It is read straight into the follower's buffer, so the stream's
 * peek() returns nothing. */
void follower_take_file(struct primary_link *link, struct worker *w, struct stream *stream,
                        follower_read_fn read);
/* Returns true if the session replays a file, whose load would fail if the session were closed. */
bool follower_replays_file(const struct session *s);
/* Writes the primary's address and port. Returns false unless this lcore has a TLS link to it. */
bool follower_name_primary(const struct worker *w, char name[STREAM_NAME_SIZE]);
/* Once per loop, when w->follower is set. True: there is more to do at once. */
bool follower_run(struct worker *w);
/* When the next acknowledgement or the end of patience is due. */
uint64_t follower_next_us(const struct worker *w);
/* For upcalls.promoted. Ends the atomic slot migrations that a former Redis primary left
 * unfinished, and deletes the keys of their slots unless this node serves them. */
void follower_abort_moves(struct worker *w);
/* The lcore is about to end: so does the link. True: its loops should go on for a moment, something
 * of it is under way. */
bool follower_stop(struct worker *w);
/* The lcore has ended, before its sessions do; nobody is told. */
void follower_free(struct worker *w);
