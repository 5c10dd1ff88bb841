#include "scrub_read.h"
#include "functions.h"
#include "saved_scripts.h"
#include "slot_walk.h"
#include "upcalls.h"

/* A list ends with the bucket in which it reaches one of these limits. */
#define LIST_NAMES 128
#define LIST_BYTES 8192
#define LIST_VISITS 2048

/* ---- scopes ---- */

struct scrub_view scrub_view_of(const struct ks *ks, struct scrub_scope scope)
{
    struct scrub_view v = {.scope = scope};
    if (scope.database >= ks_databases(ks->shared))
        return v;
    v.in = ks->databases[scope.database];
    uint32_t own = v.in.mask + 1u;
    v.filters = v.in.mask < scope.mask;
    if (v.filters)
        v.parts = scope.count < own ? scope.count : own;
    else
        v.parts = scope.count * (own / (scope.mask + 1u));
    return v;
}

uint16_t scrub_view_slot(const struct scrub_view *v, uint32_t part)
{
    const struct scrub_scope *s = &v->scope;
    uint32_t hash_slot = s->first + part % s->count + part / s->count * (s->mask + 1u);
    return (uint16_t)(v->in.first + (hash_slot & v->in.mask));
}

static bool view_has(const struct scrub_view *v, const struct entry *e)
{
    return !v->filters ||
           (uint32_t)((key_slot(entry_key(e)) & v->scope.mask) - v->scope.first) < v->scope.count;
}

struct claim *scrub_slots_claim(const struct scrub_view *v, uint32_t from, uint32_t count)
{
    struct claim *claim = scrub_claim_new(count, count > 0 ? scrub_view_slot(v, from) : 0);
    for (uint32_t i = 0; claim && i < count; i++)
        claim_add_slot(claim, scrub_view_slot(v, from + i), false);
    return claim;
}

struct claim *scrub_keys_claim(const struct scrub_view *v, const struct slice *names,
                               uint32_t count)
{
    struct claim *claim = scrub_claim_new(count, v->parts > 0 ? scrub_view_slot(v, 0) : 0);
    for (uint32_t i = 0; claim && v->parts > 0 && i < count; i++) {
        const struct key key = key_in(v->in, names[i]);
        claim_add_key(claim, &key, false);
    }
    return claim;
}

/* ---- digests of slots ---- */

/* A step of the walk must not yield, so it only collects entries. The claim keeps them valid. */
struct collected {
    uint32_t count;
    bool overflows;
    const struct entry *entries[SCRUB_NAMES_MAX];
};

static bool collect(void *arg, const struct entry *e, uint64_t hash)
{
    struct collected *c = arg;
    if (c->count < count_of(c->entries))
        c->entries[c->count++] = e;
    else
        c->overflows = true;
    return c->count < count_of(c->entries) / 2;
}

bool scrub_read_sum(const struct scrub_hasher *h, const struct scrub_view *v, uint32_t part,
                    struct scrub_sum *sum)
{
    struct ks *ks = ((struct scrub_task *)h->arg)->worker->ks;
    struct collected c;
    struct slot_walk walk = {scrub_view_slot(v, part), 0, collect, &c};
    if (sum->cost + ks_slot_count(ks->shared, walk.slot) > sum->cost_max)
        return false;
    c.overflows = false;
    for (bool more = true; more && h->pace(h->arg, 1);) {
        c.count = 0;
        more = ks_slot_walk(ks, &walk);
        for (uint32_t i = 0; i < c.count; i++) {
            bool counts = view_has(v, c.entries[i]);
            sum->cost += counts ? scrub_entry_cost(c.entries[i]) : 1;
            if (sum->cost > sum->cost_max)
                return false;
            sum->keys += counts;
            if (counts)
                sum->digest += scrub_key_digest(h, c.entries[i]);
            else
                (void)h->pace(h->arg, 1);
        }
    }
    return !c.overflows;
}

void scrub_read_count(struct scrub_task *t, const struct scrub_view *v, struct scrub_report *report)
{
    if (v->filters)
        report->outcome = SCRUB_TOO_LARGE;
    for (uint32_t i = 0; i < v->parts; i++)
        report->keys += ks_slot_count(t->worker->ks->shared, scrub_view_slot(v, i));
}

/* ---- names ---- */

struct lister {
    const struct scrub_view *view;
    struct scrub_listing *to;
    struct scrub_report *report;
    size_t bytes_max;
    size_t bytes;
    uint32_t visits;
};

static bool list_has_room(const struct lister *l)
{
    return l->report->name_count < LIST_NAMES && l->bytes < LIST_BYTES && l->visits < LIST_VISITS;
}

static bool list_add(void *arg, const struct entry *e, uint64_t hash)
{
    struct lister *l = arg;
    struct scrub_report *report = l->report;
    struct slice name = entry_key(e);
    l->visits++;
    if (!view_has(l->view, e))
        return list_has_room(l);
    if (l->bytes + name.len > l->bytes_max || report->name_count == SCRUB_NAMES_MAX) {
        l->to->omitted++;
        return list_has_room(l);
    }
    l->to->costs[report->name_count] = scrub_entry_cost(e);
    report->names[report->name_count++] = name;
    l->bytes += name.len;
    return list_has_room(l);
}

void scrub_read_list(struct scrub_task *t, const struct scrub_view *v,
                     const struct scrub_mark *mark, struct scrub_listing *to,
                     struct scrub_report *report)
{
    struct scrub_cursor *cursor = &report->cursor;
    struct lister l = {v, to, report, mark->list_bytes_max, 0, 0};
    to->omitted = 0;
    if (cursor->part >= v->parts)
        return;
    struct slot_walk walk = {scrub_view_slot(v, cursor->part), cursor->hash, list_add, &l};
    bool more;
    do {
        more = ks_slot_walk(t->worker->ks, &walk);
        l.visits += 8; /* an index that deletions have emptied takes time too */
    } while (more && list_has_room(&l) && scrub_pace(t, 32));
    cursor->hash = more ? walk.next_hash : 0;
    cursor->part += !more;
    report->more = cursor->part < v->parts;
}

/* ---- single keys ---- */

void scrub_read_keys(struct scrub_task *t, const struct scrub_view *v,
                     const struct scrub_mark *mark, struct scrub_report *report)
{
    const struct scrub_hasher h = scrub_hasher_of(t, mark);
    report->state_count = mark->name_count;
    for (uint32_t i = 0; i < mark->name_count && scrub_pace(t, 2); i++) {
        const struct key key = key_in(v->in, mark->names[i]);
        report->states[i] = scrub_key_state(&h, v->parts > 0 ? scrub_claimed_entry(t, &key) : NULL);
    }
}

void scrub_read_functions(struct scrub_task *t, const struct scrub_mark *mark,
                          struct scrub_report *report)
{
    const struct scrub_hasher h = scrub_hasher_of(t, mark);
    struct functions_used used;
    if (!functions_use(t->worker->node->persistence, &used)) {
        report->outcome = SCRUB_NO_MEMORY;
        return;
    }
    report->state_count = 2;
    report->states[0] = (struct scrub_key_state){.exists = true, .expiry_ms = EXPIRY_NONE};
    for (uint32_t i = 0; i < used.count; i++) {
        const struct function_library *library = used.libraries[i];
        report->states[0].digest += scrub_bytes_digest(&h, slice_from(library->code, library->len));
    }
    functions_unuse(&used);
}

static bool pace_nothing(void *arg, uint32_t cost)
{
    return true;
}

static void script_sum(void *hasher, struct slice text)
{
    const struct scrub_hasher *h = hasher;
    ((struct scrub_key_state *)h->arg)->digest += scrub_bytes_digest(h, text);
}

bool scrub_read_scripts(struct node *node, uint64_t seed, struct scrub_report *report)
{
    struct scrub_hasher h = {.seed = seed, .pace = pace_nothing, .arg = &report->states[1]};
    report->states[1] = (struct scrub_key_state){.exists = true, .expiry_ms = EXPIRY_NONE};
    return upcalls.scripts->each(node, script_sum, &h);
}
