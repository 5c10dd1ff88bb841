/* Random commands, built from the arguments that the command table documents, and values of every
 * type and encoding to run them on. A new command is therefore covered without a change here,
 * unless one of its arguments needs a special syntax.
 *
 * Owner: the test's thread. The same seed gives the same commands. */
#pragma once
#include "command.h"
#include "rng.h"
#include "text.h"

#define RANDOM_KEYS 3

struct random_source {
    struct rng rng;
    int64_t now_ms;                /* absolute times are drawn around it */
    const char *keys[RANDOM_KEYS]; /* a command takes its keys from here, in order */
    const char *key_prefix;        /* of the keys that SORT's patterns name; may be NULL */
    bool many_options;             /* most optional arguments are present, instead of few */
    bool lasting_ttls;             /* TTLs are hours instead of milliseconds */
    bool edge_values;              /* some arguments are at the limits of the encodings */
    struct slice payload;          /* for RESTORE */
};

/* The arguments of a request, in RESP, without the array header. All zero is empty. */
struct request {
    struct text words;
    unsigned count;
};
void request_add(struct request *r, const char *word);
/* Appends the whole request to the text, and empties it. */
void request_finish(struct request *r, struct text *to);

/* Returns the commands and subcommands that read or write keys, except scripts, WATCH and MIGRATE.
 * The list ends with NULL. Call it after commands_init(). */
const struct command *const *data_commands(void);
/* Appends the command's name and random arguments. Most are valid, and name elements that the test
 * values have. Times are a few milliseconds or seconds away. */
void random_command_add(struct request *r, struct random_source *from, const struct command *cmd);

struct test_value {
    const char *group; /* of the commands that work on it */
    const char *kind;
    unsigned elements, element_bytes;
};
extern const struct test_value test_values[];
extern const unsigned test_value_count;
/* Returns a random value that suits the command. */
const struct test_value *test_value_for(struct rng *rng, const struct command *cmd);
/* Appends a command that stores the value under key, replacing any other, and replies with 1. Its
 * hash fields expire after field_ttl_ms. */
void test_value_add(struct request *r, const char *key, const struct test_value *value,
                    unsigned field_ttl_ms);
