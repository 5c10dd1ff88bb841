#include "tcp_zero_copy.h"
#include <stdlib.h>
#include <string.h>
#include "cpu.h"
#include "tcp_engine.h"

#define SEGMENTS_MAX (TCP_TSO_BYTES_MAX / TCP_ZERO_COPY_TAIL_MIN)

struct tcp_zero_copy {
    struct rte_mbuf_ext_shared_info shared; /* counts the engine and each external segment */
    uint32_t count;
    struct rte_mbuf *segments[SEGMENTS_MAX];
    uint8_t spill[TCP_TSO_BYTES_MAX];
};

static void last_reference_gone(void *address, void *zero_copy)
{
    free(zero_copy);
}

static bool frame_exists(const struct tcp_zero_copy *z)
{
    return rte_mbuf_ext_refcnt_read(&z->shared) > 1;
}

bool tcp_zero_copy_begin(struct tcp *t)
{
    const uint32_t needed = PORT_TX_TSO | PORT_TX_EXTBUF;
    if ((__atomic_load_n(&t->nif->queue->info->caps, __ATOMIC_RELAXED) & needed) != needed)
        return false;
    struct tcp_zero_copy *z = t->zero_copy;
    if (z == NULL) {
        if ((z = t->zero_copy = malloc(sizeof(*z))) == NULL)
            return false;
        z->shared.free_cb = last_reference_gone;
        z->shared.fcb_opaque = z;
        rte_mbuf_ext_refcnt_set(&z->shared, 1);
    }
    z->count = 0;
    return !frame_exists(z);
}

/* The CPU's own prefetcher stops at each page boundary, where the port's copy would then wait. */
static void pages_prefetch(const char *bytes, size_t len)
{
    enum { PAGE_BYTES = 4096, START_BYTES = 4 * RTE_CACHE_LINE_SIZE };
    for (size_t line = 0; line < START_BYTES; line += RTE_CACHE_LINE_SIZE) {
        for (size_t at = 0; at + line < len;
             at += PAGE_BYTES - ((uintptr_t)bytes + at) % PAGE_BYTES)
            cpu_prefetch_l2(bytes + at + line);
    }
}

void tcp_zero_copy_attach(struct tcp *t, struct rte_mbuf *seg, const struct outbuf *out,
                          struct outbuf_cursor *cursor, uint32_t len)
{
    struct tcp_zero_copy *z = t->zero_copy;
    void *bytes = (void *)(uintptr_t)outbuf_peek(out, cursor).data;
    CHECK(z->count < SEGMENTS_MAX);
    pages_prefetch(bytes, len);
    z->segments[z->count++] = seg;
    rte_mbuf_ext_refcnt_update(&z->shared, 1);
    rte_pktmbuf_attach_extbuf(seg, bytes, RTE_BAD_IOVA, (uint16_t)len, &z->shared);
    seg->data_len = (uint16_t)len;
    outbuf_skip(out, cursor, len);
}

/* A frame is freed as a whole, and drivers/ copies it before it makes clones of its segments. So
 * the segments are either all gone or all that refers to the bytes. */
void tcp_zero_copy_end(struct tcp *t)
{
    struct tcp_zero_copy *z = t->zero_copy;
    if (frame_exists(z))
        netif_flush(t->nif);
    if (likely_true(!frame_exists(z)))
        return;
    CHECK(rte_mbuf_ext_refcnt_read(&z->shared) == 1 + z->count);
    uint8_t *to = z->spill;
    for (uint32_t i = 0; i < z->count; i++) {
        struct rte_mbuf *seg = z->segments[i];
        memcpy(to, seg->buf_addr, seg->buf_len);
        seg->buf_addr = to;
        to += seg->buf_len;
    }
}

void tcp_zero_copy_free(struct tcp *t)
{
    if (t->zero_copy != NULL && rte_mbuf_ext_refcnt_update(&t->zero_copy->shared, -1) == 0)
        free(t->zero_copy);
}
