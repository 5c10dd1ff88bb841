/* All ACL users and their rules: an immutable table, published by RCU. The control thread (or main,
 * before the lcores start) is the only writer. Any registered reader may call users_get() and use
 * the result until its next quiescent state.
 *
 * A session identifies its user by a row number and a table version in which the user existed. The
 * row of a deleted user can be reused. Its since field is then newer than the session's version, so
 * the session has no user any more. Row 0 is "default", which always exists; clients use it until
 * they authenticate as another user. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "rules.h"

#define USERS_DEFAULT "default"

struct users_row {
    struct slice name;
    uint32_t since;            /* the version that created the user; 0 for the default user */
    const struct rules *rules; /* NULL: a free row */
};

#define USERS_MAX 65535
#define USERS_LIMITED (UINT32_C(1) << 31) /* no version has this bit */

struct users {
    uint32_t version; /* increasing; 0 before the first publication */
    uint32_t row_count, count;
    uint32_t *by_name; /* [count] row numbers, sorted by name */
    struct users_row rows[];
};

/* ---- any reader ---- */

const struct users *users_get(void);
/* The version of the published table; it may briefly lag behind. A cached permission check remains
 * valid while this value is unchanged. */
extern _Atomic(uint32_t) users_version;

/* Returns NULL if there is no such user. */
const struct users_row *users_find(const struct users *users, struct slice name);
static inline uint16_t users_row_index(const struct users *users, const struct users_row *row)
{
    return (uint16_t)(row - users->rows);
}
/* Returns the user that had the row in the given version, or NULL if that user has been deleted.
 * The USERS_LIMITED bit of version is ignored. */
static inline const struct users_row *users_row_of(const struct users *users, uint32_t row,
                                                   uint32_t version)
{
    const struct users_row *at = &users->rows[row];
    return row < users->row_count && at->rules && at->since <= (version & ~USERS_LIMITED) ? at
                                                                                          : NULL;
}
/* Returns true if unauthenticated clients may run commands as the default user. */
static inline bool users_are_open(const struct users *users)
{
    return users->rows[0].rules->any_password && users->rows[0].rules->enabled;
}
/* Returns the user if it exists, is enabled and accepts the password; otherwise NULL. The password
 * hashes are compared in constant time. */
const struct users_row *users_authenticate(const struct users *users, struct slice name,
                                           struct slice password);

/* ---- the writer ---- */

/* Returns a mutable copy of the published table. Initially that contains only the default user,
 * unrestricted and without a password. (Readers see the same before the first publication, which
 * tests rely on.) */
struct users *users_draft(void);
/* Creates a user or replaces its rules. Always takes ownership of rules, and may reallocate *draft.
 * Returns false if there are already USERS_MAX users. */
bool users_set(struct users **draft, struct slice name, struct rules *rules);
/* Returns false if there is no such user. name must not be the default user. */
bool users_delete(struct users *draft, struct slice name);
/* Takes ownership of draft. The replaced table is freed after an RCU grace period. */
void users_publish(struct users *draft);
void users_discard(struct users *draft);

/* Returns the default user's rules when only requirepass configures it. */
struct rules *users_default_rules(struct slice password);
/* Applies requirepass: sets the default user's only password, or nopass if it is empty. */
void users_set_default_password(struct slice password);
/* Frees everything. Call when no reader is left. */
void users_unpublish(void);
