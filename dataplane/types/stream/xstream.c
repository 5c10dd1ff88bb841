#include "xstream.h"
#include <stdlib.h>
#include "check.h"
#include "frozen_hooks.h"
#include "reserve.h"
#include "undo_log.h"
#include "xstream_idmp.h"

struct xstream *xstream_new(void)
{
    struct xstream *s = calloc(1, sizeof(*s));
    if (!s)
        return NULL;
    s->mem_bytes = mem_class_bytes(sizeof(*s));
    ordered_map_init(&s->nodes, false, &s->mem_bytes);
    ordered_map_init(&s->groups, true, &s->mem_bytes);
    return s;
}

size_t xstream_mem_bytes(const struct xstream *s)
{
    return s->mem_bytes + (s->idmp ? s->idmp->mem_bytes : 0);
}

bool xstream_uses_idmp(const struct xstream *s)
{
    return s->idmp != NULL;
}

bool xstream_is_extended(const struct xstream *s)
{
    return s->released > 0 || xstream_uses_idmp(s);
}

int64_t xstream_due_ms(const struct xstream *s)
{
    return s->idmp ? idmp_due_ms(s->idmp) : IDMP_NEVER_MS;
}

/* What is pending, by the memory of it all. */
#define PART_BYTES 8192

size_t xstream_parts(const struct xstream *s)
{
    return 1 + s->nodes.count + s->groups.count + s->mem_bytes / PART_BYTES +
           (s->idmp ? s->idmp->by_time.count : 0);
}

/* The listpack of a row has changed; it may have moved. */
static void node_changed(struct xstream *s, struct ordered_pos at, uint8_t *lp, size_t bytes_before)
{
    ordered_row(at)->value = lp;
    s->empty_nodes += xstream_node_is_empty(lp);
    s->mem_bytes += mem_class_bytes(listpack_bytes(lp)) - mem_class_bytes(bytes_before);
    s->coarse |= listpack_count_up_to(lp) > XSTREAM_NODE_FINE_ELEMENTS;
}

/* ---- the map of nodes, which frozen views read too ---- */

/* Lets frozen views save the node before it changes. node_changed() must follow. */
static void node_save(struct xstream *s, struct xstream_id id, const uint8_t *lp)
{
    s->empty_nodes -= xstream_node_is_empty(lp);
    if (frozen_any(&s->mark))
        frozen_stream_save(&s->mark, id, lp);
}

static bool nodes_insert(struct xstream *s, struct xstream_id id, uint8_t *lp)
{
    if (!frozen_any(&s->mark))
        return ordered_map_insert(&s->nodes, xstream_key(id), lp) == ORDERED_INSERTED;
    frozen_stream_save(&s->mark, id, ordered_map_find(&s->nodes, xstream_key(id)));
    frozen_lock(&s->mark);
    enum ordered_result result = ordered_map_insert(&s->nodes, xstream_key(id), lp);
    frozen_unlock(&s->mark);
    return result == ORDERED_INSERTED;
}

static uint8_t *nodes_remove(struct xstream *s, struct xstream_id id)
{
    if (!frozen_any(&s->mark))
        return ordered_map_remove(&s->nodes, xstream_key(id));
    frozen_stream_save(&s->mark, id, ordered_map_find(&s->nodes, xstream_key(id)));
    frozen_lock(&s->mark);
    uint8_t *lp = ordered_map_remove(&s->nodes, xstream_key(id));
    frozen_unlock(&s->mark);
    return lp;
}

/* Frees a node that has left the map. */
static void node_free(struct xstream *s, uint8_t *lp)
{
    s->empty_nodes -= xstream_node_is_empty(lp);
    s->mem_bytes -= listpack_mem_bytes(lp);
    free(lp);
}

/* ---- undo steps for nodes; xstream_undo.h has the others ---- */

static void node_undo(void *object, const struct undo_step *step, const struct type_limits *limits)
{
    struct xstream *s = object;
    struct xstream_id id;
    memcpy(&id, step->name.data, sizeof(id));
    uint8_t *lp = nodes_remove(s, id);
    if (lp)
        node_free(s, lp);
    if (step->value.len == 0)
        return;
    lp = must_malloc(step->value.len);
    memcpy(lp, step->value.data, step->value.len);
    MUST(xstream_adopt_node(s, id, lp, 0));
}

/* Before the node with that id changes, comes (lp NULL) or goes. */
static void node_note(const struct xstream *s, struct xstream_id id, const uint8_t *lp)
{
    struct undo_log *l = undo_log_of(s);
    if (l)
        undo_log_add(l, &(struct undo_step){.undo = node_undo,
                                            .name = slice_from(&id, sizeof(id)),
                                            .value = slice_from(lp, lp ? listpack_bytes(lp) : 0)});
}

/* An append changes the node's header and first counter, which the step has saved, and adds bytes
 * after the step->number that follow them. */
static void append_undo(void *object, const struct undo_step *step,
                        const struct type_limits *limits)
{
    struct xstream *s = object;
    struct ordered_pos at = ordered_map_last(&s->nodes);
    uint8_t *now = ordered_row(at)->value;
    size_t head = step->value.len, kept = (size_t)step->number, bytes = listpack_bytes(now);
    uint8_t *lp = must_malloc(head + kept + 1);
    memcpy(lp, step->value.data, head);
    memcpy(lp + head, listpack_next(listpack_first(now)), kept);
    lp[head + kept] = now[bytes - 1];
    node_save(s, xstream_key_id(ordered_row(at)->key), now);
    node_changed(s, at, lp, bytes);
    free(now);
}

static void append_note(const struct xstream *s, const uint8_t *lp)
{
    struct undo_log *l = undo_log_of(s);
    size_t head = (size_t)(listpack_next(listpack_first(lp)) - lp);
    if (l)
        undo_log_add(l, &(struct undo_step){.undo = append_undo,
                                            .number = (int64_t)(listpack_bytes(lp) - head - 1),
                                            .value = slice_from(lp, head)});
}

static void row_note(const struct xstream *s, struct ordered_pos at)
{
    const struct ordered_row *row = ordered_row(at);
    node_note(s, xstream_key_id(row->key), row->value);
}

/* ---- nodes ---- */

static void node_remove(struct xstream *s, struct ordered_pos at)
{
    if (undo_logs_any())
        row_note(s, at);
    node_free(s, nodes_remove(s, xstream_key_id(ordered_row(at)->key)));
}

bool xstream_adopt_node(struct xstream *s, struct xstream_id id, uint8_t *lp, uint64_t live)
{
    if (undo_logs_any())
        node_note(s, id, NULL);
    if (!nodes_insert(s, id, lp))
        return false;
    s->empty_nodes += xstream_node_is_empty(lp);
    s->mem_bytes += listpack_mem_bytes(lp);
    s->coarse |= listpack_count_up_to(lp) > XSTREAM_NODE_FINE_ELEMENTS;
    s->length += live;
    return true;
}

/* ---- iteration ---- */

static void iter_node(struct xstream_iter *it)
{
    const struct ordered_row *row = ordered_row(it->at);
    xstream_node_open(&it->node, row->value, xstream_key_id(row->key), it->pace);
    it->edge = it->reverse ? listpack_last(it->node.lp) : it->node.end;
}

void xstream_iter_init(struct xstream_iter *it, const struct xstream *s, struct xstream_id start,
                       struct xstream_id end, bool reverse)
{
    *it = (struct xstream_iter){.start = start, .end = end, .reverse = reverse};
    if (xstream_id_compare(start, end) > 0)
        return;
    it->at = ordered_map_seek_back(&s->nodes, xstream_key(reverse ? end : start));
    if (!reverse && !it->at.leaf)
        it->at = ordered_map_first(&s->nodes);
}

/* The next entry of the node, whatever it is. */
static bool iter_step(struct xstream_iter *it, struct xstream_entry *e)
{
    if (!it->reverse) {
        const uint8_t *edge = xstream_node_next(&it->node, it->edge, e, it->pace);
        if (edge)
            it->edge = edge;
        return edge;
    }
    if (it->edge == it->node.end)
        return false;
    it->edge = xstream_node_prev(&it->node, it->edge, e, it->pace);
    return true;
}

bool xstream_iter_next(struct xstream_iter *it, struct xstream_entry *e)
{
    while (it->at.leaf) {
        if (!it->node.lp)
            iter_node(it);
        while (iter_step(it, e)) {
            pace_step(it->pace, 1);
            if (e->deleted)
                continue;
            int to_start = xstream_id_compare(e->id, it->start);
            int to_end = xstream_id_compare(e->id, it->end);
            if (it->reverse ? to_start < 0 : to_end > 0) {
                it->at.leaf = NULL;
                return false;
            }
            if (to_start >= 0 && to_end <= 0)
                return true;
        }
        it->at = it->reverse ? ordered_prev(it->at) : ordered_next(it->at);
        it->node.lp = NULL;
    }
    return false;
}

/* The only entry with this id; false: there is none. */
static bool entry_find(const struct xstream *s, struct xstream_id id, const struct pace *pace,
                       struct xstream_iter *it, struct xstream_entry *e)
{
    xstream_iter_init(it, s, id, id, false);
    it->pace = pace;
    return xstream_iter_next(it, e);
}

/* Moves to the start of the only node that can have the ID. Returns false if there is none. */
static bool finder_seek(struct xstream_finder *f, struct xstream_id id)
{
    struct ordered_pos at = ordered_map_seek_back(&f->stream->nodes, xstream_key(id));
    if (!at.leaf)
        return false;
    struct ordered_pos next = ordered_next(at);
    const struct ordered_row *row = ordered_row(at);
    xstream_node_open(&f->node, row->value, xstream_key_id(row->key), f->pace);
    f->edge = f->node.end;
    f->next_node = next.leaf ? xstream_key_id(ordered_row(next)->key) : XSTREAM_ID_MAX;
    return true;
}

bool xstream_find(struct xstream_finder *f, struct xstream_id id, struct xstream_entry *e)
{
    bool resumes =
        xstream_id_compare(id, f->passed) > 0 && xstream_id_compare(id, f->next_node) < 0;
    if (!resumes && !finder_seek(f, id))
        return false;
    f->passed = id;
    return xstream_node_find(&f->node, &f->edge, id, e, f->pace);
}

bool xstream_contains(const struct xstream *s, struct xstream_id id, const struct pace *pace)
{
    struct xstream_finder finder = {.stream = s, .pace = pace};
    struct xstream_entry e;
    return xstream_find(&finder, id, &e);
}

static struct xstream_id edge_id(const struct xstream *s, bool reverse, const struct pace *pace)
{
    struct xstream_iter it;
    struct xstream_entry e;
    xstream_iter_init(&it, s, XSTREAM_ID_ZERO, XSTREAM_ID_MAX, reverse);
    it.pace = pace;
    return xstream_iter_next(&it, &e) ? e.id : XSTREAM_ID_ZERO;
}

struct xstream_id xstream_first_live(const struct xstream *s, const struct pace *pace)
{
    return edge_id(s, false, pace);
}

struct xstream_id xstream_last_live(const struct xstream *s, const struct pace *pace)
{
    return edge_id(s, true, pace);
}

/* ---- append ---- */

/* What a listpack adds to an entry beside its words, at most. */
#define ENTRY_MARGIN_BYTES 64
/* So many words are measured between two calls of pace. */
#define PACE_WORDS 256

/* An entry to be added: bytes of its words as they are, and in a listpack. */
struct addition {
    struct xstream_id id;
    struct xstream_pairs pairs;
    const struct type_limits *limits;
    const struct pace *pace;
    size_t plain_bytes, packed_bytes;
};

static void addition_measure(struct addition *a)
{
    a->packed_bytes = ENTRY_MARGIN_BYTES;
    for (size_t i = 0; i < 2 * a->pairs.count; i++) {
        a->plain_bytes += a->pairs.words[i].len;
        a->packed_bytes += listpack_entry_bytes(a->pairs.words[i]);
        if (i % PACE_WORDS == PACE_WORDS - 1)
            pace_step(a->pace, PACE_WORDS / 8);
    }
}

/* Whether the node takes one more entry of so many bytes. */
static bool node_has_room(const struct xstream_node *n, size_t bytes,
                          const struct type_limits *limits)
{
    size_t max = limits->stream_node_bytes;
    if (max == 0 || max > LISTPACK_BYTES_MAX)
        max = LISTPACK_BYTES_MAX;
    if (listpack_bytes(n->lp) + bytes >= max)
        return false;
    return limits->stream_node_entries == 0 ||
           n->live + n->deleted < (uint64_t)limits->stream_node_entries;
}

/* A node whose live entries are all gone, and that says nothing about ids before the new one, must
 * not stand where this one would lie before it. */
static bool node_is_stale(const struct xstream_node *n, struct xstream_id id,
                          const struct pace *pace)
{
    struct xstream_id last;
    if (n->live > 0)
        return false;
    return xstream_id_compare(id, n->id) <= 0 ||
           (xstream_node_last_id(n, &last, pace) && xstream_id_compare(id, last) <= 0);
}

/* The row of the last node, if that takes the entry; otherwise none. */
static struct ordered_pos tail_with_room(struct xstream *s, const struct addition *a,
                                         struct xstream_node *n)
{
    struct ordered_pos at;
    while ((at = ordered_map_last(&s->nodes)).leaf) {
        const struct ordered_row *row = ordered_row(at);
        xstream_node_open(n, row->value, xstream_key_id(row->key), a->pace);
        if (!node_is_stale(n, a->id, a->pace))
            break;
        node_remove(s, at);
    }
    if (at.leaf && listpack_fits(n->lp, a->packed_bytes) &&
        node_has_room(n, a->plain_bytes, a->limits))
        return at;
    return (struct ordered_pos){NULL, 0};
}

static bool append_new_node(struct xstream *s, const struct addition *a)
{
    struct xstream_node n;
    uint8_t *lp = xstream_node_new(a->pairs, a->pace);
    if (!lp)
        return false;
    xstream_node_open(&n, lp, a->id, a->pace);
    if (xstream_node_append(&lp, &n, a->id, a->pairs, a->pace) &&
        xstream_adopt_node(s, a->id, lp, 1))
        return true;
    free(lp);
    return false;
}

static bool append_to_tail(struct xstream *s, struct ordered_pos at, const struct xstream_node *n,
                           const struct addition *a)
{
    uint8_t *lp = ordered_row(at)->value;
    size_t before = listpack_bytes(lp);
    if (undo_logs_any())
        append_note(s, lp);
    node_save(s, n->id, lp);
    bool appended = xstream_node_append(&lp, n, a->id, a->pairs, a->pace);
    node_changed(s, at, lp, before);
    s->length += appended;
    return appended;
}

enum xstream_result xstream_append(struct xstream *s, struct xstream_id id,
                                   struct xstream_pairs pairs, const struct type_limits *limits,
                                   const struct pace *pace)
{
    struct addition a = {.id = id, .pairs = pairs, .limits = limits, .pace = pace};
    struct xstream_node n;
    if (xstream_id_compare(id, s->last_id) <= 0)
        return XSTREAM_SMALL_ID;
    addition_measure(&a);
    if (a.packed_bytes > LISTPACK_BYTES_MAX)
        return XSTREAM_TOO_LARGE;
    struct ordered_pos tail = tail_with_room(s, &a, &n);
    if (!(tail.leaf ? append_to_tail(s, tail, &n, &a) : append_new_node(s, &a)))
        return XSTREAM_NO_MEMORY;
    s->entries_added += s->entries_added < INT64_MAX; /* no command could set a higher count */
    s->last_id = id;
    if (s->length == 1)
        s->first_id = id;
    return XSTREAM_OK;
}

/* ---- deletion ---- */

enum xstream_result xstream_delete(struct xstream *s, struct xstream_id id, const struct pace *pace)
{
    struct xstream_iter it;
    struct xstream_entry e;
    if (!entry_find(s, id, pace, &it, &e))
        return XSTREAM_ABSENT;
    if (undo_logs_any())
        row_note(s, it.at);
    if (it.node.live == 1) {
        node_remove(s, it.at);
    } else {
        uint8_t *lp = ordered_row(it.at)->value;
        size_t before = listpack_bytes(lp);
        node_save(s, it.node.id, lp);
        bool deleted = xstream_node_delete(&lp, &it.node, e.flags);
        node_changed(s, it.at, lp, before);
        if (!deleted)
            return XSTREAM_NO_MEMORY;
    }
    s->length--;
    if (xstream_id_compare(id, s->max_deleted_id) > 0)
        s->max_deleted_id = id;
    if (s->length == 0 || xstream_id_compare(id, s->first_id) == 0)
        s->first_id = xstream_first_live(s, pace);
    return XSTREAM_OK;
}

/* Whether all of a node is to go. */
static bool trim_takes_node(const struct xstream *s, const struct xstream_trim *trim,
                            const struct xstream_node *n, const struct pace *pace)
{
    struct xstream_id last;
    if (trim->by == XSTREAM_TRIM_LENGTH)
        return s->length - n->live >= trim->length;
    return !xstream_node_last_id(n, &last, pace) || xstream_id_compare(last, trim->id) < 0;
}

/* How many live entries at the beginning of the node are to go. */
static uint64_t trim_count(const struct xstream *s, const struct xstream_trim *trim,
                           const struct xstream_node *n, const struct pace *pace)
{
    struct xstream_entry e;
    uint64_t count = 0;
    if (trim->by == XSTREAM_TRIM_LENGTH)
        return s->length - trim->length;
    for (const uint8_t *end = n->end; (end = xstream_node_next(n, end, &e, pace));) {
        if (xstream_id_compare(e.id, trim->id) >= 0)
            break;
        count += !e.deleted;
    }
    return count;
}

/* The first entries of one node; how many. */
static uint64_t trim_node(struct xstream *s, const struct xstream_trim *trim, struct ordered_pos at,
                          const struct xstream_node *n, const struct pace *pace)
{
    uint8_t *lp = ordered_row(at)->value;
    size_t before = listpack_bytes(lp);
    if (undo_logs_any())
        row_note(s, at);
    node_save(s, n->id, lp);
    uint64_t count = trim_count(s, trim, n, pace);
    bool deleted = xstream_node_delete_first(&lp, n, count, pace);
    node_changed(s, at, lp, before);
    s->length -= deleted ? count : 0;
    return deleted ? count : 0;
}

uint64_t xstream_trim(struct xstream *s, const struct xstream_trim *trim, const struct pace *pace)
{
    uint64_t deleted = 0;
    for (;;) {
        struct ordered_pos at = ordered_map_first(&s->nodes);
        struct xstream_node n;
        if (!at.leaf || (trim->by == XSTREAM_TRIM_LENGTH && s->length <= trim->length))
            break;
        xstream_node_open(&n, ordered_row(at)->value, xstream_key_id(ordered_row(at)->key), pace);
        if (trim->limit > 0 && deleted + n.live > trim->limit)
            break;
        if (!trim_takes_node(s, trim, &n, pace)) {
            if (!trim->approx)
                deleted += trim_node(s, trim, at, &n, pace);
            break;
        }
        node_remove(s, at);
        s->length -= n.live;
        deleted += n.live;
        pace_step(pace, 4);
    }
    if (s->length == 0 || deleted > 0)
        s->first_id = xstream_first_live(s, pace);
    return deleted;
}

/* ---- the whole ---- */

/* So many bytes are copied between two calls of pace. */
#define COPY_BYTES 32768

static uint8_t *node_copy(const uint8_t *lp, const struct pace *pace)
{
    size_t bytes = listpack_bytes(lp);
    uint8_t *copy = malloc(bytes);
    for (size_t at = 0; copy && at < bytes; at += COPY_BYTES) {
        size_t more = bytes - at < COPY_BYTES ? bytes - at : COPY_BYTES;
        memcpy(copy + at, lp + at, more);
        pace_step(pace, 1 + (uint32_t)(more / 1024));
    }
    return copy;
}

static bool copy_nodes(const struct xstream *s, struct xstream *to, const struct pace *pace)
{
    for (struct ordered_pos at = ordered_map_first(&s->nodes); at.leaf; at = ordered_next(at)) {
        const struct ordered_row *row = ordered_row(at);
        uint8_t *lp = node_copy(row->value, pace);
        if (!lp || !xstream_adopt_node(to, xstream_key_id(row->key), lp, 0)) {
            free(lp);
            return false;
        }
    }
    return true;
}

/* Copies the entries of pending that belong to owner, which is NULL for released entries. */
static bool copy_pending(const struct ordered_map *pending, struct xstream *to,
                         struct xstream_group *g, struct xstream_consumer *owner,
                         const struct pace *pace)
{
    for (struct ordered_pos at = ordered_map_first(pending); at.leaf; at = ordered_next(at)) {
        const struct xstream_nack *old = ordered_row(at)->value;
        pace_step(pace, 4);
        if (!owner && old->consumer)
            continue;
        struct xstream_nack *nack =
            xstream_nack_new(to, g, xstream_key_id(ordered_row(at)->key), owner);
        if (!nack)
            return false;
        nack->delivered_ms = old->delivered_ms;
        nack->deliveries = old->deliveries;
    }
    return true;
}

static bool copy_consumer(const struct xstream_consumer *from, struct xstream *to,
                          struct xstream_group *g, const struct pace *pace)
{
    struct xstream_consumer *consumer =
        xstream_consumer_new(to, g, slice_from(from->name, from->name_len), from->seen_ms);
    if (!consumer)
        return false;
    consumer->active_ms = from->active_ms;
    return copy_pending(&from->pending, to, g, consumer, pace);
}

static bool copy_groups(const struct xstream *s, struct xstream *to, const struct pace *pace)
{
    for (struct ordered_pos at = ordered_map_first(&s->groups); at.leaf; at = ordered_next(at)) {
        const struct xstream_group *from = ordered_row(at)->value;
        struct xstream_group *g = xstream_group_new(to, slice_from(from->name, from->name_len),
                                                    from->last_id, from->entries_read);
        if (!g || (from->released > 0 && !copy_pending(&from->pending, to, g, NULL, pace)))
            return false;
        for (struct ordered_pos c = ordered_map_first(&from->consumers); c.leaf;
             c = ordered_next(c)) {
            if (!copy_consumer(ordered_row(c)->value, to, g, pace))
                return false;
            pace_step(pace, 4);
        }
    }
    return true;
}

struct xstream *xstream_copy(const struct xstream *s, const struct pace *pace)
{
    struct xstream *to = xstream_new();
    if (!to)
        return NULL;
    to->idmp = s->idmp ? idmp_copy(s->idmp, pace) : NULL;
    if ((s->idmp && !to->idmp) || !copy_nodes(s, to, pace) || !copy_groups(s, to, pace)) {
        while (!xstream_free_some(to, 256))
            pace_step(pace, 256);
        return NULL;
    }
    to->length = s->length;
    to->entries_added = s->entries_added;
    to->first_id = s->first_id;
    to->last_id = s->last_id;
    to->max_deleted_id = s->max_deleted_id;
    return to;
}
