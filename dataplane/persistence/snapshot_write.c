/* What of a snapshot's bytes is not a value. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include "check.h"
#include "clock.h"
#include "eviction_policy.h"
#include "persistence_worker.h"
#include "rdb_crc.h"
#include "rdb_format.h"
#include "rdb_load.h"
#include "repl_log.h"
#include "snapshot_private.h"

static void append_le(struct outbuf *out, uint64_t value)
{
    uint8_t bytes[8];
    for (unsigned i = 0; i < sizeof(bytes); i++, value >>= 8)
        bytes[i] = (uint8_t)value;
    outbuf_append(out, bytes, sizeof(bytes));
}

static void aux(struct rdb_writer *w, const char *name, const char *value)
{
    rdb_write_byte(w, RDB_OP_AUX);
    rdb_write_string(w, slice_str(name));
    rdb_write_string(w, slice_str(value));
}

static void aux_number(struct rdb_writer *w, const char *name, uint64_t value)
{
    char text[24];
    snprintf(text, sizeof(text), "%" PRIu64, value);
    aux(w, name, text);
}

/* Strings longer than what is compressed at once are rare here. */
static void text_write(struct rdb_writer *w, struct slice text)
{
    if (likely_true(text.len <= RDB_LZF_PIECE)) {
        rdb_write_string(w, text);
        return;
    }
    rdb_write_length(w, text.len);
    outbuf_append(w->out, text.data, text.len);
}

static void select_write(struct rdb_writer *w, unsigned database)
{
    rdb_write_byte(w, RDB_OP_SELECT);
    rdb_write_length(w, database);
}

static void script_write(void *arg, struct slice text)
{
    rdb_write_byte(arg, RDB_OP_AUX);
    rdb_write_string(arg, slice_str(SAVED_SCRIPT_AUX));
    text_write(arg, text);
}

static void import_write(void *arg, const struct slot_move *move)
{
    char *text = slot_move_aux(move);
    rdb_write_byte(arg, RDB_OP_AUX);
    rdb_write_string(arg, slice_str(SLOT_MOVE_AUX));
    text_write(arg, slice_str(text));
    free(text);
}

static void import_write_for_valkey(void *arg, const struct slot_move *move)
{
    rdb_write_byte(arg, RDB_OP_SLOT_MOVE);
    text_write(arg, slice_from(move->text, move->len));
    rdb_write_length(arg, hash_slot_set_ranges(&move->slots));
    for (unsigned first = 0, last; hash_slot_set_next_range(&move->slots, &first, &last);
         first = last + 1) {
        rdb_write_length(arg, first);
        rdb_write_length(arg, last);
    }
}

void snapshot_write_head(struct snapshot *s, struct outbuf *out, uint64_t log_end)
{
    char magic[16];
    const struct keyspace *k = s->worker->ks->shared;
    struct rdb_writer w = {.out = out};
    bool times = ks_may_have_times(k);
    struct slot_moves *moves = &s->worker->node->persistence->moves;
    bool valkey = s->options.for_valkey && (times || slot_moves_any(moves));
    if (valkey)
        snprintf(magic, sizeof(magic), "VALKEY%03d", RDB_VERSION_VALKEY);
    else
        snprintf(magic, sizeof(magic), "REDIS%04d", times ? RDB_VERSION_TTL : RDB_VERSION_WRITTEN);
    outbuf_append(out, magic, strlen(magic));
    aux(&w, "redis-ver", "7.0.15");
    aux_number(&w, "redis-bits", 64);
    aux_number(&w, "ctime", (uint64_t)s->worker->now_ms / 1000);
    aux_number(&w, "used-mem", ks_used_bytes(k));
    if (s->repl_id[0]) {
        aux_number(&w, "repl-stream-db", repl_log_database(s->worker->node->repl_log));
        aux(&w, "repl-id", s->repl_id);
        aux_number(&w, "repl-offset", log_end);
    }
    aux_number(&w, "aof-base", 0);
    slot_moves_each_import(moves, valkey ? import_write_for_valkey : import_write, &w);
    (void)saved_script_hooks->each(s->worker->node, script_write, &w);
    for (const struct function_library *f = s->worker->node->persistence->functions; f;
         f = f->next) {
        rdb_write_byte(&w, RDB_FUNCTION);
        text_write(&w, slice_from(f->code, f->len));
    }
    for (unsigned i = 0; i < s->database_count; i++) {
        struct ks_size size = ks_size(k, i);
        if (size.keys == 0)
            continue;
        select_write(&w, i);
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
    select_write(&w, database);
    *at = database;
}

/* As Redis: only what the policy in force goes by. */
static void write_past(struct worker *w, struct rdb_writer *out, const struct entry *e)
{
    int policy = w->config->maxmemory_policy;
    if (eviction_is_lru(policy)) {
        rdb_write_byte(out, RDB_OP_IDLE);
        rdb_write_length(out, entry_idle_s(e, w->now_ms));
    } else if (eviction_is_lfu(policy)) {
        rdb_write_byte(out, RDB_OP_FREQUENCY);
        rdb_write_byte(out, entry_frequency(e, w->now_ms));
    }
}

void snapshot_write_key(struct worker *w, struct rdb_writer *out, const struct entry *e,
                        const struct rdb_value *value)
{
    struct slice key = entry_key(e);
    if (entry_expiry_ms(e) != EXPIRY_NONE) {
        rdb_write_byte(out, RDB_OP_EXPIRY_MS);
        append_le(out->out, (uint64_t)entry_expiry_ms(e));
    }
    write_past(w, out, e);
    rdb_write_byte(out, rdb_value_type(value));
    text_write(out, key);
}

void snapshot_write_entry(struct snapshot_part *p, uint16_t slot, const struct entry *e,
                          bool compress)
{
    struct rdb_writer writer = {.out = &p->out, .compress = compress};
    struct rdb_value value = snapshot_value_of(p->snapshot, e);
    if (likely_false(p->snapshot->selects))
        snapshot_select(p->snapshot, &p->out, &p->database, snapshot_database(p->snapshot, slot));
    snapshot_write_key(p->worker, &writer, e, &value);
    if (likely_true(value.type == OBJ_STRING)) {
        rdb_write_string(&writer, value.text);
        return;
    }
    struct rdb_encoder encoder;
    rdb_encoder_init(&encoder, &value);
    while (!rdb_encoder_step(&encoder, &writer, INT64_MAX))
        continue;
    rdb_encoder_fini(&encoder);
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
