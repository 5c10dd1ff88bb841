/* The options and the reply that SCAN and CLUSTERSCAN share. Owner: the lcore of the call. */
#pragma once
#include "command.h"

struct scan_options {
    struct slice pattern; /* data NULL: all keys */
    int type;             /* -1: all; OBJ_TYPES: an unknown name, which no key has */
    int64_t count;
};
#define SCAN_OPTIONS_DEFAULT ((struct scan_options){.type = -1, .count = 10})

/* Parses MATCH, COUNT or TYPE at argv[at], with its value. Returns false after an error reply. */
bool scan_option_parse(struct call *c, uint32_t at, struct scan_options *options);

#define SCAN_CURSOR_SIZE 48

/* A position among the keys. Other commands may run between two steps. */
struct scan_walk {
    /* Calls each() for the keys of about one bucket. Returns false if the reply must end here. */
    bool (*step)(struct call *c, struct scan_walk *walk,
                 void (*each)(void *arg, const struct entry *e), void *arg);
    /* Formats the position as a cursor, and returns its length. */
    size_t (*cursor_format)(const struct scan_walk *walk, char text[SCAN_CURSOR_SIZE]);
};

/* Walks until COUNT keys are found, and replies with the cursor and the keys. */
void scan_reply(struct call *c, const struct scan_options *options, struct scan_walk *walk);

/* Returns the slot of all keys that match the pattern, or -1 if they can be in several. */
int scan_pattern_slot(struct slice pattern);
