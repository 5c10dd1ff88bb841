#include "aof_payload.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "aof_commit.h"
#include "aof_files.h"
#include "aof_kept.h"
#include "aof_thread.h"
#include "aof_watch.h"
#include "log.h"
#include "persistence_worker.h"
#include "repl_log.h"

#define FD_PATH_SIZE sizeof("/proc/self/fd/-2147483648")

struct aof_payload {
    struct mail mail; /* first */
    struct aof_cut cut;
    int fd;
};

void aof_payload_free(struct aof_payload *p)
{
    if (!p)
        return;
    chain_reader_close(&p->cut.log);
    aof_close_large(p->fd);
    free(p);
}

/* ---- the AOF thread ---- */

/* Names the file as the next base, durably. Returns false, with errno, on failure. */
[[nodiscard]] static bool file_link(const struct aof *a, int fd)
{
    char name[AOF_NAME_SIZE], source[FD_PATH_SIZE];
    aof_base_name(a, name);
    snprintf(source, sizeof(source), "/proc/self/fd/%d", fd);
    if (!aof_keep_unlisted(a, name))
        return false;
    bool is_linked = linkat(AT_FDCWD, source, a->folder_fd, name, AT_SYMLINK_FOLLOW) == 0;
    if (is_linked && fsync(fd) == 0 && aof_directory_sync(a))
        return true;
    int error = errno;
    (void)unlinkat(a->folder_fd, name, 0);
    errno = error;
    return false;
}

static void install_run(struct mail *mail, void *receiver)
{
    struct aof_payload *p = (struct aof_payload *)mail;
    struct aof *a = receiver;
    bool intact = aof_watch_check(a);
    if (intact && file_link(a, p->fd)) {
        (void)aof_cut_apply(a, &p->cut, true);
        if (aof_base_install(a))
            log_notice("The primary's dataset is the new base of the append-only file");
        close(p->fd);
        free(p);
    } else {
        log_notice("Cannot use the primary's dataset as the base of the append-only file: %s",
                   intact ? strerror(errno) : "its files are lost");
        aof_payload_free(p);
    }
    atomic_store_explicit(&a->scheduled, true, memory_order_relaxed);
    atomic_store_explicit(&a->rewriting, false, memory_order_release);
}

/* ---- lcores ---- */

bool aof_payload_is_wanted(const struct node *node)
{
    return config_aof_hold() != AOF_HOLD_NONE && aof_state(node) != AOF_STATE_NONE;
}

/* Returns the value of aof.offered for this payload. */
static uint64_t offer_number(const struct aof_payload *p)
{
    return 1 + p->cut.restarts;
}

void aof_payload_offer(struct node *node, int fd)
{
    struct aof *a = node->persistence->aof;
    struct aof_payload *p = malloc(sizeof(*p));
    if (!p) {
        aof_close_large(fd);
        return;
    }
    *p = (struct aof_payload){
        .mail.run = install_run, .cut = aof_cut_here(node, repl_log_end(node->repl_log)), .fd = fd};
    atomic_store_explicit(&a->offered, offer_number(p), memory_order_release);
    aof_payload_free(atomic_exchange_explicit(&a->payload, p, memory_order_acq_rel));
}

static bool is_usable(const struct node *node, const struct aof_payload *p)
{
    const struct aof *a = node->persistence->aof;
    bool needs_base = a->turn.state == AOF_SWITCH_ON && aof_has_gap(node);
    if (!needs_base || p->cut.history != aof_history(node))
        return false;
    bool is_superseded = atomic_load_explicit(&a->follows, memory_order_acquire) == p->cut.restarts;
    if (is_superseded)
        return false;
    uint64_t retained_bytes = repl_log_end(node->repl_log) - p->cut.log.offset;
    return retained_bytes <= AOF_BEHIND_BYTES;
}

/* Keeps the payload for a later tick. Returns false if a newer one has been offered meanwhile. */
static bool offer_put_back(struct aof *a, struct aof_payload *p)
{
    struct aof_payload *none = NULL;
    return atomic_compare_exchange_strong_explicit(&a->payload, &none, p, memory_order_release,
                                                   memory_order_relaxed);
}

void aof_payload_cron(const struct worker *w)
{
    struct aof *a = w->node->persistence->aof;
    /* First, because the effects of a rewrite are visible when it has ended. */
    bool busy = atomic_load_explicit(&a->rewriting, memory_order_acquire);
    struct aof_payload *p = atomic_exchange_explicit(&a->payload, NULL, memory_order_acq_rel);
    if (!p)
        return;
    bool usable = is_usable(w->node, p);
    if (usable && busy && offer_put_back(a, p))
        return;
    uint64_t offered = offer_number(p);
    if (usable && !busy) {
        atomic_store_explicit(&a->began_us, w->now_us, memory_order_relaxed);
        atomic_store_explicit(&a->rewriting, true, memory_order_relaxed);
        mail_post(&a->orders, &p->mail);
    } else {
        aof_payload_free(p);
    }
    (void)atomic_compare_exchange_strong_explicit(&a->offered, &offered, 0, memory_order_release,
                                                  memory_order_relaxed);
}
