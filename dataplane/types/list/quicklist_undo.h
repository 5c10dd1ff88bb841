/* Records changes of a quicklist in its undo log, if it has one, and reverts them. For quicklist.c.
 *
 * Owner: the holder of the list's exclusive lock or claim. */
#pragma once
#include "quicklist.h"
#include "undo_log.h"

typedef void (*undo_fn)(void *object, const struct undo_step *step,
                        const struct type_limits *limits);

void quicklist_undo_add(void *object, const struct undo_step *step,
                        const struct type_limits *limits);
void quicklist_undo_replace(void *object, const struct undo_step *step,
                            const struct type_limits *limits);
/* Reinserts the step's value at its index, which counts from the tail if it is negative. */
void quicklist_undo_delete(void *object, const struct undo_step *step,
                           const struct type_limits *limits);
/* The same if the next step restores an element of the same node. That step compresses the node,
 * so that it is not compressed again for each element. */
void quicklist_undo_delete_more(void *object, const struct undo_step *step,
                                const struct type_limits *limits);

/* Returns the index of a position for quicklist_read(), counted from the nearer end. */
int64_t quicklist_index_of(const struct quicklist *q, struct quicklist_pos at);
/* Records a step with the element at `at`, or without a value if at.node is NULL. */
void quicklist_note(const struct quicklist *q, undo_fn undo, int64_t index,
                    struct quicklist_pos at);
/* Before count elements of n, which is at that end of the list, are trimmed. */
void quicklist_note_trim(const struct quicklist *q, struct quicklist_node *n, bool at_head,
                         size_t count);
/* Before the search's current match is removed. */
void quicklist_note_match(const struct quicklist *q, struct quicklist_search *s, undo_fn undo);
