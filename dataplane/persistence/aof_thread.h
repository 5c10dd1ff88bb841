/* What the files of aof.h's thread share. */
#pragma once
#include "aof.h"

/* ---- aof.c ---- */
/* The process ends: nobody knows what the disk has. what: "written", …; errno says why. */
void aof_fatal(const struct aof *a, const char *what);
/* The same with appendfsync always; else writes are refused meanwhile. True: try again; false: the
 * file is to end, or will be. */
bool aof_error(struct aof *a, const char *what);
void aof_error_clear(struct aof *a);
/* To the last increment: all of it, or nothing when the node ends. */
bool aof_append(struct aof *a, struct slice part);
/* At most max bytes of the log, up to a cut; how many. */
uint64_t aof_copy(struct aof *a, uint64_t max);

/* ---- aof_sync.c ---- */
/* The next bytes of the log have been appended. */
void aof_unsynced_log(struct aof *a, size_t len);
/* Appends what the log has not. */
bool aof_append_text(struct aof *a, struct slice text);
/* The disk has it all then; or the process ends, unless the file was turned off. */
void aof_sync_now(struct aof *a);

/* ---- aof_notes.c ---- */
/* False: out of memory. */
bool aof_notes_init(struct aof *a);
void aof_notes_free(struct aof *a);
/* Where in the log the next one stands, from where the thread is on; UINT64_MAX: there is none. */
uint64_t aof_note_next(struct aof *a, struct slice *text);
void aof_note_done(struct aof *a);
