#include "tcp_copy.h"
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <rte_mempool.h>
#include "tcp_engine.h"

#define OPS_NAME "slotwire_heap"
/* Tailroom for appending small segments that arrive later. */
#define COPY_SPARE 64u

static size_t copy_size(const struct rte_mbuf *m)
{
    return sizeof(*m) + m->buf_len;
}

static int heap_alloc(struct rte_mempool *pool)
{
    return 0;
}

static int heap_put(struct rte_mempool *pool, void *const *objects, unsigned count)
{
    struct tcp_copies *copies = pool->pool_config;
    for (unsigned i = 0; i < count; i++) {
        copies->count--;
        copies->bytes -= copy_size(objects[i]);
        free(objects[i]);
    }
    return 0;
}

static int heap_get(struct rte_mempool *pool, void **objects, unsigned count)
{
    return -ENOENT;
}

static unsigned heap_count(const struct rte_mempool *pool)
{
    return 0;
}

static const struct rte_mempool_ops heap_ops = {
    .name = OPS_NAME,
    .alloc = heap_alloc,
    .enqueue = heap_put,
    .dequeue = heap_get,
    .get_count = heap_count,
};

static void ops_register(void)
{
    CHECK(rte_mempool_register_ops(&heap_ops) >= 0);
}

/* A secondary process (dpdk-dumpcap) identifies mempool ops by their index in DPDK's table. These
 * ops are therefore registered at run time, after DPDK's own, which register before main(). */
bool tcp_copies_init(struct tcp *t)
{
    static pthread_once_t registered = PTHREAD_ONCE_INIT;
    char name[RTE_MEMPOOL_NAMESIZE];
    CHECK(pthread_once(&registered, ops_register) == 0);
    snprintf(name, sizeof(name), "copies_%p", (void *)t);
    t->copies.pool = rte_mempool_create_empty(name, 1, sizeof(struct rte_mbuf), 0,
                                              sizeof(struct rte_pktmbuf_pool_private), -1, 0);
    if (!t->copies.pool)
        return false;
    CHECK(rte_mempool_set_ops_byname(t->copies.pool, OPS_NAME, &t->copies) == 0);
    return true;
}

void tcp_copies_end(struct tcp *t)
{
    CHECK(t->copies.count == 0);
    CHECK(t->copies.bytes == 0);
    rte_mempool_free(t->copies.pool);
}

static struct rte_mbuf *copy_new(struct tcp *t, uint32_t len)
{
    uint32_t capacity = RTE_ALIGN_CEIL(len + COPY_SPARE, RTE_CACHE_LINE_SIZE);
    if (capacity > UINT16_MAX) /* the largest segments get less tailroom */
        capacity = UINT16_MAX;
    if (len > capacity ||
        t->copies.bytes + sizeof(struct rte_mbuf) + capacity > t->config.rx_memory_bytes)
        return NULL;
    struct rte_mbuf *m =
        aligned_alloc(RTE_CACHE_LINE_SIZE, RTE_CACHE_LINE_ROUNDUP(sizeof(*m) + capacity));
    if (!m)
        return NULL;
    memset(m, 0, sizeof(*m));
    m->pool = t->copies.pool;
    m->buf_addr = m + 1;
    m->buf_len = (uint16_t)capacity;
    m->port = RTE_MBUF_PORT_INVALID;
    m->nb_segs = 1;
    rte_mbuf_refcnt_set(m, 1);
    t->copies.count++;
    t->copies.bytes += copy_size(m);
    return m;
}

struct rte_mbuf *tcp_copy_out(struct tcp *t, struct rte_mbuf *m)
{
    uint32_t len = 0;
    for (const struct rte_mbuf *part = m; part; part = part->next)
        len += part->data_len;
    struct rte_mbuf *copy = copy_new(t, len);
    if (!copy)
        return m;
    for (const struct rte_mbuf *part = m; part; part = part->next) {
        memcpy((uint8_t *)copy->buf_addr + copy->data_len, rte_pktmbuf_mtod(part, uint8_t *),
               part->data_len);
        copy->data_len = (uint16_t)(copy->data_len + part->data_len);
    }
    copy->pkt_len = len;
    rte_pktmbuf_free(m);
    return copy;
}
