/* Asks every member of a cluster for its state, for check, diagnose and drain. It only reads. */
#pragma once
#include <string.h>
#include "failure_domains.h"
#include "tool_survey.h"
#include "tool_terminal.h"

/* Fills an empty survey, and a map with the same indexes, which the caller frees in any case. It
 * has printed the reason unless it returns TOOL_DONE. */
enum tool_outcome tool_inspect(struct survey *s, struct domain_map *map);

/* Reads the member's INFO and CLUSTER INFO again. Returns false with the client's error set. */
bool member_refresh(struct member *m);
/* Returns a field of the member's INFO or CLUSTER INFO, or "" if it has not reported one. */
const char *member_field(const struct member *m, const char *name);
uint64_t member_number(const struct member *m, const char *name);
/* Returns the keys of all databases in the member's INFO. */
uint64_t member_key_count(const struct member *m);

static inline bool member_has(const struct member *m, const char *name)
{
    return member_field(m, name)[0] != '\0';
}

static inline bool member_shows(const struct member *m, const char *name, const char *value)
{
    return strcmp(member_field(m, name), value) == 0;
}

/* Returns true for a primary that has restarted without its data, and waits to be replaced. */
static inline bool member_awaits_replicas(const struct member *m)
{
    return strstr(member_field(m, "cluster_lead_override"), "empty-primary-restart") != NULL;
}

/* Returns true if the tool has no report from a node that another member still has a link to. */
static inline bool member_is_out_of_reach(const struct member *m)
{
    return m->report.len == 0 && m->linked && !m->is_displaced;
}

/* Sets the members' zones that --zone names. Returns false after printing an error. */
bool zones_from_options(struct survey *s);
/* Sets a member's zone from the text of its INFO, unless it has one. */
void zone_from_info(struct member *m, const char *info);
