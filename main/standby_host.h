/* Connects the control side of cross-site replication (standby.h) to the lcores. */
#pragma once
#include "cluster_host.h"
#include "standby.h"

struct standby_host standby_host_make(struct cluster_seat *seat);

struct rdb_load_info;
/* Control thread: records that the node has started from this RDB file alone. */
void standby_host_note_snapshot(struct machine *m, const struct rdb_load_info *info);
