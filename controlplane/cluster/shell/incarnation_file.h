/* A file that lets a node keep its incarnation (sync_gate.h) across a restart. It states that the
 * data files hold everything that the node has acknowledged under that incarnation:
 *
 *   INCARNATION CREATION_TIME SUBJECT
 *
 * The subject names the node and the data. A file that has been copied or restored from a backup is
 * rejected by its change time, because the data files beside it may be older too.
 *
 * All functions wait for the disk. They are called only when the incarnation or its files change.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "slice.h"

#define INCARNATION_FILE_SUFFIX ".incarnation"
#define INCARNATION_SUBJECT_SIZE 128

/* Returns the incarnation, or 0 if the text is invalid or has another subject. */
uint64_t incarnation_text_parse(struct slice text, const char *subject, uint64_t *created_s);
/* The same for a file. Also returns 0 if it is missing, unreadable or a copy. */
uint64_t incarnation_file_read(const char *path, const char *subject);
/* These return false and set errno if the change may not be durable. */
bool incarnation_file_write(const char *path, uint64_t incarnation, const char *subject);
bool incarnation_file_remove(const char *path);
