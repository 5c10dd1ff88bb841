/* How handlers get at the aggregate under a key and put it back: shared by the families of
 * aggregates.
 *
 * The key's slot is locked by dispatch or EXEC for the whole of the handler. */
#pragma once
#include "command.h"
#include "embedded.h"
#include "notify.h"
#include "object.h"
#include "handler.h"
#include "list.h"

struct aggregate {
    const struct key *key;
    void *object; /* NULL: the key is absent */
    enum obj_type type;
    bool fresh; /* made by aggregate_open(), not stored yet */
    size_t mem_bytes_before;
    const struct entry *entry; /* that holds the object; not set while it is fresh */
    struct list_view list;
    /* A fresh object, except a stream, is built here, so that its entry is its only allocation. */
    _Alignas(8) uint8_t scratch[EMBEDDED_BYTES_MAX];
};

/* Looks key up. False: it holds another type, which was replied. */
bool aggregate_find(struct call *c, const struct key *key, enum obj_type type, struct aggregate *a);
/* The same for a command that Redis takes for a reader of the key, whatever else it does: it counts
 * as a keyspace hit or miss. */
bool aggregate_find_read(struct call *c, const struct key *key, enum obj_type type,
                         struct aggregate *a);
/* As aggregate_find(), but leaves the error reply to the caller. */
bool aggregate_try_find(struct call *c, const struct key *key, enum obj_type type,
                        struct aggregate *a);
/* As aggregate_find(), with an empty object when the key is absent: it is stored by
 * aggregate_close(). False also when memory is short. */
bool aggregate_open(struct call *c, const struct key *key, enum obj_type type, struct aggregate *a);
/* Once after aggregate_open(), or aggregate_find() of a key that was found: stores a fresh object,
 * deletes the key when the object has become empty, else accounts the change. changed false:
 * nothing happened to it. False: a fresh object could not be stored, which was replied.
 * The object may move to a new entry: use only a->object afterwards, not earlier pointers. */
bool aggregate_close(struct call *c, struct aggregate *a, bool changed);
/* The same, and tells of it: event, and "del" when the key was deleted. For types of which an empty
 * one is none. */
bool aggregate_close_event(struct call *c, struct aggregate *a, bool changed,
                           enum notify_class class, const char *event);
/* Records a change of the object's encoding or memory, if any. Needed only if aggregate_close() may
 * be told that nothing has changed. */
void aggregate_converted(struct call *c, struct aggregate *a);
/* Stores object under key, whatever was there, without expiry; an empty one deletes the key. Takes
 * it over. False: it could not be stored, which was replied. */
bool aggregate_store(struct call *c, const struct key *key, enum obj_type type, void *object);

/* The same, and tells of it: event, or "del" when an empty one has deleted a key. */
bool aggregate_store_event(struct call *c, const struct key *key, enum obj_type type, void *object,
                           const char *event);

/* Frees an object that nobody else knows, in pieces where the call runs in pieces. */
void call_object_free(struct call *c, enum obj_type type, void *object);
/* call_pace() for what types/ does at length. */
struct pace call_pacer(struct call *c);

/* Replies with up to `most` elements of a listpack from p on, without an array header; it may
 * yield. Returns their number, or `most` if the reply is discarded. */
uint64_t reply_listpack(struct call *c, const uint8_t *p, uint64_t most);
/* Replies with all elements of a hash or set that is one listpack, without an array header.
 * That includes expired fields. Returns false, with no reply, for any other object. */
bool reply_listpack_object(struct call *c, const void *object);

/* The limits of the configuration in force. */
struct type_limits call_type_limits(const struct call *c);
/* Bytes that a string may have: proto-max-bulk-len is for clients, not for what a primary or our
 * own file holds already. */
uint64_t call_string_max(const struct call *c);

/* Numbers among the arguments; false: an error was replied: Redis' usual one, or error for whatever
 * is wrong where it is not NULL. */
bool arg_i64(struct call *c, struct slice text, int64_t *out);
bool arg_range(struct call *c, struct slice text, int64_t min, int64_t max, const char *error,
               int64_t *out);
/* A count of elements to take: 0 … INT64_MAX. */
bool arg_count(struct call *c, struct slice text, uint64_t *out);
/* Parses "count [option]" after the key, as HRANDFIELD and ZRANDMEMBER have it. */
bool arg_random_count(struct call *c, const char *option, int64_t *count, bool *has_option);
