#include "xstream_idmp.h"
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "frozen_hooks.h"
#include "object.h"

struct xstream_idmp *idmp_new(uint32_t duration_s, uint32_t maxsize)
{
    struct xstream_idmp *t = calloc(1, sizeof(*t));
    if (!t)
        return NULL;
    t->mem_bytes = mem_class_bytes(sizeof(*t));
    t->duration_s = duration_s;
    t->maxsize = maxsize;
    ordered_map_init(&t->producers, true, &t->mem_bytes);
    ordered_map_init(&t->by_time, false, &t->mem_bytes);
    return t;
}

void idmp_free(struct xstream_idmp *t)
{
    CHECK(t->mem_bytes == mem_class_bytes(sizeof(*t)));
    free(t);
}

bool idmp_is_initial(const struct xstream_idmp *t)
{
    return t->added == 0 && t->by_time.count == 0 && t->duration_s == IDMP_SETTING_DEFAULT &&
           t->maxsize == IDMP_SETTING_DEFAULT;
}

static struct slice producer_name(const struct idmp_producer *p)
{
    return slice_from(p->name, p->name_len);
}

static struct ordered_key iid_key(const struct idmp_record *r)
{
    return ordered_key_name(slice_from(r->iid, r->iid_len));
}

static struct ordered_key time_key(const struct idmp_record *r)
{
    return (struct ordered_key){r->id.ms, r->serial};
}

static void producer_save(const struct xstream_idmp *t, const struct idmp_producer *p)
{
    if (t->mark && frozen_any(t->mark))
        frozen_producer_save(t->mark, p);
}

/* Finds or creates a producer. Returns NULL when out of memory. */
static struct idmp_producer *producer_get(struct xstream_idmp *t, struct slice name)
{
    struct idmp_producer *p = ordered_map_find(&t->producers, ordered_key_name(name));
    if (p) {
        producer_save(t, p);
        return p;
    }
    p = malloc(sizeof(*p) + name.len);
    if (!p)
        return NULL;
    p->oldest = p->newest = NULL;
    p->name_len = name.len;
    if (name.len > 0)
        memcpy(p->name, name.data, name.len);
    ordered_map_init(&p->records, true, &t->mem_bytes);
    if (frozen_part_insert(t->mark, &t->producers, ordered_key_name(producer_name(p)), p) !=
        ORDERED_INSERTED) {
        free(p);
        return NULL;
    }
    t->mem_bytes += mem_class_bytes(sizeof(*p) + name.len);
    return p;
}

static void producer_drop_if_empty(struct xstream_idmp *t, struct idmp_producer *p)
{
    if (p->oldest)
        return;
    frozen_part_remove(t->mark, &t->producers, ordered_key_name(producer_name(p)));
    t->mem_bytes -= mem_class_bytes(sizeof(*p) + p->name_len);
    free(p);
}

struct idmp_record *idmp_find(const struct xstream_idmp *t, struct slice pid, struct slice iid)
{
    const struct idmp_producer *p = ordered_map_find(&t->producers, ordered_key_name(pid));
    return p ? ordered_map_find(&p->records, ordered_key_name(iid)) : NULL;
}

/* Enters the record in both maps. Returns false, with no change, when out of memory. */
static bool record_index(struct xstream_idmp *t, struct idmp_record *r)
{
    if (ordered_map_insert(&t->by_time, time_key(r), r) != ORDERED_INSERTED)
        return false;
    if (ordered_map_insert(&r->producer->records, iid_key(r), r) == ORDERED_INSERTED)
        return true;
    ordered_map_remove(&t->by_time, time_key(r));
    return false;
}

struct idmp_record *idmp_insert(struct xstream_idmp *t, struct slice pid, struct slice iid,
                                struct xstream_id id)
{
    struct idmp_record *r = idmp_find(t, pid, iid);
    if (r)
        idmp_remove(t, r);
    struct idmp_producer *p = producer_get(t, pid);
    if (!p)
        return NULL;
    r = malloc(sizeof(*r) + iid.len);
    if (r) {
        *r = (struct idmp_record){.producer = p,
                                  .older = p->newest,
                                  .id = id,
                                  .serial = t->next_serial++,
                                  .iid_len = iid.len};
        if (iid.len > 0)
            memcpy(r->iid, iid.data, iid.len);
    }
    if (!r || !record_index(t, r)) {
        free(r);
        producer_drop_if_empty(t, p);
        return NULL;
    }
    *(r->older ? &r->older->newer : &p->oldest) = r;
    p->newest = r;
    t->mem_bytes += mem_class_bytes(sizeof(*r) + iid.len);
    return r;
}

void idmp_remove(struct xstream_idmp *t, struct idmp_record *r)
{
    struct idmp_producer *p = r->producer;
    producer_save(t, p);
    ordered_map_remove(&t->by_time, time_key(r));
    ordered_map_remove(&p->records, iid_key(r));
    *(r->older ? &r->older->newer : &p->oldest) = r->newer;
    *(r->newer ? &r->newer->older : &p->newest) = r->older;
    t->mem_bytes -= mem_class_bytes(sizeof(*r) + r->iid_len);
    free(r);
    producer_drop_if_empty(t, p);
}

void idmp_evict(struct xstream_idmp *t, struct idmp_producer *producer)
{
    /* maxsize is at least 1, so the producer stays. */
    for (size_t count = producer->records.count; count > t->maxsize; count--)
        idmp_remove(t, producer->oldest);
}

static struct idmp_record *record_first(const struct xstream_idmp *t)
{
    struct ordered_pos at = ordered_map_first(&t->by_time);
    return at.leaf ? ordered_row(at)->value : NULL;
}

bool idmp_clear_some(struct xstream_idmp *t, uint32_t *budget)
{
    for (; t->by_time.count > 0 && *budget > 0; --*budget)
        idmp_remove(t, record_first(t));
    return t->by_time.count == 0;
}

int64_t idmp_due_ms(const struct xstream_idmp *t)
{
    const struct idmp_record *r = record_first(t);
    if (!r || r->id.ms > INT64_MAX / 2)
        return IDMP_NEVER_MS;
    return (int64_t)(r->id.ms / 1000 + t->duration_s + 1) * 1000;
}

uint32_t idmp_expire(struct xstream_idmp *t, int64_t now_ms, uint32_t max)
{
    uint32_t count = 0;
    for (; count < max && idmp_due_ms(t) < now_ms; count++)
        idmp_remove(t, record_first(t));
    return count;
}

static bool records_copy(const struct xstream_idmp *from, struct xstream_idmp *to,
                         const struct pace *pace)
{
    for (struct ordered_pos at = ordered_map_first(&from->producers); at.leaf;
         at = ordered_next(at)) {
        const struct idmp_producer *p = ordered_row(at)->value;
        for (const struct idmp_record *r = p->oldest; r; r = r->newer) {
            if (!idmp_insert(to, producer_name(p), slice_from(r->iid, r->iid_len), r->id))
                return false;
            pace_step(pace, 8);
        }
    }
    return true;
}

struct xstream_idmp *idmp_copy(const struct xstream_idmp *from, const struct pace *pace)
{
    struct xstream_idmp *to = idmp_new(from->duration_s, from->maxsize);
    if (!to)
        return NULL;
    to->added = from->added;
    to->duplicates = from->duplicates;
    if (records_copy(from, to, pace))
        return to;
    for (uint32_t budget = 64; !idmp_clear_some(to, &budget); budget = 64)
        pace_step(pace, 4 * 64);
    idmp_free(to);
    return NULL;
}
