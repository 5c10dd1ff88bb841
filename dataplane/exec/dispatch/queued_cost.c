#include "queued_cost.h"
#include <stdlib.h>
#include "field_expiry.h"
#include "handler.h"
#include "in_place.h"
#include "list.h"
#include "numbers.h"
#include "object.h"
#include "quicklist_cost.h"

/* They delete its expired fields first. */
static bool changes_hash(const struct queued_command *q)
{
    return q->command->acl & ACL_HASH && q->command->flags & CMD_WRITE;
}

/* HLEN counts the expired fields. The other commands that do are charged for the whole hash. */
static bool is_hlen(const struct queued_command *q)
{
    return q->argc == 2 && q->command->acl & ACL_HASH && strcmp(q->command->full_name, "hlen") == 0;
}

static uint64_t hlen_cost(struct call *exec, const struct key *key)
{
    const struct entry *e = ks_find_open(exec->ks, key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    return e && entry_type(e) == OBJ_HASH ? hash_passed(entry_object(e), hash_now(exec)) : 0;
}

/* It compares them, or has their digest. */
static bool looks_through(const struct queued_command *q)
{
    return q->command->looks_through != 0 && q->argc >= q->command->looks_through;
}

/* O(1) commands do not care how large a value is. Of those that Redis counts among them, popping
 * and removing takes as long as is asked for. */
static bool size_matters(const struct queued_command *q)
{
    uint32_t flags = q->command->flags;
    if (q->command->acl & (ACL_STRING | ACL_HYPERLOGLOG))
        return q->command->acl & ACL_HYPERLOGLOG || looks_through(q);
    return !(flags & CMD_FAST) || (flags & (CMD_WRITE | CMD_DENYOOM)) == CMD_WRITE ||
           changes_hash(q);
}

/* As hyperloglog.c and bitmap.c count them; PFADD's elements as those of a sparse one. */
#define PFADD_COST 16
#define BLOOM_ADD_COST 32 /* the first items of a large filter allocate its pages */
static uint64_t string_elements(const struct queued_command *q, const struct entry *e)
{
    if (q->command->acl & ACL_HYPERLOGLOG)
        return q->command->flags & CMD_FAST ? (uint64_t)q->argc * PFADD_COST : WORK_HLL_COST;
    if (q->command->acl & ACL_BLOOM)
        return (uint64_t)q->argc * BLOOM_ADD_COST;
    return e && (q->command->acl & ACL_BITMAP || looks_through(q))
               ? entry_string_len(e) / WORK_BYTES_PER_ELEMENT
               : 0;
}

/* Returns true if a JSON command may have many matches or a formatted reply. Its work can then far
 * exceed the size of the document. */
static bool json_may_be_long(const struct queued_command *q)
{
    /* The commands that take values have a path only directly after a key. */
    for (uint32_t i = 2; i < q->argc; i += q->command->flags & CMD_DENYOOM ? 3 : 1) {
        struct slice word = q->argv[i];
        bool after_bracket = false;
        if (word.len > 256 || i > 32 || slice_equal_word(word, "indent"))
            return true;
        for (size_t at = 0; at < word.len; at++) {
            uint8_t byte = word.data[at];
            after_bracket |= byte == '[';
            if (byte == '*' || (byte == '.' && at > 0 && word.data[at - 1] == '.') ||
                (after_bracket && (byte == '?' || byte == ',' || byte == ':')))
                return true;
        }
    }
    return false;
}

bool queued_may_be_long(const struct queued_command *q)
{
    return q->command->acl & ACL_JSON && json_may_be_long(q);
}

/* ---- commands that touch a part of a value ---- */

enum bound {
    BOUND_ARGUMENTS, /* at most one element for each argument */
    BOUND_NUMBER,    /* argv[2], if present, is a count or a distance from one end */
    BOUND_RANGE,     /* argv[2] and argv[3] are ranks */
    BOUND_REST,      /* the elements outside such a range */
};

/* Sorted by name. Any other command is charged for the whole value, which is always safe. RENAME
 * must be, because later commands may use the value under a name that has none yet. */
static const struct bounded_command {
    const char *name;
    enum bound bound;
} bounded_commands[] = {
    {"bitfield", BOUND_ARGUMENTS},   {"blmove", BOUND_ARGUMENTS},
    {"blpop", BOUND_ARGUMENTS},      {"brpop", BOUND_ARGUMENTS},
    {"brpoplpush", BOUND_ARGUMENTS}, {"bzpopmax", BOUND_ARGUMENTS},
    {"bzpopmin", BOUND_ARGUMENTS},   {"del", BOUND_ARGUMENTS},
    {"expire", BOUND_ARGUMENTS},     {"expireat", BOUND_ARGUMENTS},
    {"lindex", BOUND_NUMBER},        {"lmove", BOUND_ARGUMENTS},
    {"lpop", BOUND_NUMBER},          {"lrange", BOUND_RANGE},
    {"lset", BOUND_NUMBER},          {"ltrim", BOUND_REST},
    {"persist", BOUND_ARGUMENTS},    {"pexpire", BOUND_ARGUMENTS},
    {"pexpireat", BOUND_ARGUMENTS},  {"rpop", BOUND_NUMBER},
    {"rpoplpush", BOUND_ARGUMENTS},  {"setbit", BOUND_ARGUMENTS},
    {"smove", BOUND_ARGUMENTS},      {"spop", BOUND_NUMBER},
    {"srandmember", BOUND_NUMBER},   {"srem", BOUND_ARGUMENTS},
    {"unlink", BOUND_ARGUMENTS},     {"xack", BOUND_ARGUMENTS},
    {"zpopmax", BOUND_NUMBER},       {"zpopmin", BOUND_NUMBER},
    {"zrandmember", BOUND_NUMBER},   {"zrange", BOUND_RANGE},
    {"zrem", BOUND_ARGUMENTS},       {"zremrangebyrank", BOUND_RANGE},
    {"zrevrange", BOUND_RANGE},
};

#define TOUCH_COST 4 /* of an element that may change, as for WORK_CHANGES_MAX */

static int name_compare(const void *name, const void *row)
{
    return strcmp(name, ((const struct bounded_command *)row)->name);
}

/* Returns the number of elements from the end that index counts from, up to that index. */
static uint64_t reach_of(int64_t index)
{
    return index < 0 ? 0 - (uint64_t)index : (uint64_t)index + 1;
}

/* Returns an upper bound of the elements that the command visits in a value of this size. */
static uint64_t elements_touched(const struct queued_command *q, enum bound bound, uint64_t size)
{
    int64_t first, last;
    if (bound == BOUND_ARGUMENTS || q->argc < 3)
        return q->argc - 1;
    if (!parse_i64(q->argv[2], &first))
        return size;
    if (bound == BOUND_NUMBER)
        return reach_of(first);
    bool by_rank = q->argc == 4 || (q->argc == 5 && slice_equal_word(q->argv[4], "withscores"));
    if (!by_rank || !parse_i64(q->argv[3], &last) || (first < 0) != (last < 0))
        return size;
    uint64_t reach = reach_of(first < 0 ? first : last);
    if (bound == BOUND_RANGE)
        return reach;
    if (first != 0 && last != -1)
        return size;
    return reach < size ? size - reach : 0;
}

/* Earlier commands of the transaction may shift a list's elements. They are charged for that, so a
 * transaction that stays short reaches only the elements near the two ends. */
static uint64_t expansion_cost(const struct quicklist *list, uint64_t touched)
{
    uint64_t anywhere = quicklist_cost_max(list, touched);
    size_t reach = WORK_ELEMENTS_MAX / TOUCH_COST;
    if (anywhere == 0 || list->count <= WORK_ELEMENTS_MAX)
        return anywhere;
    uint64_t ends = quicklist_range_cost(list, 0, reach, WORK_ELEMENTS_MAX) +
                    quicklist_range_cost(list, list->count - reach, reach, WORK_ELEMENTS_MAX);
    return ends < anywhere ? ends : anywhere;
}

/* list is NULL for other types. */
static uint64_t bounded_elements(const struct queued_command *q, uint64_t size,
                                 const struct quicklist *list)
{
    if (size <= TOUCH_COST && !(list && list->expanded_kb))
        return size;
    const struct bounded_command *row =
        bsearch(q->command->full_name, bounded_commands, count_of(bounded_commands),
                sizeof(bounded_commands[0]), name_compare);
    uint64_t touched = row ? elements_touched(q, row->bound, size) : size;
    return (touched < size / TOUCH_COST ? touched * TOUCH_COST : size) +
           (list ? expansion_cost(list, touched) : 0);
}

uint64_t queued_cost(struct call *exec, const struct queued_command *q, const struct key *key)
{
    if (is_hlen(q))
        return hlen_cost(exec, key);
    if (!size_matters(q))
        return 0;
    const struct entry *e = ks_find_open(exec->ks, key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    if (!e || entry_type(e) == OBJ_STRING)
        return bounded_elements(q, string_elements(q, e), NULL);
    if (entry_type(e) == OBJ_HASH && changes_hash(q))
        return hash_passed(entry_object(e), hash_now(exec));
    struct list_view view;
    return bounded_elements(q, object_count(entry_type(e), entry_object(e)),
                            entry_type(e) == OBJ_LIST ? list_elements(entry_object(e), &view)
                                                      : NULL);
}
