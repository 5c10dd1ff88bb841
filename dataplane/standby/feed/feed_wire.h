/* The protocol of a feed. After CLUSTER SITEFEED VERSION lz4|no and its +OK, both directions carry
 * RESP arrays without replies. Numbers are decimal and below 2^63. RANGES and OFFSET (three words:
 * ID, offset and database) are as in site_slots.h.
 *
 * The receiver sends:
 *   SITE MEASURE                       Requests SIZES. At most once, before START.
 *   SITE FROM RANGES OFFSET SEAL       These slots have that position. Any number, before START.
 *   SITE START RANGES SEED RATE FUNCS  The feed's slots, the seed of digests, site-copy-rate, and
 *                                      the digest of its functions, or 0 if it wants none.
 *   SITE DIGESTS RANGES BYTES          After NEED: the keys that it has in a group of slots.
 *
 * The sender sends SELECT, FUNCTION, writes with keys, and:
 *   SITE MARK OFFSET TIME GEN SEAL     Ends a *unit*, which is applied as one transaction. The live
 *                                      slots then have that position. TIME is in ms, or 0 if it is
 *                                      unknown. GEN is 0 unless the mark is final. SEAL then has
 *                                      the flags FEED_UNSAVED and FEED_UNDATED.
 *   SITE LIVE RANGES                   These slots are complete, and their writes follow.
 *   SITE HIDE RANGES                   They are unreadable and not live, and their keys follow.
 *   SITE STALE RANGES                  They are readable if they were, but are not live.
 *   SITE NEED RANGES                   Requests their digests, as of the next mark.
 *   SITE PRUNE SLOT BYTES              Deletes a hidden slot's keys that have these digests.
 *   SITE CLEAR RANGES DATABASE         Deletes the keys of these slots; -1 is every database.
 *   SITE SIZES MEMORY BYTES            The bytes of the node's keyspace, and the number of keys in
 *                                      each of the 16,384 slots as a little-endian 64-bit word.
 *   SITE ERROR TEXT                    Ends the feed.
 *
 * No write may come between a mark and PRUNE or CLEAR. MULTI and EXEC are not sent: a mark is never
 * inside a transaction. The receiver skips writes to slots that are neither live nor hidden, and
 * splits MSET, DEL and UNLINK. Any other write to slots of both kinds ends the feed. */
#pragma once

#define FEED_VERSION "2"

/* As FUNCS, it makes the sender list its libraries, because their digest is odd. */
#define FEED_FUNCTIONS_ALL UINT64_C(2)
/* In the SEAL of a mark that is not final. */
#define FEED_UNSAVED UINT64_C(1) /* the source has writes that its RDB file lacks */
#define FEED_UNDATED UINT64_C(2) /* the position may have writes from long after TIME */
/* The sender ends a unit at the first opportunity after so many bytes. */
#define FEED_UNIT_BYTES ((size_t)64 << 10)

/* DIGESTS has, for each slot with keys, little-endian 64-bit words: slot << 32 | count, and that
 * many digests. A slot with the count 0 is cleared: it has more than FEED_DIGESTS_MAX keys, or the
 * receiver lacks memory. */
#define FEED_DIGESTS_MAX (1u << 22)
