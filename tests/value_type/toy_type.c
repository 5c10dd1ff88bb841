/* A value type that exists only in the tests: a sequence of 8-byte words. This file and the row at
 * its end are all that it adds to the node. It has no commands, so RESTORE creates it. */
#include "command_sink.h"
#include "digest_sink.h"
#include "rdb_loader.h"

#define OBJ_TOY (OBJ_TYPES - 1)
#define RDB_TOY 200

struct toy {
    uint64_t *words;
    size_t count, capacity;
};

static struct toy *toy_new(void)
{
    return calloc(1, sizeof(struct toy));
}

static bool toy_free_some(struct toy *t, uint32_t budget)
{
    free(t->words);
    free(t);
    return true;
}

/* Returns false when out of memory. */
static bool toy_append(struct toy *t, uint64_t word)
{
    if (t->count == t->capacity) {
        uint64_t *words = realloc(t->words, (2 * t->count + 1) * sizeof(word));
        if (!words)
            return false;
        t->words = words;
        t->capacity = 2 * t->count + 1;
    }
    t->words[t->count++] = word;
    return true;
}

static struct toy *toy_copy(const struct toy *from, const struct pace *pace)
{
    struct toy *t = toy_new();
    for (size_t i = 0; t && i < from->count; i++) {
        if (!toy_append(t, from->words[i])) {
            toy_free_some(t, UINT32_MAX);
            return NULL;
        }
        pace_step(pace, 1);
    }
    return t;
}

static size_t toy_mem_bytes(const struct toy *t)
{
    return sizeof(*t) + t->capacity * sizeof(*t->words);
}

static size_t toy_count(const struct toy *t)
{
    return t->count;
}

static enum obj_encoding toy_encoding(const struct toy *t)
{
    return 0;
}

OBJECT_ADAPTERS(toy, OBJ_TOY)

static const char *encoding_name(enum obj_encoding encoding)
{
    return "words";
}

static bool next(struct object_iter *it, struct frozen_item *item)
{
    const struct toy *t = it->object;
    it->index = it->started ? it->index + 1 : 0;
    if (it->index >= t->count)
        return false;
    item->name = slice_from(&t->words[it->index], sizeof(*t->words));
    return true;
}

static bool move_parts(void *object, struct mover_cursor *cursor, struct mover *m)
{
    struct toy *t = object;
    t->words = mover_move(m, t->words);
    return true;
}

static void digest(const void *object, struct digest_sink *sink)
{
    const struct toy *t = object;
    for (size_t i = 0; i < t->count && !sink->stopped; i++)
        sink->bytes(sink, slice_from(&t->words[i], sizeof(*t->words)));
}

static bool commands(const struct rdb_value *v, struct command_sink *sink)
{
    return false;
}

static struct rdb_kind rdb_kind(const struct rdb_value *v)
{
    return (struct rdb_kind){RDB_TOY, RDB_VERSION_WRITTEN};
}

static bool rdb_write(struct rdb_encoder *e, struct rdb_writer *w)
{
    bool more = rdb_encoder_next(e, w);
    if (e->has_item)
        rdb_encoder_push(e, e->item.name);
    return more;
}

static enum rdb_result load_add(struct rdb_decoder *d, struct slice word, struct slice unused)
{
    if (word.len != sizeof(uint64_t))
        return RDB_INVALID;
    return toy_append(d->object, bytes_load64(word.data)) ? RDB_DONE : RDB_NO_MEMORY;
}

static const struct rdb_row rows[] = {{RDB_TOY, "a toy", "*s", rdb_read_counted, 0}, {0}};
static const struct rdb_loader loader = {.rows = rows, .add = load_add};

// clang-format off
OBJECT_TYPE(toy_type,
    .keyspace.free_some = op_free_some,
    .keyspace.mem_bytes = op_mem_bytes,
    .keyspace.parts = op_count,
    .keyspace.due_ms = NULL,
    .name = "toy",
    .events = NOTIFY_MODULE,
    .encoding_name = encoding_name,
    .flags = 0,
    .create = op_create,
    .copy = op_copy,
    .encoding = op_encoding,
    .count = op_count,
    .expire = NULL,
    .block = NULL,
    .empty_form = 0,
    .should_refit = NULL,
    .item_count = op_count,
    .next = next,
    .view = NULL,
    .private_bytes = NULL,
    .relocate = object_relocate_plain,
    .move_parts = move_parts,
    .rdb_kind = rdb_kind,
    .rdb_write = rdb_write,
    .rdb_loader = &loader,
    .digest = digest,
    .digest_bytes_per_cost = 512,
    .commands = commands,
    .omitted_commands = NULL);
// clang-format on

/* The linker takes this table instead of the one in object_types.c. */
const struct object_ops *const object_ops[OBJ_TYPES] = {
#define OBJECT_TYPE_ROW(number, type) [number] = &(type).keyspace,
#include "object_types.def"
    OBJECT_TYPE_ROW(OBJ_TOY, toy_type)};
