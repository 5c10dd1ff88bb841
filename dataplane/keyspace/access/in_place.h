/* Changing a string in place, although strings are read without a lock.
 *
 * A command that edits a large string publishes the new version as open, which means that it is
 * accessed like an aggregate: only under the slot lock or a claim. Later edits change an open
 * version in place. A lookup whose caller may keep the value seals it under that lock, and a sealed
 * version never changes. The next edit then copies what it changes. bigstr_get() and a snapshot's
 * walk also seal. So does a long series of reads, after which the lcores read without a lock again.
 *
 * A string inside its entry has no such flag. It is edited in place only on a node with one lcore,
 * which has no concurrent readers (one_lcore.h).
 *
 * Memory ordering. Sealing is a release store under the slot lock, or while no writer can run. A
 * lock-free lookup loads the flag with acquire before it validates its result, so it sees all
 * edits. If the version is open, it takes the lock instead. */
#pragma once
#include "bigstr.h"
#include "keyspace.h"

/* A further flag for ks_get() and ks_get_many(), which leaves a string open. The caller either
 * holds the key while it uses the value, or uses only the type, the encoding and the expiry time.
 */
#define KS_READ_NO_SEAL 0x100u

/* [read] Like ks_get(), but leaves a string open. If it sets *locked, the caller must unlock the
 * key's slot once it has read the value. */
const struct entry *ks_get_open(struct ks *ks, const struct key *key, bool *locked);
/* [locked] Counts an access that does not change an open version, and may seal it. */
void ks_count_open_read(struct ks *ks, struct bigstr *b);

/* [locked] Like ks_find(), but leaves a string open. Its value must not be used after the lock is
 * released, or after a further command on the key. */
struct entry *ks_find_open(struct ks *ks, const struct key *key, unsigned flags);

/* [locked] Overwrites the digits of e, the key's entry, if the node has one lcore and e is an
 * integer of the same length. Returns false, with no change, otherwise. */
bool ks_edit_integer(struct ks *ks, const struct key *key, struct entry *e, struct slice digits);

/* One edit of a string. */
struct ks_edit {
    struct ks *ks;
    size_t len;
    struct bigstr *big; /* NULL: the string is in the entry, at bytes */
    uint8_t *bytes;
    struct entry *entry;
    size_t zeroed;     /* the bytes from len up to here */
    unsigned acquired; /* chunks that it has allocated or copied */
    /* If set, it receives the old bytes of each span of a large string, and may refuse the span. */
    bool (*save)(const struct bigstr *b, size_t offset, struct slice old);
};

/* [read] A hint: returns true if ks_edit_begin() would probably succeed, or if the node has one
 * lcore, where the attempt costs no more than this lookup. */
bool ks_is_editable(struct ks *ks, const struct key *key);
/* Returns false if the key holds no string that can be changed in place. The caller holds the slot
 * lock until the edit is complete, even under a claim. */
bool ks_edit_begin(struct ks *ks, const struct key *key, struct ks_edit *edit);
/* Records the access for eviction. An edit that is abandoned leaves that to the command. */
void ks_edit_touch(struct ks_edit *edit);
/* Returns len bytes at offset for writing, which are zeros beyond the string's end. It does not
 * change the value, but may move earlier spans. Returns NULL if the bytes are in two chunks, do not
 * fit the entry, or need memory that is unavailable or too much for one edit. len is not 0. */
uint8_t *ks_edit_span(struct ks_edit *edit, size_t offset, size_t len);
/* The same for bytes in any number of chunks. If it returns true, ks_edit_write() may write them
 * until the edit ends. */
bool ks_edit_reserve(struct ks_edit *edit, size_t offset, size_t len);
void ks_edit_write(struct ks_edit *edit, size_t offset, struct slice data);
/* Makes the string at least len bytes long. A span must have reached that far. */
void ks_edit_extend(struct ks_edit *edit, size_t len);
/* Reports that the key's string has changed. */
void ks_edit_end(struct ks_edit *edit, const struct key *key);
