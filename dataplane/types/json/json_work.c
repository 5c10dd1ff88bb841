#include "json_work.h"
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#define BLOCK_BYTES (32768 - sizeof(struct json_block))
#define BLOCK_FREE_COST 2000
/* An operation with less scratch memory neither touches the node's total nor fails for it. */
#define UNCOUNTED_BYTES ((size_t)256 << 10)
#define NODES_AHEAD_BYTES ((size_t)1 << 20)
#define ALLOC_HEADER_BYTES 16 /* holds the size, and keeps the alignment of malloc() */

const char JSON_NO_MEMORY[] = "OOM out of memory";
const char JSON_TOO_LARGE[] = "ERR document exceeds maximum allowed size (json-max-document-size)";

struct json_block {
    struct json_block *next;
    uint8_t bytes[];
};

struct json_cleanup {
    struct json_cleanup *next;
    void (*run)(struct json_work *w, void *arg);
    void *arg;
};

/* Of all running operations. Any thread; relaxed, because it orders nothing. */
static _Atomic(size_t) counted_total, node_total;

static size_t counted(size_t scratch_bytes)
{
    return scratch_bytes > UNCOUNTED_BYTES ? scratch_bytes : 0;
}

static void scratch_set(struct json_work *w, size_t bytes)
{
    size_t change = counted(bytes) - counted(w->scratch_bytes); /* modulo 2^64 */
    if (change != 0)
        atomic_fetch_add_explicit(&counted_total, change, memory_order_relaxed);
    w->scratch_bytes = bytes;
}

void json_work_init(struct json_work *w)
{
    memset(w, 0, offsetof(struct json_work, message));
    w->free_at = w->first_block;
    w->free_bytes = sizeof(w->first_block);
}

void json_work_end(struct json_work *w)
{
    for (; w->cleanups; w->cleanups = w->cleanups->next) {
        w->cleanups->run(w, w->cleanups->arg);
        json_spend(w, 50);
    }
    while (w->blocks) {
        struct json_block *block = w->blocks;
        w->blocks = block->next;
        free(block);
        json_spend(w, BLOCK_FREE_COST);
    }
    scratch_set(w, 0);
}

bool json_failf(struct json_work *w, const char *format, ...)
{
    if (w->error)
        return false;
    va_list args;
    va_start(args, format);
    vsnprintf(w->message, sizeof(w->message), format, args);
    va_end(args);
    return json_fail(w, w->message);
}

static bool total_check(struct json_work *w)
{
    size_t total = atomic_load_explicit(&counted_total, memory_order_relaxed);
    size_t nodes = atomic_load_explicit(&node_total, memory_order_relaxed);
    if (total + nodes <= JSON_SCRATCH_TOTAL_MAX || w->unlimited)
        return true;
    size_t room = w->data_room_bytes ? w->data_room_bytes(w) : SIZE_MAX;
    return total + (nodes > room ? nodes - room : 0) <= JSON_SCRATCH_TOTAL_MAX ||
           json_fail(w, "ERR running JSON commands need more than 1 GB of temporary memory; "
                        "try again later");
}

bool json_nodes_reserve(struct json_work *w, size_t built_bytes)
{
    if (counted(built_bytes) == 0 || built_bytes + NODES_AHEAD_BYTES <= w->node_bytes)
        return true;
    size_t added = built_bytes + 2 * NODES_AHEAD_BYTES - w->node_bytes;
    w->node_bytes += added;
    atomic_fetch_add_explicit(&node_total, added, memory_order_relaxed);
    return total_check(w);
}

void json_nodes_release(struct json_work *w)
{
    if (w->node_bytes > 0)
        atomic_fetch_sub_explicit(&node_total, w->node_bytes, memory_order_relaxed);
    w->node_bytes = 0;
}

/* json_work_end() subtracts the bytes, also after a failure. */
static void *counted_malloc(struct json_work *w, size_t header_bytes, size_t bytes)
{
    if (w->scratch_bytes + bytes > JSON_SCRATCH_MAX && !w->unlimited) {
        json_fail(w, "ERR command needs more than 512 MB of temporary memory");
        return NULL;
    }
    scratch_set(w, w->scratch_bytes + bytes);
    if (counted(w->scratch_bytes) > 0 && !total_check(w))
        return NULL;
    void *p = malloc(header_bytes + bytes);
    if (!p)
        json_fail(w, JSON_NO_MEMORY);
    return p;
}

void *json_alloc(struct json_work *w, size_t bytes)
{
    size_t *header = counted_malloc(w, ALLOC_HEADER_BYTES, bytes);
    if (!header)
        return NULL;
    *header = bytes;
    return header + ALLOC_HEADER_BYTES / sizeof(size_t);
}

void json_free(struct json_work *w, void *p)
{
    if (!p)
        return;
    size_t *header = (size_t *)p - ALLOC_HEADER_BYTES / sizeof(size_t);
    scratch_set(w, w->scratch_bytes - *header);
    free(header);
}

static bool block_add(struct json_work *w, size_t bytes)
{
    struct json_block *block = counted_malloc(w, sizeof(*block), bytes);
    if (!block)
        return false;
    block->next = w->blocks;
    w->blocks = block;
    w->free_at = block->bytes;
    w->free_bytes = bytes;
    return true;
}

void *json_scratch(struct json_work *w, size_t bytes)
{
    bytes = (bytes + 7) & ~(size_t)7;
    if (bytes > w->free_bytes && !block_add(w, bytes > BLOCK_BYTES ? bytes : BLOCK_BYTES))
        return NULL;
    w->free_bytes -= bytes;
    w->free_at += bytes;
    return w->free_at - bytes;
}

bool json_at_end(struct json_work *w, void (*run)(struct json_work *w, void *arg), void *arg)
{
    struct json_cleanup *cleanup = json_scratch(w, sizeof(*cleanup));
    if (!cleanup)
        return false;
    *cleanup = (struct json_cleanup){w->cleanups, run, arg};
    w->cleanups = cleanup;
    return true;
}
