/* Values as RDB carries them: from our types to bytes as Redis 7.0 writes them, and back from every
 * encoding that Redis 2.x to 7.2 wrote. DUMP and RESTORE, full syncs and RDB files use the same.
 *
 * Both directions go in steps, so that a caller keeps its pauses short whatever the value is.
 * Decoding trusts nothing: every length, count and structure is checked, memory is taken for what
 * has arrived only, and the value is built aside; an invalid one is thrown away. Owner: one thread;
 * a value that is encoded must not change until that has ended. */
#pragma once
#include <stdint.h>
#include "bigstr.h"
#include "object_type.h"
#include "quicklist.h"
#include "rdb_format.h"
#include "rdb_module.h"
#include "rdb_read.h"
#include "rdb_stream.h"
#include "rdb_walk.h"
#include "rdb_write.h"

/* One value outside the keyspace. */
struct rdb_value {
    enum obj_type type;
    struct slice text;     /* strings up to ENTRY_EMBED_MAX */
    struct bigstr *big;    /* longer ones */
    void *object;          /* aggregates */
    struct frozen *frozen; /* for encoding: the source of the elements, or NULL */
    /* For encoding: selects the format of the types that Redis and Valkey do not share. */
    enum rdb_dialect dialect;
};
/* That of an entry, borrowed. */
struct rdb_value rdb_value_of(const struct entry *e);
/* Returns the value of an unread view, to be encoded once. The bytes are incomplete if
 * frozen_failed() is true when the encoder has finished. */
struct rdb_value rdb_value_frozen(struct frozen *f);

/* ---- encoding ---- */

/* The type byte that goes before it (and, in files, before the key). */
uint8_t rdb_value_type(const struct rdb_value *v);
/* The version of RDB that has this type: RDB_VERSION_WRITTEN but for hashes whose fields have
 * times. */
unsigned rdb_value_version(const struct rdb_value *v);
/* Returns true if RDB_FOR_ALL omits a part of the value, which omitted_commands() then writes. */
bool rdb_value_is_lossy(const struct rdb_value *v);
/* Writes a small value, without its type byte, in one step. */
void rdb_value_write(struct rdb_writer *w, const struct rdb_value *v);

/* A string to be written: its bytes, those of a large string, or a listpack's frame around them. */
struct rdb_text {
    struct slice body;
    const struct bigstr *big;
    struct slice (*peek)(const void *source, size_t offset); /* if set, body.data is the source */
    struct listpack_frame frame;
    bool framed;
    uint32_t compressed_bytes; /* if not 0, body.data is a compressed list node of this size */
};

struct rdb_encoder {
    struct rdb_value value;
    struct rdb_text texts[2]; /* due next */
    unsigned text_count, text_at;
    bool started, in_long;
    struct rdb_long_string text;
    bool (*write)(struct rdb_encoder *e, struct rdb_writer *w);
    struct rdb_stream_encoder stream;
    struct object_iter items;
    struct frozen_item item;
    uint8_t type; /* rdb_value_type() */
    bool has_item, pauses;
};

void rdb_encoder_init(struct rdb_encoder *e, const struct rdb_value *v);
/* About budget bytes of the value; true: it is written. */
bool rdb_encoder_step(struct rdb_encoder *e, struct rdb_writer *w, int64_t budget);
/* Ends it at any time. */
void rdb_encoder_fini(struct rdb_encoder *e);

/* For the types' rdb_write(). Queues a string, which must last until the next call of that. */
static inline struct rdb_text *rdb_encoder_push(struct rdb_encoder *e, struct slice body)
{
    e->texts[e->text_count] = (struct rdb_text){.body = body};
    return &e->texts[e->text_count++];
}
/* Queues a string that is not contiguous. peek() is as in struct rdb_long_string. */
static inline void rdb_encoder_push_source(struct rdb_encoder *e,
                                           struct slice (*peek)(const void *source, size_t offset),
                                           const void *source, size_t len)
{
    rdb_encoder_push(e, slice_from(source, len))->peek = peek;
}
/* Writes the number of items, and starts to read them. */
void rdb_encoder_items_begin(struct rdb_encoder *e, struct rdb_writer *w);
/* Reads the next item into e->item. Returns false at the end. e->has_item is also false if a view
 * needs another step. */
static inline bool rdb_encoder_next(struct rdb_encoder *e, struct rdb_writer *w)
{
    if (!e->started)
        rdb_encoder_items_begin(e, w);
    enum frozen_step step = object_iter_next(&e->items, &e->item);
    e->has_item = step == FROZEN_ITEM;
    e->pauses = step == FROZEN_AGAIN;
    return step != FROZEN_END;
}
/* Implements rdb_write() for an object that is written as its block. */
bool rdb_encoder_block(struct rdb_encoder *e);

/* ---- decoding ---- */

/* A hash with times, on the way (rdb_hash.c). */
struct rdb_timed {
    uint64_t base_ms, time;
    struct slice value; /* of the field whose time is still to come */
    bool has_base, has_time, has_value;
};

/* A value in the module encoding (rdb_module.h). */
struct rdb_module_decoder {
    uint64_t id;
    unsigned version;
    unsigned step; /* this and state belong to the type's reader, and are zero at first */
    void *state;
    bool fields_read;
};

struct rdb_decoder {
    const struct rdb_row *row; /* how its type is read */
    const struct rdb_loader *loader;
    enum obj_type type;
    struct type_limits limits;
    struct rdb_string first, second; /* element or field, value */
    struct slice field;              /* of a pair whose value is still to come */
    /* Reads the second half of a pair that is not a string. */
    enum rdb_result (*score_read)(struct rdb_reader *r, double *score);
    double score; /* what it read */
    struct slice text;
    struct bigstr *big;
    void *object;
    uint64_t left; /* elements, pairs or nodes still to come */
    uint64_t container;
    uint8_t *blob; /* a compact container that is walked over */
    struct rdb_walk walk;
    struct rdb_stream_decoder stream;
    struct rdb_timed timed;
    struct rdb_module_decoder module;
    bool counted, has_field, has_container, is_long, adopt;
    bool has_negative_zero; /* among the scores */
    bool empty;             /* after RDB_INVALID: nothing is wrong but that it has no elements */
};

/* Whether it is one that some server writes, so that rdb_decoder_what() says what; perhaps none
 * that is read here. */
bool rdb_type_is_known(unsigned type);
/* Returns the layout of an aggregate's format (struct rdb_row), or NULL. */
const char *rdb_type_layout(unsigned type);
/* type: rdb_type_of() the type byte, whatever it is. */
void rdb_decoder_init(struct rdb_decoder *d, unsigned type, const struct type_limits *limits);
/* Goes on until the value is complete (RDB_DONE) or cannot go on; the reader's budget bounds one
 * call. After RDB_INVALID, RDB_UNSUPPORTED, RDB_NO_MEMORY only rdb_decoder_fini() may follow. */
enum rdb_result rdb_decoder_step(struct rdb_decoder *d, struct rdb_reader *r);
/* Once, after RDB_DONE: the caller owns big or object; text lives in the decoder or the window. */
void rdb_decoder_take(struct rdb_decoder *d, struct rdb_value *v);
/* Frees all that was not taken. */
void rdb_decoder_fini(struct rdb_decoder *d);
/* What the type stands for: "a list as a ziplist", "a stream" …; for messages. The text is valid
 * until the thread's next call. */
const char *rdb_decoder_what(const struct rdb_decoder *d);
