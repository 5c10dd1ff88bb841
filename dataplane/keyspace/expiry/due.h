/* What replication needs to know about values with expiring parts, beyond keyspace.h. */
#pragma once
#include <stdbool.h>

/* Returns true if this process has ever stored a stream with ENC_STREAM_EXTENDED. It becomes true
 * before the change is in the replication log. Any thread. */
bool ks_has_had_extended_streams(void);
