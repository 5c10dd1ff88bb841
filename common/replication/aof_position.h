/* The position file of synchronous replication, which the control thread (incarnation_file.h) and
 * the AOF thread (aof.h) share. A position is the number and the size of the last incremental file.
 * The file has little-endian 64-bit words:
 *
 *   0  a position that the AOF has reached on the disk; not synced, so it may be older
 *   1  the incarnation at that time
 *
 * Releases up to 0.6.0 have written two more words, which are ignored. */
#pragma once

#define AOF_POSITION_SIZE_BITS 40
