/* The context of one operation on JSON values: its first error, its time slicing, its scratch
 * memory and the nodes that it has dropped. Owner: one thread.
 *
 * Unless noted, a function that takes a context and returns false or NULL has set its error. */
#pragma once
#include "check.h"
#include "slice.h"

#define JSON_DEPTH_MAX 128 /* nested containers in a file; commands allow one less */
#define JSON_SCRATCH_MAX ((size_t)512 << 20)
#define JSON_SCRATCH_TOTAL_MAX ((size_t)1 << 30) /* of all operations in the process */
#define JSON_PAUSE_COST 3200

struct json_node;

struct json_work {
    const char *error; /* the text of an error reply, or NULL */
    /* Called after about JSON_PAUSE_COST of work. It may yield or set the error. May be NULL. */
    void (*pause)(struct json_work *w, size_t cost);
    /* Returns the memory that data may still take. NULL means no limit. */
    size_t (*data_room_bytes)(struct json_work *w);
    size_t cost;             /* since the last pause, in estimated nanoseconds */
    bool unlimited;          /* a primary has accepted the command, so local limits do not apply */
    bool as_valkey;          /* that primary may run valkey-json, so its rules apply */
    uint16_t quirks;         /* otherwise, those of its RedisJSON (json_rules.h) */
    int64_t base_steps_used; /* json_select.h */
    struct json_node *garbage; /* for json_garbage_free() */

    struct json_cleanup *cleanups;
    struct json_block *blocks;
    uint8_t *free_at;
    size_t free_bytes, scratch_bytes, node_bytes;
    char message[160];
    alignas(8) uint8_t first_block[6144];
};

extern const char JSON_NO_MEMORY[], JSON_TOO_LARGE[];

void json_work_init(struct json_work *w);
/* Runs the cleanups and frees the scratch memory. The caller then frees w->garbage. */
void json_work_end(struct json_work *w);

/* These record an error unless there is one, and return false. */
static inline bool json_fail(struct json_work *w, const char *error)
{
    if (!w->error)
        w->error = error;
    return false;
}
bool json_failf(struct json_work *w, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Accounts for work, and may yield. Returns false if the operation has failed. */
static inline bool json_spend(struct json_work *w, size_t cost)
{
    w->cost += cost;
    if (likely_false(w->cost >= JSON_PAUSE_COST) && w->pause) {
        w->pause(w, w->cost);
        w->cost = 0;
    }
    return !w->error;
}

/* Returns uninitialised memory that lasts until json_work_end(). */
void *json_scratch(struct json_work *w, size_t bytes);
/* The same for memory that the caller frees before then, or in a cleanup. p may be NULL. */
void *json_alloc(struct json_work *w, size_t bytes);
void json_free(struct json_work *w, void *p);
/* Reserves memory for the nodes that the operation has built so far, and for those that it can
 * build until its next pause. Nodes count towards JSON_SCRATCH_TOTAL_MAX as far as they exceed the
 * room for data. Release the reservation once they are stored or freed. */
bool json_nodes_reserve(struct json_work *w, size_t built_bytes);
void json_nodes_release(struct json_work *w);
/* Makes json_work_end() call run(w, arg). */
bool json_at_end(struct json_work *w, void (*run)(struct json_work *w, void *arg), void *arg);
