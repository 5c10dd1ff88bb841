#include "rdb_record.h"
#include "aof_rewrite.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "eviction_policy.h"
#include "module_keys.h"
#include "persistence_worker.h"
#include "rdb_format.h"
#include "rdb_load.h"
#include "rdb_load.h"
#include "rdb_save.h"
#include "repl_log.h"
#include "upcalls.h"

void rdb_record_aux(struct rdb_writer *w, const char *name, const char *value)
{
    rdb_write_byte(w, RDB_OP_AUX);
    rdb_write_string(w, slice_str(name));
    rdb_write_string(w, slice_str(value));
}

static void aux_number(struct rdb_writer *w, const char *name, uint64_t value)
{
    char text[24];
    snprintf(text, sizeof(text), "%" PRIu64, value);
    rdb_record_aux(w, name, text);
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

void rdb_record_select(struct rdb_writer *w, unsigned database)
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

static void site_write(struct rdb_writer *out, struct site_slots *site)
{
    struct text lines = {0};
    site_slots_save(site, &lines);
    if (lines.len > 0) {
        rdb_write_byte(out, RDB_OP_AUX);
        rdb_write_string(out, slice_str(SITE_SLOTS_AUX));
        text_write(out, slice_from(lines.data, lines.len));
    }
    free(lines.data);
}

void rdb_record_head(struct worker *w, struct rdb_writer *out, unsigned version)
{
    char magic[24];
    if (version >= RDB_VERSION_VALKEY)
        snprintf(magic, sizeof(magic), "VALKEY%03u", version);
    else
        snprintf(magic, sizeof(magic), "REDIS%04u", version);
    outbuf_append(out->out, magic, strlen(magic));
    rdb_record_aux(out, "redis-ver", RDB_OWN_WRITER);
    aux_number(out, "redis-bits", 64);
    aux_number(out, "ctime", (uint64_t)w->now_ms / 1000);
    aux_number(out, "used-mem", ks_used_bytes(w->ks->shared));
    if (ks_records_valkey_rules(w->ks->shared))
        aux_number(out, VALKEY_RULES_AUX, 1);
    if (ks_json_version(w->ks->shared) != JSON_VERSION_UNKNOWN)
        aux_number(out, JSON_VERSION_AUX, ks_json_version(w->ks->shared));
}

static void history_aux(struct rdb_writer *out, const char *name, struct copy_history history)
{
    char text[HISTORY_TEXT_SIZE];
    if (history.count > 0)
        rdb_record_aux(out, name, (const char *)copy_history_print(&history, text).data);
}

static void history_write(struct node *node, struct rdb_writer *out, uint64_t log_end)
{
    if (aof_is_spoilt(node))
        return;
    const struct history_record record = live_history_get(&node->repl.history);
    struct history_point at = {.log_restarts = repl_log_restarts(node->repl_log),
                               .log_end = log_end,
                               .log_written = repl_log_written(node->repl_log),
                               .changes = rdb_changes_ever(node)};
    history_aux(out, COPY_HISTORY_AUX, history_record_at(&record, at));
    uint64_t synced = aof_stored(node);
    at.log_end = synced < log_end ? synced : log_end;
    if (record.is_logged && at.log_end > 0)
        history_aux(out, SYNCED_HISTORY_AUX, history_record_at(&record, at));
}

void rdb_record_state(struct worker *w, struct rdb_writer *out, const char *repl_id,
                      uint64_t log_end, bool valkey)
{
    struct node *node = w->node;
    if (repl_id[0]) {
        aux_number(out, "repl-stream-db", repl_log_database(node->repl_log));
        rdb_record_aux(out, "repl-id", repl_id);
        aux_number(out, "repl-offset", log_end);
    }
    char text[COPY_TEXT_SIZE];
    struct copy_position position = copy_tracker_get(&node->repl.copy, log_end);
    if (position.label != 0)
        rdb_record_aux(out, COPY_POSITION_AUX,
                       (const char *)copy_position_print(position, text).data);
    history_write(node, out, log_end);
    aux_number(out, "aof-base", 0);
    site_write(out, &node->persistence->site);
    slot_moves_each_import(&node->persistence->moves,
                           valkey ? import_write_for_valkey : import_write, out);
    (void)upcalls.scripts->each(node, script_write, out);
    for (const struct function_library *f = node->persistence->functions.first; f; f = f->next) {
        rdb_write_byte(out, RDB_FUNCTION);
        text_write(out, slice_from(f->code, f->len));
    }
}

/* Like Redis, writes only the clock that the eviction policy uses. */
static void clock_write(struct worker *w, struct rdb_writer *out, const struct entry *e)
{
    int policy = w->config->maxmemory_policy;
    if (eviction_uses_idle(policy)) {
        rdb_write_byte(out, RDB_OP_IDLE);
        rdb_write_length(out, entry_idle_s(e, w->now_ms));
    } else if (eviction_is_lfu(policy)) {
        rdb_write_byte(out, RDB_OP_FREQUENCY);
        rdb_write_byte(out, entry_frequency(e, w->now_ms));
    }
}

void rdb_record_key(struct worker *w, struct rdb_writer *out, const struct entry *e,
                    const struct rdb_value *value)
{
    struct slice key = entry_key(e);
    if (entry_expiry_ms(e) != EXPIRY_NONE) {
        rdb_write_byte(out, RDB_OP_EXPIRY_MS);
        rdb_write_le(out->out, (uint64_t)entry_expiry_ms(e), 8);
    }
    clock_write(w, out, e);
    rdb_write_byte(out, rdb_value_type(value));
    text_write(out, key);
}

void rdb_record_entry(struct worker *w, struct rdb_writer *out, const struct entry *e,
                      const struct rdb_value *value)
{
    out->incompressible = &w->persistence->incompressible;
    rdb_record_key(w, out, e, value);
    if (likely_true(value->type == OBJ_STRING))
        rdb_write_string(out, value->text);
    else
        rdb_value_write(out, value);
}
