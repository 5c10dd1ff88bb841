/* The scripts that belong to the data set, because synchronous replication has logged them. An RDB
 * file has an auxiliary field for each, which other servers ignore. */
#pragma once
#include "slice.h"

#define SAVED_SCRIPT_AUX "slotwire-script"

struct node;

/* A list of the texts in a file. It belongs to one thread. */
struct saved_script {
    struct saved_script *next;
    size_t len;
    uint8_t text[];
};

/* Returns false if out of memory. */
bool saved_scripts_add(struct saved_script **list, struct slice text);
void saved_scripts_free(struct saved_script *list);

/* The node's scripts. Any lcore. */
struct saved_script_hooks {
    /* Calls each(), which must not yield, for every script. Returns false if a SCRIPT FLUSH has
     * removed others, and has yet to enter the replication log. */
    bool (*each)(struct node *node, void (*each)(void *arg, struct slice text), void *arg);
    /* Replaces them by copies of those in the list. */
    void (*replace)(struct node *node, const struct saved_script *list);
};
