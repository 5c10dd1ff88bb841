/* BGREWRITEAOF while appendonly is no. It writes a detached AOF: a base and a manifest, without an
 * incremental file. The replication log is not involved, and a failure does not affect writes.
 *
 * Later writes do not reach these files, so a later save makes them outdated. The manifest
 * therefore records a fingerprint of dbfilename. A start with appendonly yes that finds another
 * fingerprint fails, and asks the operator to choose one of the two (aof_files.c).
 *
 * Owner: the first lcore, except where stated. The files are opened, written and closed by the
 * thread of rdb_file_writer.h. The AOF's own thread never runs at the same time. */
#pragma once
#include "worker.h"

/* Starts a requested rewrite if `may_start` is set, and aborts one when appendonly becomes yes. */
void aof_detached_cron(struct worker *w, bool may_start);
/* Any lcore. Returns true if a rewrite is running or about to start. Sets *waits if one is
 * requested but must wait for another snapshot. */
bool aof_detached_rewrites(const struct worker *w, bool *waits);
