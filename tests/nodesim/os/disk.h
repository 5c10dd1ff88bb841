/* A file system in memory, with the durability that POSIX promises and no more: a file's data
 * survives a power cut after its fsync(), and its name after that of its directory. Of the rest, a
 * prefix survives. Inodes are never freed.
 *
 * As in Linux, a failed sync marks the unsynced bytes clean. Reads still return them, but no later
 * sync stores them unless they are written again. */
#pragma once
#include "kernel.h"

#define NAMES_MAX 256

struct inode {
    uint64_t number;
    bool is_directory;
    struct text data, synced;
    size_t dirty_from;   /* a sync has nothing to store before it; SIZE_MAX: nothing at all */
    struct text dropped; /* nonzero for each byte of `data` that a failed sync has marked clean */
    unsigned sync_failures; /* each descriptor that was open reports the last one once */
    int sync_error;
    bool truncated; /* since the last sync */
    int64_t born_ns, modified_ns, changed_ns;
    const void *lock_owner;
    uint64_t overwrites;   /* counts the changes of `data` other than appends */
    struct parsed *parsed; /* the scenario's cache */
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
    /* The last sync of a directory that has reported a failure after the fault had ended. */
    struct {
        int pid;
        uint64_t time_ns;
    } late_error;
};

struct inode *inode_new(const struct host *host, bool is_directory);
void inode_write(struct inode *inode, size_t at, const void *bytes, size_t len);
void inode_resize(struct inode *inode, size_t len);
/* Makes the first len bytes durable. */
void inode_sync(struct inode *inode, size_t len);
/* Returns the length of the prefix of `data` that survives any power cut. */
size_t inode_durable_len(const struct inode *inode);
void inode_sync_fail(struct inode *inode, int error);
/* Evicts the clean pages, so that reads return the disk's version of the dropped bytes. */
void inode_evict(struct inode *inode);

struct inode *disk_find(const struct disk *disk, const char *path);
size_t disk_unsynced_changes(const struct disk *disk);
/* Finds a name as it is after a power cut that keeps so many of the unsynced changes. */
struct inode *disk_find_after(const struct disk *disk, size_t changes, const char *path);
/* Gives `path` to the inode, or removes it, and removes `former` too unless that is NULL. */
void disk_link(struct disk *disk, const char *path, struct inode *inode, const char *former);
void disk_sync_directory(struct disk *disk, const char *directory);
/* Creates or overwrites a file, durably. */
struct inode *disk_store(struct host *host, struct disk *disk, const char *path, bool is_directory,
                         const struct text *data);
/* Returns true if the path is directly in that directory. */
bool path_is_in(const char *path, const char *directory);
