/* HyperLogLogs: strings whose bytes are those of Redis (hll.h). */
#include <stdio.h>
#include "admit.h"
#include "bits.h"
#include "families.h"
#include "hll.h"
#include "notify.h"
#include "propagate.h"
#include "string_value.h"

static const char corrupt[] = "INVALIDOBJ Corrupted HLL object detected";

/* Sparse bytes walked in the time of one element. */
#define HLL_SPARSE_PER_ELEMENT 128

/* A string as one, without a copy where its bytes lie together. */
struct hll_view {
    struct slice bytes; /* the beginning, of one that is too long */
    bool too_long;
    uint8_t room[HLL_SPARSE_BYTES_MAX];
};

static void copy_bytes(const struct entry *e, uint8_t *to, size_t len)
{
    for (size_t done = 0; done < len;) {
        struct slice piece = string_peek(e, done);
        size_t take = piece.len < len - done ? piece.len : len - done;
        memcpy(to + done, piece.data, take);
        done += take;
    }
}

/* False: an error was replied. */
static bool view_open(struct call *c, const struct entry *e, struct hll_view *v)
{
    if (!string_check_type(c, e))
        return false;
    size_t len = entry_string_len(e);
    v->bytes = string_peek(e, 0);
    if (v->bytes.len < len) {
        size_t copied = len < sizeof(v->room) ? len : sizeof(v->room);
        copy_bytes(e, v->room, copied);
        v->bytes = slice_from(v->room, copied);
    }
    if (!hll_is_valid(v->bytes, len)) {
        reply_error(c->reply, "WRONGTYPE Key is not a valid HyperLogLog string value.");
        return false;
    }
    v->too_long = hll_is_too_long(len);
    return true;
}

/* The same where all of its bytes are needed. */
static bool view_open_whole(struct call *c, const struct entry *e, struct hll_view *v)
{
    if (!view_open(c, e, v))
        return false;
    if (v->too_long)
        reply_error(c->reply, corrupt);
    return !v->too_long;
}

/* Redis rejects a truncated run wherever it reads all registers, so a Redis replica would skip the
 * command. Older versions accepted it, and their replication streams and AOFs must still apply. */
static bool rejects_truncated(const struct call *c, struct slice hll)
{
    return hll_is_truncated(hll) && !call_is_applied(c);
}

static void view_copy(const struct hll_view *v, struct hll *h)
{
    hll_begin(h, v->bytes.len);
    memcpy(h->bytes, v->bytes.data, v->bytes.len);
}

/* For the call's first key, with the expiry of old. NULL: out of memory, which was replied. */
static struct entry *entry_of(struct call *c, const struct hll *h, const struct entry *old)
{
    struct entry *e = ks_entry_string_raw(c->ks, &c->keys[0], slice_from(h->bytes, h->len),
                                          old ? entry_expiry_ms(old) : EXPIRY_NONE);
    if (!e)
        reply_error(c->reply, REPLY_OOM);
    else if (entry_big(e))
        bigstr_open(entry_big(e));
    return e;
}

/* Returns the bytes of a valid dense string for writing, or NULL. */
static uint8_t *dense_span(struct ks_edit *string)
{
    uint8_t *bytes =
        string->len == HLL_DENSE_BYTES ? ks_edit_span(string, 0, HLL_DENSE_BYTES) : NULL;
    struct slice hll = slice_from(bytes, HLL_DENSE_BYTES);
    return bytes && hll_is_valid(hll, hll.len) && hll_is_dense(hll) ? bytes : NULL;
}

/* ---- PFADD ---- */

struct pfadd {
    uint32_t cost;   /* of an element */
    bool is_corrupt; /* out: as was found when some elements were in already */
    uint32_t end;    /* out: index into argv after the last element that was processed */
};

/* Index into argv of the first element that changes old; argc: none does. */
static uint32_t pfadd_skip(struct call *c, const struct pfadd *add, struct slice old,
                           enum hll_result *result)
{
    *result = HLL_UNCHANGED;
    for (uint32_t i = 2; i < c->argc; i++) {
        *result = hll_look(old, hll_element(c->argv[i]));
        if (*result != HLL_UNCHANGED)
            return i;
        call_pace(c, add->cost);
    }
    return c->argc;
}

/* Returns false if no element has changed it. */
static bool pfadd_elements(struct call *c, struct pfadd *add, struct hll *h, uint32_t first)
{
    bool added = first == c->argc;
    size_t sparse_max = c->worker->config->hll_sparse_max_bytes;
    for (uint32_t i = first; i < c->argc && !add->is_corrupt; i++) {
        enum hll_result result = hll_raise(h, hll_element(c->argv[i]), sparse_max);
        add->is_corrupt = result == HLL_CORRUPT;
        added |= result == HLL_CHANGED;
        add->end = add->is_corrupt ? i : i + 1;
        call_pace(c, add->cost);
    }
    return added;
}

static struct entry *pfadd_build(struct call *c, const struct entry *old, void *arg)
{
    struct pfadd *add = arg;
    struct hll h;
    uint32_t first = 2;
    bool must_stay_sparse = false;
    add->is_corrupt = false;
    if (old) {
        struct hll_view v;
        enum hll_result result = HLL_CHANGED;
        if (!view_open(c, old, &v))
            return NULL;
        /* Copying a sparse string costs less than searching it twice. */
        if (hll_is_dense(v.bytes) || v.too_long || c->argc == 2)
            first = pfadd_skip(c, add, v.bytes, &result);
        if (v.too_long && result == HLL_CHANGED)
            result = HLL_CORRUPT;
        if (result != HLL_CHANGED) {
            string_make_raw(c, &c->keys[0], old);
            if (result == HLL_CORRUPT)
                reply_error(c->reply, corrupt);
            else
                reply_i64(c->reply, 0);
            return NULL;
        }
        must_stay_sparse = rejects_truncated(c, v.bytes);
        view_copy(&v, &h);
    } else {
        hll_init(&h);
    }
    bool added = pfadd_elements(c, add, &h, first);
    if (!added || (must_stay_sparse && hll_is_dense(slice_from(h.bytes, h.len)))) {
        string_make_raw(c, &c->keys[0], old);
        if (added || add->is_corrupt)
            reply_error(c->reply, corrupt);
        else
            reply_i64(c->reply, 0);
        return NULL;
    }
    hll_cache_invalidate(&h); /* a new one, too */
    return entry_of(c, &h, old);
}

static enum edit_result pfadd_edit(struct call *c, struct ks_edit *string, void *arg)
{
    uint8_t *bytes = dense_span(string);
    if (!bytes)
        return EDIT_DECLINED;
    bool changed = false;
    for (uint32_t i = 2; i < c->argc; i++)
        changed |= hll_dense_raise(bytes, hll_element(c->argv[i]));
    return changed ? EDIT_CHANGED : EDIT_UNCHANGED;
}

void cmd_pfadd(struct call *c)
{
    enum edit_result edited =
        c->argc <= WORK_SLICE ? string_edit(c, "pfadd", pfadd_edit, NULL) : EDIT_DECLINED;
    if (edited != EDIT_DECLINED) {
        if (edited != EDIT_DEFERRED)
            reply_i64(c->reply, edited == EDIT_CHANGED);
        return;
    }
    const struct entry *e = ks_get(c->ks, &c->keys[0], KS_READ_NO_STATS | KS_READ_NO_TOUCH);
    bool may_be_one = e && entry_type(e) == OBJ_STRING && !hll_is_too_long(entry_string_len(e));
    size_t len = may_be_one ? entry_string_len(e) : c->worker->config->hll_sparse_max_bytes;
    struct pfadd add = {.cost = 1};
    if (len < HLL_DENSE_BYTES)
        add.cost += (uint32_t)len / HLL_SPARSE_PER_ELEMENT;
    if (call_is_long(c, (uint64_t)(c->argc - 2) * add.cost) ||
        !string_update(c, &c->keys[0], "pfadd", pfadd_build, &add))
        return;
    /* A replica stops at a write that fails, so it gets only the elements that were added. */
    if (add.is_corrupt && repl_is_on(c->worker))
        repl_command(c->worker, c->argv, add.end);
    if (add.is_corrupt)
        reply_error(c->reply, corrupt);
    else
        reply_i64(c->reply, 1);
}

/* ---- PFCOUNT ---- */

/* Counts, and keeps the result in the string. */
static struct entry *pfcount_build(struct call *c, const struct entry *old, void *arg)
{
    uint64_t *count = arg;
    struct hll_view v;
    uint8_t cached[8];
    if (!old) {
        reply_i64(c->reply, 0);
        return NULL;
    }
    if (!view_open(c, old, &v))
        return NULL;
    if (hll_cache_get(v.bytes, count)) {
        string_make_raw(c, &c->keys[0], old);
        reply_i64(c->reply, (int64_t)*count);
        return NULL;
    }
    if (v.too_long || rejects_truncated(c, v.bytes) || !hll_count(v.bytes, count)) {
        string_make_raw(c, &c->keys[0], old);
        reply_error(c->reply, corrupt);
        return NULL;
    }
    /* A replica's bytes must stay equal to its primary's. While the disk is stalled, the change
     * would make the reads of this slot wait. */
    if (admit_only_reads(c) || (c->worker->write_limits & WRITES_STALLED && !call_is_applied(c))) {
        reply_i64(c->reply, (int64_t)*count);
        return NULL;
    }
    hll_cache_bytes(cached, *count);
    struct entry *e = string_write(c, old, HLL_CACHE_OFFSET, slice_from(cached, sizeof(cached)));
    if (!e)
        reply_error(c->reply, REPLY_OOM);
    return e;
}

/* In elements. A dense string takes 1 to 2 µs, and a sparse one is decoded run by run. */
static uint32_t merge_cost(const struct entry *e)
{
    enum { DENSE_COST = 16, SPARSE_BYTES_PER_ELEMENT = 24 };
    size_t len = e && entry_type(e) == OBJ_STRING ? entry_string_len(e) : 0;
    struct slice head = len == HLL_DENSE_BYTES ? string_peek(e, 0) : slice_from("", 0);
    if (hll_is_too_long(len) || (hll_is_valid(head, len) && hll_is_dense(head)))
        return DENSE_COST;
    return 4 + (uint32_t)len / SPARSE_BYTES_PER_ELEMENT;
}

/* call_is_long() for the union of the call's keys, and for counting or storing it. */
static bool merge_is_long(struct call *c)
{
    uint64_t cost = WORK_HLL_COST;
    unsigned flags = KS_READ_NO_STATS | KS_READ_NO_TOUCH;
    if (!ks_holds_none(c->ks))
        flags |= KS_READ_NO_SEAL;
    if (call_is_held_to_end(c))
        return false;
    for (uint32_t i = 0; i < c->key_count && cost <= WORK_ELEMENTS_MAX; i++)
        cost += merge_cost(ks_get(c->ks, &c->keys[i], flags));
    return call_is_long(c, cost);
}

/* Dense strings that are not in the union's registers yet. They point into the keys' entries. */
struct dense_batch {
    const uint8_t *strings[HLL_MERGE_MAX];
    unsigned count;
};

static void batch_merge(struct dense_batch *b, uint8_t registers[HLL_REGISTERS])
{
    hll_merge_dense(registers, b->strings, b->count);
    b->count = 0;
}

/* The union. False: an error was replied. */
static bool pfcount_add(struct call *c, const struct entry *e, uint8_t registers[HLL_REGISTERS],
                        struct dense_batch *batch)
{
    struct hll_view v;
    if (!e)
        return true;
    if (!view_open_whole(c, e, &v))
        return false;
    if (hll_is_dense(v.bytes)) {
        batch->strings[batch->count++] = v.bytes.data;
        /* No pointer is kept to this frame, or across a yield. */
        if (batch->count == HLL_MERGE_MAX || v.bytes.data == v.room || call_is_time_sliced(c))
            batch_merge(batch, registers);
    } else if (rejects_truncated(c, v.bytes) || !hll_merge(registers, v.bytes)) {
        reply_error(c->reply, corrupt);
        return false;
    }
    call_pace(c, merge_cost(e));
    return true;
}

static void pfcount_many(struct call *c)
{
    struct call_entries found;
    _Alignas(64) uint8_t registers[HLL_REGISTERS] = {0};
    struct dense_batch batch = {.count = 0};
    bool good = true;
    if (merge_is_long(c) || !call_get_all(c, &found, 0))
        return;
    for (uint32_t i = 0; i < c->key_count && good; i++)
        good = pfcount_add(c, found.at[i], registers, &batch);
    batch_merge(&batch, registers);
    if (good)
        reply_i64(c->reply, (int64_t)hll_count_registers(registers));
    call_entries_free(&found);
}

void cmd_pfcount(struct call *c)
{
    uint64_t count;
    if (c->key_count > 1) {
        pfcount_many(c);
        return;
    }
    ks_get(c->ks, &c->keys[0], 0); /* counts as one look */
    if (!string_update(c, &c->keys[0], NULL, pfcount_build, &count))
        return;
    reply_i64(c->reply, (int64_t)count);
}

/* ---- PFMERGE ---- */

/* The union of all, destination included. False: an error was replied. */
static bool pfmerge_read(struct call *c, uint8_t registers[HLL_REGISTERS], bool *dense)
{
    struct dense_batch batch = {.count = 0};
    memset(registers, 0, HLL_REGISTERS);
    *dense = false;
    for (uint32_t i = 0; i < c->key_count; i++) {
        const struct entry *e = ks_find_open(c->ks, &c->keys[i], 0);
        if (!pfcount_add(c, e, registers, &batch))
            return false;
        uint8_t head[HLL_HEADER_BYTES];
        if (!e || *dense)
            continue;
        copy_bytes(e, head, sizeof(head));
        *dense = hll_is_dense(slice_from(head, sizeof(head)));
    }
    batch_merge(&batch, registers);
    return true;
}

static void pfmerge_write(struct call *c, struct hll *h, const uint8_t registers[HLL_REGISTERS])
{
    size_t sparse_max = c->worker->config->hll_sparse_max_bytes;
    for (uint32_t i = 0; i < HLL_REGISTERS && !hll_is_dense(slice_from(h->bytes, h->len)); i++) {
        i += (uint32_t)(bits_find(slice_from(registers + i, HLL_REGISTERS - i), true) / 8);
        if (i < HLL_REGISTERS)
            hll_raise(h, (struct hll_element){i, registers[i]}, sparse_max);
        call_pace(c, 1);
    }
    if (hll_is_dense(slice_from(h->bytes, h->len)))
        hll_dense_set_registers(h->bytes, registers); /* its own are among them */
    hll_cache_invalidate(h);
}

static enum edit_result pfmerge_edit(struct call *c, struct ks_edit *string, void *registers)
{
    uint8_t *bytes = dense_span(string);
    if (bytes)
        hll_dense_set_registers(bytes, registers);
    return bytes ? EDIT_CHANGED : EDIT_DECLINED;
}

void cmd_pfmerge(struct call *c)
{
    _Alignas(64) uint8_t registers[HLL_REGISTERS];
    struct hll h;
    bool dense;
    if (merge_is_long(c) || !pfmerge_read(c, registers, &dense))
        return;
    if (dense && string_edit_held(c, "pfadd", pfmerge_edit, registers) == EDIT_CHANGED) {
        reply_ok(c->reply);
        return;
    }
    const struct entry *old = ks_find(c->ks, &c->keys[0], KS_READ_NO_STATS);
    if (old) {
        hll_begin(&h, entry_string_len(old));
        string_copy(old, h.bytes);
    } else {
        hll_init(&h);
    }
    if (dense)
        hll_make_dense(&h); /* what could be merged can be made dense */
    pfmerge_write(c, &h, registers);
    struct entry *e = entry_of(c, &h, old);
    if (!e)
        return;
    ks_put(c->ks, &c->keys[0], e);
    call_notify(c, NOTIFY_STRING, "pfadd", &c->keys[0]);
    reply_ok(c->reply);
}

/* ---- PFDEBUG ---- */

/* True: h has become dense and is stored, or was dense already. False: an error was replied. */
static bool debug_make_dense(struct call *c, struct hll *h, const struct entry *old)
{
    if (hll_is_dense(slice_from(h->bytes, h->len)))
        return true;
    if (rejects_truncated(c, slice_from(h->bytes, h->len)) || !hll_make_dense(h)) {
        reply_error(c->reply, corrupt);
        return false;
    }
    struct entry *e = entry_of(c, h, old);
    if (e)
        ks_put(c->ks, &c->keys[0], e);
    return e != NULL;
}

static void debug_registers(struct call *c, struct hll *h, const struct entry *old)
{
    if (!debug_make_dense(c, h, old))
        return;
    reply_array(c->reply, HLL_REGISTERS);
    for (uint32_t i = 0; i < HLL_REGISTERS && call_pace(c, 1); i++)
        reply_i64(c->reply, hll_dense_register(h->bytes, i));
}

#define RUN_TEXT_SIZE 32
static size_t run_format(char text[RUN_TEXT_SIZE], const struct hll_run *run)
{
    int n = run->value > 0
                ? snprintf(text, RUN_TEXT_SIZE, "v:%u,%u ", run->value, run->len)
                : snprintf(text, RUN_TEXT_SIZE, "%c:%u ", run->bytes == 2 ? 'Z' : 'z', run->len);
    return (size_t)n;
}

static void debug_decode(struct call *c, const struct hll *h)
{
    struct slice hll = slice_from(h->bytes, h->len);
    if (hll_is_dense(hll)) {
        reply_error(c->reply, "ERR HLL encoding is not sparse");
        return;
    }
    char text[RUN_TEXT_SIZE];
    struct hll_run run;
    size_t len = 0;
    for (size_t at = HLL_HEADER_BYTES; hll_run_next(hll, &at, &run);)
        len += run_format(text, &run);
    reply_bulk_begin(c->reply, len > 0 ? len - 1 : 0);
    for (size_t at = HLL_HEADER_BYTES; hll_run_next(hll, &at, &run);) {
        size_t n = run_format(text, &run);
        len -= n;
        reply_raw(c->reply, slice_from(text, len > 0 ? n : n - 1)); /* no blank at the end */
        call_pace(c, 1);
    }
    reply_bulk_end(c->reply);
}

static void debug_to_dense(struct call *c, struct hll *h, const struct entry *old)
{
    bool was_sparse = !hll_is_dense(slice_from(h->bytes, h->len));
    if (debug_make_dense(c, h, old))
        reply_i64(c->reply, was_sparse);
}

void cmd_pfdebug(struct call *c)
{
    struct slice what = c->argv[1];
    struct hll_view v;
    struct hll h;
    const struct entry *e = ks_find(c->ks, &c->keys[0], 0);
    if (!e) {
        reply_error(c->reply, "ERR The specified key does not exist");
        return;
    }
    bool short_answer = slice_equal_word(what, "encoding");
    if (call_is_long(c, short_answer ? 1 : HLL_REGISTERS) ||
        !(short_answer ? view_open : view_open_whole)(c, e, &v))
        return;
    string_make_raw(c, &c->keys[0], e);
    if (short_answer) {
        reply_status(c->reply, hll_is_dense(v.bytes) ? "dense" : "sparse");
        return;
    }
    view_copy(&v, &h);
    if (slice_equal_word(what, "getreg"))
        debug_registers(c, &h, e);
    else if (slice_equal_word(what, "decode"))
        debug_decode(c, &h);
    else if (slice_equal_word(what, "todense"))
        debug_to_dense(c, &h, e);
    else
        reply_errorf(c->reply, "ERR Unknown PFDEBUG subcommand '%.*s'", (int)what.len,
                     (const char *)what.data);
}
