#include "rdb_loader.h"
#include <stdio.h>
#include <stdlib.h>

/* ---- objects ---- */

enum rdb_result rdb_decoder_begin(struct rdb_decoder *d, uint64_t count)
{
    d->object = object_type(d->type)->create();
    bool done = d->object && (count == 0 || !d->loader->expect || d->loader->expect(d, count));
    return done ? RDB_DONE : RDB_NO_MEMORY;
}

enum rdb_result rdb_decoder_add(struct rdb_decoder *d, struct rdb_reader *r, struct slice a,
                                struct slice b)
{
    r->budget -= RDB_ELEMENT_COST;
    if (d->loader->unique && container_get(d->object).form == FORM_LISTPACK)
        r->budget -= 4 * (int64_t)object_count(d->type, d->object);
    return d->loader->add(d, a, b);
}

/* ---- strings ---- */

static enum rdb_result read_long(struct rdb_decoder *d, struct rdb_reader *r)
{
    for (;;) {
        struct slice part;
        enum rdb_result result = rdb_read_string_part(r, &d->first, &part);
        if (result != RDB_DONE || part.len == 0)
            return result;
        struct bigstr *grown =
            d->big ? bigstr_write(d->big, bigstr_len(d->big), part) : bigstr_new(part);
        if (!grown)
            return RDB_NO_MEMORY;
        if (d->big)
            bigstr_put(d->big);
        d->big = grown;
    }
}

static enum rdb_result read_string(struct rdb_decoder *d, struct rdb_reader *r)
{
    if (!d->counted) {
        enum rdb_result result = rdb_read_string_begin(r, &d->first);
        if (result != RDB_DONE)
            return result;
        d->counted = true;
        d->is_long = d->first.len > ENTRY_EMBED_MAX;
    }
    return d->is_long ? read_long(d, r) : rdb_read_string(r, &d->first, &d->text);
}

/* ---- a count, then elements ---- */

/* A value without elements does not exist; d->empty tells that apart from others that are invalid.
 * All of it has been read then. */
static enum rdb_result invalid_empty(struct rdb_decoder *d)
{
    d->empty = true;
    return RDB_INVALID;
}

enum rdb_result rdb_read_items(struct rdb_decoder *d, struct rdb_reader *r, rdb_read_fn read)
{
    enum rdb_result result = RDB_DONE;
    if (!d->counted) {
        result = rdb_read_length(r, &d->left);
        if (result == RDB_DONE)
            result = d->left > 0 ? rdb_decoder_begin(d, d->left) : invalid_empty(d);
        d->counted = result == RDB_DONE;
    }
    while (result == RDB_DONE && d->left > 0) {
        if (r->budget <= 0)
            return RDB_PAUSE;
        result = read(d, r);
        d->left -= result == RDB_DONE;
    }
    return result == RDB_DONE && object_count(d->type, d->object) == 0 ? invalid_empty(d) : result;
}

enum rdb_result rdb_read_element(struct rdb_decoder *d, struct rdb_reader *r, struct slice *second)
{
    enum rdb_result result = d->has_field ? RDB_DONE : rdb_read_string(r, &d->first, &d->field);
    if (result != RDB_DONE || !d->loader->pairs)
        return result;
    result = d->score_read ? d->score_read(r, &d->score) : rdb_read_string(r, &d->second, second);
    d->has_field = result == RDB_MORE || result == RDB_PAUSE;
    return d->has_field && !rdb_string_keep(&d->first, &d->field) ? RDB_NO_MEMORY : result;
}

static enum rdb_result element_load(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct slice second = {NULL, 0};
    enum rdb_result result = rdb_read_element(d, r, &second);
    return result == RDB_DONE ? rdb_decoder_add(d, r, d->field, second) : result;
}

enum rdb_result rdb_read_counted(struct rdb_decoder *d, struct rdb_reader *r)
{
    return rdb_read_items(d, r, element_load);
}

/* ---- compact containers ---- */

static void blob_free(struct rdb_decoder *d)
{
    free(d->blob);
    d->blob = NULL;
}

/* The next element of the walk, or both strings of a pair. */
static enum rdb_result walk_element(struct rdb_decoder *d, struct rdb_reader *r, bool *end)
{
    char text_a[NUMBER_TEXT_SIZE], text_b[NUMBER_TEXT_SIZE];
    struct slice a, b = {NULL, 0};
    enum rdb_walk_result found = rdb_walk_next(&d->walk, &a, text_a);
    *end = found == RDB_WALK_END;
    if (found != RDB_WALK_ELEMENT)
        return *end ? RDB_DONE : RDB_INVALID;
    if (d->loader->pairs && rdb_walk_next(&d->walk, &b, text_b) != RDB_WALK_ELEMENT)
        return RDB_INVALID;
    if (!d->adopt)
        return rdb_decoder_add(d, r, a, b);
    r->budget -= RDB_ELEMENT_COST / 8; /* only looked at */
    return RDB_DONE;
}

enum rdb_result rdb_decoder_adopt(struct rdb_decoder *d)
{
    d->object =
        container_new(d->blob, d->row->walk == RDB_WALK_INTSET ? FORM_INTSET : FORM_LISTPACK);
    if (!d->object)
        return RDB_NO_MEMORY;
    d->blob = NULL;
    return RDB_DONE;
}

enum rdb_result rdb_read_walk(struct rdb_decoder *d, struct rdb_reader *r)
{
    for (bool end = false; !end;) {
        if (r->budget <= 0)
            return RDB_PAUSE;
        enum rdb_result result = walk_element(d, r, &end);
        if (result != RDB_DONE)
            return result;
    }
    if (d->adopt && d->walk.count > 0)
        return rdb_decoder_adopt(d);
    blob_free(d);
    return RDB_DONE;
}

bool rdb_decoder_pairs_fit(const struct rdb_decoder *d, size_t len, int64_t max)
{
    if (d->row->walk != RDB_WALK_LISTPACK || len > RDB_ADOPT_BYTES_MAX)
        return false;
    unsigned count = listpack_count_up_to(d->blob);
    return count > 0 && count < UINT16_MAX && count / 2 <= (uint64_t)max;
}

enum rdb_result rdb_read_compact(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result = RDB_DONE;
    if (!d->counted) {
        size_t len;
        result = rdb_read_block(r, &d->first, &d->blob, &len);
        if (result == RDB_DONE && !rdb_walk_init(&d->walk, d->row->walk, slice_from(d->blob, len)))
            result = RDB_INVALID;
        if (result == RDB_DONE)
            result = d->loader->compact(d, len);
        d->counted = result == RDB_DONE;
    }
    if (result != RDB_DONE || !d->blob)
        return result;
    result = rdb_read_walk(d, r);
    return result == RDB_DONE && d->walk.count == 0 ? invalid_empty(d) : result;
}

/* ---- module values ---- */

/* Reads the module ID, and selects the type that has it. */
static enum rdb_result module_select(struct rdb_decoder *d, struct rdb_reader *r)
{
    char name[RDB_MODULE_NAME_SIZE];
    enum rdb_result result = rdb_read_length(r, &d->module.id);
    if (result != RDB_DONE)
        return result;
    rdb_module_name(d->module.id, name);
    unsigned version = d->module.version = d->module.id & ((1u << RDB_MODULE_VERSION_BITS) - 1);
    for (enum obj_type type = 0; type < OBJ_TYPES; type++) {
        const struct rdb_loader *l = object_ops[type] ? object_type(type)->rdb_loader : NULL;
        if (l && l->module && strcmp(l->module, name) == 0 && version >= l->version_min &&
            version <= l->version_max) {
            d->type = type;
            d->loader = l;
            return RDB_DONE;
        }
    }
    return RDB_UNSUPPORTED;
}

static enum rdb_result read_module(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result = d->loader->module ? RDB_DONE : module_select(d, r);
    if (result == RDB_DONE && !d->module.fields_read)
        result = d->loader->rows->read(d, r);
    d->module.fields_read = result == RDB_DONE;
    return result == RDB_DONE ? rdb_module_read_field(r, RDB_FIELD_END) : result;
}

static const char *module_what(const struct rdb_decoder *d)
{
    static thread_local char text[80];
    char name[RDB_MODULE_NAME_SIZE];
    if (d->loader->module)
        return d->loader->rows->what;
    rdb_module_name(d->module.id, name);
    if (strcmp(name, "bloomfltr") == 0)
        return "a valkey-bloom filter (bloomfltr) with its own hash function";
    snprintf(text, sizeof(text), "a module value (%s) of version %u", name, d->module.version);
    return text;
}

/* ---- formats by type byte ---- */

static enum rdb_result read_unsupported(struct rdb_decoder *d, struct rdb_reader *r)
{
    return RDB_UNSUPPORTED;
}

static enum rdb_result read_unknown(struct rdb_decoder *d, struct rdb_reader *r)
{
    return RDB_INVALID;
}

/* The formats that belong to no aggregate type. */
static const struct rdb_row other_rows[] = {
    {RDB_STRING, "a string", NULL, read_string, 0},
    {RDB_MODULE, "a module's value", NULL, read_unsupported, 0},
    {RDB_MODULE_2, "a module's value", "m", read_module, 0},
    {RDB_ARRAY, "an array of Redis 8.8", NULL, read_unsupported, 0},
    {RDB_HASH_TEMPLATE_LISTPACK, RDB_HASH_TEMPLATE_TEXT, NULL, read_unsupported, 0},
    {RDB_HASH_TEMPLATE_LISTPACK_REF, RDB_HASH_TEMPLATE_TEXT, NULL, read_unsupported, 0},
    {RDB_HASH_TEMPLATE_ARRAY, RDB_HASH_TEMPLATE_TEXT, NULL, read_unsupported, 0},
    {RDB_HASH_TEMPLATE_ARRAY_REF, RDB_HASH_TEMPLATE_TEXT, NULL, read_unsupported, 0},
    {RDB_VALKEY_PATH_HASH, "a path hash of Valkey 9.2", NULL, read_unsupported, 0},
    {RDB_VALKEY_SET_TTL, "a set whose members expire", NULL, read_unsupported, 0},
    {0},
};
static const struct rdb_loader other_loader = {.rows = other_rows};

/* By enum rdb_type. Written only before main(). */
static struct format {
    const struct rdb_row *row;
    const struct rdb_loader *loader;
    enum obj_type type;
} formats[2 * RDB_OF_VALKEY];

static void formats_add(enum obj_type type, const struct rdb_loader *loader)
{
    for (const struct rdb_row *row = loader->rows; row->read; row++) {
        CHECK(row->type < count_of(formats) && !formats[row->type].row);
        formats[row->type] = (struct format){row, loader, type};
    }
}

__attribute__((constructor)) static void formats_index(void)
{
    formats_add(OBJ_STRING, &other_loader);
    for (enum obj_type type = 0; type < OBJ_TYPES; type++)
        if (object_ops[type] && !object_type(type)->rdb_loader->module)
            formats_add(type, object_type(type)->rdb_loader);
}

bool rdb_type_is_known(unsigned type)
{
    return type < count_of(formats) && formats[type].row;
}

const char *rdb_type_layout(unsigned type)
{
    return rdb_type_is_known(type) ? formats[type].row->layout : NULL;
}

void rdb_decoder_init(struct rdb_decoder *d, unsigned type, const struct type_limits *limits)
{
    static const struct rdb_row unknown_row = {0, "an unknown type", NULL, read_unknown, 0};
    static const struct format unknown = {&unknown_row, &other_loader, OBJ_STRING};
    const struct format *f = rdb_type_is_known(type) ? &formats[type] : &unknown;
    *d = (struct rdb_decoder){
        .limits = *limits, .row = f->row, .loader = f->loader, .type = f->type};
}

enum rdb_result rdb_decoder_step(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result = d->row->read(d, r);
    if (result == RDB_DONE && d->loader->finish)
        d->loader->finish(d);
    return result;
}

void rdb_decoder_take(struct rdb_decoder *d, struct rdb_value *v)
{
    *v = (struct rdb_value){.type = d->type, .text = d->text, .big = d->big, .object = d->object};
    d->big = NULL;
    d->object = NULL;
}

void rdb_decoder_fini(struct rdb_decoder *d)
{
    rdb_string_fini(&d->first);
    rdb_string_fini(&d->second);
    blob_free(d);
    if (d->module.state)
        d->loader->state_free(d->module.state);
    d->module.state = NULL;
    if (d->big)
        bigstr_put(d->big);
    if (d->object)
        object_free(d->type, d->object);
    d->big = NULL;
    d->object = NULL;
}

const char *rdb_decoder_what(const struct rdb_decoder *d)
{
    return d->module.id != 0 ? module_what(d) : d->row->what;
}
