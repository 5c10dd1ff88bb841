/* What the clients of lists.h have seen, and which losses the manual allows.
 *
 * Each value is appended once, so it has the same position and predecessor in every copy, whatever
 * a fault loses. A list's length and last value therefore identify all of it. */
#pragma once
#include "world.h"

enum result { DONE, REFUSED, UNKNOWN };

struct operation {
    const struct server *node;
    unsigned tag;
    uint64_t start_ns, end_ns;
    bool appends;
    bool is_plain_read; /* outside a script or transaction */
    enum result result;
    size_t length;    /* of the list afterwards */
    unsigned value;   /* the last of that list */
    unsigned members; /* a bit for each node of the in-sync set at the reply */
    bool confirmed;   /* by WAIT, for every replica */
    bool settled;     /* a check has found it on every copy */
    bool forgiven;    /* it precedes a loss that was allowed */
};

/* A list is a text with DIGITS characters for each value. */
unsigned list_value(const struct text *list, size_t index);
/* Returns true if the list starts with the one that the operation has left or read. */
bool list_contains(const struct text *list, const struct operation *op);
/* Fails if the list contradicts any other that was seen. `where` names its place on the node. */
void list_observe(const struct server *n, const char *where, unsigned tag, const struct text *list);
void list_observe_files(const struct server *n, unsigned tag, const struct text *list);
/* Names the list as the subject of the next failure, and returns its key. */
const char *list_subject(unsigned tag);

void list_history_add(const struct operation *op);
/* Notes what the files of a node lack that starts after a crash. */
void list_history_restart(const struct server *n);
/* Notes that the node is killed now. With aof-write-before-reply, its plain reads may have shown
 * unacknowledged appends that its files lack. */
void list_history_note_kill(const struct server *n);
/* Notes that the replica is about to replace its data with the source's. */
void list_history_note_resync(const struct server *replica, const struct server *source);
/* Notes that a planned failover has given the node all writes of its shard. Its restarts then
 * excuse nothing, unless it has led in between. */
void list_history_handover(const struct server *n);
/* Checks the history against the list that its last operation has read. */
void list_history_check(unsigned tag, const struct text *final);
