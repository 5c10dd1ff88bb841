#include "s3fifo_queues.h"
#include <stdlib.h>
#include <sys/mman.h>
#include "directory.h"
#include "ks_internal.h"

/* One chunk of every lcore together make this fraction of the records, or CHUNKS_RECORDS_MIN. */
#define CHUNKS_DIVISOR 64
#define CHUNKS_RECORDS_MIN 32
/* A shorter chunk wastes much memory, so up to this length a larger fraction is allowed. */
#define SHORT_CHUNK_RECORDS 6
#define SHORT_CHUNKS_DIVISOR 8
/* A batch is overdue when every lcore could have moved so many chunks past it. */
#define OVERDUE_CHUNKS 4
#define PREFETCH_RECORDS 16

/* Mapped like the keyspace that points to it, so that a leak checker treats them alike when the
 * node exits without freeing either. */
struct s3fifo *s3fifo_new(void)
{
    struct s3fifo *s =
        mmap(NULL, sizeof(*s), PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (s == MAP_FAILED)
        return NULL;
    for (unsigned queue = 0; queue < QUEUES; queue++)
        record_queue_init(&s->queues[queue]);
    return s;
}

static void ghost_free(struct ghost *g)
{
    while (g && !ghost_unmap_some(g)) {
    }
    free(g);
}

void s3fifo_free(struct s3fifo *s)
{
    if (!s)
        return;
    for (unsigned queue = 0; queue < QUEUES; queue++)
        record_queue_fini(&s->queues[queue]);
    ghost_free(atomic_load_explicit(&s->ghost, memory_order_relaxed));
    ghost_free(s->upkeep.rising);
    munmap(s, sizeof(*s));
}

struct s3fifo_lcore *s3fifo_lcore_new(unsigned index)
{
    struct s3fifo_lcore *l = calloc(1, sizeof(*l));
    if (!l)
        return NULL;
    l->tag_state = index * 0x9e3779b9u;
    return l;
}

void s3fifo_rescan(struct s3fifo *s)
{
    atomic_store_explicit(&s->rescan, true, memory_order_relaxed);
}

static uint32_t lcore_count(const struct ks *ks)
{
    return atomic_load_explicit(&ks->shared->lcores, memory_order_relaxed);
}

uint64_t queues_length(const struct ks *ks, enum record_route queue)
{
    const struct s3fifo_lcore *l = ks->p->s3fifo;
    return record_queue_count(&ks->shared->s3fifo->queues[queue]) + l->staged[queue].count +
           l->incoming[queue].count - l->incoming[queue].next;
}

void queues_size_chunks(struct ks *ks, uint64_t records)
{
    uint64_t all = records / CHUNKS_DIVISOR;
    uint64_t most = (all > CHUNKS_RECORDS_MIN ? all : CHUNKS_RECORDS_MIN) / lcore_count(ks);
    if (most < SHORT_CHUNK_RECORDS) {
        most = records / SHORT_CHUNKS_DIVISOR / lcore_count(ks);
        most = most < SHORT_CHUNK_RECORDS ? most : SHORT_CHUNK_RECORDS;
    }
    unsigned count = RECORD_CHUNK_MAX;
    while (count > most) /* the size of a chunk stays a power of two */
        count = count / 2 - 1;
    ks->p->s3fifo->chunk_records = count > 0 ? count : 1;
}

static uint64_t overdue_records(const struct ks *ks)
{
    return (uint64_t)OVERDUE_CHUNKS * lcore_count(ks) * ks->p->s3fifo->chunk_records;
}

static void batch_push(struct ks *ks, enum record_route queue, struct s3fifo_batch *b)
{
    struct s3fifo *s = ks->shared->s3fifo;
    ks->p->s3fifo_used = true;
    if (b->next < b->count &&
        !record_queue_push(ks, &s->queues[queue], b->records + b->next, b->count - b->next))
        s3fifo_rescan(s);
    b->next = b->count = 0;
    b->overdue_at = 0;
}

void queues_push(struct ks *ks, enum record_route queue)
{
    batch_push(ks, queue, &ks->p->s3fifo->staged[queue]);
}

void queues_release_overdue(struct ks *ks)
{
    struct s3fifo_lcore *l = ks->p->s3fifo;
    for (unsigned queue = 0; queue < QUEUES; queue++) {
        const struct record_queue *q = &ks->shared->s3fifo->queues[queue];
        struct s3fifo_batch *in = &l->incoming[queue], *staged = &l->staged[queue];
        if (in->next < in->count && record_queue_taken(q) > in->overdue_at)
            batch_push(ks, queue, in);
        if (staged->count == 0)
            continue;
        uint64_t pushed = record_queue_pushed(q);
        if (staged->overdue_at == 0)
            staged->overdue_at = pushed + overdue_records(ks);
        /* Other lcores may need these keys if the queue is empty. */
        if (pushed > staged->overdue_at || pushed == record_queue_taken(q))
            batch_push(ks, queue, staged);
    }
}

/* Each loop prefetches what the next one reads, so the cache misses of the records overlap. */
static void records_prefetch(const struct keyspace *k, const uint64_t *records, unsigned count)
{
    const struct bucket *buckets[PREFETCH_RECORDS];
    unsigned depths[PREFETCH_RECORDS];
    uint64_t words[PREFETCH_RECORDS];
    for (unsigned i = 0; i < count; i++) {
        __builtin_prefetch(&k->reads[record_slot(records[i])]);
        __builtin_prefetch(&k->writes[record_slot(records[i])], 1);
    }
    for (unsigned i = 0; i < count; i++) {
        uint64_t root = slot_root_at(k, record_slot(records[i]), ks_epoch(k));
        buckets[i] = root ? index_locate(root, records[i], &depths[i]) : NULL;
    }
    for (unsigned i = 0; i < count; i++)
        __builtin_prefetch(buckets[i]);
    for (unsigned i = 0; i < count; i++) {
        words[i] = 0;
        if (!buckets[i])
            continue;
        unsigned found = bucket_marked(buckets[i], hash_mark(records[i], depths[i]));
        words[i] = bucket_word(buckets[i], found ? (unsigned)__builtin_ctz(found) : BUCKET_LAST);
    }
    for (unsigned i = 0; i < count; i++)
        if (words[i] != 0) /* the entry, or else the next bucket of the chain */
            entry_header_prefetch(word_entry(words[i]));
}

/* Takes the next chunk. Returns false if the queue and this lcore's batches for it are empty. */
static hot_noinline bool incoming_fill(struct ks *ks, enum record_route queue)
{
    struct record_queue *q = &ks->shared->s3fifo->queues[queue];
    struct s3fifo_batch *in = &ks->p->s3fifo->incoming[queue];
    in->next = 0;
    in->count = record_queue_take(ks, q, in->records);
    if (in->count == 0) {
        queues_flush(ks);
        queues_push(ks, queue);
        in->count = record_queue_take(ks, q, in->records);
    }
    /* Returning a batch gives its keys another pass, so it is kept for as long as a pass takes. */
    in->overdue_at = record_queue_pushed(q) + overdue_records(ks);
    return in->count > 0;
}

bool queues_take(struct ks *ks, enum record_route queue, uint64_t *record)
{
    struct s3fifo_lcore *l = ks->p->s3fifo;
    struct s3fifo_batch *in = &l->incoming[queue];
    if (queues_flush_is_due(l))
        queues_flush(ks);
    if (in->next == in->count && !incoming_fill(ks, queue))
        return false;
    if (in->next % PREFETCH_RECORDS == 0) {
        unsigned left = in->count - in->next;
        records_prefetch(ks->shared, in->records + in->next,
                         left < PREFETCH_RECORDS ? left : PREFETCH_RECORDS);
    }
    *record = in->records[in->next++];
    if (in->next < in->count) /* the CPU drops many of the batch's prefetches */
        __builtin_prefetch(&ks->shared->writes[record_slot(in->records[in->next])], 1);
    l->small_excess -= queue == ROUTE_SMALL;
    return true;
}
