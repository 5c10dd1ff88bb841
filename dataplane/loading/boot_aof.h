/* Loads the AOF at startup with appendonly yes. The loader thread reads the RDB part of the base
 * file. The lcores then apply the commands that follow it and those of the incremental files, as a
 * replication stream (replication/replica/follower.h). Clients get -LOADING until everything is
 * loaded, the AOF is open for appending, and loaded() has reset the load state.
 *
 * A crash can leave an incomplete last command or transaction, and a power cut can leave zeros in
 * place of unsynced data (aof_tail.h). Both are truncated from the file, unless aof-load-truncated
 * is no. Any other error makes the node exit. It leaves the files unchanged, unless a checksum is
 * wrong and another node has the data: they are then moved aside. Control thread. */
#pragma once
#include "aof.h"
#include "aof_frame.h"
#include "boot_load.h"
#include "primary_link.h"
#include "stream.h"

struct boot_aof {
    struct node *node;
    struct mailbox *control;
    /* Callbacks as in struct boot_load. */
    void (*loaded)(void *arg, const struct rdb_load_info *info);
    void (*failed)(void *arg);
    bool (*has_other_copy)(void *arg); /* from which a start without files would get the data */
    void *arg;
    bool rdb_is_foreign; /* AOF_UNREAD_OLDER_RDB */
    /* Private to boot_aof.c. */
    bool again;
    bool imports;    /* this start has copied a single-file AOF into the directory */
    bool is_foreign; /* another server has begun the AOF, and its commands must not fail */
    bool is_legacy;  /* instead: slotwire 0.3.0 or earlier has continued another server's base */
    struct boot_load base;
    struct mail mail;
    struct primary_link link;
    struct stream stream; /* reads the file that is being applied */
    int fd;
    size_t size;
    uint64_t read_at, zeros_at; /* file offsets of the next read and of the trailing zeros */
    struct aof_reader frames;

    struct {
        const char *name; /* of the file; NULL: no checksum is wrong */
        char place[96], remedy[288];
        uint64_t until_us;
    } damage;

    int error;     /* errno of a failed read; 0: none */
    size_t next;   /* index into the manifest's files */
    uint64_t from; /* file offset of the first command, after any RDB part */
    uint64_t start_us, progress_due_us;
    uint64_t applied; /* bytes of commands after the base */
    bool only_seed;   /* the AOF is only its first base, a copy of dbfilename */
    struct aof_resume resume;
    struct copy_cursor cursor;
    bool begun, ended, ok;
    bool stopping; /* shutting down: ignore results still in flight */
};

/* Starts loading, before the lcores run. The caller sets the public fields, and *b must stay valid.
 * Returns BOOT_LOAD_NONE if there is no data; the AOF is then already open for appending. */
enum boot_load_begun boot_aof_begin(struct boot_aof *b);
/* Loads the AOF again at run time, on a primary that has dropped its dataset and temporarily acts
 * as a replica of the file (reload_aof.h). Ends with a call of loaded() or failed(); the node then
 * acts as a primary again. */
void boot_aof_again(struct boot_aof *b);
/* Call regularly. After a wrong checksum, a cluster primary waits briefly to become a replica. */
void boot_aof_tick(struct boot_aof *b, uint64_t now_us);
bool boot_aof_goes_on(const struct boot_aof *b);
