/* What a node with appendonly yes begins with: the append-only file's base, as far as it is an RDB
 * through the loader, then commands, those behind the RDB and the increments', which lcore 0
 * applies as a primary's (replication/replica/follower.h). Clients get -LOADING until all is there
 * and the file goes on where it ended.
 *
 * A last command, or transaction, that is cut off is what a crash leaves: it is dropped from the
 * file, unless aof-load-truncated is no. Anything else that is wrong ends the node, and the files
 * are left as they are. Control thread. */
#pragma once
#include <stdbool.h>
#include "aof.h"
#include "boot_load.h"
#include "primary_link.h"
#include "stream.h"

struct boot_aof {
    struct node *node;
    struct mailbox *control;
    /* As boot_load's. */
    void (*loaded)(void *arg, const struct rdb_load_info *info);
    void (*failed)(void *arg);
    void *arg;
    /* For boot_aof.c. */
    bool again;
    struct boot_load base;
    struct mail mail;
    struct primary_link link;
    struct stream stream; /* of the file that is applied: */
    int fd;
    size_t size;
    uint8_t *piece; /* of it: what is read already … */
    size_t piece_used, piece_len;
    int error;     /* … and why there is no more; 0: the file's end */
    size_t next;   /* of the manifest's files */
    uint64_t from; /* where its commands begin: behind an RDB */
    uint64_t start_us;
    uint64_t base_offset, applied; /* the base's replication offset; bytes of commands after it */
    bool only_seed; /* the files are the first base, a copy of dbfilename, and no command */
    bool begun, ended, ok;
    bool stopping; /* the node ends: what is under way no longer matters */
};

/* Before the lcores run; the fields above are set, to live on. BOOT_LOAD_NONE: there was no data,
 * and the file is being written from now on. */
enum boot_load_begun boot_aof_begin(struct boot_aof *b);
/* Later, on a primary that has put its data away, and follows the file (reload_aof.h): loaded() or
 * failed() come, and then it leads again. */
void boot_aof_again(struct boot_aof *b);
bool boot_aof_goes_on(const struct boot_aof *b);
/* After loaded(), on a replica: a lower bound, at least 1, for the offset that its primary had
 * reached when the files were written. */
uint64_t boot_aof_offset_least(const struct boot_aof *b);
