/* Tells a damaged AOF from one whose last write was interrupted, with the checksums of aof_frame.h.
 *
 * Owner: the control thread, while the AOF is loaded. All functions block on the disk. Offsets are
 * those of the file, whose commands begin at `from`. */
#pragma once
#include "aof.h"
#include "aof_frame.h"

/* Feeds the reader the rest of its open frame, but nothing from `end` on. A command that has failed
 * to load may be in that frame. */
void aof_frame_read_on(struct aof_reader *r, int fd, uint64_t from, uint64_t end);
/* Rewrites the header of the frame that extends beyond `end`, if there is one, so that the file can
 * be truncated and continued there. r has read the file. Returns false and sets errno on failure.
 */
[[nodiscard]] bool aof_frame_end(const struct aof *a, const char *name, const struct aof_reader *r,
                                 uint64_t from, uint64_t end);
/* Returns true if the file is named like a base in RDB format, and contradicts its checksum. */
bool aof_base_is_damaged(const struct aof *a, const char *name);
