/* The state behind XADD IDMP: for each producer, the idempotent IDs (iids) of its latest entries,
 * each with the ID of the entry that it added.
 *
 * Bounds: a producer has at most maxsize records, and the oldest is evicted first. A record expires
 * duration_s after the time in its entry ID. A producer exists only while it has records.
 *
 * Owner: the holder of the key's lock. The state counts its own memory and is never moved by
 * defragmentation, because its records are short-lived. It is not covered by the undo log. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "ordered_map.h"
#include "xstream_node.h"

#define IDMP_DURATION_MAX_S 86400
#define IDMP_MAXSIZE_MAX 10000
/* Redis's default of both settings. */
#define IDMP_SETTING_DEFAULT 100

struct idmp_record {
    struct idmp_producer *producer;
    struct idmp_record *older, *newer; /* of the same producer, in insertion order */
    struct xstream_id id;
    uint64_t serial; /* makes the key in by_time unique */
    size_t iid_len;
    uint8_t iid[];
};

struct idmp_producer {
    struct ordered_map records; /* by iid */
    struct idmp_record *oldest, *newest;
    size_t name_len;
    uint8_t name[];
};

struct xstream_idmp {
    struct ordered_map producers; /* by name */
    struct ordered_map by_time;   /* all records, by (id.ms, serial) */
    size_t mem_bytes;
    uint64_t next_serial;
    uint64_t added, duplicates; /* since the stream was created */
    uint32_t duration_s, maxsize;
    const struct frozen_mark *mark; /* the stream's, or NULL if it has never had a frozen view */
};

/* These two return NULL when out of memory. */
struct xstream_idmp *idmp_new(uint32_t duration_s, uint32_t maxsize);
struct xstream_idmp *idmp_copy(const struct xstream_idmp *from, const struct pace *pace);
/* Removes records while *budget lasts. Returns true if none is left. */
bool idmp_clear_some(struct xstream_idmp *t, uint32_t *budget);
/* Frees a state that has no records. */
void idmp_free(struct xstream_idmp *t);

/* Returns true if the state equals that of a new stream in Redis with default settings. */
bool idmp_is_initial(const struct xstream_idmp *t);

/* Returns the record, or NULL. A record is found until idmp_expire() removes it. */
struct idmp_record *idmp_find(const struct xstream_idmp *t, struct slice pid, struct slice iid);
/* Adds a record, which replaces any with the same iid. Returns NULL when out of memory. Either
 * idmp_evict() or idmp_remove() must follow; until then the producer may exceed maxsize. */
struct idmp_record *idmp_insert(struct xstream_idmp *t, struct slice pid, struct slice iid,
                                struct xstream_id id);
/* Removes the producer's oldest records beyond maxsize. */
void idmp_evict(struct xstream_idmp *t, struct idmp_producer *producer);
void idmp_remove(struct xstream_idmp *t, struct idmp_record *record);

/* Returns the time after which the first record has expired. It is rounded up to a second, so that
 * records expire in batches. Without records it is far in the future, but below INT64_MAX. */
int64_t idmp_due_ms(const struct xstream_idmp *t);
/* Removes up to max expired records and returns their number. */
uint32_t idmp_expire(struct xstream_idmp *t, int64_t now_ms, uint32_t max);

#define IDMP_NEVER_MS (INT64_MAX - 1)
