/* A set: an intset while all members are integers and few (set-max-intset-entries), a listpack in
 * insertion order within set-max-listpack-*, and otherwise a hash table. A set never returns to an
 * earlier encoding. A small hash table is stored as a listpack too (FORM_LISTPACK_TABLE in
 * container.h), and a large one as a dict.
 *
 * Owner: whoever holds the key's lock. Slices and iterators are void after a change. */
#pragma once
#include "container.h"
#include "dict.h"
#include "listpack_finder.h"
#include "numbers.h"
#include "object.h"

struct set; /* see container.h */

/* NULL: no memory. Starts as an intset. */
struct set *set_new(void);
/* Over bytes that were validated (intset_validate); takes them over. NULL: no memory, is is kept.
 */
struct set *set_from_intset(uint8_t *is);
void set_free(struct set *s);
bool set_free_some(struct set *s, uint32_t budget);

enum obj_encoding set_encoding(const struct set *s);
size_t set_count(const struct set *s);
size_t set_mem_bytes(const struct set *s);

enum set_result { SET_ADDED, SET_PRESENT, SET_NO_MEMORY };
enum set_result set_add(struct set *s, struct slice member, const struct type_limits *limits);
/* Returns false if it is not a member. member may lie in the set. */
bool set_remove(struct set *s, struct slice member);
bool set_contains(const struct set *s, struct slice member);
/* The same for a command that names several members. While the finder is in use, the set may change
 * only through it. */
enum set_result set_add_at(struct set *s, struct listpack_finder *at, struct slice member,
                           const struct type_limits *limits);
bool set_remove_at(struct set *s, struct listpack_finder *at, struct slice member);
bool set_contains_at(const struct set *s, struct listpack_finder *at, struct slice member);
/* Gives it the encoding of a dict, if it does not have it. False: no memory. */
bool set_convert(struct set *s);
/* Makes an empty intset a listpack. Without memory it stays an intset, which is harmless. */
void set_start_listpack(struct set *s);
/* Selects the encoding as Redis 7.4 does before it adds count members, starting with first. Without
 * memory the encoding stays, which is harmless. */
void set_expect(struct set *s, struct slice first, uint64_t count,
                const struct type_limits *limits);
/* A copy; NULL: no memory. */
struct set *set_copy(const struct set *s, const struct pace *pace);

/* Fills a new set, with the same result as set_add() for each member. While the set is a listpack,
 * a Bloom filter saves most searches, and members are appended in batches. */
enum { SET_BATCH_MEMBERS = 32, SET_BATCH_MEMBER_BYTES = 64 };
struct set_builder {
    struct set *set;
    struct type_limits limits;
    unsigned count; /* of the batch */
    size_t bytes;   /* that the batch adds to the listpack, at most */
    struct name_filter filter;
    struct slice batch[SET_BATCH_MEMBERS];
    uint8_t copies[SET_BATCH_MEMBERS][SET_BATCH_MEMBER_BYTES];
};
/* s is empty and in no keyspace. Nothing else may use it before the final flush. */
void set_builder_init(struct set_builder *b, struct set *s, struct type_limits limits);
/* Both return false when out of memory. The set can then only be freed. */
bool set_builder_add(struct set_builder *b, struct slice member);
bool set_builder_flush(struct set_builder *b);

/* All members, ascending in an intset; the member lives until the next call or change. */
struct set_iter {
    struct container set;
    uint32_t index;
    const uint8_t *p;
    struct dict_iter dict;
    char text[NUMBER_TEXT_SIZE];
};
void set_iter_init(struct set_iter *it, const struct set *s);
bool set_iter_next(struct set_iter *it, struct slice *member);
/* Overlaps the cache misses of looking up the next DICT_BATCH members in another set. */
void set_iter_prefetch(const struct set_iter *it, const struct set *other);

/* A member, each as likely as any other; in the set or in text. Not empty. */
struct slice set_random(const struct set *s, struct rng *rng, char text[NUMBER_TEXT_SIZE]);
/* As dict_scan(); an intset or a listpack is passed over whole in one call. */
uint64_t set_scan(const struct set *s, uint64_t cursor,
                  void (*each)(void *arg, const struct dict_item *item), void *arg);

/* Invariants, for tests and fuzzers. */
void set_validate(const struct set *s);
