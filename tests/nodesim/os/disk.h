/* A file system in memory, with the durability that POSIX promises and no more: a file's data
 * survives a power cut after its fsync(), and its name after that of its directory. Of the rest, a
 * prefix survives. Inodes are never freed. */
#pragma once
#include "kernel.h"

#define PATH_SIZE 160
#define NAMES_MAX 256

struct inode {
    uint64_t number;
    bool is_directory;
    struct text data, synced;
    size_t dirty_from; /* `data` and `synced` are equal before it; SIZE_MAX: everywhere */
    bool truncated;    /* since the last sync */
    int64_t born_ns, modified_ns, changed_ns;
    const void *lock_owner;
};

struct name {
    char path[PATH_SIZE]; /* absolute; "": unused */
    struct inode *inode;  /* in a change, NULL removes the name */
};

struct names {
    unsigned count;
    struct name list[NAMES_MAX];
};

struct disk {
    struct names current, durable;
    struct text journal; /* unsynced changes, each two struct name that take effect together */
};

struct inode *inode_new(const struct host *host, bool is_directory);
void inode_write(struct inode *inode, size_t at, const void *bytes, size_t len);
void inode_resize(struct inode *inode, size_t len);
/* Makes the first len bytes durable. */
void inode_sync(struct inode *inode, size_t len);

struct inode *disk_find(const struct disk *disk, const char *path);
/* Gives `path` to the inode, or removes it, and removes `former` too unless that is NULL. */
void disk_link(struct disk *disk, const char *path, struct inode *inode, const char *former);
void disk_sync_directory(struct disk *disk, const char *directory);
/* Creates or overwrites a file, durably. */
struct inode *disk_store(struct host *host, struct disk *disk, const char *path, bool is_directory,
                         const struct text *data);
/* Returns true if the path is directly in that directory. */
bool path_is_in(const char *path, const char *directory);
