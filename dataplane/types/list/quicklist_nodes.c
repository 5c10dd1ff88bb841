#include "quicklist_nodes.h"
#include "check.h"
#include "object.h"
#include "object_defrag.h"
#include "quicklist_compress.h"
#include "threshold.h"

#define NODE_COPY_BYTES_PER_STEP 1024 /* that cost about as much as one element elsewhere */
#define RUN_NODES THRESHOLD(NODES, 16u, 2u)

struct quicklist_node *quicklist_node_new(struct slice value, int fill)
{
    struct quicklist_node *n = calloc(1, sizeof(*n));
    if (!n)
        return NULL;
    n->count = 1;
    n->plain = value_is_large(value, fill);
    if (n->plain) {
        n->data = malloc(value.len);
        n->bytes = value.len;
        if (n->data)
            memcpy(n->data, value.data, value.len);
    } else {
        n->data = listpack_new();
        if (n->data && !listpack_append(&n->data, value)) {
            free(n->data);
            n->data = NULL;
        }
        n->bytes = n->data ? listpack_bytes(n->data) : 0;
    }
    if (!n->data) {
        free(n);
        return NULL;
    }
    return n;
}

/* Groups the nodes next to a new end node, if enough of them are in no run. */
static void run_form(struct quicklist_node *end)
{
    bool forward = !end->prev;
    struct quicklist_node *first = forward ? end->next : end->prev, *last = end;
    uint32_t count = 0;
    for (unsigned i = 0; i < RUN_NODES; i++) {
        last = forward ? last->next : last->prev;
        if (last->run_count || (count += last->count) > UINT16_MAX)
            return;
    }
    for (struct quicklist_node *n = last; n != end; n = forward ? n->prev : n->next)
        n->run_count = (uint16_t)count;
    first->run_end = last;
    last->run_end = first;
}

void quicklist_run_dissolve(struct quicklist_node *n)
{
    while (!n->run_end)
        n = n->prev;
    struct quicklist_node *first = n, *last = n->run_end;
    /* An end does not know which one it is, so this looks for the other one after it. */
    for (unsigned i = 1; n && i < RUN_NODES; i++)
        n = n->next;
    n = n == last ? first : last;
    first->run_end = last->run_end = NULL;
    for (unsigned i = 0; i < RUN_NODES; i++, n = n->next)
        n->run_count = 0;
}

void quicklist_node_link(struct quicklist *q, struct quicklist_node *n,
                         struct quicklist_node *after)
{
    if (after && after->run_count)
        quicklist_run_dissolve(after);
    node_save(q, after, FROZEN_NODE_LINK);
    node_save(q, n, FROZEN_NODE_ADD);
    n->prev = after;
    n->next = after ? after->next : q->head;
    if (n->prev)
        n->prev->next = n;
    else
        q->head = n;
    if (n->next)
        n->next->prev = n;
    else
        q->tail = n;
    q->node_count++;
    q->count += n->count;
    q->mem_bytes += quicklist_node_mem(n);
    if (q->node_count > 2 * RUN_NODES && (!n->prev || !n->next))
        run_form(n);
}

void quicklist_node_unlink(struct quicklist *q, struct quicklist_node *n)
{
    if (n->run_count)
        quicklist_run_dissolve(n);
    node_save(q, n->prev, FROZEN_NODE_LINK);
    node_save(q, n, FROZEN_NODE_FREE);
    if (n->prev)
        n->prev->next = n->next;
    else
        q->head = n->next;
    if (n->next)
        n->next->prev = n->prev;
    else
        q->tail = n->prev;
    if (q->defrag_next == n)
        q->defrag_next = n->prev;
    q->node_count--;
    q->count -= n->count;
    q->mem_bytes -= quicklist_node_mem(n);
}

void quicklist_init(struct quicklist *q)
{
    *q = (struct quicklist){0};
}

bool quicklist_clear_some(struct quicklist *q, uint32_t budget)
{
    /* A node is two allocations, whatever it holds. */
    for (uint32_t done = 0; q->head; done++) {
        if (done >= budget)
            return false;
        struct quicklist_node *n = q->head;
        quicklist_node_unlink(q, n);
        node_free(n);
    }
    return true;
}

void quicklist_clear(struct quicklist *q)
{
    CHECK(quicklist_clear_some(q, UINT32_MAX));
}

static struct quicklist_node *node_copy(const struct quicklist_node *from)
{
    struct quicklist_node *n = malloc(sizeof(*n));
    struct slice stored = quicklist_node_stored(from);
    uint8_t *data = malloc(stored.len);
    if (!n || !data) {
        free(n);
        free(data);
        return NULL;
    }
    *n = *from;
    n->run_end = NULL;
    n->run_count = 0;
    n->data = data;
    memcpy(data, stored.data, stored.len);
    return n;
}

bool quicklist_copy(const struct quicklist *from, struct quicklist *q, const struct pace *pace)
{
    q->depth = from->depth;
    q->expanded_kb = from->expanded_kb;
    for (const struct quicklist_node *at = from->head; at; at = at->next) {
        struct quicklist_node *n = node_copy(at);
        if (!n)
            return false;
        quicklist_node_link(q, n, q->tail);
        pace_step(pace, 1 + (uint32_t)(n->bytes / NODE_COPY_BYTES_PER_STEP));
    }
    return true;
}

/* The position is kept in the list, since finding a node by its index takes linear time. c->at
 * bounds the nodes that are still to do, in case the list grows at its head. */
bool quicklist_defrag(struct quicklist *q, struct mover_cursor *c, struct mover *m)
{
    if (!c->begun) {
        q->defrag_next = q->tail;
        c->at = q->node_count;
        c->begun = true;
    }
    while (q->defrag_next && c->at > 0) {
        struct quicklist_node *n = mover_move(m, q->defrag_next);
        *(n->prev ? &n->prev->next : &q->head) = n;
        *(n->next ? &n->next->prev : &q->tail) = n;
        if (n->run_end)
            n->run_end->run_end = n;
        n->data = mover_move(m, n->data);
        q->defrag_next = n->prev;
        c->at--;
        if (!mover_has_budget(m))
            break;
    }
    return !q->defrag_next || c->at == 0;
}

static void node_validate(struct quicklist_node *n, uint8_t *buffer)
{
    size_t found = 1;
    CHECK(n->count > 0);
    const uint8_t *data = quicklist_data(quicklist_node_read(n, 0, buffer));
    CHECK(n->plain || listpack_validate(slice_from(data, n->bytes), &found));
    CHECK(found == n->count);
}

static void runs_validate(const struct quicklist *q)
{
    for (const struct quicklist_node *n = q->head; n; n = n->next) {
        const struct quicklist_node *first = n;
        uint32_t count = n->count;
        if (!n->run_count && !n->run_end)
            continue;
        for (unsigned i = 1; i < RUN_NODES; i++) {
            CHECK(n->next && (n == first || !n->run_end));
            n = n->next;
            CHECK(n->run_count == first->run_count);
            count += n->count;
        }
        CHECK(first->run_end == n && n->run_end == first && count == n->run_count);
    }
}

void quicklist_validate(const struct quicklist *q)
{
    runs_validate(q);
    size_t count = 0, mem = 0;
    uint32_t nodes = 0;
    const struct quicklist_node *prev = NULL;
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    for (struct quicklist_node *n = q->head; n; prev = n, n = n->next) {
        CHECK(n->prev == prev);
        CHECK(!n->compressed_bytes || n->bytes <= (size_t)q->expanded_kb * 1024);
        node_validate(n, buffer);
        count += n->count;
        mem += quicklist_node_mem(n);
        nodes++;
    }
    CHECK(q->tail == prev);
    CHECK(q->count == count);
    CHECK(q->mem_bytes == mem);
    CHECK(q->node_count == nodes);
}
