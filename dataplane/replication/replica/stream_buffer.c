#include "stream_buffer.h"
#include "log.h"
#include "replicas_worker.h"
#include "spill.h"

#define BLOCK_BYTES 65520
#define SPILL_THRESHOLD_BYTES ((uint64_t)8 << 20)
#define SPILL_RETRY_US 1000000

static void length_publish(const struct stream_buffer *b)
{
    struct repl_incoming *in = &b->worker->node->repl.incoming;
    uint64_t len = stream_buffer_length(b);
    atomic_store_explicit(&in->buffered, len, memory_order_relaxed);
    if (len > atomic_load_explicit(&in->buffered_peak, memory_order_relaxed))
        atomic_store_explicit(&in->buffered_peak, len, memory_order_relaxed);
}

bool stream_buffer_open(struct stream_buffer *b, struct worker *w)
{
    *b = (struct stream_buffer){.worker = w, .chain = byte_chain_new(0, BLOCK_BYTES)};
    if (b->chain)
        CHECK(chain_reader_open(&b->reader, b->chain, 0));
    return b->chain != NULL;
}

void stream_buffer_close(struct stream_buffer *b)
{
    if (!b->chain)
        return;
    spill_free(b->spill);
    chain_reader_close(&b->reader);
    byte_chain_free(b->chain);
    b->spill = NULL;
    b->chain = NULL;
    length_publish(b);
}

uint64_t stream_buffer_length(const struct stream_buffer *b)
{
    return b->chain ? chain_reader_lag(&b->reader, b->chain) : 0;
}

/* The spill thread does not see the last block, so the limit must hold several. */
static uint64_t memory_limit(const struct stream_buffer *b)
{
    const uint64_t least = 4 * (uint64_t)BLOCK_BYTES;
    uint64_t limit = b->worker->config->client_output_limit[CLIENT_REPLICA].hard_bytes;
    if (limit == 0)
        return STREAM_BUFFER_MEMORY_BYTES;
    return limit > least ? limit : least;
}

static uint64_t memory_used(const struct stream_buffer *b)
{
    return byte_chain_end(b->chain) - (b->spill ? spill_source_offset(b->spill) : b->reader.offset);
}

static void spill_if_long(struct stream_buffer *b)
{
    struct worker *w = b->worker;
    uint64_t disk_limit = w->config->repl_spill_limit_bytes, threshold = memory_limit(b) / 4;
    threshold = threshold < SPILL_THRESHOLD_BYTES ? threshold : SPILL_THRESHOLD_BYTES;
    atomic_store_explicit(&w->replicas->spill_limit_bytes, disk_limit, memory_order_relaxed);
    if (b->spill || disk_limit == 0 || memory_used(b) <= threshold || w->now_us < b->spill_retry_us)
        return;
    b->spill = spill_start(w, &b->reader, false, threshold);
    if (!b->spill)
        b->spill_retry_us = w->now_us + SPILL_RETRY_US;
}

/* Logs nothing while the spill thread is merely behind. */
static void full_log(struct stream_buffer *b)
{
    const char *why = "the spill thread cannot be started";
    if (b->worker->config->repl_spill_limit_bytes == 0)
        why = "repl-spill-limit is 0";
    else if (b->spill)
        why = spill_obstacle(b->spill);
    if (b->full_logged || !why)
        return;
    b->full_logged = true;
    log_warning("The buffer of the dual-channel sync is full, so the primary must keep further "
                "writes: client-output-buffer-limit replica is reached, and %s",
                why);
}

bool stream_buffer_append(struct stream_buffer *b, struct slice bytes)
{
    spill_if_long(b);
    if (memory_used(b) >= memory_limit(b)) {
        full_log(b);
        return false;
    }
    if (!byte_chain_append(b->chain, bytes.data, bytes.len))
        return false;
    byte_chain_trim(b->chain, byte_chain_end(b->chain));
    length_publish(b);
    return true;
}

struct slice stream_buffer_peek(struct stream_buffer *b)
{
    if (b->spill && spill_finish(b->spill, &b->reader))
        b->spill = NULL;
    return chain_reader_peek(&b->reader);
}

void stream_buffer_consume(struct stream_buffer *b, size_t len)
{
    chain_reader_skip(&b->reader, len);
    length_publish(b);
}

bool stream_buffer_is_broken(const struct stream_buffer *b)
{
    return b->spill && spill_is_broken(b->spill);
}
