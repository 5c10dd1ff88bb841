/* Decides whether this node's copy may lead its shard, with or without synchronous replication.
 * Elections, terms, the operator's overrides and the readiness report all ask here. Pure. */
#pragma once
#include "cluster_core.h"

/* How a copy comes to lead. From LEAD_BY_FAILOVER on, each overrides more than the one before. */
enum lead_way { LEAD_BY_ELECTION, LEAD_BY_FAILOVER, LEAD_BY_FORCE, LEAD_BY_TAKEOVER };

enum lead_verdict {
    LEAD_ALLOWED,
    LEAD_FORBIDDEN, /* by cluster-replica-no-failover */
    LEAD_SHUTS_DOWN,
    LEAD_DISK_FAILS,
    LEAD_DEFERS,
    LEAD_OUTSIDER, /* it is not in the in-sync set */
    LEAD_EMPTY,    /* a primary that has lost its data */
    LEAD_NEVER_SYNCED,
    LEAD_TOO_OLD,
};

/* For a primary, LEAD_BY_ELECTION asks whether it may serve without an operator. */
enum lead_verdict lead_verdict(const struct cluster *c, enum lead_way way);
/* The part of that verdict which applies without a record, or when an operator overrides it. */
enum lead_verdict lead_verdict_by_data(const struct cluster *c, enum lead_way way);
/* Returns a static clause, or NULL for LEAD_ALLOWED. */
const char *lead_verdict_text(enum lead_verdict verdict);
