/* What of a snapshot's bytes is not a value. */
#include "check.h"
#include "persistence_worker.h"
#include "rdb_crc.h"
#include "rdb_format.h"
#include "snapshot_private.h"

void snapshot_write_head(struct snapshot *s, struct outbuf *out, uint64_t log_end)
{
    const struct keyspace *k = s->worker->ks->shared;
    struct rdb_writer w = {.out = out};
    bool times = ks_may_have_times(k);
    bool valkey =
        s->options.for_valkey && (times || slot_moves_any(&s->worker->node->persistence->moves));
    rdb_record_head(s->worker, &w,
                    valkey  ? RDB_VERSION_VALKEY
                    : times ? RDB_VERSION_TTL
                            : RDB_VERSION_WRITTEN);
    rdb_record_state(s->worker, &w, s->repl_id, log_end, valkey);
    for (unsigned i = 0; i < s->database_count; i++) {
        struct ks_size size = ks_size(k, i);
        if (size.keys == 0)
            continue;
        rdb_record_select(&w, i);
        rdb_write_byte(&w, RDB_OP_RESIZE);
        rdb_write_length(&w, size.keys);
        rdb_write_length(&w, size.expiring);
    }
}

/* ---- records ---- */

unsigned snapshot_database(const struct snapshot *s, uint16_t slot)
{
    unsigned i = 0;
    while ((uint16_t)(slot - s->databases[i].first) > s->databases[i].mask)
        i++;
    return i;
}

void snapshot_select(const struct snapshot *s, struct outbuf *out, unsigned *at, unsigned database)
{
    struct rdb_writer w = {.out = out};
    if (likely_true(!s->selects || *at == database))
        return;
    rdb_record_select(&w, database);
    *at = database;
}

void snapshot_write_entry(struct snapshot_part *p, uint16_t slot, const struct entry *e,
                          bool compress)
{
    struct rdb_writer writer = {.out = &p->out, .compress = compress};
    struct rdb_value value = snapshot_value_of(p->snapshot, e);
    if (likely_false(p->snapshot->selects))
        snapshot_select(p->snapshot, &p->out, &p->database, snapshot_database(p->snapshot, slot));
    rdb_record_entry(p->worker, &writer, e, &value);
}

/* ---- the chain ---- */

/* By whoever has the flag. */
static void chain_add(struct snapshot *s, struct slice bytes)
{
    if (s->checksum)
        s->crc = rdb_crc(s->crc, bytes.data, bytes.len);
    if (!byte_chain_append(s->chain, bytes.data, bytes.len))
        snapshot_fail(s);
    byte_chain_trim(s->chain, byte_chain_end(s->chain));
}

static bool append_begin(struct snapshot *s)
{
    return !atomic_exchange_explicit(&s->appending, true, memory_order_acquire);
}

static void append_end(struct snapshot *s)
{
    atomic_store_explicit(&s->appending, false, memory_order_release);
}

bool snapshot_append(struct snapshot *s, struct outbuf *out, const struct snapshot_value *from,
                     bool last)
{
    if (!append_begin(s))
        return false;
    bool mine = !s->stream || s->stream == from;
    struct outbuf_cursor cursor;
    while (mine && out->len > 0) {
        outbuf_cursor_reset(out, &cursor);
        struct slice bytes = outbuf_peek(out, &cursor);
        chain_add(s, bytes);
        outbuf_drop(out, bytes.len);
    }
    if (mine)
        s->stream = last ? NULL : from;
    append_end(s);
    return mine;
}

bool snapshot_part_append(struct snapshot_part *p)
{
    if (!snapshot_append(p->snapshot, &p->out, NULL, true))
        return false;
    p->database = NO_DATABASE;
    return true;
}

bool snapshot_write_end(struct snapshot *s)
{
    uint8_t end[9] = {RDB_OP_END};
    if (!append_begin(s))
        return false;
    chain_add(s, slice_from(end, 1));
    for (unsigned i = 0; i < 8; i++)
        end[1 + i] = (uint8_t)(s->checksum ? s->crc >> (8 * i) : 0);
    if (!byte_chain_append(s->chain, end + 1, 8))
        snapshot_fail(s);
    append_end(s);
    return true;
}
