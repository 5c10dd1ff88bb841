/* How an aggregate type reads its RDB formats (object_type.h), and the readers that types share.
 * Every reader behaves as rdb_decoder_step(). */
#pragma once
#include "rdb_value.h"
#include "threshold.h"

/* The cost of an element against the budget, in addition to its bytes. */
#define RDB_ELEMENT_COST 128
/* A listpack up to this size is validated in one step and kept as it is. A larger one is taken
 * apart incrementally. Those that Redis writes with its default limits are smaller. */
#define RDB_ADOPT_BYTES_MAX THRESHOLD(BUFFERS, 65536, 64)

typedef enum rdb_result (*rdb_read_fn)(struct rdb_decoder *d, struct rdb_reader *r);

/* One format. */
struct rdb_row {
    unsigned type; /* enum rdb_type */
    const char *what;
    /* The parts of the value, which let a loader thread skip it: s is a string, n a length, 8 that
     * many bytes and d a double as text. After * comes a count, and the remaining parts repeat that
     * often. m is a whole module value. NULL if only the decoder can find its end. */
    const char *layout;
    rdb_read_fn read;
    enum rdb_walk_kind walk; /* of its compact container */
};

struct rdb_loader {
    const struct rdb_row *rows; /* ends with an empty row */

    /* For a type in the module encoding: the name in its ID, and the versions that it reads. */
    const char *module;
    unsigned version_min, version_max;
    void (*state_free)(void *state); /* frees d->module.state, if that is set */

    /* The rest is for the shared readers. b is set only for pairs. */
    enum rdb_result (*add)(struct rdb_decoder *d, struct slice a, struct slice b);
    /* Prepares the empty object for count elements. Returns false when out of memory. May be NULL.
     */
    bool (*expect)(struct rdb_decoder *d, uint64_t count);
    /* Receives a compact container in d->blob, of which only the header is validated. Calls
     * rdb_decoder_begin() to have its elements added, calls rdb_decoder_adopt(), or sets d->adopt
     * to have it adopted after its elements are validated. */
    enum rdb_result (*compact)(struct rdb_decoder *d, size_t len);
    void (*finish)(struct rdb_decoder *d); /* called for a complete object; may be NULL */
    bool pairs;                            /* an element is two strings */
    bool unique;                           /* adding to a listpack searches all of it */
};

/* Creates the empty object for count elements. 0 leaves the encoding to the elements. */
enum rdb_result rdb_decoder_begin(struct rdb_decoder *d, uint64_t count);
/* Makes the valid d->blob the body of a container. */
enum rdb_result rdb_decoder_adopt(struct rdb_decoder *d);
/* Returns true if d->blob is a listpack of at most max pairs that is small enough to adopt. */
bool rdb_decoder_pairs_fit(const struct rdb_decoder *d, size_t len, int64_t max);
enum rdb_result rdb_decoder_add(struct rdb_decoder *d, struct rdb_reader *r, struct slice a,
                                struct slice b);

/* A count, and then as many items, each of which read() takes. */
enum rdb_result rdb_read_items(struct rdb_decoder *d, struct rdb_reader *r, rdb_read_fn read);
/* A string into d->field and, for pairs, another one into *second. */
enum rdb_result rdb_read_element(struct rdb_decoder *d, struct rdb_reader *r, struct slice *second);
/* A count, and then as many elements. */
enum rdb_result rdb_read_counted(struct rdb_decoder *d, struct rdb_reader *r);
/* A string that holds a compact container. */
enum rdb_result rdb_read_compact(struct rdb_decoder *d, struct rdb_reader *r);
/* The elements of d->walk, after which d->blob is freed or adopted. */
enum rdb_result rdb_read_walk(struct rdb_decoder *d, struct rdb_reader *r);
