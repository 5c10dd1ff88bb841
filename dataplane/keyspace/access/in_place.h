/* Changing a string in place, although strings are read without a lock.
 *
 * A command that edits a large string publishes the new version as open, which means that no reader
 * has seen it. Later edits change an open version in place, under the slot lock. A lookup that
 * finds an open version seals it under that lock, and a sealed version never changes. The next edit
 * then copies what it changes. bigstr_get() and a snapshot's walk also seal.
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
    size_t zeroed; /* the bytes from len up to here */
};

/* [read] A hint: returns true if ks_edit_begin() would probably succeed. */
bool ks_is_editable(struct ks *ks, const struct key *key);
/* Returns false if the key holds no string that can be changed in place. The caller holds the slot
 * lock until the edit is complete, even under a claim. */
bool ks_edit_begin(struct ks *ks, const struct key *key, struct ks_edit *edit);
/* Returns len bytes at offset for writing, which are zeros beyond the string's end. It changes
 * neither the value nor earlier spans. Returns NULL if the bytes are in two chunks, do not fit the
 * entry, or need memory that is not available. len is not 0. */
uint8_t *ks_edit_span(struct ks_edit *edit, size_t offset, size_t len);
/* Makes the string at least len bytes long. A span must have reached that far. */
void ks_edit_extend(struct ks_edit *edit, size_t len);
/* Reports that the key's string has changed. */
void ks_edit_end(struct ks_edit *edit, const struct key *key);
