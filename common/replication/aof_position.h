/* The position file of synchronous replication, which the control thread (incarnation_file.h) and
 * the AOF thread (aof.h) share. A position is the number and the size of the last incremental file.
 * The file has little-endian 64-bit words:
 *
 *   0  a position that the AOF has reached on the disk; not synced, so it may be older
 *   1  the incarnation at that time
 *   2  the anchor: any position in the last incremental file
 *   3  the replication offset at the anchor
 *
 * The AOF and the replication log grow by the same bytes, so the anchor gives the offset at every
 * later position in that incremental file. Words 2 and 3 are synced, and may be missing. */
#pragma once

#define AOF_POSITION_SIZE_BITS 40
#define AOF_ANCHOR_WORD 2
