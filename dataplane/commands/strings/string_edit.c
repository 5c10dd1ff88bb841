/* Commands that look at or change a string in part, and counters. */
#include <math.h>
#include "aggregate.h"
#include "exec_worker.h"
#include "families.h"
#include "hot.h"
#include "numbers.h"
#include "propagate.h"
#include "string_value.h"

/* ---- ranges ---- */

/* First and count of the bytes from start to end, both inclusive, negative: from the end. False:
 * none. */
static bool range_resolve(int64_t start, int64_t end, size_t len_bytes, size_t *first,
                          size_t *count)
{
    int64_t len = (int64_t)len_bytes;
    if (start < 0)
        start += len;
    if (end < 0)
        end += len;
    if (start < 0)
        start = 0;
    if (end >= len)
        end = len - 1;
    if (start > end)
        return false;
    *first = (size_t)start;
    *count = (size_t)(end - start) + 1;
    return true;
}

static void getrange_read(struct call *c, const struct entry *e, void *arg)
{
    const int64_t *ends = arg;
    size_t first, count;
    if (e && range_resolve(ends[0], ends[1], entry_string_len(e), &first, &count)) {
        if (!string_reply_is_long(c, e, count))
            string_reply_range(c, e, first, count);
        return;
    }
    reply_bulk(c->reply, slice_from("", 0));
}

void cmd_getrange(struct call *c)
{
    int64_t ends[2];
    if (string_parse_i64(c, c->argv[2], &ends[0]) && string_parse_i64(c, c->argv[3], &ends[1]))
        string_read(c, getrange_read, ends);
}

/* ---- writing into a string ---- */

struct edit {
    struct slice data;
    size_t offset;
    bool append;
    size_t len; /* out: the length afterwards */
};

static struct entry *edit_write(struct call *c, const struct entry *old, struct edit *edit)
{
    size_t old_len = old ? entry_string_len(old) : 0;
    size_t end = edit->offset + edit->data.len;
    edit->len = end > old_len ? end : old_len;
    struct entry *e = string_write(c, old, edit->offset, edit->data);
    if (!e)
        reply_error(c->reply, REPLY_OOM);
    return e;
}

static enum edit_result edit_in_place(struct call *c, struct ks_edit *string, void *arg)
{
    struct edit *edit = arg;
    struct slice data = edit->data;
    size_t offset = edit->append ? string->len : edit->offset;
    if (data.len == 0 || data.len >= WORK_BYTES_MAX || offset + data.len > call_string_max(c) ||
        !ks_edit_reserve(string, offset, data.len))
        return EDIT_DECLINED;
    ks_edit_write(string, offset, data);
    ks_edit_extend(string, offset + data.len);
    edit->len = string->len;
    return EDIT_CHANGED;
}

static void edit_run(struct call *c, const char *event, string_build build, struct edit *edit)
{
    if (string_change(c, event, edit_in_place, build, edit))
        reply_i64(c->reply, (int64_t)edit->len);
}

static struct entry *append_build(struct call *c, const struct entry *old, void *arg)
{
    struct edit *edit = arg;
    if (!string_check_type(c, old))
        return NULL;
    if (!old) {
        edit->len = edit->data.len;
        struct entry *e = string_entry(c, &c->keys[0], edit->data, EXPIRY_NONE);
        if (!e)
            reply_error(c->reply, REPLY_OOM);
        return e;
    }
    edit->offset = entry_string_len(old);
    return string_fits(c, edit->offset, edit->data.len) ? edit_write(c, old, edit) : NULL;
}

void cmd_append(struct call *c)
{
    struct edit edit = {.data = c->argv[2], .append = true};
    edit_run(c, "append", append_build, &edit);
}

static struct entry *setrange_build(struct call *c, const struct entry *old, void *arg)
{
    struct edit *edit = arg;
    if (!string_check_type(c, old))
        return NULL;
    if (edit->data.len == 0) { /* nothing to write: no key is made, none changes */
        reply_i64(c->reply, old ? (int64_t)entry_string_len(old) : 0);
        return NULL;
    }
    return string_fits(c, edit->offset, edit->data.len) ? edit_write(c, old, edit) : NULL;
}

void cmd_setrange(struct call *c)
{
    int64_t offset;
    if (!string_parse_i64(c, c->argv[2], &offset))
        return;
    if (offset < 0) {
        reply_error(c->reply, "ERR offset is out of range");
        return;
    }
    struct edit edit = {.data = c->argv[3], .offset = (size_t)offset};
    edit_run(c, "setrange", setrange_build, &edit);
}

/* ---- counters ---- */

/* [locked] Returns false after an error reply. */
static bool counter_sum(struct call *c, const struct entry *old, int64_t by, int64_t *sum)
{
    int64_t value = 0;
    struct slice stored;
    if (!string_check_type(c, old))
        return false;
    if (old && !(entry_string_inside(old, &stored) && parse_i64(stored, &value))) {
        reply_error(c->reply, REPLY_NOT_INTEGER);
        return false;
    }
    if (!__builtin_add_overflow(value, by, sum))
        return true;
    reply_error(c->reply, "ERR increment or decrement would overflow");
    return false;
}

/* [locked] Returns false after an error reply. */
static bool counter_store(struct call *c, struct entry *old, struct slice digits)
{
    const struct key *key = &c->keys[0];
    /* The rollback of a script needs the old entry. */
    if (old && !call_is_nested(c) && ks_edit_integer(c->ks, key, old, digits)) {
        c->worker->exec->burst.unedited = false;
        return true;
    }
    struct entry *e =
        ks_entry_string_as(c->ks, key, digits, old ? entry_expiry_ms(old) : EXPIRY_NONE, ENC_INT);
    if (e)
        ks_put(c->ks, key, e);
    else
        reply_error(c->reply, REPLY_OOM);
    return e != NULL;
}

static hot_flatten void counter_add(struct call *c, int64_t by)
{
    char text[NUMBER_TEXT_SIZE];
    int64_t sum = 0;
    if (!call_enter(c))
        return;
    struct entry *old = ks_find(c->ks, &c->keys[0], KS_READ_NO_STATS);
    bool stored = counter_sum(c, old, by, &sum) &&
                  counter_store(c, old, slice_from(text, format_i64(text, sum)));
    if (stored)
        call_notify(c, NOTIFY_STRING, "incrby", &c->keys[0]);
    call_leave(c);
    if (stored)
        reply_i64(c->reply, sum);
}

void cmd_incr(struct call *c)
{
    counter_add(c, 1);
}

void cmd_decr(struct call *c)
{
    counter_add(c, -1);
}

void cmd_incrby(struct call *c)
{
    int64_t by;
    if (string_parse_i64(c, c->argv[2], &by))
        counter_add(c, by);
}

void cmd_decrby(struct call *c)
{
    int64_t by;
    if (!string_parse_i64(c, c->argv[2], &by))
        return;
    if (by == INT64_MIN)
        reply_error(c->reply, "ERR decrement would overflow");
    else
        counter_add(c, -by);
}

#define EMBSTR_MAX 44

struct float_counter {
    struct slice by;
    char *text; /* out: LONG_DOUBLE_TEXT_SIZE bytes */
    size_t len;
};

static struct entry *float_build(struct call *c, const struct entry *old, void *arg)
{
    struct float_counter *counter = arg;
    long double value = 0, by;
    if (!string_check_type(c, old))
        return NULL;
    bool valid = !old || (!entry_big(old) && parse_long_double(entry_string(old), &value));
    if (!valid || !parse_long_double(counter->by, &by)) {
        reply_error(c->reply, REPLY_NOT_FLOAT);
        return NULL;
    }
    value += by;
    if (isnan(value) || isinf(value)) {
        reply_error(c->reply, "ERR increment would produce NaN or Infinity");
        return NULL;
    }
    counter->len = format_long_double_human(counter->text, value);
    /* Redis keeps the text of a float, even when it looks like an integer. */
    enum obj_encoding enc = counter->len <= EMBSTR_MAX ? ENC_EMBSTR : ENC_RAW;
    struct entry *e =
        ks_entry_string_as(c->ks, &c->keys[0], slice_from(counter->text, counter->len),
                           old ? entry_expiry_ms(old) : EXPIRY_NONE, enc);
    if (!e)
        reply_error(c->reply, REPLY_OOM);
    return e;
}

void cmd_incrbyfloat(struct call *c)
{
    char text[LONG_DOUBLE_TEXT_SIZE];
    struct float_counter counter = {.by = c->argv[2], .text = text};
    if (string_update(c, &c->keys[0], "incrbyfloat", float_build, &counter)) {
        struct slice sum = slice_from(counter.text, counter.len);
        call_says(c, SAY("SET"), c->argv[1], sum, SAY("KEEPTTL"));
        reply_bulk(c->reply, sum);
    }
}
