/* Decides whether the payload of a full resync may replace the replica's data (ADR 65).
 * Owner: the follower's lcore. */
#pragma once
#include "follower_private.h"
#include "rdb_load.h"

enum guard_verdict : uint8_t {
    GUARD_REPLACE,
    GUARD_KEEP_FIRST, /* the payload may lack writes, so the data is first saved to a file */
    GUARD_REFUSED,    /* the link has failed with the reason */
};

/* Also stores the payload's history in the link. */
enum guard_verdict follower_guard(struct follower *f, const struct rdb_load_info *payload);
