#include "rdb_span.h"
#include "check.h"
#include "hot.h"
#include "rdb_value.h"

#define DOUBLE_TEXT_MAX 252 /* larger length bytes encode NaN and the infinities */

/* After a failure nothing is left to read, so the functions need not check each other. */
struct cursor {
    const uint8_t *at, *end;
    bool failed, incomplete;
};

static uint64_t fail(struct cursor *c, bool incomplete)
{
    c->incomplete |= incomplete && !c->failed;
    c->failed = true;
    c->at = c->end;
    return 0;
}

static hot_inline void skip(struct cursor *c, uint64_t len)
{
    if (likely_true(len <= (uint64_t)(c->end - c->at)))
        c->at += len;
    else
        fail(c, true);
}

static hot_inline uint8_t byte_take(struct cursor *c)
{
    return likely_true(c->at < c->end) ? *c->at++ : (uint8_t)fail(c, true);
}

static hot_inline uint64_t length_finish(struct cursor *c, uint8_t first)
{
    if (likely_true(first < RDB_LEN_14))
        return first;
    if (first < RDB_LEN_32)
        return (uint64_t)(first & ~RDB_LEN_KIND) << 8 | byte_take(c);
    if (first > RDB_LEN_64)
        return fail(c, false);
    uint64_t value = 0;
    for (unsigned i = first == RDB_LEN_32 ? 4 : 8; i > 0; i--)
        value = value << 8 | byte_take(c);
    return value;
}

static uint64_t length_take(struct cursor *c)
{
    return length_finish(c, byte_take(c));
}

static hot_inline void string_skip(struct cursor *c)
{
    uint8_t first = byte_take(c);
    if (likely_true(first < RDB_LEN_ENCODED)) {
        skip(c, length_finish(c, first));
    } else if (first < (RDB_LEN_ENCODED | RDB_ENC_LZF)) {
        skip(c, 1u << (first & ~RDB_LEN_KIND));
    } else if (first == (RDB_LEN_ENCODED | RDB_ENC_LZF)) {
        uint64_t packed = length_take(c);
        length_take(c);
        skip(c, packed);
    } else {
        fail(c, false);
    }
}

static void module_skip(struct cursor *c)
{
    length_take(c);
    for (uint64_t field; (field = length_take(c)) != RDB_FIELD_END;) {
        if (field == RDB_FIELD_STRING)
            string_skip(c);
        else if (field == RDB_FIELD_FLOAT || field == RDB_FIELD_DOUBLE)
            skip(c, field == RDB_FIELD_FLOAT ? 4 : 8);
        else if (field <= RDB_FIELD_UNSIGNED)
            length_take(c);
        else
            fail(c, false);
    }
}

static void part_skip(struct cursor *c, char part)
{
    if (part == 's') {
        string_skip(c);
    } else if (part == 'n') {
        length_take(c);
    } else if (part == 'm') {
        module_skip(c);
    } else if (part == 'd') {
        uint8_t len = byte_take(c);
        skip(c, len <= DOUBLE_TEXT_MAX ? len : 0);
    } else {
        skip(c, 8);
    }
}

static void aggregate_skip(struct cursor *c, const char *layout)
{
    for (; *layout && *layout != '*'; layout++)
        part_skip(c, *layout);
    for (uint64_t left = *layout ? length_take(c) : 0; left > 0 && !c->failed; left--)
        for (const char *part = layout + 1; *part; part++)
            part_skip(c, *part);
}

/* Returns true if the code has started a key, which is the last part of a record. */
static bool other_skip(struct cursor *c, uint8_t code, unsigned version, uint64_t *database)
{
    const char *layout = rdb_type_layout(rdb_type_of(version, code));
    if (layout) {
        string_skip(c);
        aggregate_skip(c, layout);
    } else if (code == RDB_OP_EXPIRY_MS || code == RDB_OP_EXPIRY_S || code == RDB_OP_FREQUENCY) {
        skip(c, code == RDB_OP_EXPIRY_MS ? 8 : code == RDB_OP_EXPIRY_S ? 4 : 1);
    } else if (code == RDB_OP_SELECT) {
        *database = length_take(c);
    } else if (code == RDB_OP_IDLE || code == RDB_OP_RESIZE || code == RDB_OP_SLOT_INFO) {
        aggregate_skip(c, code == RDB_OP_IDLE ? "n" : code == RDB_OP_RESIZE ? "nn" : "nnn");
    } else {
        fail(c, false);
    }
    return layout != NULL;
}

struct rdb_scan rdb_span_scan(struct slice in, unsigned version, uint64_t database)
{
    struct cursor c = {.at = in.data, .end = in.data + in.len};
    struct rdb_scan scan = {.database = database};
    while (!c.failed) {
        uint8_t code = byte_take(&c);
        if (code == RDB_STRING) {
            string_skip(&c);
            string_skip(&c);
        } else if (!other_skip(&c, code, version, &database)) {
            continue;
        }
        if (!c.failed) {
            scan.len = (size_t)(c.at - in.data);
            scan.database = database;
        }
    }
    scan.incomplete = c.incomplete;
    return scan;
}
