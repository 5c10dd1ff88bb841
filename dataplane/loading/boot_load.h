/* The data set that the node had when it was last saved: dbfilename in dir. Clients get -LOADING
 * until it is in its place. A file that is damaged, or cannot be read, is left as it is, and the
 * node ends: starting without its data, it would soon save over it.
 *
 * Control thread. */
#pragma once
#include <stdbool.h>
#include "load_thread.h"
#include "worker.h"

struct boot_load {
    struct node *node;
    struct mailbox *control;
    /* Once: the data set is in its place; info: what its file says. The load state is still
     * LOAD_ALL, so that the callee decides whether clients are served. */
    void (*loaded)(void *arg, const struct rdb_load_info *info);
    void (*failed)(void *arg); /* or this; logged already */
    void *arg;
    int base_fd; /* of the append-only file, which goes on behind it; -1: dbfilename */
    const char *base_name;
    /* For boot_load.c. */
    struct mail mail;
    struct load *load; /* NULL: none is under way */
    int fd;
    uint64_t size, end; /* of the file, and of the data set in it; from loaded() on */
    uint64_t start_us;
    bool had_commands; /* as in struct load_result */
};

enum boot_load_begun {
    BOOT_LOAD_NONE,   /* there is no file */
    BOOT_LOAD_BEGUN,  /* loaded() or failed() follow */
    BOOT_LOAD_FAILED, /* logged already */
};
/* Before the lcores run; the fields above are set, to live on. */
enum boot_load_begun boot_load_begin(struct boot_load *b);
/* Returns why the file that gave this result cannot serve as dbfilename, or NULL if it can. */
const char *boot_load_fault(int fd, const struct load_result *result);
/* The node ends while it loads: its threads and memory go with the process. */
bool boot_load_goes_on(const struct boot_load *b);
