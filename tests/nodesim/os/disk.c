#include "disk.h"
#include <sys/stat.h>

#define SECTOR_BYTES 512

/* ---- data ---- */

struct inode *inode_new(const struct host *host, bool is_directory)
{
    static uint64_t number;
    struct inode *inode = calloc(1, sizeof(*inode));
    inode->number = ++number;
    inode->is_directory = is_directory;
    inode->dirty_from = SIZE_MAX;
    inode->born_ns = inode->modified_ns = inode->changed_ns = host_wall_ns(host);
    return inode;
}

static void text_resize(struct text *t, size_t len)
{
    if (len > t->len) {
        text_grow(t, len - t->len, false);
        memset(t->data + t->len, 0, len - t->len);
    }
    t->len = len;
}

static void text_put(struct text *t, size_t at, const void *bytes, size_t len)
{
    if (at + len > t->len)
        text_resize(t, at + len);
    if (len > 0)
        memcpy(t->data + at, bytes, len);
}

void inode_write(struct inode *inode, size_t at, const void *bytes, size_t len)
{
    inode->dirty_from = smaller(inode->dirty_from, smaller(at, inode->data.len));
    inode->overwrites += at < inode->data.len;
    text_put(&inode->data, at, bytes, len);
    if (at < inode->dropped.len)
        memset(inode->dropped.data + at, 0, smaller(len, inode->dropped.len - at));
}

void inode_resize(struct inode *inode, size_t len)
{
    inode->dirty_from = smaller(inode->dirty_from, smaller(len, inode->data.len));
    inode->overwrites++;
    inode->truncated |= len < inode->synced.len;
    inode->dropped.len = smaller(inode->dropped.len, len);
    text_resize(&inode->data, len);
}

void inode_sync(struct inode *inode, size_t len)
{
    size_t from = inode->dirty_from;
    len = smaller(len, inode->data.len);
    if (from > len)
        return;
    if (inode->truncated)
        text_resize(&inode->synced, from);
    if (len > inode->synced.len)
        text_resize(&inode->synced, len);
    for (; from < smaller(len, inode->dropped.len); from++)
        if (!inode->dropped.data[from])
            inode->synced.data[from] = inode->data.data[from];
    if (from < len)
        text_put(&inode->synced, from, inode->data.data + from, len - from);
    inode->dirty_from = len < inode->data.len ? len : SIZE_MAX;
    inode->truncated = false;
}

/* Returns SIZE_MAX if no byte from that offset on is dropped. */
static size_t dropped_next(const struct inode *inode, size_t from)
{
    const struct text *t = &inode->dropped;
    const char *at = from < t->len ? memchr(t->data + from, 1, t->len - from) : NULL;
    return at != NULL ? (size_t)(at - t->data) : SIZE_MAX;
}

size_t inode_durable_len(const struct inode *inode)
{
    size_t max = smaller(inode->data.len, inode->synced.len);
    if (inode->truncated)
        max = smaller(max, inode->dirty_from);
    size_t len = smaller(max, smaller(inode->dirty_from, dropped_next(inode, 0)));
    while (len < max && inode->data.data[len] == inode->synced.data[len])
        len++;
    return len;
}

void inode_sync_fail(struct inode *inode, int error)
{
    inode->sync_failures++;
    inode->sync_error = error;
    if (inode->dirty_from >= inode->data.len)
        return;
    text_resize(&inode->dropped, inode->data.len);
    memset(inode->dropped.data + inode->dirty_from, 1, inode->data.len - inode->dirty_from);
}

void inode_evict(struct inode *inode)
{
    for (size_t i = 0; i < inode->dropped.len; i++)
        if (inode->dropped.data[i])
            inode->data.data[i] = i < inode->synced.len ? inode->synced.data[i] : '\0';
    inode->dropped.len = 0;
    inode->overwrites++;
}

static void inode_power_cut(struct inode *inode)
{
    size_t from = inode->dirty_from, len = inode->data.len;
    if (from != SIZE_MAX && os_below(3) > 0) {
        size_t kept = os_below(2) ? len : from + os_below(len - from + 1);
        if (kept < len && kept < inode->synced.len && !inode->truncated)
            kept -= kept % SECTOR_BYTES; /* a sector is overwritten atomically */
        inode_sync(inode, smaller(kept, dropped_next(inode, from)));
        if (tuning.zeroes_torn_tails && len > inode->synced.len && os_below(2))
            text_resize(&inode->synced, len);
    }
    inode->overwrites++;
    inode->data.len = inode->dropped.len = 0;
    text_put(&inode->data, 0, inode->synced.data, inode->synced.len);
    inode->dirty_from = SIZE_MAX;
    inode->truncated = false;
}

/* ---- names ---- */

bool path_is_in(const char *path, const char *directory)
{
    const char *slash = strrchr(path, '/');
    size_t len = strcmp(directory, "/") == 0 ? 0 : strlen(directory);
    return slash == path + len && slash[1] != '\0' && strncmp(path, directory, len) == 0;
}

static unsigned names_index(const struct names *names, const char *path)
{
    unsigned i = 0;
    while (i < names->count && strcmp(names->list[i].path, path) != 0)
        i++;
    return i;
}

static void names_apply(struct names *names, const struct name change[2])
{
    for (const struct name *n = change; n < change + 2 && n->path[0] != '\0'; n++) {
        unsigned i = names_index(names, n->path);
        CHECK(i < NAMES_MAX);
        if (n->inode != NULL)
            names->list[i < names->count ? i : names->count++] = *n;
        else if (i < names->count)
            names->list[i] = names->list[--names->count];
    }
}

struct inode *disk_find(const struct disk *disk, const char *path)
{
    unsigned i = names_index(&disk->current, path);
    return i < disk->current.count ? disk->current.list[i].inode : NULL;
}

size_t disk_unsynced_changes(const struct disk *disk)
{
    return disk->journal.len / (2 * sizeof(struct name));
}

struct inode *disk_find_after(const struct disk *disk, size_t changes, const char *path)
{
    const struct name *journal = (struct name *)disk->journal.data;
    for (size_t i = 2 * changes; i-- > 0;)
        if (strcmp(journal[i].path, path) == 0)
            return journal[i].inode;
    unsigned i = names_index(&disk->durable, path);
    return i < disk->durable.count ? disk->durable.list[i].inode : NULL;
}

void disk_link(struct disk *disk, const char *path, struct inode *inode, const char *former)
{
    struct name change[2] = {{.inode = inode}};
    snprintf(change[0].path, PATH_SIZE, "%s", path);
    snprintf(change[1].path, PATH_SIZE, "%s", former != NULL ? former : "");
    names_apply(&disk->current, change);
    text_append(&disk->journal, (char *)change, sizeof(change));
}

/* Syncs all directories if `directory` is NULL. */
void disk_sync_directory(struct disk *disk, const char *directory)
{
    struct name *changes = (struct name *)disk->journal.data;
    size_t kept = 0;
    for (size_t i = 0; i < disk->journal.len / sizeof(*changes); i += 2) {
        if (directory == NULL || path_is_in(changes[i].path, directory) ||
            path_is_in(changes[i + 1].path, directory))
            names_apply(&disk->durable, &changes[i]);
        else
            memmove(&changes[2 * kept++], &changes[i], 2 * sizeof(*changes));
    }
    disk->journal.len = 2 * kept * sizeof(*changes);
}

static bool has_parent(const struct names *names, const char *path)
{
    bool found = strcmp(path, "/") == 0;
    for (unsigned i = 0; i < names->count && !found; i++)
        found = path_is_in(path, names->list[i].path);
    return found;
}

void disk_power_cut(struct disk *disk)
{
    const size_t change_bytes = 2 * sizeof(struct name);
    struct names *names = &disk->durable;
    disk->journal.len = os_below(disk->journal.len / change_bytes + 1) * change_bytes;
    disk_sync_directory(disk, NULL);
    for (unsigned i = names->count; i-- > 0;) {
        if (has_parent(names, names->list[i].path))
            inode_power_cut(names->list[i].inode);
        else
            names->list[i] = names->list[--names->count];
    }
    disk->current = *names;
}

/* ---- for the scenario ---- */

struct disk *disk_new(void)
{
    struct disk *disk = calloc(1, sizeof(*disk));
    disk_link(disk, "/", inode_new(&hosts[0], true), NULL);
    disk_sync_directory(disk, NULL);
    return disk;
}

struct inode *disk_store(struct host *host, struct disk *disk, const char *path, bool is_directory,
                         const struct text *data)
{
    struct inode *inode = disk_find(disk, path);
    if (inode == NULL)
        disk_link(disk, path, inode = inode_new(host, is_directory), NULL);
    inode_resize(inode, 0);
    inode_write(inode, 0, data->data, data->len);
    inode_sync(inode, data->len);
    inode->modified_ns = inode->changed_ns = host_wall_ns(host);
    disk_sync_directory(disk, NULL);
    return inode;
}

void disk_put(struct host *host, const char *path, const char *text)
{
    disk_store(host, host->disk, path, false, &(struct text){(char *)text, .len = strlen(text)});
}

void disk_mkdir(struct host *host, const char *path)
{
    disk_store(host, host->disk, path, true, &(struct text){0});
}

void disk_copy(struct host *host, struct disk *to, const struct disk *from, const char *prefix)
{
    for (const struct name *n = from->current.list; n < from->current.list + from->current.count;
         n++)
        if (strncmp(n->path, prefix, strlen(prefix)) == 0)
            disk_store(host, to, n->path, n->inode->is_directory, &n->inode->data);
}

void disk_remove(struct disk *disk, const char *prefix)
{
    for (unsigned i = disk->current.count; i-- > 0;) {
        const char *path = disk->current.list[i].path;
        if (path[1] != '\0' && strncmp(path, prefix, strlen(prefix)) == 0)
            disk_link(disk, path, NULL, NULL);
    }
    disk_sync_directory(disk, NULL);
}

void disk_export(const struct disk *disk, const char *directory)
{
    char path[4096];
    mkdir(directory, 0755);
    for (int files = 0; files < 2; files++) {
        for (unsigned i = 0; i < disk->current.count; i++) {
            const struct name *n = &disk->current.list[i];
            snprintf(path, sizeof(path), "%s%s", directory, n->path);
            FILE *file = files && !n->inode->is_directory ? fopen(path, "w") : NULL;
            if (n->inode->is_directory)
                mkdir(path, 0755);
            if (file != NULL) {
                fwrite(n->inode->data.data, 1, n->inode->data.len, file);
                fclose(file);
            }
        }
    }
}
