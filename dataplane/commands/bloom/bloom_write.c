/* The BF.* commands that create and change filters. */
#include <math.h>
#include <unistd.h>
#include "bloom_call.h"
#include "families.h"
#include "propagate.h"
#include "reserve.h"

#define UNPROBED_BYTES (16u << 20)

/* Pages are allocated later, so this refuses a size that the node could never provide. */
static bool size_is_allowed(const void *call, uint64_t added, uint64_t total)
{
    const struct call *c = call;
    uint64_t max = c->worker->config->maxmemory_bytes;
    if (call_is_applied(c))
        return true;
    if (max != 0 && total > max)
        return false;
    return added <= UNPROBED_BYTES ||
           (total <= (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE) &&
            reserve_can_map(added));
}

/* ---- new filters ---- */

static enum bloom_result size_check(struct call *c, const struct bloom *b, enum bloom_result result)
{
    if (result == BLOOM_DONE && !size_is_allowed(c, b->bits_mem_bytes, b->bits_mem_bytes))
        return BLOOM_TOO_LARGE;
    return result;
}

/* Stores a filter whose construction has had this result, or frees it and replies with an error.
 * invalid is the error for BLOOM_INVALID. */
static bool filter_store(struct call *c, struct bloom *b, enum bloom_result result,
                         const char *invalid)
{
    if (result == BLOOM_DONE)
        return aggregate_store(c, c->keys, OBJ_BLOOM, b);
    if (b)
        object_free(OBJ_BLOOM, b);
    reply_error(c->reply, result == BLOOM_NO_MEMORY ? REPLY_OOM
                          : result == BLOOM_INVALID ? invalid
                                                    : "ERR Insufficient memory to create filter");
    return false;
}

static double error_rate(const struct call *c, const struct bloom_args *args)
{
    double error = args->error > 0 ? args->error : strtod(c->worker->config->bf_error_rate, NULL);
    return error < BLOOM_ERROR_MAX ? error : BLOOM_ERROR_MAX;
}

/* Creates the key, with a first item unless that is NULL. Propagates the header of the empty
 * filter, which depends on neither the directives nor the log() of a replica. */
static bool filter_create(struct call *c, const struct bloom_args *args, const struct slice *item)
{
    const struct pace pace = call_pacer(c);
    uint8_t header[BLOOM_HEADER_BYTES(1)];
    unsigned scaling = args->nonscaling || args->expansion == 0 ? BLOOM_NONSCALING : 0;
    enum bloom_result result = BLOOM_NO_MEMORY;
    struct bloom *b = bloom_new();
    if (b) {
        bloom_configure(b, BLOOM_EXACT_SIZE | BLOOM_HASH_64 | scaling, (uint64_t)args->expansion);
        result = size_check(c, b, bloom_start(b, (uint64_t)args->capacity, error_rate(c, args)));
    }
    if (result == BLOOM_DONE) {
        bloom_header_write(b, header);
        if (item)
            result = bloom_add(b, bloom_hash(b, *item, &pace), NULL);
    }
    if (!filter_store(c, b, result, "ERR could not create filter"))
        return false;
    call_says(c, SAY("BF.LOADCHUNK"), c->argv[1], SAY("1"), slice_from(header, sizeof(header)));
    return true;
}

void cmd_bf_reserve(struct call *c)
{
    struct bloom_args args = bloom_args_default(c);
    struct aggregate a;
    if (!bloom_args_of_reserve(c, &args) || !aggregate_find(c, c->keys, OBJ_BLOOM, &a))
        return;
    if (a.object) {
        reply_error(c->reply, "ERR item exists");
    } else if (filter_create(c, &args, NULL)) {
        call_notify(c, NOTIFY_MODULE, "bf.reserve", c->keys);
        reply_ok(c->reply);
    }
}

/* ---- adding items ---- */

/* In a part of many pages, each bit may have to allocate or copy one. */
static uint32_t add_cost(const struct bloom *b)
{
    const struct bloom_part *last = &b->parts[b->count - 1];
    return bloom_lookup_cost(b) +
           (last->bits.height > 1 ? (uint32_t)last->hashes * PAGE_TREE_PAGE_COST : 1);
}

/* The same for a filter that does not exist yet. It has a hash for each halving of the rate. */
static uint32_t first_add_cost(const struct call *c, const struct bloom_args *args)
{
    return (uint32_t)(2 - log(error_rate(c, args)) / M_LN2) * PAGE_TREE_PAGE_COST;
}

static void result_reply(struct call *c, enum bloom_result result)
{
    /* RedisBloom also replicates the items that a full filter has refused. */
    if (result == BLOOM_DONE || result == BLOOM_PRESENT ||
        (result == BLOOM_FULL && call_is_applied(c)))
        reply_bool(c->reply, result == BLOOM_DONE);
    else if (result == BLOOM_FULL)
        reply_error(c->reply, "ERR non scaling filter is full");
    else if (result == BLOOM_NO_MEMORY)
        reply_error(c->reply, REPLY_OOM);
    else
        reply_error(c->reply, "ERR problem inserting into filter");
}

/* Adds the items from argv[at] on and replies for each, up to the first that finds the filter full.
 * Returns the index after the last reply, and sets *added_end to that after the last added item. No
 * item is added after a failure, so the command up to *added_end has the same effect. */
static uint32_t items_add(struct call *c, struct bloom *b, uint32_t at, uint32_t *added_end)
{
    const struct bloom_limit limit = {size_is_allowed, c};
    const struct pace pace = call_pacer(c);
    enum bloom_result failure = BLOOM_DONE;
    while (at < c->argc && failure != BLOOM_FULL) {
        struct bloom_hash hash = bloom_hash(b, c->argv[at++], &pace);
        enum bloom_result result = failure == BLOOM_DONE     ? bloom_add(b, hash, &limit)
                                   : bloom_contains(b, hash) ? BLOOM_PRESENT
                                                             : failure;
        if (result == BLOOM_DONE)
            *added_end = at;
        else if (result != BLOOM_PRESENT)
            failure = result;
        result_reply(c, result);
        call_pace(c, add_cost(b));
    }
    return at;
}

static bool may_fill(const struct bloom *b, uint32_t items)
{
    const struct bloom_part *last = &b->parts[b->count - 1];
    return b->options & BLOOM_NONSCALING && last->items + items > last->capacity;
}

static void insert(struct call *c, const struct bloom_args *args, bool many)
{
    struct aggregate a;
    struct reply_deferred deferred;
    uint32_t first = args->first_item;
    bool found =
        args->must_exist ? bloom_find_existing(c, &a) : aggregate_find(c, c->keys, OBJ_BLOOM, &a);
    if (!found ||
        bloom_items_are_long(c, first, a.object ? add_cost(a.object) : first_add_cost(c, args)))
        return;
    bool creates = !a.object;
    if (creates && !(filter_create(c, args, &c->argv[first]) && bloom_find_existing(c, &a)))
        return;

    bool defers = many && may_fill(a.object, c->argc - first);
    if (defers)
        reply_defer_begin(c->reply, &deferred);
    else if (many)
        reply_array(c->reply, c->argc - first);
    if (creates)
        reply_bool(c->reply, true);
    uint32_t added_end = first + creates;
    uint32_t end = items_add(c, a.object, first + creates, &added_end);
    if (defers)
        reply_defer_end(c->reply, &deferred, '*', end - first);

    aggregate_close(c, &a, added_end > first + creates);
    if (added_end == first)
        return;
    call_notify(c, NOTIFY_MODULE, "bf.add", c->keys);
    if (repl_is_on(c->worker))
        repl_command(c->worker, c->argv, added_end);
}

void cmd_bf_add(struct call *c)
{
    struct bloom_args args = bloom_args_default(c);
    insert(c, &args, false);
}

void cmd_bf_madd(struct call *c)
{
    struct bloom_args args = bloom_args_default(c);
    insert(c, &args, true);
}

void cmd_bf_insert(struct call *c)
{
    struct bloom_args args = bloom_args_default(c);
    if (bloom_args_of_insert(c, &args))
        insert(c, &args, true);
}

/* ---- BF.LOADCHUNK ---- */

static const char BAD_DATA[] = "ERR received bad data";

/* Returns the error, or NULL. */
static const char *chunk_load(struct call *c, struct aggregate *a, int64_t iterator)
{
    const struct pace pace = call_pacer(c);
    struct slice chunk = c->argv[3];
    uint64_t offset;
    if (!a->object)
        return "ERR not found";
    if (iterator <= 0 || (uint64_t)iterator < chunk.len)
        return BAD_DATA;
    struct page_tree *bits = bloom_chunk_find(a->object, iterator - (int64_t)chunk.len, &offset);
    if (!bits)
        return "ERR invalid offset - no link found";
    if (chunk.len > bits->len - offset)
        return "ERR invalid chunk - Too big for current filter";
    if (!page_tree_write(bits, offset, chunk, &pace))
        return REPLY_OOM;
    aggregate_close(c, a, true);
    return NULL;
}

void cmd_bf_loadchunk(struct call *c)
{
    struct aggregate a;
    int64_t iterator;
    const char *error;
    if (!arg_range(c, c->argv[2], INT64_MIN, INT64_MAX, "ERR Second argument must be numeric",
                   &iterator) ||
        bloom_items_are_long(c, 3, 1) || !aggregate_find(c, c->keys, OBJ_BLOOM, &a))
        return;
    if (!a.object && iterator == 1) {
        struct bloom *b = bloom_new();
        enum bloom_result result = b ? bloom_header_read(b, c->argv[3]) : BLOOM_NO_MEMORY;
        if (!filter_store(c, b,
                          result == BLOOM_TOO_LARGE ? BLOOM_INVALID : size_check(c, b, result),
                          BAD_DATA))
            return;
    } else if ((error = chunk_load(c, &a, iterator))) {
        reply_error(c->reply, error);
        return;
    }
    call_notify(c, NOTIFY_MODULE, "bf.loadchunk", c->keys);
    reply_ok(c->reply);
}
