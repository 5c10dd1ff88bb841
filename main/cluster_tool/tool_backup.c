#include "tool_backup.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include "backup_files.h"
#include "dir_sync.h"
#include "file_mode.h"
#include "payload.h"
#include "request.h"

#define RETRIES 10            /* spread over --timeout, which leaves time for a failover */
#define SITE_INFO_AGE_MS 1000 /* a standby updates INFO site only periodically */
#define CURRENT_LAG_MS 5000
#define TIME_SIZE 32

/* How current a node's data is. */
struct data_age {
    char time[TIME_SIZE];                 /* it has all writes up to this time */
    char warning[CLIENT_NAME_SIZE + 256]; /* empty if it is current */
};

struct backup {
    struct survey *survey;
    const char *directory;
    struct backup_file *files, *file; /* all that were created, and the current one */
    struct rdb_commands reader;
    struct text manifest;
    bool saved[SLOTS]; /* or not wanted */
    bool disk_failed, outdated;
    unsigned file_count;
    uint64_t keys, file_keys;
};

/* ---- the directory ---- */

static bool parent_is_writable(const char *path)
{
    char parent[PATH_MAX];
    size_t len = strlen(path);
    while (len > 0 && path[len - 1] == '/')
        len--;
    while (len > 0 && path[len - 1] != '/')
        len--;
    snprintf(parent, sizeof(parent), "%.*s", (int)len, path);
    return access(len > 0 ? parent : ".", W_OK | X_OK) == 0;
}

static bool directory_make(const char *path, bool dry_run)
{
    if (dry_run && access(path, F_OK) != 0 && errno == ENOENT && parent_is_writable(path))
        return true;
    bool exists = dry_run ? access(path, W_OK | X_OK) == 0
                          : mkdir(path, DATA_DIRECTORY_MODE) == 0 || errno == EEXIST;
    DIR *directory = exists ? opendir(path) : NULL;
    if (!directory)
        return TOOL_FAIL("Cannot create %s: %s", path, strerror(errno));
    bool empty = true;
    for (const struct dirent *e; (e = readdir(directory));)
        empty &= strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0;
    closedir(directory);
    return empty || TOOL_FAIL("%s is not empty. Give each backup a new directory", path);
}

static bool disk_check(struct backup *b, bool ok)
{
    b->disk_failed |= !ok;
    return ok || TOOL_FAIL("Cannot write to %s: %s", b->directory, strerror(errno));
}

/* Returns a descriptor, or -1. */
static int file_create(struct backup *b, const char *name)
{
    b->file = backup_file_add(&b->files, b->directory, name);
    int fd =
        b->file ? open(b->file->path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, DATA_FILE_MODE) : -1;
    if (!disk_check(b, fd >= 0) && b->file)
        b->file->path[0] = '\0'; /* it may be a concurrent run's file, which must not be deleted */
    return fd;
}

[[nodiscard]] static bool file_write(struct backup *b, int fd, struct slice bytes)
{
    ssize_t done = 0;
    for (size_t at = 0; at < bytes.len && done >= 0; at += (size_t)done)
        done = write(fd, bytes.data + at, bytes.len - at);
    return disk_check(b, done >= 0);
}

[[nodiscard]] static bool file_close(struct backup *b, int fd, bool ok)
{
    ok = ok && disk_check(b, fsync(fd) == 0 && dir_sync_of(b->file->path));
    close(fd);
    return ok;
}

/* A torn manifest does not cover all slots, so it needs no temporary name. */
static bool manifest_write(struct backup *b)
{
    int fd = file_create(b, BACKUP_MANIFEST);
    return fd >= 0 && file_close(b, fd, file_write(b, fd, slice_str(b->manifest.data))) &&
           disk_check(b, dir_sync_of(b->directory));
}

/* ---- one shard ---- */

static bool snapshot_fetch(struct backup *b, struct tool_client *c, int fd)
{
    struct payload payload = {0};
    enum payload_result result = PAYLOAD_MORE;
    char buffer[65536];
    (void)client_call(c, REDIS_REPLY_STATUS, "REPLCONF version " VALKEY_VERSION);
    if (!client_call(c, REDIS_REPLY_STATUS, "REPLCONF capa eof capa field-ttl rdb-only 1") ||
        !client_send(c, slice_str("*1\r\n$4\r\nSYNC\r\n")))
        return TOOL_FAIL("%s", c->error);
    for (struct slice in = {0}, parts[2]; result == PAYLOAD_MORE;) {
        if (in.len == 0)
            in = slice_from(buffer, client_read(c, buffer, sizeof(buffer)));
        if (in.len == 0)
            return TOOL_FAIL("%s", c->error);
        result = payload_take(&payload, &in, parts);
        if (tool_interrupted() || !file_write(b, fd, parts[0]) || !file_write(b, fd, parts[1]))
            return false;
    }
    return result == PAYLOAD_DONE || TOOL_FAIL("SYNC failed on %s: %s", c->name, payload.head);
}

/* Returns true if a standby's primary has a complete copy of these slots. */
static bool copy_is_complete(struct member *m, const struct hash_slot_set *slots)
{
    /* A fenced or halted site drops all positions on CLUSTER SITE FOLLOW, but not its data. */
    bool intact =
        member_shows(m, "site_role", "saving") && member_number(m, "site_data_time_ms") == 0;
    if (member_number(m, "site_slots_missing") == 0 || intact)
        return true;
    if (!m->client.options->has_slots ||
        !client_call(&m->client, REDIS_REPLY_STRING, "CLUSTER SITE STATUS"))
        return false;
    for (const char *at = m->client.reply->str; (at = strstr(at, ":first=")); at++) {
        unsigned first, last;
        char state[16];
        if (sscanf(at, ":first=%u,last=%u,state=%15[^,]", &first, &last, state) != 3)
            return false;
        for (unsigned slot = first; slot <= last && slot < SLOTS; slot++)
            if (hash_slot_set_has(slots, slot) && strcmp(state, "missing") == 0)
                return false;
    }
    return true;
}

/* Removes the slots that the node does not own now from the set. A slot that has left and returned
 * shows in the node's epoch, so `era` gets that, the ID of the process, and a standby's count of
 * the slots that it has copied. */
static bool ownership_read(struct member *m, struct hash_slot_set *slots, char era[128])
{
    struct node_list view;
    if (!member_refresh(m) || !survey_view(&m->client, &view))
        return TOOL_FAIL("%s", m->client.error);
    snprintf(era, 128, "%s %s %s", member_field(m, "run_id"), member_field(m, "cluster_my_epoch"),
             member_field(m, "site_reconciled_slots"));
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (view.owners[slot] != view.myself)
            slots->words[slot / 64] &= ~(UINT64_C(1) << slot % 64);
    bool serves = survey_open_slot(m->client.options, &view) == SLOTS &&
                  member_shows(m, "cluster_state", "ok");
    node_list_free(&view);
    if (!copy_is_complete(m, slots))
        return TOOL_FAIL("%s is a standby without a complete copy", m->client.name);
    return (serves && hash_slot_set_ranges(slots) > 0) ||
           TOOL_FAIL("%s is migrating keys or no longer serves its slots", m->client.name);
}

static struct data_age data_age_of(const struct member *m)
{
    struct data_age age = {.time = "an unknown time"};
    bool passive = member_has(m, "site_source_kind");
    bool fenced = member_shows(m, "site_role", "fenced");
    time_t time_s = (time_t)(passive ? member_number(m, "site_data_time_ms") / 1000
                                     : member_number(m, "server_time_usec") / 1000000);
    struct tm parts;
    if (time_s > 0 && gmtime_r(&time_s, &parts))
        strftime(age.time, sizeof(age.time), "%FT%TZ", &parts);
    else if (fenced || member_shows(m, "site_role", "demoted"))
        snprintf(age.time, sizeof(age.time), "the time of its %s", fenced ? "fencing" : "demotion");
    if (passive &&
        !(member_shows(m, "site_role", "standby") && member_shows(m, "site_link_up", "1") &&
          member_number(m, "site_lag_ms") <= CURRENT_LAG_MS))
        snprintf(age.warning, sizeof(age.warning),
                 "%s (site role: %.16s) is not current. It lacks the active site's writes %s %s.",
                 m->client.name, member_field(m, "site_role"),
                 fenced ? "since the forced promotion, and has its own up to" : "after", age.time);
    return age;
}

static struct outbuf *key_count(struct rdb_commands *c, unsigned slot, uint16_t database)
{
    struct backup *b = container_from(c, struct backup, reader);
    b->file_keys += hash_slot_set_has(&b->file->slots, slot);
    return NULL;
}

static bool may_continue(struct rdb_commands *c, unsigned written)
{
    return !tool_interrupted();
}

/* Reads the current file back, and adds it to the manifest. */
static bool file_accept(struct backup *b, const char *node, time_t requested_s,
                        const struct data_age *age)
{
    b->file_keys = 0;
    const char *cause = backup_file_read(b->file, &b->reader, NULL);
    time_t taken_s = b->reader.load.info.written_s;
    rdb_load_fini(&b->reader.load);
    /* A primary can reuse a snapshot that it has started for a replica. */
    if (!cause && taken_s + 1 < requested_s)
        cause = "it is older than the request";
    if (cause)
        return TOOL_FAIL("Cannot use the snapshot of %s: %s", node, cause);
    if (age->warning[0]) {
        tool_print("Warning: %s", age->warning);
        text_printf(&b->manifest, BACKUP_MANIFEST_WARNING "%s\n", age->warning);
        b->outdated = true;
    }
    text_printf(&b->manifest, "# %" PRIu64 " keys from %s at %s\n", b->file_keys, node, age->time);
    backup_manifest_print(&b->manifest, b->file);
    for (unsigned slot = 0; slot < SLOTS; slot++)
        b->saved[slot] |= hash_slot_set_has(&b->file->slots, slot);
    b->keys += b->file_keys;
    tool_print("%s: %" PRIu64 " keys from %s", b->file->path, b->file_keys, node);
    return true;
}

static struct hash_slot_set slots_unsaved(const struct backup *b, unsigned index)
{
    struct hash_slot_set slots = {0};
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (!b->saved[slot] && b->survey->list.owners[slot] == index)
            hash_slot_set_add(&slots, slot, slot);
    return slots;
}

static void shard_save(struct backup *b, unsigned index)
{
    struct member *m = &b->survey->members[index];
    struct hash_slot_set slots = slots_unsaved(b, index);
    char name[32], before[128], after[128];
    client_close(&m->client); /* the node may have closed the idle connection */
    if (hash_slot_set_ranges(&slots) == 0 || !ownership_read(m, &slots, before))
        return;
    time_t requested_s = (time_t)(member_number(m, "server_time_usec") / 1000000);
    struct data_age age = data_age_of(m);
    snprintf(name, sizeof(name), "shard-%u.rdb", ++b->file_count);
    int fd = file_create(b, name);
    if (fd < 0)
        return;
    b->file->slots = slots;
    bool ok = file_close(b, fd, snapshot_fetch(b, &m->client, fd));
    client_close(&m->client);
    if (member_has(m, "site_slots_missing"))
        tool_sleep_ms(SITE_INFO_AGE_MS);
    ok = ok && ownership_read(m, &b->file->slots, after);
    if (ok && strcmp(before, after) != 0)
        ok = TOOL_FAIL("%s restarted or gained slots during its snapshot", m->client.name);
    if (!ok || !file_accept(b, m->client.name, requested_s, &age))
        unlink(b->file->path);
}

/* ---- the cluster ---- */

static bool shards_save(struct backup *b)
{
    struct survey *s = b->survey;
    for (unsigned retries = 0;; retries++) {
        s->seed_turn++; /* the last seed may be running, but cut off from the cluster */
        bool listed = retries == 0 || survey_discover(s);
        for (unsigned i = 0; listed && i < s->list.count; i++)
            if (!b->disk_failed && !tool_interrupted())
                shard_save(b, i);
        if (!memchr(b->saved, 0, SLOTS))
            return true;
        if (b->disk_failed || tool_interrupted() || retries == RETRIES)
            return false;
        tool_print("Some slots are not saved yet. Trying them again.");
        tool_sleep_ms(s->options->timeout_s * 1000 / RETRIES);
    }
}

/* For a dry run. */
static bool shards_check(const struct backup *b)
{
    for (unsigned i = 0; i < b->survey->list.count; i++) {
        struct member *m = &b->survey->members[i];
        struct hash_slot_set slots = slots_unsaved(b, i);
        char era[128];
        if (hash_slot_set_ranges(&slots) == 0)
            continue;
        if (!ownership_read(m, &slots, era))
            return false;
        if (!client_call(&m->client, REDIS_REPLY_STATUS, "REPLCONF rdb-only 1") ||
            !client_may_run(&m->client, "SYNC"))
            return TOOL_FAIL("%s", m->client.error);
        struct data_age age = data_age_of(m);
        if (age.warning[0])
            tool_print("Warning: %s", age.warning);
    }
    tool_print("The cluster is ready for a backup.");
    return true;
}

enum tool_outcome tool_backup(struct survey *s)
{
    struct backup b = {.survey = s,
                       .directory = s->options->paths[0],
                       .reader = {.route = key_count, .pause = may_continue}};
    struct node_list seeds;
    if (!survey_discover(s) || !directory_make(b.directory, s->options->dry_run))
        return TOOL_FAILED;
    struct hash_slot_set omitted = {0};
    for (unsigned slot = 0; s->options->has_slots && slot < SLOTS; slot++)
        if ((b.saved[slot] = !s->options->slots[slot]))
            hash_slot_set_add(&omitted, slot, slot);
    if (s->options->dry_run)
        return shards_check(&b) ? TOOL_DONE : TOOL_FAILED;
    if (survey_addresses_view(&s->members[s->list.myself].client, &seeds))
        s->seeds = &seeds;
    tool_catch_signals();
    text_printf(&b.manifest, BACKUP_MANIFEST_HEAD "\n");
    if (hash_slot_set_ranges(&omitted) > 0)
        backup_manifest_print_omitted(&b.manifest, &omitted);
    bool ok = shards_save(&b) && manifest_write(&b);
    if (s->seeds)
        node_list_free(&seeds);
    s->seeds = NULL;
    for (const struct backup_file *f = b.files; f && !ok; f = f->next)
        unlink(f->path);
    if (ok)
        tool_print("The backup in %s is complete: %" PRIu64 " keys.%s", b.directory, b.keys,
                   b.outdated ? " Its data is not current: see the warnings." : "");
    else
        tool_error("The backup has failed, and its files were deleted");
    backup_files_free(b.files);
    free(b.manifest.data);
    return ok ? TOOL_DONE : tool_interrupted() ? TOOL_STOPPED : TOOL_FAILED;
}
