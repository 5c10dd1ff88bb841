/* Describes the cluster and the listed members to the planner. It only reads, and prints nothing.
 */
#pragma once
#include "reconcile_plan.h"
#include "reconcile_roster.h"

/* All zero is empty. The layout starts with the survey's nodes, and ends with those that join. */
struct observation {
    struct layout layout;
    struct roster_entry *entries[LAYOUT_NODES_MAX]; /* NULL unless the node is listed and answers */
    struct tool_options options;                    /* of the survey */
    struct survey survey;
    struct domain_map map;
    uint16_t owners[SLOTS]; /* indexes into the layout, which follow its forecasts */
    bool has_sizes;         /* the survey has the bytes of the slots */
    bool is_in_doubt;       /* a node does not know whether it has handed slots over */
};

/* The roster must have a reference. Returns false if the cluster cannot be described. Appends a
 * line to the problems for each obstacle that it finds. */
bool observe(struct observation *o, struct roster *r, struct text *problems);
void observation_free(struct observation *o);

/* Prepares a survey whose discovery starts at the roster's reference. It uses `options`. */
void survey_at_reference(struct survey *s, struct tool_options *options, const struct roster *r);
struct member *observed_member(struct observation *o, uint32_t index);
const char *observed_id(const struct observation *o, uint32_t index);
