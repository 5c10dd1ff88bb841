/* Defragmentation of aggregates (defrag.h), and of the encodings that they are built from.
 *
 * Each function moves blocks while the mover's budget lasts, makes some progress even without
 * budget, and returns true when it is done. The structure may change between two calls. Walks run
 * from the end to the start, so that a growing structure does not prolong them.
 *
 * Owner: the holder of the key's lock. Pointers into the structure are invalid after a call. */
#pragma once
#include "defrag.h"

extern const struct defrag_ops object_defrag_ops;

struct dict;
struct ordered_map;
struct ordered_row;
struct quicklist;

/* *d may change. */
bool dict_defrag(struct dict **d, struct mover_cursor *c, struct mover *m);
bool quicklist_defrag(struct quicklist *q, struct mover_cursor *c, struct mover *m);
/* For a map by number. row_move, if not NULL, is called for each row and may replace its value. */
bool ordered_map_defrag(struct ordered_map *map, struct mover_cursor *c, struct mover *m,
                        void (*row_move)(struct ordered_row *row, struct mover *m));
