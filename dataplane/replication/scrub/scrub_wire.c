#include "scrub_wire.h"
#include <string.h>
#include "keyhash.h"

#define MARK_MAGIC "scrub-mark-"
#define REPORT_MAGIC "scrub-report-"

/* ---- encoding ---- */

static void put(uint8_t **to, uint64_t value, unsigned bytes)
{
    for (unsigned i = 0; i < bytes; i++, value >>= 8)
        *(*to)++ = (uint8_t)value;
}

static void put_bytes(uint8_t **to, struct slice bytes)
{
    if (bytes.len > 0)
        memcpy(*to, bytes.data, bytes.len);
    *to += bytes.len;
}

static void put_magic(uint8_t **to, const char *magic, bool is_version_1)
{
    put_bytes(to, slice_str(magic));
    put_bytes(to, slice_str(is_version_1 ? "1 " : "2 "));
}

static void put_names(uint8_t **to, const struct slice *names, uint32_t count)
{
    put(to, count, 2);
    for (uint32_t i = 0; i < count; i++) {
        put(to, names[i].len, 4);
        put_bytes(to, names[i]);
    }
}

size_t scrub_names_bytes(const struct slice *names, uint32_t count)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < count; i++)
        bytes += names[i].len;
    return bytes;
}

size_t scrub_mark_encode(const struct scrub_mark *mark, uint8_t *to)
{
    uint8_t *at = to;
    put_magic(&at, MARK_MAGIC, mark->is_version_1);
    put(&at, mark->question, 1);
    put(&at, mark->sequence, 8);
    put(&at, mark->seed, 8);
    put(&at, mark->scope.database, 2);
    put(&at, mark->scope.mask, 2);
    put(&at, mark->scope.first, 2);
    put(&at, mark->scope.count, 2);
    put(&at, mark->cursor.part, 4);
    put(&at, mark->cursor.hash, 8);
    if (!mark->is_version_1) {
        put(&at, (uint64_t)mark->horizon_ms, 8);
        put(&at, mark->list_bytes_max, 4);
    }
    put(&at, mark->token_count, 2);
    for (uint32_t i = 0; i < mark->token_count; i++)
        put(&at, mark->tokens[i], 8);
    put_names(&at, mark->names, mark->name_count);
    return (size_t)(at - to);
}

size_t scrub_report_encode(const struct scrub_report *report, uint8_t *to)
{
    uint8_t *at = to;
    put_magic(&at, REPORT_MAGIC, report->is_version_1);
    put(&at, report->sequence, 8);
    put(&at, report->token, 8);
    put(&at, report->outcome, 1);
    put(&at, report->rest_us, 4);
    put(&at, report->digest, 8);
    put(&at, report->keys, 8);
    put(&at, report->more, 1);
    put(&at, report->cursor.part, 4);
    put(&at, report->cursor.hash, 8);
    put(&at, report->state_count, 2);
    for (uint32_t i = 0; i < report->state_count; i++) {
        put(&at, report->states[i].exists, 1);
        put(&at, report->states[i].type, 1);
        put(&at, (uint64_t)report->states[i].expiry_ms, 8);
        put(&at, report->states[i].digest, 8);
    }
    put_names(&at, report->names, report->name_count);
    return (size_t)(at - to);
}

/* ---- decoding ---- */

/* After the first error, every read returns zero or an empty slice. */
struct reader {
    struct slice rest;
    bool failed;
};

static struct slice get_bytes(struct reader *r, size_t len)
{
    r->failed |= len > r->rest.len;
    if (r->failed)
        return slice_from("", 0);
    struct slice bytes = slice_from(r->rest.data, len);
    r->rest = slice_from(r->rest.data + len, r->rest.len - len);
    return bytes;
}

static uint64_t get(struct reader *r, unsigned len)
{
    struct slice bytes = get_bytes(r, len);
    uint64_t value = 0;
    for (size_t i = bytes.len; i > 0; i--)
        value = value << 8 | bytes.data[i - 1];
    return value;
}

static uint32_t get_at_most(struct reader *r, unsigned len, uint32_t max)
{
    uint64_t value = get(r, len);
    r->failed |= value > max;
    return r->failed ? 0 : (uint32_t)value;
}

static uint32_t get_names(struct reader *r, struct slice *names)
{
    uint32_t count = get_at_most(r, 2, SCRUB_NAMES_MAX);
    for (uint32_t i = 0; i < count; i++)
        names[i] = get_bytes(r, get(r, 4));
    return count;
}

static bool get_magic(struct reader *r, const char *magic, bool *is_version_1)
{
    if (!slice_equal(get_bytes(r, strlen(magic)), slice_str(magic)))
        return false;
    struct slice version = get_bytes(r, 2);
    *is_version_1 = slice_equal(version, slice_str("1 "));
    return *is_version_1 || slice_equal(version, slice_str("2 "));
}

static bool scope_is_valid(const struct scrub_scope *s)
{
    return s->mask < SLOTS && (s->mask & (s->mask + 1)) == 0 && s->first + s->count <= s->mask + 1;
}

bool scrub_mark_decode(struct slice bytes, struct scrub_mark *mark)
{
    struct reader r = {bytes, false};
    if (!get_magic(&r, MARK_MAGIC, &mark->is_version_1))
        return false;
    mark->question = get_at_most(&r, 1, SCRUB_QUESTIONS - 1);
    r.failed |= mark->is_version_1 && mark->question != SCRUB_ASK_HELLO;
    mark->sequence = get(&r, 8);
    mark->seed = get(&r, 8);
    mark->scope.database = (uint16_t)get(&r, 2);
    mark->scope.mask = (uint16_t)get(&r, 2);
    mark->scope.first = (uint16_t)get(&r, 2);
    mark->scope.count = (uint16_t)get(&r, 2);
    mark->cursor.part = (uint32_t)get(&r, 4);
    mark->cursor.hash = get(&r, 8);
    mark->horizon_ms = mark->is_version_1 ? 0 : (int64_t)get(&r, 8);
    mark->list_bytes_max = mark->is_version_1 ? 0 : (uint32_t)get(&r, 4);
    mark->token_count = get_at_most(&r, 2, SCRUB_REPLICAS_MAX);
    for (uint32_t i = 0; i < mark->token_count; i++)
        mark->tokens[i] = get(&r, 8);
    mark->name_count = get_names(&r, mark->names);
    return !r.failed && r.rest.len == 0 && scope_is_valid(&mark->scope);
}

bool scrub_report_decode(struct slice bytes, struct scrub_report *report)
{
    struct reader r = {bytes, false};
    if (!get_magic(&r, REPORT_MAGIC, &report->is_version_1))
        return false;
    report->sequence = get(&r, 8);
    report->token = get(&r, 8);
    report->outcome = get_at_most(&r, 1, SCRUB_OUTCOMES - 1);
    report->rest_us = (uint32_t)get(&r, 4);
    report->digest = get(&r, 8);
    report->keys = get(&r, 8);
    report->more = get_at_most(&r, 1, 1);
    report->cursor.part = (uint32_t)get(&r, 4);
    report->cursor.hash = get(&r, 8);
    report->state_count = get_at_most(&r, 2, SCRUB_NAMES_MAX);
    for (uint32_t i = 0; i < report->state_count; i++) {
        report->states[i].exists = get_at_most(&r, 1, 1);
        report->states[i].type = (uint8_t)get(&r, 1);
        report->states[i].expiry_ms = (int64_t)get(&r, 8);
        report->states[i].digest = get(&r, 8);
    }
    report->name_count = get_names(&r, report->names);
    return !r.failed && r.rest.len == 0 && (report->state_count == 0 || report->name_count == 0);
}
