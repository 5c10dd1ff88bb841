/* Gathers from running nodes what node_fitness.h decides by. It only reads. A function that takes
 * `problems` appends a line to them for each finding. */
#pragma once
#include "slot_plan.h"
#include "tool_inspect.h"

static inline struct waivers waivers_of(const struct tool_options *o)
{
    return (struct waivers){o->allow_eviction, o->allow_mismatch};
}

/* Fills the member's profile from its report, and clears earlier findings. */
void profile_memory_read(struct member *m);
/* Also reads its directives. */
void profile_read(struct member *m);
/* Does that for each member that has a report, and then searches for nodes that share an ID. */
void profiles_read(struct survey *s, struct text *problems);
/* Returns true if the two members, which have one ID, are different processes. */
bool twin_report(const struct member *a, const struct member *b, struct text *problems);

/* Returns false if a member could not replicate from another, or with PART_RECEIVER send slots to
 * it. It logs in there with the first one's credentials. If it cannot tell, it returns true. */
bool link_check(struct member *from, struct member *to, enum part part, struct text *problems);
/* Returns true if the member has a function library whose name the primary lacks. */
bool has_own_library(struct member *m, struct member *primary);
/* Returns true if the node is fit. */
bool fitness_check(const struct candidacy *c, const struct member *node, const struct member *model,
                   struct text *problems);
/* Returns false if a member of the primary's shard could not replicate from this successor. */
bool followers_check(struct survey *s, unsigned primary, struct member *successor,
                     struct text *problems);

/* Checks each shard that receives slots. Returns false after printing the reasons. */
bool receivers_check(struct survey *s, const struct slot_plan *plan);
/* Prints each line as an error, and frees the text. Returns true if it was empty. */
bool problems_flush(struct text *problems);
