/* A stream: entries in nodes (xstream_node.h) that hang in an ordered map by their id, and consumer
 * groups with what is pending. The file is not called stream.h since that is the byte stream of
 * common/.
 *
 * A node takes stream-node-max-entries entries and stream-node-max-bytes bytes. An empty stream is
 * a value like any other: it remembers its last id, and has groups. Counters of entries, and of
 * what groups have read, follow Redis 8, so that "lag" is the same. They stay in the range that
 * XSETID and XGROUP can set, because replicas and migration targets receive them that way:
 * length <= entries_added <= INT64_MAX, and entries_read <= entries_added.
 *
 * Every pending entry (nack) is in its group's map, and in its consumer's map unless XNACK has
 * released it. Owner: whoever holds the key's lock. Entries, iterators and pointers to nacks are
 * void after a change of what they point into. */
#pragma once
#include "frozen_mark.h"
#include "object.h"
#include "ordered_map.h"
#include "xstream_node.h"

/* Nodes of more elements make a stream coarse: whatever looks at its entries may take long. They
 * come from RESTORE, from entries of many fields and from generous limits. */
#define XSTREAM_NODE_FINE_ELEMENTS 2048

struct xstream {
    struct ordered_map nodes; /* listpacks by the id of the node */
    size_t mem_bytes;
    uint64_t length, entries_added;
    struct xstream_id last_id, first_id, max_deleted_id;
    /* Trimming can leave a node without live entries, as in Redis. Iterators and frozen views omit
     * these nodes, because Redis 8.8 rejects a snapshot that contains one. */
    uint32_t empty_nodes;
    bool coarse; /* has, or had, a node of more than XSTREAM_NODE_FINE_ELEMENTS */
    struct frozen_mark mark;
    struct ordered_map groups; /* struct xstream_group by name */
    size_t released;           /* the sum over all groups */
    struct xstream_idmp *idmp; /* NULL until the stream uses idempotent IDs (xstream_idmp.h) */
};

#define XSTREAM_READ_UNKNOWN (-1) /* entries_read: not known */

struct xstream_group {
    struct xstream_id last_id;
    int64_t entries_read;
    /* struct xstream_nack by id. A row's rank is its delivery time, or the maximum once its entry
     * is deleted for good: call ordered_map_ranks_forget() if deleted IDs can return. */
    struct ordered_map pending;
    struct ordered_map consumers; /* struct xstream_consumer by name */
    size_t released;              /* pending entries without a consumer */
    size_t name_len;
    uint8_t name[];
};

struct xstream_consumer {
    struct ordered_map pending; /* the same nacks */
    int64_t seen_ms;
    int64_t active_ms; /* when an entry last became pending for it; -1: never */
    size_t name_len;
    uint8_t name[];
};

struct xstream_nack {
    struct xstream_consumer *consumer; /* NULL: released, or being read from RDB */
    int64_t delivered_ms;
    uint64_t deliveries;
};

static inline struct ordered_key xstream_key(struct xstream_id id)
{
    return (struct ordered_key){id.ms, id.seq};
}

static inline struct xstream_id xstream_key_id(struct ordered_key key)
{
    return (struct xstream_id){key.high, key.low};
}

/* ---- the object; NULL: no memory ---- */
struct xstream *xstream_new(void);
void xstream_free(struct xstream *s);
bool xstream_free_some(struct xstream *s, uint32_t budget);
struct xstream *xstream_copy(const struct xstream *s, const struct pace *pace);
size_t xstream_mem_bytes(const struct xstream *s);
/* What is freed one by one: nodes, groups and a share of what is pending. */
size_t xstream_parts(const struct xstream *s);
/* Returns true if the stream has idempotency state: its own limits, with or without records. */
bool xstream_uses_idmp(const struct xstream *s);
/* Returns true if the stream has state that Redis 7's formats cannot hold. */
bool xstream_is_extended(const struct xstream *s);
/* Returns the time of the next expiry in an extended stream, always below INT64_MAX. */
int64_t xstream_due_ms(const struct xstream *s);

/* ---- entries ---- */
enum xstream_result {
    XSTREAM_OK,
    XSTREAM_ABSENT,    /* no such entry */
    XSTREAM_SMALL_ID,  /* not behind the last one */
    XSTREAM_TOO_LARGE, /* for a node */
    XSTREAM_NO_MEMORY, /* nothing was changed */
};
enum xstream_result xstream_append(struct xstream *s, struct xstream_id id,
                                   struct xstream_pairs pairs, const struct type_limits *limits,
                                   const struct pace *pace);
/* A node at the end, as it is: lp was checked, its live entries lie behind last_id. False: no
 * memory, lp is kept. */
bool xstream_adopt_node(struct xstream *s, struct xstream_id id, uint8_t *lp, uint64_t live);
enum xstream_result xstream_delete(struct xstream *s, struct xstream_id id,
                                   const struct pace *pace);
bool xstream_contains(const struct xstream *s, struct xstream_id id, const struct pace *pace);
/* The first live entry's id, or zero; the last one's. */
struct xstream_id xstream_first_live(const struct xstream *s, const struct pace *pace);
struct xstream_id xstream_last_live(const struct xstream *s, const struct pace *pace);

enum xstream_trim_by { XSTREAM_TRIM_NONE, XSTREAM_TRIM_LENGTH, XSTREAM_TRIM_ID };
struct xstream_trim {
    enum xstream_trim_by by;
    bool approx; /* whole nodes only */
    uint64_t length;
    struct xstream_id id; /* the first that stays */
    uint64_t limit;       /* entries that may go; 0: any number */
};
/* How many went. Without memory it may stop before a node of which only a part had to go. */
uint64_t xstream_trim(struct xstream *s, const struct xstream_trim *trim, const struct pace *pace);

/* Live entries from start to end, in either direction. */
struct xstream_iter {
    struct xstream_id start, end;
    bool reverse;
    const struct pace *pace;
    struct ordered_pos at;
    struct xstream_node node;
    const uint8_t *edge; /* the element that ends what was last looked at */
};
void xstream_iter_init(struct xstream_iter *it, const struct xstream *s, struct xstream_id start,
                       struct xstream_id end, bool reverse);
bool xstream_iter_next(struct xstream_iter *it, struct xstream_entry *e);

/* Looks up single entries. A lookup resumes after the previous one if its ID is higher and in the
 * same node. Initialise stream and pace, and zero the rest. */
struct xstream_finder {
    const struct xstream *stream;
    const struct pace *pace;
    struct xstream_id passed; /* no live entry up to edge has a higher ID */
    struct xstream_id next_node;
    struct xstream_node node;
    const uint8_t *edge;
};
/* Returns false if the stream has no such entry. */
bool xstream_find(struct xstream_finder *f, struct xstream_id id, struct xstream_entry *e);

/* ---- groups ---- */
/* Frozen views (frozen.h) must save a group, consumer or pending entry before a caller writes to
 * its fields. xstream_group_find(), xstream_nack_assign() and xstream_nack_release() do that, and a
 * new one does not need it. Otherwise call these. */
void xstream_consumer_touch(const struct xstream *s, const struct xstream_group *g,
                            const struct xstream_consumer *consumer);
void xstream_nack_touch(const struct xstream *s, const struct xstream_group *g,
                        struct xstream_id id, const struct xstream_nack *nack);

struct xstream_group *xstream_group_find(const struct xstream *s, struct slice name);
/* Makes one whose name is new; NULL: no memory. */
struct xstream_group *xstream_group_new(struct xstream *s, struct slice name,
                                        struct xstream_id last_id, int64_t entries_read);
void xstream_group_delete(struct xstream *s, struct xstream_group *g, const struct pace *pace);
struct xstream_consumer *xstream_consumer_find(const struct xstream_group *g, struct slice name);
/* Makes one whose name is new; NULL: no memory. */
struct xstream_consumer *xstream_consumer_new(struct xstream *s, struct xstream_group *g,
                                              struct slice name, int64_t now_ms);
/* What is pending for it is pending no more. */
void xstream_consumer_delete(struct xstream *s, struct xstream_group *g,
                             struct xstream_consumer *consumer, const struct pace *pace);

struct xstream_nack *xstream_nack_find(const struct xstream_group *g, struct xstream_id id);
/* Makes one that is not there yet, a released one if consumer is NULL; NULL: no memory. */
struct xstream_nack *xstream_nack_new(struct xstream *s, struct xstream_group *g,
                                      struct xstream_id id, struct xstream_consumer *consumer);
/* Hands it over (nothing to do when it is consumer's already). False: no memory. */
bool xstream_nack_assign(struct xstream *s, struct xstream_group *g, struct xstream_nack *nack,
                         struct xstream_id id, struct xstream_consumer *consumer);
/* Takes the entry from its consumer, if it has one, and sets its delivery time to 0. */
void xstream_nack_release(struct xstream *s, struct xstream_group *g, struct xstream_nack *nack,
                          struct xstream_id id);
/* Sets the delivery time. Only a new pending entry's time may be written directly. */
static inline void xstream_nack_time_set(struct xstream_group *g, struct xstream_nack *nack,
                                         struct xstream_id id, int64_t ms)
{
    if (ms < nack->delivered_ms)
        ordered_map_rank_lowered(&g->pending, xstream_key(id));
    nack->delivered_ms = ms;
}
/* Counts a delivery. The count stops at INT64_MAX, which is the mark of XNACK FATAL. */
static inline void xstream_nack_count(struct xstream_nack *nack)
{
    nack->deliveries += nack->deliveries != INT64_MAX;
}
/* True: it was there. */
bool xstream_nack_delete(struct xstream *s, struct xstream_group *g, struct xstream_id id);

/* The group has read the entry id, which lies behind its last one. */
void xstream_group_advance(const struct xstream *s, struct xstream_group *g, struct xstream_id id);
/* Entries ever added up to and with id, when that can be told, else XSTREAM_READ_UNKNOWN. */
int64_t xstream_count_up_to(const struct xstream *s, struct xstream_id id);
/* Entries that the group has not read; false: not known. */
bool xstream_group_lag(const struct xstream *s, const struct xstream_group *g, int64_t *lag);

/* Invariants, for tests and fuzzers. */
void xstream_validate(const struct xstream *s);
