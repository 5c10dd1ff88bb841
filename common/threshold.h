/* Size thresholds that the whole-node simulator can shrink, so that small data takes the paths of
 * large data. In every other build, THRESHOLD() is the constant `usual`.
 *
 * The thresholds of one group shrink together, for the life of a process. A threshold must not
 * affect the data that clients see, and must not be the size of an array. */
#pragma once

enum threshold_group {
    THRESHOLD_VIEWS,   /* above which a value gets a frozen view, or is sent in parts */
    THRESHOLD_UNDO,    /* above which a script uses an undo log */
    THRESHOLD_STEPS,   /* the work of one step of an incremental task */
    THRESHOLD_BUFFERS, /* at which buffered bytes are passed on */
    THRESHOLD_NODES,   /* at which a block splits or becomes a table */
    THRESHOLD_GROUPS
};

#ifdef SW_TINY_THRESHOLDS
extern unsigned tiny_thresholds; /* one bit for each group */
#define THRESHOLD(group, usual, tiny) (tiny_thresholds >> THRESHOLD_##group & 1 ? (tiny) : (usual))
#else
#define THRESHOLD(group, usual, tiny) (usual)
#endif
