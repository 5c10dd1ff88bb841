#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#define XXH_INLINE_ALL
#include <xxhash.h>
#include "backup_files.h"
#include "request.h"
#include "restore_limits.h"
#include "site_slots.h"
#include "tool_backup.h"

/* The replies to a batch fit into the socket buffers, so sending it cannot deadlock. */
#define BATCH_BYTES ((size_t)64 << 10)
#define KEEPALIVE_MS 500                    /* below any value of the directive timeout */
#define LARGE_BATCH_BYTES ((size_t)1 << 20) /* may exceed a limit on requests */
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
    int64_t clock_offset_ms;
    size_t largest_batch;
    bool was_full; /* in the rehearsal */
};

struct library_digest {
    uint64_t name, code;
};

struct restore {
    struct survey *survey;
    struct backup_file *files, *file;
    struct rdb_commands reader;
    struct target *targets, *targets_end, *current, *owners[SLOTS];
    const struct backup_file *sources[SLOTS]; /* the last file with a key in the slot */
    struct restore_need *needs;               /* by slot */
    struct restore_encodings encodings;       /* to which the needs apply */
    struct text libraries;                    /* their FUNCTION LOAD commands */
    struct text library_digests;              /* a struct library_digest for each */
    unsigned library_count;
    int64_t clock_offset_ms; /* of the node on the command line */
    bool has_strings, has_objects, has_libraries;
    const struct backup_file *partial; /* the last partial copy among the files */
    bool overlaps, rehearsing, failed;
    uint16_t last_database;
    uint64_t keys, sent_keys, keepalive_ms;
};

/* Returns the node's Unix time minus tool_now_ms(). The local wall clock may be wrong. */
static int64_t clock_offset_ms(const struct member *m)
{
    return (int64_t)(member_number(m, "server_time_usec") / 1000) - (int64_t)tool_now_ms();
}

static bool is_wanted(const struct restore *r, unsigned slot)
{
    const struct tool_options *o = r->survey->options;
    int64_t offset_ms = r->owners[slot] ? r->owners[slot]->clock_offset_ms : r->clock_offset_ms;
    /* Writing an expired key would delete a live one of the same name. */
    if (rdb_commands_key_expired(&r->reader, (int64_t)tool_now_ms() + offset_ms))
        return false;
    /* The keys of an unfinished import are incomplete copies of another node's. */
    for (const struct slot_move *m = r->reader.load.info.moves; m; m = m->next)
        if (!r->file->listed && m->state == SLOT_MOVE_IMPORTING &&
            hash_slot_set_has(&m->slots, slot))
            return false;
    return hash_slot_set_has(&r->file->slots, slot) && (!o->has_slots || o->slots[slot]);
}

/* ---- sending ---- */

static bool reply_accept(const struct restore *r, struct target *t)
{
    struct tool_client *c = &t->member->client;
    if (client_receive(c))
        return true;
    /* The flush will free memory. */
    bool full = r->rehearsing && r->survey->options->flush && c->reply &&
                strncmp(c->reply->str, "OOM", 3) == 0;
    t->was_full |= full;
    return full;
}

/* Receives the replies to the previous batch, and sends the next. */
static void batch_send(struct restore *r, struct target *t)
{
    struct tool_client *c = &t->member->client;
    uint8_t buffer[BATCH_BYTES];
    bool ok = !t->out.failed;
    if (r->failed)
        return;
    for (; ok && t->in_flight > 0; t->in_flight--)
        ok = reply_accept(r, t);
    if (t->out.len > t->largest_batch)
        t->largest_batch = t->out.len;
    while (ok && t->out.len > 0)
        ok = client_send(c, slice_from(buffer, outbuf_take(&t->out, buffer, sizeof(buffer))));
    t->in_flight = t->queued;
    t->queued = 0;
    r->failed = !ok;
    if (!ok)
        tool_error("%s", t->out.failed ? "Out of memory" : c->error);
    bool rejected =
        c->reply && c->reply->type == REDIS_REPLY_ERROR && !strstr(c->error, "Protocol error");
    if (!ok && !rejected && t->largest_batch > LARGE_BATCH_BYTES)
        tool_error("A large value needs a proto-max-bulk-len and a client-query-buffer-limit of at "
                   "least %zu on %s",
                   t->largest_batch, c->name);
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

/* --flush would otherwise delete slots that a backup has omitted. */
static bool files_cover_slots(const struct restore *r)
{
    const struct tool_options *o = r->survey->options;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        const struct backup_file *f = r->files;
        while (f && !hash_slot_set_has(&f->slots, slot))
            f = f->next;
        if (!f && (!o->has_slots || o->slots[slot]))
            return TOOL_FAIL("The backup omits slot %u. Pass --slots with slots that its manifest "
                             "lists for a file",
                             slot);
    }
    return true;
}

static struct outbuf *key_measure(struct rdb_commands *c, unsigned slot, uint16_t database)
{
    struct restore *r = container_from(c, struct restore, reader);
    struct restore_need *need = &r->needs[slot];
    if (!is_wanted(r, slot))
        return NULL;
    if (r->sources[slot] != r->file)
        need->last_keys = need->last_bytes = need->last_object_bytes = 0;
    r->sources[slot] = r->file;
    restore_need_add(need, c->load.file.name, c->value, c->load.file.expiry_ms != EXPIRY_NONE,
                     &r->encodings.limits);
    return NULL;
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
    r->has_objects |= c->value->object != NULL;
    r->has_strings |= c->value->object == NULL;
    r->last_database = database > r->last_database ? database : r->last_database;
    r->keys++;
    return key_measure(c, slot, database);
}

/* Warns if the previous file with this library has another version of it. */
static void library_compare(struct restore *r, const struct function_library *f)
{
    char line[256];
    snprintf(line, sizeof(line), "%.*s", (int)(f->len < sizeof(line) ? f->len : sizeof(line) - 1),
             (const char *)f->code);
    const char *name = strcasestr(line, "name=") ?: line;
    size_t len = strcspn(name, " \t\r\n");
    struct library_digest own = {XXH3_64bits(name, len), XXH3_64bits(f->code, f->len)}, other;
    for (size_t end = r->library_digests.len; end > 0; end -= sizeof(other)) {
        memcpy(&other, r->library_digests.data + end - sizeof(other), sizeof(other));
        if (other.name != own.name)
            continue;
        if (other.code != own.code)
            tool_print("Warning: %s has another version of the library with %.*s than an earlier "
                       "file. Every shard gets the last version.",
                       r->file->path, (int)len, name);
        break;
    }
    text_append(&r->library_digests, (const char *)&own, sizeof(own));
}

static void libraries_collect(struct restore *r, const struct function_library *f)
{
    for (; f; f = f->next, r->library_count++) {
        struct slice argv[] = {WORD("FUNCTION"), WORD("LOAD"), WORD("REPLACE"),
                               slice_from(f->code, f->len)};
        request_append(&r->libraries, argv, count_of(argv));
        library_compare(r, f);
    }
}

/* Only validates the files while there are no targets. */
static bool files_read(struct restore *r)
{
    const struct rdb_load_info *info = &r->reader.load.info;
    bool with_code = !r->survey->options->has_slots;
    r->reader.route = r->targets ? key_route : key_count;
    r->sent_keys = 0;
    r->reader.pause = commands_send;
    for (r->file = r->files; r->file; r->file = r->file->next) {
        const char *cause =
            backup_file_read(r->file, &r->reader, r->targets ? NULL : &r->encodings.limits);
        if (!r->targets && !r->file->listed && info->site &&
            site_lines_have_position(slice_str(info->site)))
            tool_print("Warning: %s is from a node that is or was a standby. A slot that it was "
                       "copying at the time is incomplete.",
                       r->file->path);
        if (info->is_partial)
            r->partial = r->file;
        r->has_libraries |= info->functions != NULL;
        if (with_code && !r->targets)
            libraries_collect(r, info->functions);
        for (struct target *t = r->targets; with_code && t < r->targets_end; t++)
            code_queue(t, info);
        rdb_load_fini(&r->reader.load);
        if (cause && !r->failed && !tool_interrupted())
            tool_error("Cannot restore %s: %s", r->file->path, cause);
        if (cause || !batches_finish(r))
            return false;
        if (r->targets && !r->rehearsing)
            tool_print("Sent %s (%" PRIu64 " of %" PRIu64 " keys).", r->file->path, r->sent_keys,
                       r->keys);
    }
    return true;
}

/* ---- the cluster ---- */

/* Measures the files again if the primary has other encodings than the last node. */
static bool needs_update(struct restore *r, struct member *m)
{
    const struct type_limits measured = r->encodings.limits;
    if (!restore_encodings_read(&m->client, &r->encodings))
        return false;
    if (!r->has_objects || memcmp(&measured, &r->encodings.limits, sizeof(measured)) == 0)
        return true;
    /* A node with the directive timeout would close its connection meanwhile. */
    for (unsigned i = 0; i < r->survey->list.count; i++)
        client_close(&r->survey->members[i].client);
    memset(r->needs, 0, SLOTS * sizeof(*r->needs));
    r->reader.route = key_measure;
    for (r->file = r->files; r->file; r->file = r->file->next) {
        const char *cause = backup_file_read(r->file, &r->reader, &r->encodings.limits);
        rdb_load_fini(&r->reader.load);
        if (cause)
            return TOOL_FAIL("Cannot restore %s: %s", r->file->path, cause);
    }
    return true;
}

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
    t->clock_offset_ms = clock_offset_ms(m);
    bool has_keys = memmem(m->report.data, m->report.len, ":keys=", 6) != NULL;
    if (!o->replace && !o->flush &&
        (has_keys || (r->library_count > 0 && member_number(m, "number_of_libraries") > 0)))
        return TOOL_FAIL("%s already has %s. Pass --replace to overwrite those of the same names, "
                         "or --flush to delete them first",
                         m->client.name, has_keys ? "keys" : "function libraries");
    if (o->has_slots && r->has_libraries && member_number(m, "number_of_libraries") == 0)
        tool_print("Warning: %s has no function libraries, and --slots does not restore those of "
                   "the files. Copy them from another shard with FUNCTION DUMP and RESTORE.",
                   m->client.name);
    snprintf(select, sizeof(select), "SELECT %u", r->last_database);
    if (!client_call(&m->client, REDIS_REPLY_STATUS, select))
        return TOOL_FAIL("%s. The files need 'cluster-databases %u'", m->client.error,
                         r->last_database + 1u);
    unsigned index = (unsigned)(m - r->survey->members);
    return needs_update(r, m) &&
           restore_limits_check(r->survey, index, r->needs, r->encodings.known);
}

static bool targets_find(struct restore *r)
{
    struct survey *s = r->survey;
    if (!survey_discover(s) || (s->options->has_slots && !survey_measure(s)))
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

static void targets_disconnect(struct restore *r)
{
    for (struct target *t = r->targets; t < r->targets_end; t++) {
        client_close(&t->member->client);
        t->database = 0;
    }
}

/* ---- before the first change ---- */

/* Sends a command with an invalid argument. The error shows whether the command is disabled or
 * forbidden. Unlike ACL DRYRUN, this needs no other permission. */
static bool probe(struct tool_client *c, const char *command)
{
    return client_call(c, REDIS_REPLY_STATUS, command) ||
           (c->refused && !strstr(c->error, "permissions to run") &&
            !strstr(c->error, "unknown command"));
}

static bool targets_probe(struct restore *r)
{
    const struct tool_options *o = r->survey->options;
    const struct {
        bool needed;
        const char *command;
    } probes[] = {
        {o->flush && !o->has_slots, "FLUSHALL invalid"},
        {o->flush && !o->has_slots, "FUNCTION FLUSH invalid"},
        {o->flush && o->has_slots, "CLUSTER FLUSHSLOT invalid"},
        {r->library_count > 0, "FUNCTION LOAD invalid"},
        {r->has_strings, "SET key value invalid"},
        {r->has_objects, "RESTORE key invalid invalid"},
        {true, "WAIT invalid invalid"},
    };
    targets_disconnect(r);
    for (struct target *t = r->targets; t < r->targets_end; t++)
        for (size_t i = 0; i < count_of(probes); i++)
            if (probes[i].needed && !probe(&t->member->client, probes[i].command))
                return TOOL_FAIL("%s", t->member->client.error);
    return true;
}

/* Sends the whole restore inside a transaction that is never executed. The nodes apply their own
 * rules to each command: permissions, renamed commands, limits on requests, and write refusals. */
static bool rehearse(struct restore *r)
{
    const struct tool_options *o = r->survey->options;
    for (struct target *t = r->targets; t < r->targets_end; t++) {
        struct tool_client *c = &t->member->client;
        if (client_rehearsal_begin(c))
            continue;
        if (!c->refused)
            return TOOL_FAIL("%s", c->error);
        tool_print("Warning: %s. Only the main commands are checked, but not key permissions, "
                   "request limits or write refusals.",
                   c->error);
        return targets_probe(r);
    }
    tool_print("Checking that the primaries accept every command.");
    for (struct target *t = r->targets; t < r->targets_end; t++) {
        QUEUE(t, WORD("PING"));
        QUEUE(t, WORD("WAIT"), WORD("0"), WORD("1"));
    }
    r->rehearsing = true;
    bool ok = (!o->flush || targets_flush(r)) && files_read(r);
    r->rehearsing = false;
    return ok;
}

/* The keys that a partial copy lacks are not obsolete, so it cannot replace a slot's data. */
static bool partial_check(const struct restore *r)
{
    if (!r->partial)
        return true;
    if (r->survey->options->flush)
        return TOOL_FAIL("%s is a partial copy, so --flush would delete keys that it cannot "
                         "restore. Restore it into an empty cluster, or pass --replace",
                         r->partial->path);
    tool_print("Warning: %s is a partial copy. It has only the keys that a standby has deleted or "
               "overwritten, and the active site may have newer values.",
               r->partial->path);
    return true;
}

static bool restore_check(struct restore *r)
{
    struct survey *s = r->survey;
    const struct tool_options *o = s->options;
    if (!(r->needs = calloc(SLOTS, sizeof(*r->needs))))
        return TOOL_FAIL("Out of memory");
    for (unsigned i = 0; i < o->path_count; i++)
        if (!path_add(r, o->paths[i]))
            return false;
    if (!files_cover_slots(r) || !survey_list(s))
        return false;
    struct member *seed = &s->members[s->list.myself];
    if (!member_refresh(seed))
        return TOOL_FAIL("%s", seed->client.error);
    r->clock_offset_ms = clock_offset_ms(seed);
    if (!restore_encodings_read(&seed->client, &r->encodings))
        return false;
    client_close(&seed->client); /* it would be idle for as long as the files are read */
    if (!files_read(r) || !partial_check(r))
        return false;
    tool_print("The files are valid, and have %" PRIu64 " keys to restore.", r->keys);
    /* An empty cluster has nothing to lose, and is needed urgently. */
    bool ok = targets_find(r) && (!(o->flush || o->replace || o->dry_run) || rehearse(r));
    targets_disconnect(r);
    return ok;
}

/* The rehearsal and the confirmation can take long enough for a failover or a migration. */
static bool owners_are_unchanged(struct restore *r)
{
    for (struct target *t = r->targets; t < r->targets_end; t++) {
        struct node_list view;
        if (!survey_view(&t->member->client, &view))
            return TOOL_FAIL("%s", t->member->client.error);
        bool same = view.nodes[view.myself].primary;
        for (unsigned slot = 0; slot < SLOTS; slot++)
            same &= (view.owners[slot] == view.myself) == (r->owners[slot] == t);
        node_list_free(&view);
        if (!same)
            return TOOL_FAIL("The slots of %s have changed. Run the command again",
                             t->member->client.name);
        if (!member_refresh(t->member))
            return TOOL_FAIL("%s", t->member->client.error);
        t->evicted_keys = member_number(t->member, "evicted_keys");
    }
    return true;
}

/* Only loading the libraries shows whether they compile and whether their function names conflict.
 * This loads them on one primary, and then puts its own libraries back. */
static bool libraries_try(struct restore *r)
{
    struct target *t = r->targets;
    while (t < r->targets_end && t->was_full)
        t++;
    if (r->library_count == 0 || t == r->targets_end)
        return true;
    struct tool_client *c = &t->member->client;
    if (!probe(c, "FUNCTION RESTORE invalid invalid") ||
        !client_call(c, REDIS_REPLY_STRING, "FUNCTION DUMP")) {
        tool_print("Warning: %s. The libraries are not checked.", c->error);
        return true;
    }
    struct slice undo[] = {WORD("FUNCTION"), WORD("RESTORE"),
                           slice_from(c->reply->str, c->reply->len), WORD("FLUSH")};
    request_append(&r->libraries, undo, count_of(undo));
    bool loaded = true, connected = client_call(c, REDIS_REPLY_STATUS, "FUNCTION FLUSH") &&
                                    client_send(c, slice_from(r->libraries.data, r->libraries.len));
    for (unsigned i = 0; connected && i < r->library_count; i++) {
        if (!client_receive(c) && c->reply && strncmp(c->reply->str, "OOM", 3) != 0)
            loaded = TOOL_FAIL("Cannot load a function library. %s", c->error);
        connected = c->reply != NULL;
    }
    if (!connected || (!client_receive(c) && (!loaded || !c->reply)))
        return TOOL_FAIL("%s. Its function libraries may have changed, but no key has", c->error);
    return loaded || TOOL_FAIL("Nothing was changed");
}

/* ---- after the last change ---- */

/* Names the replicas that lack the data. Returns false if one of them is reachable. */
static bool replicas_confirm(struct survey *s, const struct member *primary, long long copies)
{
    long long reachable = 0;
    for (unsigned i = 0; i < s->list.count; i++) {
        struct member *m = &s->members[i];
        if (s->list.nodes[i].failing ||
            strcmp(s->list.nodes[i].primary_id, s->list.nodes[primary - s->members].id) != 0)
            continue;
        if (!member_refresh(m)) {
            tool_print("Warning: %s. That replica may lack the restored data.", m->client.error);
            continue;
        }
        reachable++;
        if (!member_shows(m, "master_link_status", "up") ||
            member_number(m, "master_repl_offset") < member_number(primary, "master_repl_offset"))
            tool_print("The replica %s is behind its primary.", m->client.name);
    }
    return copies >= reachable ||
           TOOL_FAIL("Only %lld of the %lld reachable replicas of %s have confirmed the data",
                     copies, reachable, primary->client.name);
}

/* Acknowledged keys can be lost by eviction or by a failover. WAIT fails on a demoted node. */
static bool target_confirm(const struct restore *r, struct target *t, bool *replicated)
{
    struct member *m = t->member;
    char wait[64];
    snprintf(wait, sizeof(wait), "WAIT %u %u", m->replicas, r->survey->options->timeout_s * 500);
    const redisReply *reply = client_call(&m->client, REDIS_REPLY_INTEGER, wait);
    long long copies = reply ? reply->integer : 0;
    if (!reply || !member_refresh(m))
        return TOOL_FAIL("%s", m->client.error);
    if (copies < m->replicas)
        *replicated &= replicas_confirm(r->survey, m, copies);
    if (member_number(m, "evicted_keys") <= t->evicted_keys)
        return true;
    if (!r->survey->options->allow_eviction)
        return TOOL_FAIL("%s has evicted keys during the restore: increase its maxmemory, or pass "
                         "--allow-eviction",
                         m->client.name);
    tool_print("Warning: %s has evicted keys, which may include restored ones.", m->client.name);
    return true;
}

/* ---- the command ---- */

static const char *damage_text(const struct tool_options *o, bool flushed)
{
    if (flushed)
        return "the previous data is deleted, and keys of the files may be missing";
    if (o->flush)
        return "some primaries may have deleted their data, and no key is restored";
    if (o->replace)
        return "some keys may be overwritten, and a large one may be deleted or incomplete";
    return "some keys may be written, and a large one only in part";
}

static bool restore_write(struct restore *r)
{
    const struct tool_options *o = r->survey->options;
    if (!owners_are_unchanged(r))
        return TOOL_FAIL("Nothing was changed");
    if (o->flush && !o->has_slots && !libraries_try(r))
        return false;
    /* A process that is killed cannot warn afterwards. */
    if (o->flush)
        tool_print("Deleting the previous data. If the restore stops now, keys are missing until "
                   "you repeat it.");
    bool flushed = o->flush && targets_flush(r), replicated = true;
    bool ok = flushed == o->flush && files_read(r);
    for (struct target *t = r->targets; ok && t < r->targets_end; t++)
        ok = target_confirm(r, t, &replicated);
    if (!ok) {
        tool_error("Warning: %s", damage_text(o, flushed));
        return TOOL_FAIL("The restore is incomplete. Run it again with %s%s",
                         o->flush ? "--flush" : "--replace",
                         o->has_slots ? " and the same --slots" : "");
    }
    if (!replicated)
        return TOOL_FAIL("The primaries have all restored data, and replication continues. A "
                         "failover before it catches up would lose keys");
    tool_print("The restore is complete.");
    return true;
}

static enum tool_outcome restore_run(struct restore *r)
{
    const struct tool_options *o = r->survey->options;
    if (!restore_check(r)) {
        tool_error("Nothing was changed");
        return TOOL_FAILED;
    }
    if (o->flush)
        tool_print("All keys %s will be deleted first.",
                   o->has_slots ? "in the given slots" : "and functions of the cluster");
    enum tool_outcome consent =
        tool_consent(o->yes || o->dry_run || !(o->flush || o->replace),
                     "Overwrite the cluster's data?", "overwrite the cluster's data");
    if (consent != TOOL_DONE || o->dry_run)
        return consent;
    tool_catch_signals();
    return restore_write(r) ? TOOL_DONE : tool_interrupted() ? TOOL_STOPPED : TOOL_FAILED;
}

enum tool_outcome tool_restore(struct survey *s)
{
    struct restore r = {.survey = s};
    enum tool_outcome outcome = restore_run(&r);
    for (struct target *t = r.targets; t < r.targets_end; t++)
        outbuf_clear(&t->out);
    free(r.targets);
    free(r.needs);
    free(r.libraries.data);
    free(r.library_digests.data);
    backup_files_free(r.files);
    return outcome;
}
