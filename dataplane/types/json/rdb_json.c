/* Loads a ReJSON-RL value: one string, with text in version 3 and CBOR in version 4. The string
 * passes through a small window, so that a large document never exists twice in memory. */
#include "json_cbor.h"
#include "json_document.h"
#include "json_parse.h"
#include "rdb_loader.h"
#include "rdb_module.h"

#define VERSION_CBOR 4
#define PARSE_COST 4 /* against the reader's budget, for each byte of text */

enum { AT_FIELD, AT_LENGTH, IN_STRING };

struct load {
    struct json_work work;
    struct json_parser parser;
    struct json_cbor cbor;
    struct slice unread; /* of part */
    bool ended;          /* no part follows */
    size_t text_len;
    uint8_t text[JSON_WINDOW_BYTES + JSON_CBOR_STEP_MAX];
    uint8_t part[]; /* a copy, because the reader's window may move during a pause */
};

static struct load *load_new(size_t len)
{
    struct load *l = malloc(sizeof(*l) + (len < RDB_LZF_PIECE ? len : RDB_LZF_PIECE));
    if (!l)
        return NULL;
    json_work_init(&l->work);
    json_parser_init(&l->parser, &l->work,
                     (struct json_parse_options){JSON_DEPTH_MAX, SIZE_MAX, JSON_AS_GIVEN});
    memset(&l->cbor, 0, offsetof(struct json_cbor, open));
    l->unread.len = l->text_len = 0;
    l->ended = false;
    return l;
}

static void load_free(void *state)
{
    struct load *l = state;
    json_parser_end(&l->parser);
    json_work_end(&l->work);
    json_garbage_free(&l->work.garbage, UINT32_MAX);
    free(l);
}

/* Makes the partial value the decoder's object, which RESTORE frees incrementally. */
static void partial_hand_over(struct rdb_decoder *d, struct load *l)
{
    struct json_document *partial = malloc(sizeof(*partial));
    if (!partial)
        return;
    json_parser_end(&l->parser);
    *partial = (struct json_document){.garbage = l->work.garbage};
    l->work.garbage = NULL;
    d->object = partial;
}

/* A document is not a string value, so proto-max-bulk-len does not limit it. */
static enum rdb_result length_read(struct rdb_string *s, struct rdb_reader *r)
{
    uint64_t string_max = r->string_max;
    r->string_max = RDB_STRING_MAX;
    enum rdb_result result = rdb_read_string_begin(r, s);
    r->string_max = string_max;
    return result;
}

static enum rdb_result part_read(struct load *l, struct rdb_string *s, struct rdb_reader *r)
{
    struct slice part;
    bool whole = s->len <= RDB_LZF_PIECE;
    enum rdb_result result =
        whole ? rdb_read_string(r, s, &part) : rdb_read_string_part(r, s, &part);
    if (result != RDB_DONE)
        return result;
    l->ended = whole || part.len == 0;
    if (part.len > 0)
        l->unread = slice_from(memcpy(l->part, part.data, part.len), part.len);
    return RDB_DONE;
}

static void window_fill(struct load *l, bool is_cbor)
{
    while (l->unread.len > 0 && l->text_len < JSON_WINDOW_BYTES && !l->cbor.invalid) {
        uint8_t *to = l->text + l->text_len;
        if (is_cbor) {
            to = json_cbor_step(&l->cbor, &l->unread, to);
        } else {
            size_t space = JSON_WINDOW_BYTES - l->text_len;
            size_t len = l->unread.len < space ? l->unread.len : space;
            to = mempcpy(to, l->unread.data, len);
            l->unread = json_text_from(l->unread, len);
        }
        l->text_len = (size_t)(to - l->text);
    }
}

static enum rdb_result string_parse(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct load *l = d->module.state;
    bool is_cbor = d->module.version == VERSION_CBOR;
    for (;;) {
        enum rdb_result result = l->unread.len > 0 ? RDB_DONE : part_read(l, &d->first, r);
        if (result != RDB_DONE)
            return result;
        window_fill(l, is_cbor);
        bool last = l->ended && l->unread.len == 0;
        size_t used = json_parser_feed(&l->parser, slice_from(l->text, l->text_len), last);
        if (l->work.error || l->cbor.invalid)
            return l->work.error == JSON_NO_MEMORY ? RDB_NO_MEMORY : RDB_INVALID;
        r->budget -= (int64_t)used * PARSE_COST;
        if (last)
            break;
        l->text_len -= used;
        memmove(l->text, l->text + used, l->text_len);
        if (r->budget <= 0)
            return RDB_PAUSE;
    }
    d->object = json_document_new(json_parser_value(&l->parser));
    load_free(l);
    d->module.state = NULL;
    return d->object ? RDB_DONE : RDB_NO_MEMORY;
}

static enum rdb_result document_read(struct rdb_decoder *d, struct rdb_reader *r)
{
    for (; d->module.step < IN_STRING; d->module.step++) {
        enum rdb_result result = d->module.step == AT_FIELD
                                     ? rdb_module_read_field(r, RDB_FIELD_STRING)
                                     : length_read(&d->first, r);
        if (result != RDB_DONE)
            return result;
    }
    if (!d->module.state)
        d->module.state = load_new(d->first.len);
    enum rdb_result result = d->module.state ? string_parse(d, r) : RDB_NO_MEMORY;
    if (d->module.state && (result == RDB_INVALID || result == RDB_NO_MEMORY))
        partial_hand_over(d, d->module.state);
    return result;
}

static const struct rdb_row rows[] = {{RDB_MODULE_2, "a JSON document", "m", document_read, 0},
                                      {0}};
const struct rdb_loader rdb_json_loader = {.rows = rows,
                                           .module = JSON_TYPE_NAME,
                                           .version_min = 3,
                                           .version_max = VERSION_CBOR,
                                           .state_free = load_free};
