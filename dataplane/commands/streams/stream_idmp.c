#include "stream_idmp.h"
#define XXH_INLINE_ALL
#include <xxhash.h>
#include "families.h"
#include "propagate.h"

/* A duplicate is propagated as XDEL of this ID. No entry has it, so other servers do nothing. */
#define DUPLICATE_ID "0-0"

/* ---- XADD ---- */

enum stream_arg arg_stream_idmp(struct call *c, uint32_t *at, struct stream_idmp *m)
{
    uint32_t more = c->argc - 1 - *at;
    bool automatic = more >= 1 && slice_equal_word(c->argv[*at], "idmpauto");
    if (!automatic && !(more >= 2 && slice_equal_word(c->argv[*at], "idmp")))
        return STREAM_ARG_OTHER;
    if (m->pid.len > 0) {
        reply_error(c->reply, "ERR syntax error, IDMP/IDMPAUTO specified multiple times");
        return STREAM_ARG_WRONG;
    }
    m->automatic = automatic;
    m->pid = c->argv[++*at];
    m->iid = automatic ? slice_from(m->hash, sizeof(m->hash)) : c->argv[++*at];
    if (m->pid.len > 0 && m->iid.len > 0)
        return STREAM_ARG_TAKEN;
    reply_errorf(c->reply, "ERR syntax error, %s requires a non-empty %s ID",
                 automatic ? "IDMPAUTO" : "IDMP", m->pid.len == 0 ? "producer" : "idempotent");
    return STREAM_ARG_WRONG;
}

static void little_endian_store(uint8_t *to, uint64_t value)
{
    for (unsigned i = 0; i < 8; i++)
        to[i] = (uint8_t)(value >> (8 * i));
}

static void hash_add(struct call *c, XXH3_state_t *state, struct slice bytes)
{
    enum { CHUNK_BYTES = 65536 };
    for (size_t at = 0; at < bytes.len; at += CHUNK_BYTES) {
        size_t len = bytes.len - at < CHUNK_BYTES ? bytes.len - at : CHUNK_BYTES;
        XXH3_128bits_update(state, bytes.data + at, len);
        call_pace(c, work_cost(len));
    }
}

/* The iids are stored and replicated, so they must equal Redis's: the XXH3-128 of each field, its
 * length and its value, combined so that the order of the pairs does not matter. */
void stream_idmp_hash(struct call *c, struct stream_idmp *m, struct xstream_pairs pairs)
{
    XXH128_hash_t sum = {0, 0}, parity = {0, 0};
    XXH3_state_t state;
    XXH3_INITSTATE(&state);
    for (size_t i = 0; i < pairs.count; i++) {
        uint8_t length[8];
        little_endian_store(length, pairs.words[2 * i].len);
        XXH3_128bits_reset(&state);
        hash_add(c, &state, pairs.words[2 * i]);
        hash_add(c, &state, slice_from(length, sizeof(length)));
        hash_add(c, &state, pairs.words[2 * i + 1]);
        XXH128_hash_t pair = XXH3_128bits_digest(&state);
        sum.low64 += pair.low64;
        sum.high64 += pair.high64;
        parity.low64 ^= pair.low64;
        parity.high64 ^= pair.high64;
    }
    little_endian_store(m->hash, sum.low64 ^ (parity.high64 << 1 | parity.high64 >> 63));
    little_endian_store(m->hash + 8, sum.high64 ^ (parity.low64 << 1 | parity.low64 >> 63));
}

bool stream_idmp_reply_duplicate(struct call *c, struct aggregate *a, const struct stream_idmp *m,
                                 const struct xstream_id *id)
{
    struct xstream *s = a->object;
    const struct idmp_record *record = s->idmp ? idmp_find(s->idmp, m->pid, m->iid) : NULL;
    /* The primary has decided, and this node may have expired the record earlier or later. Redis
     * propagates a duplicate with "*", and release 0.6.0 with an ID that the stream has reached. */
    bool duplicate = call_is_applied(c)
                         ? !a->fresh && (!id || xstream_id_compare(*id, s->last_id) <= 0)
                         : record != NULL;
    if (!duplicate)
        return false;
    struct xstream_id original = record ? record->id : s->last_id;
    if (s->idmp)
        s->idmp->duplicates++;
    aggregate_close(c, a, true);
    /* Propagated so that WAIT after a retry covers the original entry. XADD is unsuitable: with "*"
     * a Redis replica that has expired the record adds an entry, and Redis 8.12 rejects an ID. */
    call_says(c, SAY("XDEL"), a->key->name, SAY(DUPLICATE_ID));
    reply_stream_id(c->reply, original);
    return true;
}

bool stream_idmp_count_duplicate(const struct call *c, struct xstream *s)
{
    if (!s->idmp || !call_is_applied(c) || c->argc != 3 ||
        !slice_equal(c->argv[2], SAY(DUPLICATE_ID)))
        return false;
    s->idmp->duplicates++;
    return true;
}

/* Gives the stream its state, if it has none. Returns false when out of memory. */
static bool state_create(struct call *c, struct xstream *s)
{
    if (!s->idmp)
        s->idmp = idmp_new((uint32_t)c->worker->config->stream_idmp_duration_s,
                           (uint32_t)c->worker->config->stream_idmp_maxsize);
    return s->idmp != NULL;
}

bool stream_idmp_prepare(struct call *c, struct xstream *s, struct stream_idmp *m,
                         struct xstream_id id)
{
    m->first_use = !s->idmp;
    if (!state_create(c, s))
        return false;
    m->record = idmp_insert(s->idmp, m->pid, m->iid, id);
    if (!m->record)
        stream_idmp_cancel(s, m);
    return m->record != NULL;
}

void stream_idmp_cancel(struct xstream *s, const struct stream_idmp *m)
{
    if (m->record)
        idmp_remove(s->idmp, m->record);
    if (m->first_use) {
        idmp_free(s->idmp);
        s->idmp = NULL;
    }
}

static void says_settings(struct call *c, const struct aggregate *a)
{
    const struct xstream_idmp *t = stream_of(a)->idmp;
    call_says(c, SAY("XCFGSET"), a->key->name, SAY("IDMP-DURATION"), SAY_I64(t->duration_s),
              SAY("IDMP-MAXSIZE"), SAY_I64(t->maxsize));
}

void stream_idmp_commit(struct call *c, const struct aggregate *a, const struct stream_idmp *m)
{
    struct xstream_idmp *t = stream_of(a)->idmp;
    /* The reader may have other defaults, and no state yet. */
    if (t->added++ == 0)
        says_settings(c, a);
    call_says(c, SAY("XIDMPRECORD"), a->key->name, m->pid, m->iid, SAY_ID(m->record->id));
    idmp_evict(t, m->record->producer);
    /* Expiring more than is added bounds the state even if active expiry falls behind. */
    idmp_expire(t, c->ks->now_ms, 2);
}

/* Returns false after an error reply. */
static bool stream_find_existing(struct call *c, struct aggregate *a)
{
    if (!aggregate_find(c, &c->keys[0], OBJ_STREAM, a))
        return false;
    if (!a->object)
        reply_error(c->reply, REPLY_NO_KEY);
    return a->object != NULL;
}

/* ---- XIDMPRECORD ---- */

void cmd_xidmprecord(struct call *c)
{
    struct stream_idmp m = {.pid = c->argv[2], .iid = c->argv[3]};
    struct pace pace = call_pacer(c);
    struct aggregate a;
    struct xstream_id id;
    if (!arg_stream_id(c, c->argv[4], &id))
        return;
    if (m.pid.len == 0 || m.iid.len == 0) {
        reply_errorf(c->reply, "ERR %s ID must be non-empty",
                     m.pid.len == 0 ? "producer" : "idempotent");
        return;
    }
    if (!stream_find_existing(c, &a) || call_is_long(c, stream_lookups_cost(a.object, 1)))
        return;
    struct xstream *s = a.object;
    const struct idmp_record *known = s->idmp ? idmp_find(s->idmp, m.pid, m.iid) : NULL;
    if (!call_is_applied(c) && !xstream_contains(s, id, &pace)) {
        reply_error(c->reply, "ERR No such message in stream");
    } else if (known && xstream_id_compare(known->id, id) == 0) {
        reply_ok(c->reply);
    } else if (known && !call_is_applied(c)) {
        reply_error(c->reply,
                    "ERR IID already exists for this producer with a different stream ID");
    } else if (stream_idmp_prepare(c, s, &m, id)) {
        stream_idmp_commit(c, &a, &m);
        aggregate_close(c, &a, true);
        reply_ok(c->reply);
    } else {
        stream_change_failed(c, &a, REPLY_OOM);
    }
}

/* ---- XCFGSET ---- */

struct setting {
    const char *word, *name, *unit;
    int64_t max, value; /* value 0: not given */
};

/* Returns false after an error reply. */
static bool setting_parse(struct call *c, struct setting *setting, struct slice text)
{
    if (setting->value != 0) {
        reply_errorf(c->reply, "ERR %s specified multiple times", setting->name);
        return false;
    }
    if (!arg_i64(c, text, &setting->value))
        return false;
    if (setting->value >= 1 && setting->value <= setting->max)
        return true;
    reply_errorf(c->reply, "ERR %s must be between 1 and %d %s", setting->name, (int)setting->max,
                 setting->unit);
    return false;
}

/* Returns false after an error reply. */
static bool settings_parse(struct call *c, struct setting *duration, struct setting *maxsize)
{
    if (c->argc == 2) {
        reply_error(c->reply, "ERR At least one parameter must be specified");
        return false;
    }
    for (uint32_t at = 2; at < c->argc; at += 2) {
        struct setting *setting = slice_equal_word(c->argv[at], maxsize->word) ? maxsize : duration;
        if (at + 1 == c->argc || !slice_equal_word(c->argv[at], setting->word)) {
            reply_error(c->reply, REPLY_SYNTAX);
            return false;
        }
        if (!setting_parse(c, setting, c->argv[at + 1]))
            return false;
    }
    return true;
}

void cmd_xcfgset(struct call *c)
{
    enum { RECORD_COST = 8, RECORDS_PER_STEP = 64 };
    struct setting duration = {"idmp-duration", "IDMP-DURATION", "seconds", IDMP_DURATION_MAX_S, 0};
    struct setting maxsize = {"idmp-maxsize", "IDMP-MAXSIZE", "entries", IDMP_MAXSIZE_MAX, 0};
    struct aggregate a;
    if (!stream_find_existing(c, &a) || !settings_parse(c, &duration, &maxsize))
        return;
    struct xstream *s = a.object;
    bool first_use = !s->idmp;
    if (!first_use && call_is_long(c, RECORD_COST * (uint64_t)s->idmp->by_time.count))
        return;
    if (!state_create(c, s)) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    struct xstream_idmp *t = s->idmp;
    uint32_t duration_s = duration.value ? (uint32_t)duration.value : t->duration_s;
    uint32_t size = maxsize.value ? (uint32_t)maxsize.value : t->maxsize;
    if (first_use || duration_s != t->duration_s || size != t->maxsize) {
        uint32_t budget = RECORDS_PER_STEP;
        for (; !idmp_clear_some(t, &budget); budget = RECORDS_PER_STEP)
            call_pace(c, RECORD_COST * RECORDS_PER_STEP);
        t->duration_s = duration_s;
        t->maxsize = size;
        aggregate_close(c, &a, true);
        says_settings(c, &a);
    }
    reply_ok(c->reply);
}
