/* The resume point: the replication position at which the AOF ended at a graceful shutdown. It
 * allows a partial resync after the restart. It is one line in APPENDFILENAME.resume, next to the
 * manifest:
 *
 *   REPLICATION_ID OFFSET DATABASE CHECKSUM
 *
 * The checksum covers the other fields, and the name, inode, size, mtime and ctime of each file in
 * the manifest. Any later change to those files therefore invalidates the line, including one by a
 * server that does not know it. For the same reason, its removal need not be durable. */
#pragma once
#include "aof.h"

/* Any thread. Call when the dataset may have changes that the replication log lacks, or the
 * reverse. This process then neither uses nor writes a resume point. */
void aof_resume_forbid(const struct node *node);
/* Control thread, after the lcores have stopped. Makes the AOF thread write the resume point when
 * it exits, if the files are complete. replid: NULL if the log's end does not identify the data. */
void aof_resume_prepare(const struct node *node, const char *replid);
/* AOF thread, after its last sync. A failure is only logged. */
void aof_resume_write(const struct aof *a);
/* Call after the files have been loaded, and before aof_start(). Removes the resume point and
 * returns it. The result is all zero if there is no valid one. */
struct aof_resume aof_resume_take(const struct aof *a);
/* The same for the position that the last file states itself (copy_position.h). loaded, database:
 * at its end. */
struct aof_resume aof_resume_after_crash(const struct aof *a, const struct copy_cursor *loaded,
                                         uint16_t database);
