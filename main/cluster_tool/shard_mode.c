#include "shard_mode.h"
#include "sync_gate.h"
#include "tool_inspect.h"

static bool replies_wait(const struct member *m)
{
    return member_shows(m, "sync_replication_enabled", "1");
}

bool member_has_record(const struct member *m)
{
    return replies_wait(m) || member_has(m, "sync_replication_members");
}

bool member_is_strict(const struct member *m)
{
    return replies_wait(m) && !member_shows(m, "sync_replication_mode", "auto");
}

bool member_awaits_record(const struct member *m)
{
    return member_shows(m, "sync_replication_mode", "auto") && !member_has_record(m) &&
           member_shows(m, "sync_replication_unavailable", "0");
}

bool member_admits_replica(const struct member *primary, bool no_failover)
{
    return (member_has_record(primary) || member_awaits_record(primary)) &&
           (!no_failover || member_is_strict(primary)) &&
           member_number(primary, "sync_replication_replicas") < SYNC_REPLICAS_MAX;
}

const char *member_protection_obstacle(const struct member *primary)
{
    if (primary->report.len == 0)
        return "its primary does not answer";
    if (!member_has(primary, "sync_replication_enabled"))
        return "its primary does not support synchronous replication";
    if (member_shows(primary, "sync_replication_unavailable", "1"))
        return member_field(primary, "sync_replication_reason");
    if (member_shows(primary, "sync_replication_mode", "no"))
        return "its primary has sync-replication no";
    if (!replies_wait(primary))
        return member_has(primary, "sync_replication_mode")
                   ? "synchronous replication has not started; see CLUSTER SYNC STATUS"
                   : "its primary runs slotwire 0.6.0 without synchronous replication";
    if (member_number(primary, "sync_replication_replicas") == 0)
        return "no replica is in sync";
    return nullptr;
}
