/* The partial copy: it gets the old value of each key that the reconciliation of an unproved slot
 * deletes or overwrites (docs/internals/standby.md#partial-copies). */
#include <stdio.h>
#include <stdlib.h>
#include "log.h"
#include "rdb_load.h"
#include "rdb_record.h"
#include "receiver.h"

#define WRITE_BYTES THRESHOLD(BUFFERS, (size_t)1 << 20, 1000)
#define ENCODE_STEP_BYTES THRESHOLD(STEPS, 16384, 64)

/* ---- the file ---- */

static void save_fail(struct receiver *r, const char *cause)
{
    r->job->save_failed = true;
    export_fail(&r->link.export, "cannot save %s: %s", r->job->save_name, cause);
}

/* [fiber] It also waits after a failure, so that no two writes overlap. */
static void file_write(struct receiver *r, enum partial_step step, struct outbuf *bytes, size_t len)
{
    struct export *x = &r->link.export;
    struct partial_file *file = &r->save.file;
    partial_file_start(file, x->worker, step, bytes, len);
    while (partial_file_is_busy(file))
        export_yield(x, false);
    r->link.heard_us = x->worker->now_us; /* the time spent here is not the source's silence */
    if (file->error != 0 && step != PARTIAL_DISCARD)
        save_fail(r, strerror(file->error));
}

/* [fiber] */
static void file_create(struct receiver *r)
{
    struct export *x = &r->link.export;
    struct outbuf head = {.may_fail = true};
    struct rdb_writer writer = {.out = &head};
    if (atomic_load_explicit(&r->job->save_refused, memory_order_relaxed)) {
        save_fail(r, "the saved files have reached site-saved-copies-limit");
        return;
    }
    memcpy(r->save.file.state.name, r->job->save_name, SITE_FILE_SIZE);
    bool has_field_ttls = ks_may_have_times(x->worker->ks->shared);
    rdb_record_head(x->worker, &writer, has_field_ttls ? RDB_VERSION_TTL : RDB_VERSION_WRITTEN);
    rdb_record_aux(&writer, RDB_PARTIAL_AUX, "1");
    if (head.failed)
        feed_out_of_memory(&r->link);
    else
        file_write(r, PARTIAL_COMPLETE, &head, head.len);
    outbuf_clear(&head);
}

/* [fiber] Writes the records if there are many. With `completes`, it writes and syncs them all. */
static void records_flush(struct receiver *r, bool completes)
{
    struct export *x = &r->link.export;
    struct receiver_save *s = &r->save;
    if (s->records.failed)
        feed_out_of_memory(&r->link);
    if (!x->failed && s->file.state.batches == 0 && (completes || s->records.len > WRITE_BYTES))
        file_create(r);
    while (!x->failed && s->records.len > WRITE_BYTES)
        file_write(r, PARTIAL_APPEND, &s->records, WRITE_BYTES);
    if (!x->failed && completes)
        file_write(r, PARTIAL_COMPLETE, &s->records, s->records.len);
}

void receiver_save_sync(struct receiver *r)
{
    if (r->save.records.len == 0 && !r->save.records.failed)
        return;
    records_flush(r, true);
    if (r->link.export.failed ||
        atomic_exchange_explicit(&r->job->has_saved, true, memory_order_relaxed))
        return;
    log_warning("The source %s cannot prove that its history contains this site's data, so the "
                "keys and libraries that it replaces are saved to %s",
                r->link.peer, r->job->save_name);
}

/* ---- records ---- */

/* [fiber] */
static void value_encode(struct receiver *r, struct rdb_writer *writer,
                         const struct rdb_value *value)
{
    struct export *x = &r->link.export;
    struct rdb_encoder encoder;
    rdb_encoder_init(&encoder, value);
    while (!x->failed && !rdb_encoder_step(&encoder, writer, ENCODE_STEP_BYTES)) {
        records_flush(r, false);
        export_pace(x);
    }
    rdb_encoder_fini(&encoder);
}

/* [fiber] */
static void value_write(struct receiver *r, const struct held_value *v)
{
    struct receiver_save *s = &r->save;
    struct rdb_writer writer = {.out = &s->records,
                                .compress = r->link.export.worker->config->rdb_compression};
    struct rdb_value value = {.type = OBJ_STRING, .text = v->text, .big = v->big};
    if (v->view)
        value = rdb_value_frozen(v->view);
    if (s->database != v->database)
        rdb_record_select(&writer, v->database);
    s->database = v->database;
    if (v->expiry_ms != EXPIRY_NONE) {
        rdb_write_byte(&writer, RDB_OP_EXPIRY_MS);
        rdb_write_le(writer.out, (uint64_t)v->expiry_ms, sizeof(v->expiry_ms));
    }
    rdb_write_byte(&writer, rdb_value_type(&value));
    rdb_write_length(&writer, v->name.len);
    outbuf_append(writer.out, v->name.data, v->name.len);
    value_encode(r, &writer, &value);
    if (v->view && frozen_failed(v->view))
        feed_out_of_memory(&r->link);
}

void receiver_save_held(struct receiver *r)
{
    struct export *x = &r->link.export;
    for (struct held_value *v; (v = r->save.held) != NULL;) {
        r->save.held = v->next;
        if (!x->failed)
            value_write(r, v);
        export_value_free(x, v);
        records_flush(r, false);
        export_pace(x);
    }
}

void receiver_save_library(struct receiver *r, struct slice code)
{
    struct rdb_writer writer = {.out = &r->save.records};
    rdb_write_byte(&writer, RDB_FUNCTION);
    rdb_write_length(&writer, code.len);
    outbuf_append(writer.out, code.data, code.len);
}

/* ---- keys ---- */

static void name_add(struct receiver *r, const struct key *key, uint16_t database)
{
    if (!pending_add(&r->link.export.pending, key, database, true))
        feed_out_of_memory(&r->link);
}

static void value_hold(struct receiver *r, const struct entry *e, uint16_t database)
{
    const struct pending_key k = {.key.name = entry_key(e), .database = database};
    struct held_value *v = export_value_hold(&r->link.export, &k, e);
    if (!v)
        return;
    v->next = r->save.held;
    r->save.held = v;
}

void receiver_save_entry(struct receiver *r, const struct entry *e, uint16_t database, bool names)
{
    struct export *x = &r->link.export;
    const struct key key = key_in(x->worker->ks->databases[database], entry_key(e));
    if (pending_has(&x->pending, &key))
        return;
    value_hold(r, e, database);
    if (names)
        name_add(r, &key, database);
}

/* [fiber] */
static void key_save(struct receiver *r, struct slice name, uint16_t database)
{
    struct export *x = &r->link.export;
    struct ks *ks = x->worker->ks;
    const struct key key = key_in(ks->databases[database], name);
    unsigned slot = key_slot(name);
    if (!hash_slot_set_has(&r->save.unproved, slot) || !hash_slot_set_has(&r->hidden, slot))
        return;
    hash_slot_set_add(&r->save.changed, slot, slot);
    if (pending_has(&x->pending, &key))
        return;
    struct claim *claim = claim_new(1);
    if (claim)
        claim_add_key(claim, &key, false);
    if (!export_claim(x, claim))
        return;
    const struct entry *e = export_claimed_entry(ks, claim, &key);
    if (e)
        value_hold(r, e, database);
    export_release(x, claim);
    name_add(r, &key, database);
    receiver_save_held(r);
}

/* MOVE and COPY also write to a database that they name. */
static void key_save_everywhere(struct receiver *r, struct slice name)
{
    struct export *x = &r->link.export;
    for (unsigned i = 0; i < ks_databases(x->worker->ks->shared) && !x->failed; i++)
        key_save(r, name, (uint16_t)i);
}

void receiver_save_keys(struct receiver *r, const struct command *command, const struct slice *argv,
                        uint32_t argc)
{
    struct export *x = &r->link.export;
    uint32_t few[COMMAND_KEYS_INLINE], *at = few;
    if (r->database >= ks_databases(x->worker->ks->shared))
        return; /* receiver_queue() reports it */
    int count = command_keys(command, argv, argc, at, COMMAND_KEYS_INLINE);
    if (count > COMMAND_KEYS_INLINE && (at = malloc((size_t)count * sizeof(*at))))
        count = command_keys(command, argv, argc, at, (uint32_t)count);
    if (!at)
        feed_out_of_memory(&r->link);
    for (int i = 0; i < count && !x->failed; i++) {
        if (command->databases > DATABASES_SELECTED)
            key_save_everywhere(r, argv[at[i]]);
        else
            key_save(r, argv[at[i]], (uint16_t)r->database);
    }
    if (at != few)
        free(at);
}

/* ---- slots ---- */

void receiver_save_end(struct receiver *r, const struct hash_slot_set *slots)
{
    struct export *x = &r->link.export;
    struct hash_slot_set ended = r->save.unproved;
    slots_keep(&ended, slots);
    if (!slots_any(&ended))
        return;
    slots_remove(&r->save.unproved, &ended);
    for (uint32_t left = x->pending.table.count; left > 0 && !x->failed; left--) {
        const struct pending_key *k = x->pending.first;
        if (hash_slot_set_has(&r->save.unproved, key_slot(k->key.name)))
            name_add(r, &k->key, k->database);
        pending_drop_first(&x->pending);
        export_pace(x);
    }
}

void receiver_save_open(struct receiver *r)
{
    memcpy(r->save.unproved.words, r->job->unproved, sizeof(r->job->unproved));
    r->save.records.may_fail = true;
}

bool receiver_save_is_ready(struct receiver *r)
{
    if (r->save.is_ready || atomic_load_explicit(&r->job->awaits_recheck, memory_order_acquire))
        return r->save.is_ready;
    for (unsigned i = 0; i < SLOTS / 64; i++)
        r->save.unproved.words[i] |= r->job->moved[i];
    r->save.is_ready = true;
    return true;
}

void receiver_save_close(struct receiver *r)
{
    const struct partial_state *state = &r->save.file.state;
    if (state->batches == 1 || (state->batches > 1 && state->size > state->end))
        file_write(r, PARTIAL_DISCARD, &r->save.records, 0);
}

void receiver_save_free(struct receiver *r)
{
    partial_file_fini(&r->save.file);
    outbuf_clear(&r->save.records);
}
