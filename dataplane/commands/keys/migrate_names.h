/* DNS cache for the target hosts of MIGRATE, filled by the system resolver (name_lookup.h). An
 * answer is valid for MIGRATE_NAME_LIFE_US, so a series of commands to one host needs one lookup.
 *
 * Owner: one lcore. Bounds: MIGRATE_NAMES_MAX hosts; the entry with the oldest answer is evicted
 * first. If all entries are busy, the caller gets MIGRATE_NAME_PENDING and retries. */
#pragma once
#include <stdint.h>
#include "slice.h"
#include "worker.h"

#define MIGRATE_NAMES_MAX 4
#define MIGRATE_NAME_LIFE_US 1000000

struct migrate_names;

enum migrate_name { MIGRATE_NAME_PENDING /* retry shortly */, MIGRATE_NAME_HAS, MIGRATE_NAME_NONE };

enum migrate_name migrate_name_find(struct worker *w, struct slice host, uint8_t address[16]);
void migrate_names_free(struct migrate_names *names);
