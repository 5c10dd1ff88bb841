#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include "backup_files.h"
#include "request.h"
#include "tool_backup.h"

/* The replies to a batch fit into the socket buffers, so sending it cannot deadlock. */
#define BATCH_BYTES ((size_t)64 << 10)
#define KEEPALIVE_MS 500 /* below any value of the directive timeout */
#define WORD slice_str
#define QUEUE(t, ...)                                        \
    (request_put(&(t)->out, (struct slice[]){__VA_ARGS__},   \
                 count_of(((struct slice[]){__VA_ARGS__}))), \
     (t)->queued++)

/* A primary. It executes one batch while the tool prepares the next. */
struct target {
    struct member *member;
    struct outbuf out;
    unsigned queued, in_flight; /* commands */
    uint16_t database;
    uint64_t evicted_keys; /* before the restore */
};

struct restore {
    struct survey *survey;
    struct backup_file *files, *file;
    struct rdb_commands reader;
    struct target *targets, *targets_end, *current, *owners[SLOTS];
    const struct backup_file *sources[SLOTS]; /* the last file with a key in the slot */
    bool overlaps, has_functions, failed;
    uint16_t last_database;
    uint64_t keys, sent_keys, keepalive_ms;
};

static bool is_wanted(const struct restore *r, unsigned slot)
{
    const struct tool_options *o = r->survey->options;
    /* The keys of an unfinished import are incomplete copies of another node's. */
    for (const struct slot_move *m = r->reader.load.info.moves; m; m = m->next)
        if (!r->file->listed && m->state == SLOT_MOVE_IMPORTING &&
            hash_slot_set_has(&m->slots, slot))
            return false;
    return hash_slot_set_has(&r->file->slots, slot) && (!o->has_slots || o->slots[slot]);
}

/* ---- sending ---- */

/* Receives the replies to the previous batch, and sends the next. */
static void batch_send(struct restore *r, struct target *t)
{
    struct tool_client *c = &t->member->client;
    uint8_t buffer[BATCH_BYTES];
    bool ok = !t->out.failed;
    if (r->failed)
        return;
    for (; ok && t->in_flight > 0; t->in_flight--)
        ok = client_receive(c);
    while (ok && t->out.len > 0)
        ok = client_send(c, slice_from(buffer, outbuf_take(&t->out, buffer, sizeof(buffer))));
    t->in_flight = t->queued;
    t->queued = 0;
    r->failed = !ok;
    if (!ok)
        tool_error("%s", t->out.failed ? "Out of memory" : c->error);
}

/* Returns true once all commands have succeeded. */
static bool batches_finish(struct restore *r)
{
    for (unsigned pass = 0; pass < 2; pass++)
        for (struct target *t = r->targets; t < r->targets_end; t++)
            batch_send(r, t);
    return !r->failed;
}

static void database_select(struct target *t, uint16_t database)
{
    if (t->database != database)
        QUEUE(t, WORD("SELECT"), SINK_NUMBER(database));
    t->database = database;
}

static struct outbuf *key_route(struct rdb_commands *c, unsigned slot, uint16_t database)
{
    struct restore *r = container_from(c, struct restore, reader);
    r->current = r->owners[slot];
    if (!is_wanted(r, slot))
        return NULL;
    database_select(r->current, database);
    r->sent_keys++;
    return &r->current->out;
}

static bool commands_send(struct rdb_commands *c, unsigned written)
{
    struct restore *r = container_from(c, struct restore, reader);
    if (!r->current)
        return true;
    r->current->queued += written;
    if (r->current->out.len >= BATCH_BYTES)
        batch_send(r, r->current);
    if (tool_now_ms() >= r->keepalive_ms) {
        for (struct target *t = r->targets; t < r->targets_end; t++) {
            QUEUE(t, WORD("PING"));
            batch_send(r, t);
        }
        r->keepalive_ms = tool_now_ms() + KEEPALIVE_MS;
    }
    return !r->failed && !tool_interrupted();
}

static void code_queue(struct target *t, const struct rdb_load_info *info)
{
    for (const struct function_library *f = info->functions; f; f = f->next)
        QUEUE(t, WORD("FUNCTION"), WORD("LOAD"), WORD("REPLACE"), slice_from(f->code, f->len));
    for (const struct saved_script *s = info->scripts; s; s = s->next)
        QUEUE(t, WORD("SCRIPT"), WORD("LOAD"), slice_from(s->text, s->len));
}

/* ---- the files ---- */

static bool path_add(struct restore *r, const char *path)
{
    struct stat status;
    if (stat(path, &status) != 0)
        return TOOL_FAIL("Cannot open %s: %s", path, strerror(errno));
    if (S_ISDIR(status.st_mode)) {
        const char *cause = backup_manifest_read(path, &r->files);
        return !cause || TOOL_FAIL("Cannot use the manifest of %s: %s", path, cause);
    }
    if (strcmp(strrchr(path, '/') ?: "", "/" BACKUP_MANIFEST) == 0)
        return TOOL_FAIL("%s is not an RDB file: name only the backup's directory", path);
    if (!S_ISREG(status.st_mode))
        return TOOL_FAIL("%s is not a regular file, so it cannot be read twice", path);
    struct backup_file *f = backup_file_add(&r->files, NULL, path);
    if (f)
        hash_slot_set_add(&f->slots, 0, SLOTS - 1);
    return f || TOOL_FAIL("Out of memory");
}

static struct outbuf *key_count(struct rdb_commands *c, unsigned slot, uint16_t database)
{
    struct restore *r = container_from(c, struct restore, reader);
    if (!is_wanted(r, slot))
        return NULL;
    if (r->sources[slot] && r->sources[slot] != r->file && !r->overlaps) {
        r->overlaps = true;
        tool_print("Warning: %s and %s both have keys in slot %u. A key that is in several files "
                   "gets its value from the last one.",
                   r->sources[slot]->path, r->file->path, slot);
    }
    r->sources[slot] = r->file;
    r->last_database = database > r->last_database ? database : r->last_database;
    r->keys++;
    return NULL;
}

/* Only validates the files while there are no targets. */
static bool files_read(struct restore *r)
{
    const struct rdb_load_info *info = &r->reader.load.info;
    bool with_code = !r->survey->options->has_slots;
    r->reader.route = r->targets ? key_route : key_count;
    r->reader.pause = commands_send;
    for (r->file = r->files; r->file; r->file = r->file->next) {
        const char *cause = backup_file_read(r->file, &r->reader);
        if (!r->targets && !r->file->listed && info->site)
            tool_print("Warning: %s is from a node that is or was a standby. A slot that it was "
                       "copying at the time is incomplete.",
                       r->file->path);
        r->has_functions |= with_code && info->functions;
        for (struct target *t = r->targets; with_code && t < r->targets_end; t++)
            code_queue(t, info);
        rdb_load_fini(&r->reader.load);
        if (cause && !r->failed && !tool_interrupted())
            tool_error("Cannot restore %s: %s", r->file->path, cause);
        if (cause || !batches_finish(r))
            return false;
        if (r->targets)
            tool_print("Sent %s (%" PRIu64 " of %" PRIu64 " keys).", r->file->path, r->sent_keys,
                       r->keys);
    }
    return true;
}

/* ---- the cluster ---- */

static bool target_check(struct restore *r, struct target *t)
{
    const struct tool_options *o = r->survey->options;
    struct member *m = t->member;
    char select[32];
    if (!member_refresh(m))
        return TOOL_FAIL("%s", m->client.error);
    /* Another server could reject a payload after the flush. */
    if (!member_has(m, "slotwire_version"))
        return TOOL_FAIL("%s is not a slotwire node", m->client.name);
    if (member_has(m, "site_source_kind"))
        return TOOL_FAIL("%s belongs to a standby. Restore at the active site (%s)", m->client.name,
                         member_field(m, "site_peers"));
    t->evicted_keys = member_number(m, "evicted_keys");
    bool has_keys = memmem(m->report.data, m->report.len, ":keys=", 6) != NULL;
    if (!o->replace && !o->flush &&
        (has_keys || (r->has_functions && member_number(m, "number_of_libraries") > 0)))
        return TOOL_FAIL("%s already has %s. Pass --replace to overwrite those of the same names, "
                         "or --flush to delete them first",
                         m->client.name, has_keys ? "keys" : "function libraries");
    snprintf(select, sizeof(select), "SELECT %u", r->last_database);
    if (!client_call(&m->client, REDIS_REPLY_STATUS, select))
        return TOOL_FAIL("%s. The files need 'cluster-databases %u'", m->client.error,
                         r->last_database + 1u);
    client_close(&m->client); /* it would be idle during the confirmation */
    return true;
}

static bool targets_find(struct restore *r)
{
    struct survey *s = r->survey;
    if (!survey_discover(s))
        return false;
    if (!(r->targets = r->targets_end = calloc(s->list.count, sizeof(*r->targets))))
        return TOOL_FAIL("Out of memory");
    for (unsigned i = 0; i < s->list.count; i++) {
        if (!s->members[i].usable)
            continue;
        struct target *t = r->targets_end++;
        *t = (struct target){.member = &s->members[i], .out.may_fail = true};
        for (unsigned slot = 0; slot < SLOTS; slot++)
            if (s->list.owners[slot] == i)
                r->owners[slot] = t;
        if (!target_check(r, t))
            return false;
    }
    return true;
}

static bool targets_flush(struct restore *r)
{
    const struct tool_options *o = r->survey->options;
    for (struct target *t = r->targets; !o->has_slots && t < r->targets_end; t++) {
        QUEUE(t, WORD("FLUSHALL"));
        QUEUE(t, WORD("FUNCTION"), WORD("FLUSH"));
    }
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (o->slots[slot])
            QUEUE(r->owners[slot], WORD("CLUSTER"), WORD("FLUSHSLOT"), SINK_NUMBER(slot));
    return batches_finish(r);
}

/* Acknowledged keys can be lost by eviction or by a failover. WAIT fails on a demoted node. */
static bool target_confirm(const struct restore *r, struct target *t)
{
    struct member *m = t->member;
    char wait[64];
    snprintf(wait, sizeof(wait), "WAIT %u %u", m->replicas, r->survey->options->timeout_s * 500);
    const redisReply *copies = client_call(&m->client, REDIS_REPLY_INTEGER, wait);
    if (copies && copies->integer < m->replicas)
        tool_print("Warning: only %lld of the %u replicas of %s have the data so far.",
                   copies->integer, m->replicas, m->client.name);
    if (!copies || !member_refresh(m))
        return TOOL_FAIL("%s", m->client.error);
    return member_number(m, "evicted_keys") <= t->evicted_keys ||
           TOOL_FAIL("%s has evicted keys during the restore: increase its maxmemory",
                     m->client.name);
}

static enum tool_outcome restore_run(struct restore *r)
{
    const struct tool_options *o = r->survey->options;
    bool ok = true;
    for (unsigned i = 0; ok && i < o->path_count; i++)
        ok = path_add(r, o->paths[i]);
    if (!ok || !files_read(r))
        return TOOL_FAILED;
    tool_print("The files are valid, and have %" PRIu64 " keys to restore.", r->keys);
    if (!targets_find(r))
        return TOOL_FAILED;
    if (o->flush)
        tool_print("All keys %s will be deleted first.",
                   o->has_slots ? "in the given slots" : "and functions of the cluster");
    enum tool_outcome consent =
        tool_consent(o->yes || o->dry_run || !(o->flush || o->replace),
                     "Overwrite the cluster's data?", "overwrite the cluster's data");
    if (consent != TOOL_DONE || o->dry_run)
        return consent;
    tool_catch_signals();
    ok = (!o->flush || targets_flush(r)) && files_read(r);
    for (struct target *t = r->targets; ok && t < r->targets_end; t++)
        ok = target_confirm(r, t);
    if (ok)
        tool_print("The restore is complete.");
    else
        tool_error("The restore is incomplete. Run it again with %s",
                   o->flush ? "--flush" : "--replace");
    return ok ? TOOL_DONE : tool_interrupted() ? TOOL_STOPPED : TOOL_FAILED;
}

enum tool_outcome tool_restore(struct survey *s)
{
    struct restore r = {.survey = s};
    enum tool_outcome outcome = restore_run(&r);
    for (struct target *t = r.targets; t < r.targets_end; t++)
        outbuf_clear(&t->out);
    free(r.targets);
    backup_files_free(r.files);
    return outcome;
}
