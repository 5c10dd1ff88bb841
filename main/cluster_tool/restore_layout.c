#include "restore_layout.h"
#include <stdlib.h>
#include "list.h"
#include "rdb_commands.h"
#include "xstream.h"

/* The tool does not compress the values that it sends. */
static size_t list_sent_bytes(const struct list *l)
{
    size_t bytes = list_mem_bytes(l);
    for (const struct quicklist_node *n = l->elements.head; n; n = n->next)
        bytes += n->bytes - quicklist_node_stored(n).len;
    return bytes;
}

/* Returns NULL if out of memory. */
static struct list *list_rebuild(const struct list *l, const struct type_limits *limits)
{
    char text[NUMBER_TEXT_SIZE];
    uint8_t *buffer = QUICKLIST_BUFFER(&l->elements);
    struct list *built = list_new();
    if (!built)
        return NULL;
    quicklist_set_depth(&built->elements, limits->list_compress_depth);
    for (struct quicklist_pos at = quicklist_read(&l->elements, 0, buffer); at.node;
         at = quicklist_next(at)) {
        if (!quicklist_push(&built->elements, quicklist_get(at, text), false,
                            limits->list_listpack_size)) {
            list_free(built);
            return NULL;
        }
    }
    return built;
}

static bool entry_append(struct xstream *to, const struct xstream_entry *e,
                         const struct type_limits *limits)
{
    struct xstream_field *fields = calloc(e->field_count, sizeof(*fields));
    struct slice *words = calloc(e->field_count, 2 * sizeof(*words));
    struct xstream_fields it;
    bool ok = fields && words;
    xstream_fields_init(&it, e);
    for (size_t i = 0; ok && i < e->field_count && xstream_fields_next(&it, &fields[i]); i++) {
        words[2 * i] = fields[i].name;
        words[2 * i + 1] = fields[i].value;
    }
    const struct xstream_pairs pairs = {words, e->field_count};
    ok = ok && xstream_append(to, e->id, pairs, limits, NULL) == XSTREAM_OK;
    free(fields);
    free(words);
    return ok;
}

/* Starts from a copy, which has the groups. Returns NULL if out of memory. */
static struct xstream *stream_rebuild(const struct xstream *s, const struct type_limits *limits)
{
    struct xstream *built = xstream_copy(s, NULL);
    struct xstream_iter it;
    struct xstream_entry e;
    if (!built)
        return NULL;
    (void)xstream_trim(built, &(struct xstream_trim){.by = XSTREAM_TRIM_LENGTH}, NULL);
    built->last_id = XSTREAM_ID_ZERO;
    built->entries_added = 0;
    xstream_iter_init(&it, s, XSTREAM_ID_ZERO, XSTREAM_ID_MAX, false);
    while (xstream_iter_next(&it, &e)) {
        if (!entry_append(built, &e, limits)) {
            xstream_free(built);
            return NULL;
        }
    }
    return built;
}

size_t restore_layout_bytes(const struct rdb_value *v, const struct type_limits *limits)
{
    size_t bytes = object_mem_bytes(v->type, v->object);
    void *built = NULL;
    if (v->type == OBJ_LIST && list_sent_bytes(v->object) > RDB_COMMANDS_SMALL_BYTES)
        built = list_rebuild(v->object, limits);
    else if (v->type == OBJ_STREAM && bytes > RDB_COMMANDS_SMALL_BYTES)
        built = stream_rebuild(v->object, limits);
    if (built) {
        bytes = object_mem_bytes(v->type, built);
        object_free(v->type, built);
    }
    return bytes;
}
