/* Notes: commands that go into the AOF but not into the replication log. They pass through a
 * single-producer, single-consumer queue from the lcore that applies the primary's stream to the
 * AOF thread. The queue always holds one consumed note, so that the producer never links to
 * a note that the consumer has freed. */
#include <stdlib.h>
#include <string.h>
#include "aof_thread.h"
#include "repl_log.h"

struct aof_note {
    _Atomic(struct aof_note *) next; /* w: the producer (release), r: the AOF thread (acquire) */
    uint64_t at, restarts;           /* offset and restart count of the replication log */
    size_t len;
    char text[];
};

static struct aof_note *note_new(struct slice text)
{
    char line[COPY_TEXT_SIZE];
    const struct slice annotation = local_annotation_print(text.len, line);
    struct aof_note *note = calloc(1, sizeof(*note) + annotation.len + text.len);
    if (!note)
        return NULL;
    note->len = annotation.len + text.len;
    memcpy(note->text, annotation.data, annotation.len);
    if (text.len > 0)
        memcpy(note->text + annotation.len, text.data, text.len);
    return note;
}

bool aof_notes_init(struct aof *a)
{
    a->note_taken = a->note_last = note_new(slice_from(NULL, 0));
    return a->note_taken != NULL;
}

static struct aof_note *next_of(const struct aof *a)
{
    return atomic_load_explicit(&a->note_taken->next, memory_order_acquire);
}

void aof_note_done(struct aof *a)
{
    struct aof_note *next = next_of(a);
    free(a->note_taken);
    a->note_taken = next;
}

void aof_notes_free(struct aof *a)
{
    while (a->note_taken)
        aof_note_done(a);
}

/* Returns true if this generation of the log is being written to the AOF. Otherwise the base of the
 * next rewrite will contain the note's effect. */
static bool is_written(const struct aof *a, uint64_t restarts)
{
    return atomic_load_explicit(&a->offered, memory_order_acquire) == 1 + restarts ||
           atomic_load_explicit(&a->rewriting, memory_order_acquire) ||
           atomic_load_explicit(&a->follows, memory_order_acquire) == restarts;
}

void aof_note(struct aof *a, const struct repl_log *log, uint64_t at, struct slice text)
{
    struct aof_note *note = is_written(a, repl_log_restarts(log)) ? note_new(text) : NULL;
    if (!note)
        return; /* the command in the log is still valid, only less exact */
    note->at = at;
    note->restarts = repl_log_restarts(log);
    atomic_store_explicit(&a->note_last->next, note, memory_order_release);
    a->note_last = note;
}

uint64_t aof_note_next(struct aof *a, struct slice *text)
{
    /* Not `follows`, which aof_end() clears while the backlog is still being written. */
    uint64_t log = a->stamp.restarts;
    for (struct aof_note *note = next_of(a); note; note = next_of(a)) {
        if (note->restarts > log)
            break; /* belongs to the next file */
        if (note->restarts == log && note->at >= a->log.offset) {
            *text = slice_from(note->text, note->len);
            return note->at;
        }
        aof_note_done(a); /* already covered by a base */
    }
    return UINT64_MAX;
}
