/* Connects the control side of cross-site replication (standby.h) to the lcores. */
#pragma once
#include "cluster_host.h"
#include "standby.h"

struct standby_host standby_host_make(struct cluster_seat *seat);
