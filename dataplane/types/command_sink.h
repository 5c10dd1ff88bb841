/* Receives an aggregate as the commands that create it (object_type.h). Slot migration and the
 * replication log each implement it.
 *
 * Owner: the thread that reads the value. Any function may yield. Nothing here allocates. */
#pragma once
#include "rdb_value.h"

struct command_sink {
    /* Writes words of a command, of which `more` follow in later calls. */
    void (*write)(struct command_sink *s, const struct slice *words, size_t count, size_t more);
    /* Called regularly between commands. */
    void (*pause)(struct command_sink *s);
    struct slice key;
    bool extended; /* the receiver is slotwire, so it has the commands of Redis 8.8 */

    bool stopped; /* no more commands are needed. A type sets it together with one of these: */
    bool no_memory;
    const char *unsupported; /* the features of the value that the receiver lacks */
};

#define SINK_COMMAND(s, ...) \
    (s)->write(s, (struct slice[]){__VA_ARGS__}, count_of(((struct slice[]){__VA_ARGS__})), 0)
#define SINK_NUMBER(value) command_number((char[NUMBER_TEXT_SIZE]){0}, value)

static inline struct slice command_number(char text[NUMBER_TEXT_SIZE], int64_t value)
{
    return slice_from(text, format_i64(text, value));
}

/* Reads the next item. Returns false at the end, or if the sink has stopped. */
bool command_item_next(struct command_sink *s, struct object_iter *it, struct frozen_item *item);

#define COMMAND_BATCH_WORDS 128

/* A command of the form "NAME key element...". An item lasts only until the next one is read, so
 * the words are copied. One that does not fit ends the command instead. */
struct command_batch {
    struct command_sink *sink;
    void (*sent)(struct command_batch *b); /* called after each command; may be NULL */
    size_t argc, len;
    bool borrows;
    struct slice argv[2 + COMMAND_BATCH_WORDS];
    uint8_t bytes[16384];
};

/* Adds an element of one or two words. second may be NULL. */
void command_batch_add(struct command_batch *b, struct slice first, const struct slice *second);
/* Writes the value as such commands. add() calls command_batch_add() for each element of an item.
 * The caller has set b->sink and b->sent, and zeroed the rest. Returns true. */
bool command_batch_run(struct command_batch *b, const struct rdb_value *v, const char *name,
                       void (*add)(struct command_batch *b, const struct frozen_item *item));
