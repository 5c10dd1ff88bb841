#include "string_value.h"
#include <stdlib.h>
#include "aggregate.h"
#include "bigstr.h"
#include "exec_worker.h"
#include "free_pages.h"
#include "notify.h"
#include "numbers.h"
#include "query_lend.h"
#include "string_undo.h"
#include "threshold.h"
#include "work.h"

static void chunk_release(void *arg)
{
    bigstr_put(arg);
}

/* Chunks whose references cost as much as one element, nearly. */
#define REPLY_CHUNK_COST 2
/* Bytes copied between two checks of the clock: 56 KB. The source may be uncached, and the
 * destination may still need page faults. */
#define WRITE_STEP (4 * (size_t)BIGSTR_CHUNK)
#define WRITE_COST 2 /* per 1024 bytes */
#define LEND_COST 8  /* per step of what is not copied */
/* A reference seals the string, so that the next edit copies a chunk. Copying a range of up to this
 * many bytes costs less. */
#define RANGE_COPY_MAX THRESHOLD(BUFFERS, 16384u, 64u)

static bool fill(struct call *c, struct bigstr *b, size_t offset, struct slice data,
                 struct lent *lent)
{
    size_t start = offset;
    while (data.len > 0) {
        size_t step = WRITE_STEP - offset % BIGSTR_CHUNK;
        if (step > data.len)
            step = data.len;
        if (!bigstr_write_lent(b, offset, slice_from(data.data, step), lent))
            return false;
        data = slice_from(data.data + step, data.len - step);
        offset += step;
        call_pace(c, lent ? LEND_COST : WRITE_COST * work_cost(step));
    }
    if (lent)
        bigstr_count_lent(b, start, offset - start, lent);
    return true;
}

bool string_fill(struct call *c, struct bigstr *b, size_t offset, struct slice data)
{
    /* Data that overwrites chunks is copied, so keeping its buffer for the rest would waste it. */
    return fill(c, b, offset, data, offset >= bigstr_len(b) ? call_lend(c, data) : NULL);
}

/* Returns the buffer in which a whole new value may stay, or NULL. A call without a claim still
 * reads its arguments after it has published the value. That is safe because this version is never
 * open: other lcores can change its chunks in place only after a grace period has freed it. A
 * shorter value takes less memory in chunks. */
static struct lent *value_lend(const struct call *c, struct slice value)
{
    if (call_is_time_sliced(c) || call_is_nested(c) || !c->session)
        return call_lend(c, value);
    bool stays = value.len >= WORK_BYTES_MAX && !free_pages_wants_copy(value.len);
    return stays ? session_query_lend(c->session, value) : NULL;
}

struct entry *string_entry_big(struct call *c, const struct key *key, struct slice value,
                               int64_t expiry_ms)
{
    struct bigstr *b = bigstr_new(slice_from("", 0));
    struct entry *e = NULL;
    if (b && fill(c, b, 0, value, value_lend(c, value)))
        e = ks_entry_big(c->ks, key, b, expiry_ms);
    if (b && !e)
        bigstr_put(b);
    return e;
}

bool string_keep_expiry(struct call *c, const struct key *key, struct slice value,
                        const struct entry *old, struct entry **e)
{
    int64_t expiry_ms = old ? entry_expiry_ms(old) : EXPIRY_NONE;
    if (expiry_ms == entry_expiry_ms(*e))
        return true;
    ks_entry_discard(c->ks, *e);
    *e = ks_entry_string(c->ks, key, value, expiry_ms);
    return *e != NULL;
}

/* Parts of a large string freed per piece. */
#define FREE_PIECE 128

/* A reference keeps the whole string allocated after its key has changed, but the client is charged
 * only for the range. So a range of less than half of the string is copied. */
static bool range_is_copied(const struct bigstr *b, size_t len)
{
    return len < bigstr_len(b) / 2;
}

/* A time-sliced call holds b, because the entry may be gone after the first slice. Any other call
 * avoids that reference, whose counter all readers of the value share. */
static void big_reply_range(struct call *c, struct bigstr *b, size_t offset, size_t len)
{
    struct reply *r = c->reply;
    uint32_t budget = FREE_PIECE;
    reply_bulk_begin(r, len);
    if (r->muted)
        return;
    bool holds = call_is_time_sliced(c) || call_is_nested(c);
    bool copies = range_is_copied(b, len);
    if (holds)
        bigstr_get(b);
    while (len > 0) {
        struct slice piece = bigstr_peek(b, offset);
        size_t take = piece.len < len ? piece.len : len;
        if (copies)
            reply_raw(r, slice_from(piece.data, take));
        else
            outbuf_append_ref(r->out, piece.data, take, chunk_release, bigstr_get(b));
        call_pace(c, copies ? WRITE_COST * work_cost(take) : REPLY_CHUNK_COST);
        offset += take;
        len -= take;
    }
    reply_bulk_end(r);
    for (; holds && !bigstr_put_some(b, &budget); budget = FREE_PIECE)
        call_pace(c, WORK_SLICE);
}

bool string_reply_is_long(struct call *c, const struct entry *e, size_t len)
{
    if (!e || entry_type(e) != OBJ_STRING || !entry_big(e))
        return false;
    if (likely_false(range_is_copied(entry_big(e), len)) && len > RANGE_COPY_MAX)
        return call_is_long(c, work_cost(len));
    return call_is_long(c, REPLY_CHUNK_COST * len / BIGSTR_CHUNK);
}

void string_reply(struct call *c, const struct entry *e)
{
    struct bigstr *b = entry_big(e);
    if (likely_true(!b))
        reply_bulk(c->reply, entry_string(e));
    else
        big_reply_range(c, b, 0, bigstr_len(b));
}

static void big_reply_copy(struct reply *r, const struct bigstr *b, size_t offset, size_t len)
{
    reply_bulk_begin(r, len);
    for (size_t end = offset + len; offset < end;) {
        struct slice piece = bigstr_peek(b, offset);
        size_t take = piece.len < end - offset ? piece.len : end - offset;
        reply_raw(r, slice_from(piece.data, take));
        offset += take;
    }
    reply_bulk_end(r);
}

void string_reply_range(struct call *c, const struct entry *e, size_t offset, size_t len)
{
    struct bigstr *b = entry_big(e);
    CHECK_DEBUG(offset + len <= entry_string_len(e));
    if (b && len <= RANGE_COPY_MAX)
        big_reply_copy(c->reply, b, offset, len);
    else if (b)
        big_reply_range(c, b, offset, len);
    else
        reply_bulk(c->reply, slice_from(entry_string(e).data + offset, len));
}

struct slice string_peek(const struct entry *e, size_t offset)
{
    const struct bigstr *b = entry_big(e);
    if (b)
        return bigstr_peek(b, offset);
    struct slice value = entry_string(e);
    return slice_from(value.data + offset, value.len - offset);
}

void string_copy(const struct entry *e, uint8_t *dst)
{
    struct bigstr *b = entry_big(e);
    if (b) {
        bigstr_copy(b, 0, bigstr_len(b), dst);
        return;
    }
    struct slice value = entry_string(e);
    if (value.len > 0)
        memcpy(dst, value.data, value.len);
}

bool string_flat(const struct entry *e, struct slice *value, uint8_t **owned)
{
    *owned = NULL;
    if (!entry_big(e)) {
        *value = entry_string(e);
        return true;
    }
    size_t len = entry_string_len(e);
    *owned = malloc(len);
    if (!*owned)
        return false;
    string_copy(e, *owned);
    *value = slice_from(*owned, len);
    return true;
}

bool string_check_type(struct call *c, const struct entry *e)
{
    if (likely_true(!e || entry_type(e) == OBJ_STRING))
        return true;
    reply_error(c->reply, REPLY_WRONG_TYPE);
    return false;
}

bool string_parse_i64(struct call *c, struct slice text, int64_t *out)
{
    if (parse_i64(text, out))
        return true;
    reply_error(c->reply, REPLY_NOT_INTEGER);
    return false;
}

/* ---- writing into a string ---- */

static struct entry *write_small(struct call *c, const struct entry *old, size_t offset,
                                 struct slice data)
{
    uint8_t room[ENTRY_EMBED_MAX];
    size_t old_len = old ? entry_string_len(old) : 0;
    size_t len = offset + data.len > old_len ? offset + data.len : old_len;
    if (old)
        string_copy(old, room);
    if (offset > old_len)
        memset(room + old_len, 0, offset - old_len);
    memcpy(room + offset, data.data, data.len);
    return ks_entry_string_raw(c->ks, &c->keys[0], slice_from(room, len),
                               old ? entry_expiry_ms(old) : EXPIRY_NONE);
}

static struct entry *write_big(struct call *c, const struct entry *old, size_t offset,
                               struct slice data)
{
    const struct bigstr *from = old ? entry_big(old) : NULL;
    bool one_byte = data.len == 1 && from && offset < bigstr_len(from);
    struct bigstr *b = one_byte ? bigstr_patch(from, offset, data)
                       : from   ? bigstr_write(from, 0, slice_from("", 0))
                                : bigstr_new(old ? entry_string(old) : slice_from("", 0));
    struct entry *e = NULL;
    if (b && (one_byte || string_fill(c, b, offset, data)))
        e = ks_entry_big(c->ks, &c->keys[0], b, old ? entry_expiry_ms(old) : EXPIRY_NONE);
    if (e)
        bigstr_open(b);
    else if (b)
        bigstr_put(b);
    return e;
}

struct entry *string_write(struct call *c, const struct entry *old, size_t offset,
                           struct slice data)
{
    bool small =
        offset + data.len <= ENTRY_EMBED_MAX && (!old || entry_string_len(old) <= ENTRY_EMBED_MAX);
    return small ? write_small(c, old, offset, data) : write_big(c, old, offset, data);
}

bool string_fits(struct call *c, size_t offset, size_t len)
{
    uint64_t total;
    if (!__builtin_add_overflow((uint64_t)offset, (uint64_t)len, &total) &&
        total <= call_string_max(c))
        return true;
    reply_error(c->reply, "ERR string exceeds maximum allowed size (proto-max-bulk-len)");
    return false;
}

void string_make_raw(struct call *c, const struct key *key, const struct entry *old)
{
    ks_get(c->ks, key, KS_READ_NO_STATS); /* it has been used */
    if (likely_true(entry_encoding(old) == ENC_RAW))
        return;
    bool held = ks_holds(c->ks, key->slot);
    if (!held && !call_enter(c))
        return;
    ks_string_unshare(c->ks, key, old);
    if (!held)
        call_leave(c);
}

#define UPDATE_TRIES 3

/* The key still has the entry that the new one was made from. An expiry may change in place. */
static bool unchanged(const struct entry *now, const struct entry *old, int64_t old_expiry_ms)
{
    return now == old && (!now || entry_expiry_ms(now) == old_expiry_ms);
}

static void update_put(struct call *c, const struct key *key, struct entry *e, const char *event)
{
    ks_put(c->ks, key, e);
    if (event)
        call_notify(c, NOTIFY_STRING, event, key);
}

static bool update_held(struct call *c, const struct key *key, const char *event,
                        string_build build, void *arg)
{
    struct entry *e = build(c, ks_find(c->ks, key, KS_READ_NO_STATS), arg);
    if (e)
        update_put(c, key, e, event);
    return e != NULL;
}

static bool string_update_locked(struct call *c, const struct key *key, const char *event,
                                 string_build build, void *arg)
{
    if (!call_enter(c))
        return false;
    bool stored = update_held(c, key, event, build, arg);
    call_leave(c);
    return stored;
}

bool string_update(struct call *c, const struct key *key, const char *event, string_build build,
                   void *arg)
{
    struct ks *ks = c->ks;
    for (int tries = 0; tries < UPDATE_TRIES && !ks_holds(ks, key->slot); tries++) {
        const struct entry *old = ks_get(ks, key, KS_READ_NO_STATS | KS_READ_NO_TOUCH);
        if (call_met_claim(c))
            return false;
        int64_t expiry_ms = old ? entry_expiry_ms(old) : EXPIRY_NONE;
        struct entry *e = build(c, old, arg);
        if (!e)
            return false;
        if (likely_false(!call_enter(c))) {
            ks_entry_discard(ks, e);
            return false;
        }
        bool same = unchanged(ks_find(ks, key, KS_READ_NO_STATS), old, expiry_ms);
        if (same)
            update_put(c, key, e, event);
        call_leave(c);
        if (same)
            return true;
        ks_entry_discard(ks, e);
    }
    return string_update_locked(c, key, event, build, arg);
}

enum edit_result string_edit_held(struct call *c, const char *event, string_editor editor,
                                  void *arg)
{
    const struct key *key = &c->keys[0];
    struct ks_edit string;
    bool held = ks_holds(c->ks, key->slot);
    if (!held)
        ks_lock(c->ks, key->slot);
    /* The rollback of a script needs the old entry, or the old bytes of a large string. */
    bool begun = ks_edit_begin(c->ks, key, &string) && (string.big || !call_is_of_script(c));
    if (begun && string.big && undo_logs_any())
        string.save = string_undo_save;
    enum edit_result result = begun ? editor(c, &string, arg) : EDIT_DECLINED;
    if (result != EDIT_DECLINED)
        ks_edit_touch(&string);
    if (result == EDIT_CHANGED) {
        ks_edit_end(&string, key);
        c->worker->exec->burst.unedited &= string.big != NULL;
    } else if (result == EDIT_UNCHANGED && string.big && !call_is_applied(c)) {
        /* Most additions to a large HyperLogLog change nothing. Once sealed, it needs no lock. */
        ks_count_open_read(c->ks, string.big);
    }
    if (!held)
        ks_unlock(c->ks, key->slot);
    if (result == EDIT_CHANGED)
        call_notify(c, NOTIFY_STRING, event, key);
    return result;
}

enum edit_result string_edit(struct call *c, const char *event, string_editor editor, void *arg)
{
    if (!ks_is_editable(c->ks, &c->keys[0]))
        return EDIT_DECLINED;
    if (!call_enter(c))
        return EDIT_DEFERRED;
    enum edit_result result = string_edit_held(c, event, editor, arg);
    call_leave(c);
    return result;
}

bool string_change(struct call *c, const char *event, string_editor editor, string_build build,
                   void *arg)
{
    const struct key *key = &c->keys[0];
    if (!ks_is_editable(c->ks, key))
        return string_update(c, key, event, build, arg);
    if (!call_enter(c))
        return false;
    bool done = string_edit_held(c, event, editor, arg) != EDIT_DECLINED ||
                update_held(c, key, event, build, arg);
    call_leave(c);
    return done;
}
