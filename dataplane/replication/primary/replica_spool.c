#include "replica_spool.h"
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "beside.h"
#include "check.h"
#include "log.h"
#include "replica_mail.h"
#include "replicas_worker.h"
#include "reserve.h"
#include "temp_file.h"

#define BLOCK_BYTES 65520
#define AHEAD_BYTES (4u << 20) /* of the slowest replica */
#define WAIT_US 1000

struct replica_spool {
    struct node *node;
    struct chain_reader payload;
    int fd;
    /* Written before news, which is stored with release. */
    bool ok;
    uint64_t end;
    _Atomic(struct snapshot_news *) news;
};

static bool stopped(const struct replica_spool *s)
{
    return atomic_load_explicit(&s->node->replicas->spools_stop, memory_order_relaxed);
}

/* ---- into the file ---- */

static bool file_write(struct replica_spool *s, struct slice bytes)
{
    if (temp_file_write(s->fd, bytes, s->payload.offset))
        return true;
    log_warning("Cannot write the temporary file for a full resync: %s", strerror(errno));
    return false;
}

/* Goes on reading when the disk is full, so that the snapshot can end. */
static bool snapshot_store(struct replica_spool *s)
{
    bool good = s->fd >= 0;
    while (!stopped(s)) {
        struct slice piece = chain_reader_peek(&s->payload);
        if (piece.len > 0) {
            good = good && file_write(s, piece);
            chain_reader_skip(&s->payload, piece.len);
            continue;
        }
        bool ended = atomic_load_explicit(&s->news, memory_order_acquire) != NULL;
        if (ended && (!s->ok || s->payload.offset == s->end))
            return good && s->ok;
        usleep(WAIT_US);
    }
    return false;
}

/* ---- out of it ---- */

static void file_feed(struct replica_spool *s, struct byte_chain *chain)
{
    uint8_t piece[BLOCK_BYTES];
    ssize_t len;
    for (off_t at = 0; !stopped(s) && (len = pread(s->fd, piece, sizeof(piece), at)) > 0;
         at += len) {
        while (!byte_chain_append(chain, piece, (size_t)len) && !stopped(s))
            usleep(WAIT_US);
        byte_chain_trim(chain, byte_chain_end(chain));
        while (byte_chain_held(chain) > AHEAD_BYTES && !stopped(s))
            usleep(WAIT_US);
    }
}

static void news_post(struct replica_spool *s, enum snapshot_stage stage)
{
    struct snapshot_news *news = atomic_load_explicit(&s->news, memory_order_acquire);
    news->stage = stage;
    mail_post(s->node->control, &news->mail);
}

static void *spool_main(void *arg)
{
    struct replica_spool *s = arg;
    struct node *node = s->node;
    bool stored = snapshot_store(s);
    chain_reader_close(&s->payload);
    struct byte_chain *chain = stored ? byte_chain_new(0, BLOCK_BYTES) : NULL;
    if (chain) {
        struct snapshot_news *news = atomic_load_explicit(&s->news, memory_order_acquire);
        CHECK(chain_reader_open(&news->payload, chain, 0));
        news->payload_end = s->end;
        news_post(s, SNAPSHOT_COMPLETE);
        file_feed(s, chain);
        byte_chain_free(chain);
    } else if (atomic_load_explicit(&s->news, memory_order_acquire)) {
        news_post(s, SNAPSHOT_FAILED);
    }
    if (s->fd >= 0)
        close(s->fd);
    free(s);
    atomic_fetch_sub_explicit(&node->replicas->spools, 1, memory_order_release);
    return NULL;
}

/* ---- its owner ---- */

struct replica_spool *replica_spool_start(struct node *node, const struct chain_reader *payload)
{
    struct replica_spool *s = must_calloc(1, sizeof(*s));
    s->node = node;
    s->payload = *payload;
    s->fd = temp_file_open();
    atomic_fetch_add_explicit(&node->replicas->spools, 1, memory_order_relaxed);
    if (beside_start(NULL, spool_main, s))
        return s;
    atomic_fetch_sub_explicit(&node->replicas->spools, 1, memory_order_relaxed);
    chain_reader_close(&s->payload);
    if (s->fd >= 0)
        close(s->fd);
    free(s);
    return NULL;
}

void replica_spool_end(struct replica_spool *s, bool ok, uint64_t end, struct snapshot_news *news)
{
    s->ok = ok;
    s->end = end;
    atomic_store_explicit(&s->news, news, memory_order_release);
}

void replica_spools_stop(struct node *node)
{
    atomic_store_explicit(&node->replicas->spools_stop, true, memory_order_relaxed);
    while (atomic_load_explicit(&node->replicas->spools, memory_order_acquire) > 0)
        usleep(WAIT_US);
}
