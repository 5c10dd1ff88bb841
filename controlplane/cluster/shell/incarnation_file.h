/* A file that lets a node keep its incarnation (sync_gate.h) across a restart. It states that the
 * data files hold everything that the node has acknowledged under that incarnation:
 *
 *   INCARNATION CREATION_TIME SUBJECT
 *
 * The subject names the node and the data. A copy is rejected by its birth time, because the data
 * files beside it may be older too. A file that was overwritten in place looks the same as one
 * whose owner or times were changed; both are reported as touched.
 *
 * aof_position.h describes the position file.
 *
 * All functions wait for the disk. They are called only when the incarnation or its files change.
 */
#pragma once
#include <stdint.h>
#include "slice.h"

#define INCARNATION_FILE_SUFFIX ".incarnation"
#define POSITION_FILE_SUFFIX ".aof-position"
#define INCARNATION_SUBJECT_SIZE 128

/* Returns the incarnation, or 0 if the text is invalid or has another subject. */
uint64_t incarnation_text_parse(struct slice text, const char *subject, uint64_t *created_s);
/* The same for a file. Also returns 0 if it is missing, unreadable or a copy. May set *touched. */
uint64_t incarnation_file_read(const char *path, const char *subject, bool *touched);
/* These return false and set errno if the change may not be durable. */
[[nodiscard]] bool incarnation_file_write(const char *path, uint64_t incarnation,
                                          const char *subject);
[[nodiscard]] bool incarnation_file_remove(const char *path);

/* Returns the position, or 0 if the file has none for this incarnation. May set *touched. */
uint64_t position_file_read(const char *path, uint64_t incarnation, bool *touched);
/* Opens the file if *fd is -1, and leaves it open. Returns false and sets errno on failure. */
[[nodiscard]] bool position_file_write(const char *path, int *fd, uint64_t incarnation,
                                       uint64_t position);
