/* String values as handlers use them: inside the entry, or in chunks. Owner: the calling lcore;
 * entries live until the next quiescent state. */
#pragma once
#include "eviction_policy.h"
#include "handler.h"
#include "in_place.h"

/* The value as a bulk reply; chunks of large values are queued by reference, in pieces where the
 * call runs in pieces. */
void string_reply(struct call *c, const struct entry *e);
/* The len bytes from offset on, which must be there. */
void string_reply_range(struct call *c, const struct entry *e, size_t offset, size_t len);
/* Before anything has happened: true when a reply of so many bytes of e (NULL: none) takes pieces;
 * then the handler returns and is called again. */
bool string_reply_is_long(struct call *c, const struct entry *e, size_t len);
/* Contiguous bytes from offset on, as many as lie together; empty at the end. */
struct slice string_peek(const struct entry *e, size_t offset);
/* Copies the whole value. */
void string_copy(const struct entry *e, uint8_t *dst);
/* The value in one piece: borrowed from the entry, or copied into *owned (free() it; NULL
 * otherwise). False: out of memory. */
bool string_flat(const struct entry *e, struct slice *value, uint8_t **owned);

/* A new entry as of ks_entry_string(); a large value is copied in pieces where the call runs in
 * pieces, so no lock may be held then. */
struct entry *string_entry_big(struct call *c, const struct key *key, struct slice value,
                               int64_t expiry_ms);
static inline struct entry *string_entry(struct call *c, const struct key *key, struct slice value,
                                         int64_t expiry_ms)
{
    if (likely_true(value.len <= ENTRY_EMBED_MAX))
        return ks_entry_string_small(c->ks, key, value, expiry_ms);
    return string_entry_big(c, key, value, expiry_ms);
}
/* KEEPTTL: *e, which nobody has seen yet, gets the expiry of old (NULL: none). False: out of memory,
 * *e is NULL. */
bool string_keep_expiry(struct call *c, const struct key *key, struct slice value,
                        const struct entry *old, struct entry **e);
/* Writes data at offset into b, which nobody has seen yet, in the same way. False: out of memory.
 */
bool string_fill(struct call *c, struct bigstr *b, size_t offset, struct slice data);

/* True when e is NULL or a string; else replies WRONGTYPE. */
bool string_check_type(struct call *c, const struct entry *e);
/* Replies from e, the string of the call's key or NULL. It must not use e after it has returned. */
typedef void (*string_reader)(struct call *c, const struct entry *e, void *arg);
/* Runs reader(), unless the key has another type or the call is deferred. Unlike ks_get(), it lets
 * later commands change a large string in place (in_place.h). */
static inline void string_read(struct call *c, string_reader reader, void *arg)
{
    const struct key *key = &c->keys[0];
    bool held = call_is_time_sliced(c) || call_is_nested(c), locked = false;
    const struct entry *e =
        held ? ks_get(c->ks, key, KS_READ_NO_SEAL) : ks_get_open(c->ks, key, &locked);
    if (!call_met_claim(c) && string_check_type(c, e))
        reader(c, e, arg);
    if (locked)
        ks_unlock(c->ks, key->slot);
}
/* The whole number in e, 0 for NULL. False: an error was replied. */
bool string_parse_i64(struct call *c, struct slice text, int64_t *out);

/* The string of old (NULL: empty) with data at offset, zeros in any gap, encoding raw and the
 * expiry of old: a new entry for the call's first key. NULL: out of memory. */
struct entry *string_write(struct call *c, const struct entry *old, size_t offset,
                           struct slice data);
/* False: such a string would be longer than proto-max-bulk-len, which was replied. */
bool string_fits(struct call *c, size_t offset, size_t len);
/* A command that may write has found nothing to change in old, the key's value: it counts as
 * changed in part all the same: it has been used, and OBJECT ENCODING says raw from now on. */
void string_make_raw(struct call *c, const struct key *key, const struct entry *old);

/* What a read-modify-write command makes of the old entry (NULL: none), outside any lock where
 * possible: the new entry, or NULL to store nothing after it has replied. It may run several times,
 * and must reply only when it returns NULL or when called for the last time: so replies wait for
 * the caller. */
typedef struct entry *(*string_build)(struct call *c, const struct entry *old, void *arg);
/* Builds without a lock, then stores under it if the key has not changed meanwhile; after a few
 * tries builds under the lock. False: build() returned NULL, or the call was put off (work.h). The
 * old entry stays readable until the end of the command. */
bool string_update(struct call *c, const struct key *key, const char *event, string_build build,
                   void *arg);

enum edit_result {
    EDIT_DECLINED, /* nothing has happened; use string_update() */
    EDIT_DEFERRED, /* the handler must return */
    EDIT_UNCHANGED,
    EDIT_CHANGED,
};
/* Changes a string with ks_edit_span() (in_place.h), or declines. It does not reply. */
typedef enum edit_result (*string_editor)(struct call *c, struct ks_edit *string, void *arg);
/* Runs editor() under the lock of the call's key, if its string can be changed in place. */
enum edit_result string_edit(struct call *c, const char *event, string_editor editor, void *arg);
/* The same for a call that already holds its keys. It never defers. */
enum edit_result string_edit_held(struct call *c, const char *event, string_editor editor,
                                  void *arg);
/* Like string_edit(), and like string_update() if that is declined, with a single lookup under the
 * lock. Returns false if build() has replied or the call is deferred. */
bool string_change(struct call *c, const char *event, string_editor editor, string_build build,
                   void *arg);

/* Storing over a key uses it, which only LFU remembers. */
static inline void string_note_use(struct call *c, const struct key *key)
{
    if (likely_false(eviction_is_lfu(c->worker->config->maxmemory_policy)))
        ks_find(c->ks, key, KS_READ_NO_STATS);
}
