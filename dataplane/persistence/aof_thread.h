/* Internal interface between the source files of the AOF thread (aof.h). */
#pragma once
#include "aof.h"

/* ---- aof.c ---- */
/* Logs the error in errno and exits the process, because the state of the disk is unknown. `what`
 * is the failed operation, e.g. "written". */
void aof_fatal(const struct aof *a, const char *what);
/* Handles the error in errno: write commands are refused until aof_error_clear(). Returns true to
 * retry, false if the AOF is being stopped or turned off, or if its files are lost. */
bool aof_error(struct aof *a, const char *what);
/* The same for a cause that is no errno. */
bool aof_trouble(struct aof *a, const char *what, const char *why);
void aof_error_clear(struct aof *a);
/* Appends a frame of text that is not in the replication log, retrying on errors. Returns false,
 * after truncating a partial write, if aof_error() ends the retries. */
[[nodiscard]] bool aof_append_text(struct aof *a, struct slice text);
/* The same without a frame, for an annotation at the start of a file. */
[[nodiscard]] bool aof_append_unchecked(struct aof *a, struct slice text);
/* Each file is loaded by itself, from database 0 on, so it starts with a SELECT. Appends that if it
 * is still due. Returns false if it remains due, and no command may be appended. */
[[nodiscard]] bool aof_select_write(struct aof *a);
/* Appends at most max bytes of the replication log, stopping at a rewrite's snapshot point. Returns
 * the number of bytes. */
uint64_t aof_copy(struct aof *a, uint64_t max);

/* ---- aof_sync.c ---- */
/* Consumes len bytes of the log that have just been appended to the file. */
void aof_unsynced_log(struct aof *a, size_t len);
/* The same for text that is not in the replication log. */
void aof_unsynced_text(struct aof *a, struct slice text);
/* Syncs all appended data. A failure exits the process, except that a full disk is waited for
 * until the sync succeeds or the AOF is turned off, unless appendfsync is no. */
void aof_sync_now(struct aof *a);
/* Waits for the running syncs, and forgets their results and the unsynced data. */
void aof_sync_abandon(struct aof *a);
/* Publishes a finished sync, and starts the next one if it is due. */
void aof_sync_run(struct aof *a);
/* Returns when aof_sync_run() is due, by clock_now_us(), unless a sync finishes earlier. */
uint64_t aof_sync_due_us(const struct aof *a);
/* Sets and returns a->position, for the synced part of the last increment. */
uint64_t aof_position_update(struct aof *a);

/* ---- aof_orders.c ---- */
/* Continues in a new incremental file, and takes the reader. disjoint: the log has restarted.
 * Returns false if there is no new file. */
bool aof_cut_apply(struct aof *a, struct aof_cut *cut, bool disjoint);
/* Makes the synced file aof_base_name() the base for the last cut. On failure, it deletes that file
 * and returns false. */
bool aof_base_install(struct aof *a);

/* ---- aof_label.c ---- */
/* Call when the thread begins to append to a file. advances: as in struct copy_cursor, at its end.
 */
void aof_label_begin(struct aof *a, const struct copy_tracker *tracker, bool advances);
/* Like aof_timestamp_limit(), for the annotation of a new label. */
uint64_t aof_label_limit(struct aof *a);

/* ---- aof_history.c ---- */
/* Call when the thread begins to append to a file. loaded: at its end, or NULL for a new file. */
void aof_history_begin(struct aof *a, struct node *node, const struct copy_cursor *loaded);
/* Like aof_timestamp_limit(), for the annotation of the history. has_bytes: the log has some. */
uint64_t aof_history_limit(struct aof *a, bool has_bytes);
/* Call when the thread ends. Only the resume point (aof_resume.h) then allows a partial resync. */
void aof_history_close(struct aof *a);

/* ---- aof_timestamp.c ---- */
/* Returns a recent boundary of the log, or UINT64_MAX if the log has restarted, which has ended the
 * bytes for this file. */
uint64_t aof_boundary(const struct aof *a);
/* Starts a new incremental file with a timestamp, so that redis-check-aof refuses a time before its
 * base. restarts: of the log that the file continues. */
void aof_timestamp_begin(struct aof *a, uint64_t restarts);
/* Call it before appending bytes of the log. It writes a timestamp if one is due, and returns how
 * many bytes may follow, which can be 0. */
uint64_t aof_timestamp_limit(struct aof *a);
/* Records a boundary, so that timestamps can begin with the next command after CONFIG SET. */
void aof_timestamp_idle(struct aof *a);

/* ---- aof_notes.c ---- */
/* Returns false if out of memory. */
bool aof_notes_init(struct aof *a);
void aof_notes_free(struct aof *a);
/* Returns the log offset of the next note at or after the thread's position and sets *text. Returns
 * UINT64_MAX if there is none. */
uint64_t aof_note_next(struct aof *a, struct slice *text);
void aof_note_done(struct aof *a);
