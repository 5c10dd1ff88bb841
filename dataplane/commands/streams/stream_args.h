/* What the commands on streams have in common: ids among the arguments, entries and ids in replies,
 * and what a look at entries costs (work.h). */
#pragma once
#include "aggregate.h"
#include "xstream.h"

static inline struct xstream *stream_of(const struct aggregate *a)
{
    return a->object;
}

/* ---- ids; false: an error was replied ---- */

/* "ms-seq", or "ms", of which missing_seq is the rest. Numbers as strtoull reads them, which is
 * more than Redis writes. Does not reply. */
bool stream_id_parse(struct slice text, uint64_t missing_seq, struct xstream_id *id);
bool arg_stream_id(struct call *c, struct slice text, struct xstream_id *id);
/* "ms-*" too, for which *whole is false. */
bool arg_stream_new_id(struct call *c, struct slice text, struct xstream_id *id, bool *whole);
/* "-" and "+" too. */
bool arg_stream_edge(struct call *c, struct slice text, uint64_t missing_seq,
                     struct xstream_id *id);
/* The ends of an interval, which "(" excludes. */
bool arg_stream_start(struct call *c, struct slice text, struct xstream_id *id);
bool arg_stream_end(struct call *c, struct slice text, struct xstream_id *id);
/* What a deletion does about consumer groups. */
enum stream_references {
    STREAM_REFS_KEEP,   /* KEEPREF: nothing, like XDEL */
    STREAM_REFS_DELETE, /* DELREF: also remove the entry from all pending entry lists */
    STREAM_REFS_ACKED,  /* ACKED: keep the entry while it is pending or unread in any group */
};
/* Returns false if word is none of these options. Does not reply. */
bool stream_references_parse(struct slice word, enum stream_references *references);
/* MAXLEN or MINID, =, ~, LIMIT and the options above at argv[*at]; *at moves to their last word. */
struct stream_trim_args {
    struct xstream_trim trim;
    enum stream_references references;
    bool references_given;
    uint32_t threshold_at;
    uint32_t limit_at; /* index of the last LIMIT's count; 0: there is none */
};
enum stream_arg { STREAM_ARG_TAKEN, STREAM_ARG_OTHER, STREAM_ARG_WRONG };
enum stream_arg arg_stream_trim(struct call *c, uint32_t *at, struct stream_trim_args *t);
/* After the last word. required: MAXLEN or MINID must be among them. */
bool arg_stream_trim_end(struct call *c, struct stream_trim_args *t, bool required);

/* ---- replies ---- */
#define SAY_ID(id) xstream_id_text((char[XSTREAM_ID_TEXT_SIZE]){0}, id)
void reply_stream_id(struct reply *r, struct xstream_id id);
/* An array of the id and an array of fields and values. */
void reply_stream_entry(struct call *c, const struct xstream_entry *e);
/* With CLAIM there are two more: how long it had been pending, and how often it was delivered. */
struct stream_delivery {
    int64_t idle_ms;
    uint64_t count;
};
void reply_stream_delivered(struct call *c, const struct xstream_entry *e,
                            const struct stream_delivery *before);
/* The entries from start to end, as an array; count 0: all of them. How many there were. */
struct stream_range {
    struct xstream_id start, end;
    uint64_t count;
    bool reverse;
};
uint64_t reply_stream_range(struct call *c, const struct xstream *s,
                            const struct stream_range *range);

/* Replies with error instead of aggregate_close(). Frees a fresh stream, and accounts the memory of
 * an existing one, which a failed change may have altered. */
void stream_change_failed(struct call *c, struct aggregate *a, const char *error);

/* ---- groups ---- */
/* "NOGROUP No such key '…' or consumer group '…'" and what follows. */
void reply_no_group(struct call *c, struct slice key, struct slice group, const char *rest);
/* "NOGROUP No such consumer group '…' for key name '…'" */
void reply_no_group_for_key(struct call *c, struct slice key, struct slice group);
/* The consumer, seen now, made if it is not there; NULL: no memory. */
struct xstream_consumer *stream_consumer_get(struct call *c, struct aggregate *a,
                                             struct xstream_group *g, struct slice name);
/* For a read or claim without a result: creates the consumer or marks it as seen.
 * Returns true if it was created, which has then been propagated. Such a command succeeds even if
 * there is no memory for the consumer. */
bool stream_consumer_visit(struct call *c, struct aggregate *a, struct xstream_group *g,
                           struct slice name);
/* Removes a pending entry and propagates XACK. Returns false if it was not pending. */
bool stream_acknowledge(struct call *c, const struct aggregate *a, struct xstream_group *g,
                        struct xstream_id id);
/* Returns true if the entry is pending or unread in any group. */
bool stream_entry_is_needed(const struct xstream *s, struct xstream_id id, const struct pace *pace);
/* Returns the name of the entry's consumer, which is empty for a released entry. */
struct slice stream_owner_name(const struct xstream_nack *nack);

/* ---- stream_says.c: what replicas are told (propagate.h) ---- */
/* XADD or XTRIM, with the length or first id that trimming has led to. id: of the new entry, at
 * argv[id_at]; id_at 0: none. */
void stream_says_trimmed(struct call *c, const struct xstream *s, const struct stream_trim_args *t,
                         uint32_t id_at, struct xstream_id id);
/* XADD without any option. pairs_at is the index of the first field. */
void stream_says_added(struct call *c, struct xstream_id id, uint32_t pairs_at);
/* An entry is pending as nack says: XCLAIM. */
void stream_says_pending(struct call *c, const struct key *key, const struct xstream_group *g,
                         struct xstream_id id, const struct xstream_nack *nack);
/* Propagates that the consumer has just been seen. */
void stream_says_seen(struct call *c, const struct key *key, const struct xstream_group *g,
                      const struct xstream_consumer *consumer);
/* XGROUP SETID and CREATECONSUMER. */
void stream_says_last_id(struct call *c, const struct key *key, const struct xstream_group *g);
void stream_says_consumer(struct call *c, const struct key *key, const struct xstream_group *g,
                          const struct xstream_consumer *consumer);

/* ---- cost ---- */
/* Elements that a look at a single entry costs: its node is walked over. */
#define STREAM_LOOKUP_COST 32
/* Of range, for call_is_long(). */
uint64_t stream_range_cost(const struct xstream *s, const struct stream_range *range);
uint64_t stream_lookups_cost(const struct xstream *s, uint64_t count);
uint64_t stream_trim_cost(const struct xstream *s, const struct xstream_trim *trim);
/* Of an entry more: its fields are compared with those of the last node. */
uint64_t stream_add_cost(const struct xstream *s);
