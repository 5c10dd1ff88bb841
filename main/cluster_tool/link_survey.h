/* Finds the cut bus links between running nodes, for diagnose. It compares the members' CLUSTER
 * NODES. A FAIL flag may be hearsay, so only the link state and the unanswered PINGs count. Two
 * nodes reach each other if a connection that either has opened works. */
#pragma once
#include "tool_inspect.h"

struct link_survey {
    const struct survey *survey;
    const struct domain_map *map;
    struct bus_connection *connections; /* one for each ordered pair of members */
};

/* Reads the view of each working member. If a connection seems down, it waits a second and reads
 * that view again. Returns false after printing an error. The caller frees the links in any case.
 */
bool link_survey_read(struct link_survey *links, struct survey *s, const struct domain_map *map);
void link_survey_free(struct link_survey *links);

/* Names the cut links by their ends. */
void link_survey_print(const struct link_survey *links);
/* Prints the cause and returns true if cut links keep a shard's primary from serving, and also its
 * replicas from being elected. The head is the shard's primary in the map; the primary is the node
 * that has this role now. */
bool link_survey_advise(const struct link_survey *links, uint32_t head, uint32_t primary);
