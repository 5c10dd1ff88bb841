/* A resync by slot (ADR 31). The payload is an RDB file. Small values are its key records. Changes
 * and large values are commands, in auxiliary fields between the records (rdb_load.h). The
 * replication offset, the functions and the scripts come last.
 *
 * The payload goes into a byte chain, which the replicas' links read like that of a snapshot. */
#include <stdio.h>
#include <stdlib.h>
#include "barrier.h"
#include "clock.h"
#include "export_private.h"
#include "log.h"
#include "rdb_crc.h"
#include "rdb_format.h"
#include "rdb_load.h"
#include "rdb_record.h"
#include "repl_log.h"
#include "replica_link.h"
#include "reserve.h"

#define BLOCK_BYTES 65520 /* with its header, a size class of the heap */
#define AHEAD_BYTES ((uint64_t)16 << 20)
#define SLICE_BYTES ((size_t)256 << 10)
#define PROGRESS_US 5000000
/* While clients keep the lcore busy, the walk gets one part in so many of the time of all lcores.
 * Transmitting its output can cost as much again. */
#define WALK_PARTS 8

struct resync {
    struct export export;
    struct mail start;
    void (*news_run)(struct mail *mail, void *control);
    char replid[REPL_ID_SIZE + 1];
    struct byte_chain *chain;
    uint64_t crc;
    /* Not in the chain yet. The records precede the commands. */
    struct outbuf records, commands;
    uint32_t records_database;
    bool compress;
    struct outbuf state; /* the last records, as of end_offset */
    uint64_t end_offset; /* in the replication log */
    uint64_t began_us, logged_us;
    uint64_t walk_due_us; /* when the walk continues on a busy lcore */
};

static struct resync *resync_of(const struct export *x)
{
    return container_from(x, struct resync, export);
}

static struct snapshot_news *news_new(const struct resync *r, enum snapshot_stage stage)
{
    struct snapshot_news *news = must_calloc(1, sizeof(*news));
    news->mail.run = r->news_run;
    news->stage = stage;
    return news;
}

static void news_post(const struct resync *r, struct snapshot_news *news)
{
    mail_post(r->export.worker->node->control, &news->mail);
}

/* ---- the payload ---- */

static void chain_fill(struct resync *r, struct outbuf *out)
{
    bool good = !out->failed;
    while (good && out->len > 0) {
        struct outbuf_cursor cursor;
        outbuf_cursor_reset(out, &cursor);
        struct slice bytes = outbuf_peek(out, &cursor);
        r->crc = rdb_crc(r->crc, bytes.data, bytes.len);
        good = byte_chain_append(r->chain, bytes.data, bytes.len);
        outbuf_drop(out, bytes.len);
    }
    byte_chain_trim(r->chain, byte_chain_end(r->chain));
    if (!good)
        export_fail(&r->export, "Out of memory");
}

/* Ends the commands so far, so that further records can follow them. */
static void commands_wrap(struct resync *r)
{
    struct rdb_writer writer = {.out = &r->records};
    if (r->commands.len == 0 || !export_out_check(&r->export))
        return;
    rdb_write_byte(&writer, RDB_OP_AUX);
    rdb_write_string(&writer, slice_str(RDB_COMMANDS_AUX));
    rdb_write_length(&writer, r->commands.len);
    outbuf_splice(&r->records, &r->commands);
}

static void payload_flush(struct resync *r)
{
    commands_wrap(r);
    if (export_out_check(&r->export))
        chain_fill(r, &r->records);
}

static bool key_send(struct export *x, const struct entry *e, unsigned database)
{
    struct resync *r = resync_of(x);
    struct rdb_writer writer = {.out = &r->records, .compress = r->compress};
    bool is_string = entry_type(e) == OBJ_STRING;
    if (entry_key(e).len > EXPORT_SMALL_BYTES ||
        (is_string ? entry_big(e) != NULL
                   : object_expanded_bytes(entry_type(e), entry_object(e)) > EXPORT_SMALL_BYTES))
        return false;
    commands_wrap(r);
    if (r->records_database != database)
        rdb_record_select(&writer, database);
    r->records_database = database;
    struct rdb_value value = rdb_value_of(e);
    value.dialect = RDB_FOR_REDIS;
    rdb_record_entry(x->worker, &writer, e, &value);
    x->sent_keys++;
    return true;
}

/* ---- the fiber ---- */

static void payload_begin(struct resync *r)
{
    struct export *x = &r->export;
    struct rdb_writer writer = {.out = &r->records};
    rdb_record_head(x->worker, &writer, RDB_VERSION_TTL);
    rdb_record_aux(&writer, RDB_COMMANDS_AUX, "");
    struct snapshot_news *news = news_new(r, SNAPSHOT_CUT);
    news->offset = x->changes.reader.offset;
    CHECK(chain_reader_open(&news->payload, r->chain, 0));
    news_post(r, news);
}

static void end_in_barrier(void *arg, uint64_t log_end)
{
    struct resync *r = arg;
    struct export *x = &r->export;
    struct rdb_writer writer = {.out = &r->state};
    x->answered = true;
    export_source_check(x);
    if (x->failed)
        return;
    r->end_offset = log_end;
    rdb_record_state(x->worker, &writer, r->replid, log_end, false);
    rdb_write_byte(&writer, RDB_OP_END);
}

static void payload_end(struct resync *r)
{
    struct export *x = &r->export;
    uint8_t checksum[8];
    write_barrier(x->worker, end_in_barrier, r);
    export_await(x);
    export_changes_drain_to(x, r->end_offset);
    payload_flush(r);
    chain_fill(r, &r->state);
    for (unsigned i = 0; i < sizeof(checksum); i++)
        checksum[i] = (uint8_t)(r->crc >> (8 * i));
    outbuf_append(&r->state, checksum, sizeof(checksum));
    chain_fill(r, &r->state);
    if (x->failed)
        return;
    log_notice("Resync by slot: all keys are queued for the replicas, as of offset %llu",
               (unsigned long long)r->end_offset);
    struct snapshot_news *news = news_new(r, SNAPSHOT_COMPLETE);
    news->payload_end = byte_chain_end(r->chain);
    chain_reader_copy(&news->log, &x->changes.reader);
    news_post(r, news);
    x->ending = true;
}

static void resync_main(void *arg)
{
    struct export *x = arg;
    export_changes_open(x);
    if (!x->failed)
        payload_begin(resync_of(x));
    export_keys(x);
    if (!x->failed)
        payload_end(resync_of(x));
}

/* ---- each loop iteration ---- */

static uint64_t limit_bytes(const struct export *x)
{
    return x->worker->config->snapshot_memory_limit_bytes;
}

static uint64_t ahead_bytes(const struct export *x)
{
    return limit_bytes(x) / 4 < AHEAD_BYTES ? limit_bytes(x) / 4 : AHEAD_BYTES;
}

/* The fastest replica sets the pace. replica_limits.c disconnects one that falls behind it by half
 * of the limit, and spills the changes for one that cannot keep up with them. */
static bool is_far_ahead(const struct export *x)
{
    const struct byte_chain *chain = resync_of(x)->chain;
    return byte_chain_unread(chain) > ahead_bytes(x) ||
           byte_chain_held(chain) > limit_bytes(x) / 4 * 3;
}

/* The changes are forwarded meanwhile, so a slow walk needs no more memory than a fast one. */
static bool is_ahead(const struct export *x)
{
    uint64_t now_us = x->worker->now_us;
    return (now_us < x->clients_until_us && now_us < resync_of(x)->walk_due_us) || is_far_ahead(x);
}

static void walk_charge(struct resync *r, uint64_t start_tsc)
{
    const struct worker *w = r->export.worker;
    uint64_t took_us = (clock_tsc() - start_tsc) * 1000000 / clock_tsc_hz() + 1;
    r->walk_due_us = w->now_us + took_us * WALK_PARTS / w->node->lcore_count;
}

static void buffer_check(struct resync *r)
{
    struct export *x = &r->export;
    uint64_t held = byte_chain_held(r->chain), lag = export_changes_lag(x);
    /* Blocks live only while a reader has yet to pass them. */
    if (byte_chain_unread(r->chain) > held + 2 * BLOCK_BYTES)
        export_fail(x, "Its replicas have disconnected");
    else if (held + lag + x->pending.bytes + x->deferred.commands.len > limit_bytes(x))
        export_fail(x,
                    "It needs more than snapshot-memory-limit: %llu bytes are queued for the "
                    "replicas, and %llu of the replication log are unread",
                    (unsigned long long)held + x->deferred.commands.len, (unsigned long long)lag);
}

static void progress_log(struct resync *r)
{
    const struct export *x = &r->export;
    uint64_t now_us = x->worker->now_us, keys = ks_count(x->worker->ks->shared);
    if (now_us < r->logged_us + PROGRESS_US || x->sent_keys == 0 || x->sent_keys > keys)
        return;
    r->logged_us = now_us;
    log_notice("Resync by slot: %llu of %llu keys sent, about %.0f s left",
               (unsigned long long)x->sent_keys, (unsigned long long)keys,
               (double)(now_us - r->began_us) / 1e6 * (double)(keys - x->sent_keys) /
                   (double)x->sent_keys);
}

static void resync_run(struct export *x, uint32_t budget_us)
{
    struct resync *r = resync_of(x);
    uint64_t before = r->chain ? byte_chain_end(r->chain) : 0;
    uint64_t keys_before = x->sent_keys, start_tsc = clock_tsc();
    if (!x->ending)
        export_source_check(x);
    if (x->fiber)
        export_slice(x, budget_us, SLICE_BYTES);
    if (x->ending)
        return;
    payload_flush(r);
    if (x->sent_keys > keys_before)
        walk_charge(r, start_tsc);
    if (byte_chain_end(r->chain) > before) {
        x->busy = true; /* the next iteration transmits it */
        replica_links_wake(x->worker->node);
    }
    /* One lcore compresses more slowly than a fast link transmits. */
    r->compress =
        x->worker->config->rdb_compression && byte_chain_unread(r->chain) > ahead_bytes(x) / 2;
    buffer_check(r);
    progress_log(r);
}

/* ---- the kind ---- */

static void resync_fail(struct export *x, const struct export_event *event)
{
    if (x->ending)
        return; /* it is complete */
    x->ending = true;
    log_warning("The resync by slot has failed. %s", event->text);
    news_post(resync_of(x), news_new(resync_of(x), SNAPSHOT_FAILED));
}

static void resync_end(struct export *x, bool stopped)
{
    struct resync *r = resync_of(x);
    export_data_free(x);
    outbuf_clear(&r->records);
    outbuf_clear(&r->commands);
    outbuf_clear(&r->state);
    byte_chain_free(r->chain);
    free(r);
}

static const struct export_kind resync_kind = {.whole = true,
                                               .key_send = key_send,
                                               .is_ahead = is_ahead,
                                               .is_far_ahead = is_far_ahead,
                                               .run = resync_run,
                                               .fail = resync_fail,
                                               .end = resync_end};

static void start_run(struct mail *mail, void *worker)
{
    struct resync *r = container_from(mail, struct resync, start);
    struct export *x = &r->export;
    export_init(x, &resync_kind, worker);
    x->extended = true;
    x->out = &r->commands;
    r->records.may_fail = r->commands.may_fail = r->state.may_fail = true;
    r->records_database = EXPORT_NO_DATABASE;
    r->began_us = r->logged_us = x->worker->now_us;
    r->chain = byte_chain_new(0, BLOCK_BYTES);
    if (!r->chain)
        export_fail(x, "Out of memory");
    export_begin(x, resync_main);
}

void export_resync_order(struct worker *w, const char *replid,
                         void (*news_run)(struct mail *mail, void *control))
{
    struct resync *r = must_calloc(1, sizeof(*r));
    r->start.run = start_run;
    r->news_run = news_run;
    snprintf(r->replid, sizeof(r->replid), "%s", replid);
    mail_post(&w->mailbox, &r->start);
}
