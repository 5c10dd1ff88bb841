#include <stdlib.h>
#include "check.h"
#include "frozen_hooks.h"
#include "xstream.h"
#include "xstream_idmp.h"
#include "xstream_undo.h"

/* ---- groups and consumers ---- */

void xstream_consumer_touch(const struct xstream *s, const struct xstream_group *g,
                            const struct xstream_consumer *consumer)
{
    if (undo_logs_any())
        xstream_undo_consumer(s, g, consumer, false);
    if (frozen_any(&s->mark))
        frozen_consumer_save(&s->mark, g, consumer);
}

void xstream_nack_touch(const struct xstream *s, const struct xstream_group *g,
                        struct xstream_id id, const struct xstream_nack *nack)
{
    if (undo_logs_any())
        xstream_undo_nack(s, g, id, nack);
    if (frozen_any(&s->mark))
        frozen_nack_save(&s->mark, g, id, nack);
}

struct xstream_group *xstream_group_find(const struct xstream *s, struct slice name)
{
    struct xstream_group *g = ordered_map_find(&s->groups, ordered_key_name(name));
    if (undo_logs_any() && g)
        xstream_undo_group(s, g, false);
    if (frozen_any(&s->mark) && g)
        frozen_group_save(&s->mark, g);
    return g;
}

static size_t group_bytes(const struct xstream_group *g)
{
    return mem_class_bytes(sizeof(*g) + g->name_len);
}

struct xstream_group *xstream_group_new(struct xstream *s, struct slice name,
                                        struct xstream_id last_id, int64_t entries_read)
{
    struct xstream_group *g = malloc(sizeof(*g) + name.len);
    if (!g)
        return NULL;
    g->last_id = last_id;
    g->entries_read = entries_read;
    g->released = 0;
    g->name_len = name.len;
    if (name.len > 0)
        memcpy(g->name, name.data, name.len);
    ordered_map_init(&g->pending, false, &s->mem_bytes);
    ordered_map_init(&g->consumers, true, &s->mem_bytes);
    struct ordered_key key = ordered_key_name(slice_from(g->name, g->name_len));
    enum ordered_result result = frozen_part_insert(&s->mark, &s->groups, key, g);
    CHECK(result != ORDERED_PRESENT);
    if (result == ORDERED_NO_MEMORY) {
        free(g);
        return NULL;
    }
    if (undo_logs_any())
        xstream_undo_group(s, g, true);
    s->mem_bytes += group_bytes(g);
    return g;
}

struct xstream_consumer *xstream_consumer_find(const struct xstream_group *g, struct slice name)
{
    return ordered_map_find(&g->consumers, ordered_key_name(name));
}

static size_t consumer_bytes(const struct xstream_consumer *consumer)
{
    return mem_class_bytes(sizeof(*consumer) + consumer->name_len);
}

struct xstream_consumer *xstream_consumer_new(struct xstream *s, struct xstream_group *g,
                                              struct slice name, int64_t now_ms)
{
    struct xstream_consumer *consumer = malloc(sizeof(*consumer) + name.len);
    if (!consumer)
        return NULL;
    consumer->seen_ms = now_ms;
    consumer->active_ms = -1;
    consumer->name_len = name.len;
    if (name.len > 0)
        memcpy(consumer->name, name.data, name.len);
    ordered_map_init(&consumer->pending, false, &s->mem_bytes);
    struct ordered_key key = ordered_key_name(slice_from(consumer->name, consumer->name_len));
    enum ordered_result result = frozen_part_insert(&s->mark, &g->consumers, key, consumer);
    CHECK(result != ORDERED_PRESENT);
    if (result == ORDERED_NO_MEMORY) {
        free(consumer);
        return NULL;
    }
    if (undo_logs_any())
        xstream_undo_consumer(s, g, consumer, true);
    s->mem_bytes += consumer_bytes(consumer);
    return consumer;
}

/* ---- pending entries ---- */

struct xstream_nack *xstream_nack_find(const struct xstream_group *g, struct xstream_id id)
{
    return ordered_map_find(&g->pending, xstream_key(id));
}

static void nack_free(struct xstream *s, struct xstream_nack *nack)
{
    s->mem_bytes -= mem_class_bytes(sizeof(*nack));
    free(nack);
}

struct xstream_nack *xstream_nack_new(struct xstream *s, struct xstream_group *g,
                                      struct xstream_id id, struct xstream_consumer *consumer)
{
    struct xstream_nack *nack = malloc(sizeof(*nack));
    if (!nack)
        return NULL;
    *nack = (struct xstream_nack){.deliveries = 1};
    s->mem_bytes += mem_class_bytes(sizeof(*nack));
    enum ordered_result result = frozen_part_insert(&s->mark, &g->pending, xstream_key(id), nack);
    CHECK(result != ORDERED_PRESENT);
    if (result == ORDERED_NO_MEMORY) {
        nack_free(s, nack);
        return NULL;
    }
    if (undo_logs_any())
        xstream_undo_nack(s, g, id, NULL);
    g->released++;
    s->released++;
    if (consumer && !xstream_nack_assign(s, g, nack, id, consumer)) {
        xstream_nack_delete(s, g, id);
        return NULL;
    }
    return nack;
}

/* Removes the entry from its consumer's map, or from the counts of released entries. */
static void nack_detach(struct xstream *s, struct xstream_group *g, struct xstream_nack *nack,
                        struct xstream_id id)
{
    if (nack->consumer) {
        CHECK(ordered_map_remove(&nack->consumer->pending, xstream_key(id)) == nack);
    } else {
        g->released--;
        s->released--;
    }
}

void xstream_nack_release(struct xstream *s, struct xstream_group *g, struct xstream_nack *nack,
                          struct xstream_id id)
{
    xstream_nack_touch(s, g, id, nack);
    nack_detach(s, g, nack, id);
    nack->consumer = NULL;
    xstream_nack_time_set(g, nack, id, 0);
    g->released++;
    s->released++;
}

bool xstream_nack_assign(struct xstream *s, struct xstream_group *g, struct xstream_nack *nack,
                         struct xstream_id id, struct xstream_consumer *consumer)
{
    xstream_nack_touch(s, g, id, nack);
    if (nack->consumer == consumer)
        return true;
    enum ordered_result result = ordered_map_insert(&consumer->pending, xstream_key(id), nack);
    CHECK(result != ORDERED_PRESENT);
    if (result == ORDERED_NO_MEMORY)
        return false;
    nack_detach(s, g, nack, id);
    nack->consumer = consumer;
    return true;
}

bool xstream_nack_delete(struct xstream *s, struct xstream_group *g, struct xstream_id id)
{
    if (frozen_any(&s->mark) && xstream_nack_find(g, id))
        frozen_nack_save(&s->mark, g, id, xstream_nack_find(g, id));
    struct xstream_nack *nack = frozen_part_remove(&s->mark, &g->pending, xstream_key(id));
    if (!nack)
        return false;
    if (undo_logs_any())
        xstream_undo_nack(s, g, id, nack);
    nack_detach(s, g, nack, id);
    nack_free(s, nack);
    return true;
}

/* ---- deletion, in pieces ---- */

/* Empties a consumer's pending entries while *budget lasts; true: there are none. */
static bool consumer_clear_some(struct xstream *s, struct xstream_group *g,
                                struct xstream_consumer *consumer, uint32_t *budget)
{
    struct ordered_pos at;
    while ((at = ordered_map_first(&consumer->pending)).leaf) {
        if (*budget == 0)
            return false;
        --*budget;
        xstream_nack_delete(s, g, xstream_key_id(ordered_row(at)->key));
    }
    return true;
}

/* The consumer, whose pending entries are gone, out of its group. */
static void consumer_drop(struct xstream *s, struct xstream_group *g,
                          struct xstream_consumer *consumer)
{
    struct ordered_key key = ordered_key_name(slice_from(consumer->name, consumer->name_len));
    xstream_consumer_touch(s, g, consumer);
    CHECK(frozen_part_remove(&s->mark, &g->consumers, key) == consumer);
    s->mem_bytes -= consumer_bytes(consumer);
    free(consumer);
}

void xstream_consumer_delete(struct xstream *s, struct xstream_group *g,
                             struct xstream_consumer *consumer, const struct pace *pace)
{
    uint32_t budget = 64;
    for (; !consumer_clear_some(s, g, consumer, &budget); budget = 64)
        pace_step(pace, 4 * 64);
    consumer_drop(s, g, consumer);
}

/* The group, out of its stream; true: it is gone. */
static bool group_clear_some(struct xstream *s, struct xstream_group *g, uint32_t *budget)
{
    struct ordered_pos at;
    while ((at = ordered_map_first(&g->consumers)).leaf) {
        struct xstream_consumer *consumer = ordered_row(at)->value;
        if (!consumer_clear_some(s, g, consumer, budget) || *budget == 0)
            return false;
        --*budget;
        consumer_drop(s, g, consumer);
    }
    /* Released entries, and those of an RDB value that ended before their consumers. */
    while ((at = ordered_map_first(&g->pending)).leaf) {
        if (*budget == 0)
            return false;
        --*budget;
        xstream_nack_delete(s, g, xstream_key_id(ordered_row(at)->key));
    }
    struct ordered_key key = ordered_key_name(slice_from(g->name, g->name_len));
    CHECK(frozen_part_remove(&s->mark, &s->groups, key) == g);
    s->mem_bytes -= group_bytes(g);
    free(g);
    return true;
}

void xstream_group_delete(struct xstream *s, struct xstream_group *g, const struct pace *pace)
{
    uint32_t budget = 64;
    for (; !group_clear_some(s, g, &budget); budget = 64)
        pace_step(pace, 4 * 64);
}

bool xstream_free_some(struct xstream *s, uint32_t budget)
{
    struct ordered_row row;
    for (; s->nodes.count > 0; budget--) {
        if (budget == 0)
            return false;
        CHECK(ordered_map_pop(&s->nodes, &row));
        s->mem_bytes -= listpack_mem_bytes(row.value);
        free(row.value);
    }
    struct ordered_pos at;
    while ((at = ordered_map_first(&s->groups)).leaf) {
        if (!group_clear_some(s, ordered_row(at)->value, &budget))
            return false;
    }
    if (s->idmp) {
        if (!idmp_clear_some(s->idmp, &budget))
            return false;
        idmp_free(s->idmp);
    }
    CHECK(s->mem_bytes == mem_class_bytes(sizeof(*s)));
    free(s);
    return true;
}

void xstream_free(struct xstream *s)
{
    CHECK(xstream_free_some(s, UINT32_MAX));
}

/* ---- what groups have read ---- */

/* Whether an entry from id on may have been deleted one by one (XDEL); not what lay before the
 * first one that is left. */
static bool deleted_from(const struct xstream *s, struct xstream_id id)
{
    return s->length > 0 && !xstream_id_is_zero(s->max_deleted_id) &&
           xstream_id_compare(s->first_id, s->max_deleted_id) <= 0 &&
           xstream_id_compare(id, s->max_deleted_id) <= 0;
}

int64_t xstream_count_up_to(const struct xstream *s, struct xstream_id id)
{
    if (s->entries_added == 0)
        return 0;
    int to_last = xstream_id_compare(id, s->last_id);
    if ((s->length == 0 && to_last < 1) || to_last == 0)
        return (int64_t)s->entries_added;
    if (to_last > 0)
        return XSTREAM_READ_UNKNOWN;
    if (!xstream_id_is_zero(s->max_deleted_id) &&
        xstream_id_compare(s->max_deleted_id, s->first_id) >= 0)
        return XSTREAM_READ_UNKNOWN;
    int to_first = xstream_id_compare(id, s->first_id);
    if (to_first > 0)
        return XSTREAM_READ_UNKNOWN;
    return (int64_t)(s->entries_added - s->length + (to_first == 0));
}

void xstream_group_advance(const struct xstream *s, struct xstream_group *g, struct xstream_id id)
{
    if (g->entries_read != XSTREAM_READ_UNKNOWN && !deleted_from(s, g->last_id) &&
        xstream_id_compare(g->last_id, s->first_id) >= 0)
        g->entries_read += (uint64_t)g->entries_read < s->entries_added;
    else if (s->entries_added > 0)
        g->entries_read = xstream_count_up_to(s, id);
    g->last_id = id;
}

bool xstream_group_lag(const struct xstream *s, const struct xstream_group *g, int64_t *lag)
{
    int64_t read = g->entries_read;
    *lag = 0;
    if (s->entries_added == 0 || s->length == 0)
        return true;
    if (xstream_id_compare(g->last_id, s->first_id) < 0 &&
        xstream_id_compare(s->max_deleted_id, s->first_id) < 0) {
        *lag = (int64_t)s->length;
        return true;
    }
    if (read == XSTREAM_READ_UNKNOWN || deleted_from(s, g->last_id))
        read = xstream_count_up_to(s, g->last_id);
    *lag = (int64_t)(s->entries_added - (uint64_t)read);
    return read != XSTREAM_READ_UNKNOWN;
}

/* ---- tests ---- */

static uint64_t nodes_validate(const struct xstream *s, size_t *bytes)
{
    uint64_t live = 0, empty = 0;
    struct xstream_id last = XSTREAM_ID_ZERO;
    bool any = false;
    ordered_map_validate(&s->nodes);
    for (struct ordered_pos at = ordered_map_first(&s->nodes); at.leaf; at = ordered_next(at)) {
        const uint8_t *lp = ordered_row(at)->value;
        struct xstream_check check;
        xstream_check_init(&check, xstream_key_id(ordered_row(at)->key));
        CHECK(listpack_validate(slice_from(lp, listpack_bytes(lp)), NULL));
        for (const uint8_t *p = listpack_first(lp); p; p = listpack_next(p)) {
            CHECK(xstream_check_element(&check, p));
        }
        CHECK(xstream_check_end(&check));
        CHECK(!any || xstream_id_compare(last, check.id) < 0);
        if (check.live > 0) {
            last = check.last;
            any = true;
        }
        live += check.live;
        empty += check.live == 0;
        *bytes += listpack_mem_bytes(lp);
    }
    CHECK(xstream_id_compare(last, s->last_id) <= 0);
    CHECK(empty == s->empty_nodes);
    return live;
}

static size_t group_validate(const struct xstream_group *g)
{
    size_t owned = 0;
    ordered_map_validate(&g->pending);
    ordered_map_validate(&g->consumers);
    for (struct ordered_pos at = ordered_map_first(&g->consumers); at.leaf; at = ordered_next(at)) {
        const struct xstream_consumer *consumer = ordered_row(at)->value;
        ordered_map_validate(&consumer->pending);
        for (struct ordered_pos p = ordered_map_first(&consumer->pending); p.leaf;
             p = ordered_next(p)) {
            const struct xstream_nack *nack = ordered_row(p)->value;
            CHECK(nack->consumer == consumer);
            CHECK(ordered_map_find(&g->pending, ordered_row(p)->key) == nack);
        }
        owned += consumer->pending.count;
    }
    CHECK(owned + g->released == g->pending.count);
    return g->pending.count;
}

void xstream_validate(const struct xstream *s)
{
    size_t bytes = mem_class_bytes(sizeof(*s)), released = 0;
    CHECK(nodes_validate(s, &bytes) == s->length);
    ordered_map_validate(&s->groups);
    for (struct ordered_pos at = ordered_map_first(&s->groups); at.leaf; at = ordered_next(at)) {
        const struct xstream_group *g = ordered_row(at)->value;
        bytes += group_bytes(g) + group_validate(g) * mem_class_bytes(sizeof(struct xstream_nack));
        released += g->released;
    }
    CHECK(released == s->released);
    CHECK(bytes <= s->mem_bytes);
}
