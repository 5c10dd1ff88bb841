/* The C11 semantics of atomic operations.
 *
 * Each atomic variable keeps its stores in modification order. A thread may read, or insert a store
 * after, any store that is not older than the newest one in its view. Release and acquire pass
 * views between threads. The order in which seq_cst operations run is their total order. */
#include <stdio.h>
#include <string.h>
#include "model_private.h"

#define STORES_MAX 32 /* to one variable in one execution */
#define LOCATIONS_MAX 1024
#define STEPS_MAX 8192

struct view {
    struct vector_clock happened; /* happens-before, which decides what is a data race */
    struct vector_clock visible;  /* that, and what seq_cst fences have made visible */
    unsigned sc_time;             /* seq_cst stores up to this one are visible */
};

struct store {
    uint64_t value;
    struct view released;     /* what an acquire load of this store obtains */
    struct vector_clock seen; /* when each thread first wrote or read it; 0: never */
    unsigned serial;          /* order of execution, from 1 */
    unsigned sc_time;         /* 0: not seq_cst */
    bool is_rmw;              /* it must directly follow the store that it has read */
};

struct location {
    unsigned count, size;
    struct store stores[STORES_MAX];
};

struct thread_views {
    struct view now;
    struct view fenced;  /* at the last release fence */
    struct view pending; /* of relaxed loads, for the next acquire fence */
};

struct step {
    int thread;
    const char *operation;
    struct model_site site;
    uint64_t value;
};

static struct thread_views views[THREADS];
static struct location locations[LOCATIONS_MAX];
static unsigned location_count;
static unsigned sc_time;            /* seq_cst operations so far; its address represents them all */
static struct vector_clock sc_seen; /* visible to any seq_cst fence so far */
static struct step steps[STEPS_MAX];
static unsigned step_count;
static const void *splits[8];
static unsigned split_count;

/* ---- views ---- */

static void clock_join(struct vector_clock *to, const struct vector_clock *from)
{
    for (int i = 0; i < THREADS; i++)
        to->time[i] = to->time[i] > from->time[i] ? to->time[i] : from->time[i];
}

static void view_join(struct view *to, const struct view *from)
{
    clock_join(&to->happened, &from->happened);
    clock_join(&to->visible, &from->visible);
    to->sc_time = to->sc_time > from->sc_time ? to->sc_time : from->sc_time;
}

static bool acquires(memory_order order)
{
    return order == memory_order_acquire || order >= memory_order_acq_rel;
}

static bool releases(memory_order order)
{
    return order >= memory_order_release;
}

void memory_begin(void)
{
    memset(views, 0, sizeof(views));
    for (int i = 0; i < THREADS; i++)
        views[i].now.happened.time[i] = views[i].now.visible.time[i] = 1;
    location_count = step_count = sc_time = 0;
    sc_seen = (struct vector_clock){0};
}

void memory_join_all(void)
{
    for (int i = 0; i < THREADS; i++)
        view_join(&views[search_thread].now, &views[i].now);
}

const struct vector_clock *memory_clock(void)
{
    return &views[search_thread].now.happened;
}

/* ---- steps ---- */

static void step_begin(struct model_site *site, const char *operation)
{
    search_count_spin(site->function);
    site->order = mutant_order(site, operation);
    if (site->order == memory_order_seq_cst)
        search_note_write(&sc_time);
}

static void step_end(const struct model_site *site, const char *operation, uint64_t value)
{
    struct view *now = &views[search_thread].now;
    now->visible.time[search_thread] = ++now->happened.time[search_thread];
    sc_time += site->order == memory_order_seq_cst;
    search_require(step_count < STEPS_MAX, "too many atomic operations; is there a spin loop?");
    steps[step_count++] = (struct step){search_thread, operation, *site, value};
}

/* Lets the search place other threads' seq_cst operations before a seq_cst store or fence. */
static void step_take_turn(const struct model_site *site)
{
    while (site->order == memory_order_seq_cst && search_writers(&sc_time) && search_choose(2))
        search_wait(&sc_time, NULL, search_writers(&sc_time));
}

void memory_print_trace(void)
{
    static const char *const orders[] = {"relaxed", "consume", "acquire",
                                         "release", "acq_rel", "seq_cst"};
    for (const struct step *s = steps; s < steps + step_count; s++)
        printf("  thread %d: %s: %s %s %s = %#llx\n", s->thread, s->site.function,
               orders[s->site.order], s->operation, s->site.text, (unsigned long long)s->value);
}

/* ---- modification order ---- */

static uint64_t value_at(const void *address, unsigned size)
{
    uint64_t value = 0;
    memcpy(&value, address, size);
    return value;
}

static struct location *location_of(const struct model_site *site)
{
    struct location **slot = shadow_location(site->address);
    if (!*slot) {
        search_require(location_count < LOCATIONS_MAX, "too many atomic variables");
        struct location *l = *slot = &locations[location_count++];
        l->count = 1;
        l->size = site->size;
        l->stores[0] = (struct store){.value = value_at(site->address, site->size), .serial = 1};
    }
    search_require((*slot)->size == site->size,
                   "atomic accesses of mixed sizes; see model_split()");
    return *slot;
}

static bool is_visible(const struct store *s, const struct view *view)
{
    for (int i = 0; i < THREADS; i++)
        if (s->seen.time[i] && s->seen.time[i] <= view->visible.time[i])
            return true;
    return s->sc_time && s->sc_time <= view->sc_time;
}

/* Returns the index of the oldest store that coherence lets the running thread access. */
static unsigned oldest_allowed(const struct location *l, memory_order order)
{
    struct view view = views[search_thread].now;
    if (order == memory_order_seq_cst) {
        clock_join(&view.visible, &sc_seen);
        view.sc_time = sc_time;
    }
    unsigned i = l->count - 1;
    while (i > 0 && !is_visible(&l->stores[i], &view))
        i--;
    return i;
}

static bool may_insert_after(const struct location *l, unsigned i)
{
    return i + 1 == l->count || !l->stores[i + 1].is_rmw;
}

/* Chooses the store that an operation reads, and returns its index. An operation that writes needs
 * room after that store. If expected is not NULL, it writes only after reading that value. */
static unsigned choose_source(const struct model_site *site, const struct location *l, bool writes,
                              const uint64_t *expected)
{
    bool sc = site->order == memory_order_seq_cst;
    for (unsigned declined = 0;;) {
        unsigned options[STORES_MAX], count = 0;
        for (unsigned i = oldest_allowed(l, site->order); i < l->count; i++) {
            bool inserts = writes && (!expected || l->stores[i].value == *expected);
            if (l->stores[i].serial > declined && (!inserts || may_insert_after(l, i)))
                options[count++] = i;
        }
        unsigned writers = search_writers(site->address) | (sc ? search_writers(&sc_time) : 0);
        unsigned choice = search_choose(count + (writers != 0));
        if (choice < count)
            return options[choice];
        unsigned sc_before = sc_time;
        declined = l->count;
        search_wait(&l->count, sc ? &sc_time : NULL, writers);
        if (sc && sc_time != sc_before)
            declined = 0; /* the same store, at a later place in the total order */
    }
}

static void store_read(struct store *s, memory_order order)
{
    struct thread_views *t = &views[search_thread];
    if (!s->seen.time[search_thread])
        s->seen.time[search_thread] = t->now.happened.time[search_thread];
    view_join(acquires(order) ? &t->now : &t->pending, &s->released);
}

static void store_insert(const struct model_site *site, struct location *l, unsigned after,
                         uint64_t value, bool is_rmw)
{
    const struct thread_views *t = &views[search_thread];
    search_require(l->count < STORES_MAX, "too many stores to a variable; is there a spin loop?");
    struct store *s = &l->stores[after + 1];
    memmove(s + 1, s, (l->count - after - 1) * sizeof(*s));
    *s = (struct store){.value = value_at(&value, site->size),
                        .released = releases(site->order) ? t->now : t->fenced,
                        .serial = ++l->count,
                        .sc_time = site->order == memory_order_seq_cst ? sc_time + 1 : 0,
                        .is_rmw = is_rmw};
    s->seen.time[search_thread] = t->now.happened.time[search_thread];
    if (is_rmw) /* continues the release sequence */
        view_join(&s->released, &l->stores[after].released);
    memcpy(site->address, &l->stores[l->count - 1].value, site->size);
}

/* ---- operations ---- */

void model_split(const void *address)
{
    search_require(split_count < sizeof(splits) / sizeof(splits[0]), "too many split variables");
    splits[split_count++] = address;
}

static uint64_t load_halves(struct model_site site)
{
    site.size = 4;
    uint64_t low = model_load(site);
    site.address = (char *)site.address + 4;
    return low | model_load(site) << 32;
}

uint64_t model_load(struct model_site site)
{
    if (!shadow_tracks(site.address))
        return value_at(site.address, site.size);
    for (unsigned i = 0; i < split_count && site.size == 8; i++)
        if (splits[i] == site.address)
            return load_halves(site);
    step_begin(&site, "load");
    shadow_access(site.address, site.size, ACCESS_ATOMIC | ACCESS_READ);
    struct location *l = location_of(&site);
    struct store *s = &l->stores[choose_source(&site, l, false, NULL)];
    store_read(s, site.order);
    step_end(&site, "load", s->value);
    return s->value;
}

static struct location *write_begin(struct model_site *site, const char *operation)
{
    step_begin(site, operation);
    search_note_write(site->address);
    shadow_access(site->address, site->size, ACCESS_ATOMIC | ACCESS_WRITE);
    return location_of(site);
}

void model_store(struct model_site site, uint64_t value)
{
    if (!shadow_tracks(site.address)) {
        memcpy(site.address, &value, site.size);
        return;
    }
    struct location *l = write_begin(&site, "store");
    step_take_turn(&site);
    unsigned options[STORES_MAX], count = 0;
    for (unsigned i = oldest_allowed(l, site.order); i < l->count; i++)
        if (may_insert_after(l, i))
            options[count++] = i;
    store_insert(&site, l, options[search_choose(count)], value, false);
    step_end(&site, "store", value);
}

static uint64_t rmw_result(enum model_rmw kind, uint64_t old, uint64_t operand)
{
    const uint64_t results[] = {[MODEL_EXCHANGE] = operand,
                                [MODEL_ADD] = old + operand,
                                [MODEL_SUB] = old - operand,
                                [MODEL_OR] = old | operand,
                                [MODEL_AND] = old & operand};
    return results[kind];
}

uint64_t model_rmw(struct model_site site, enum model_rmw kind, uint64_t operand)
{
    if (!shadow_tracks(site.address)) {
        uint64_t old = value_at(site.address, site.size);
        model_store(site, rmw_result(kind, old, operand));
        return old;
    }
    struct location *l = write_begin(&site, "rmw");
    unsigned source = choose_source(&site, l, true, NULL);
    uint64_t old = l->stores[source].value;
    store_read(&l->stores[source], site.order);
    store_insert(&site, l, source, rmw_result(kind, old, operand), true);
    step_end(&site, "rmw, which read", old);
    return old;
}

bool model_cas(struct model_site site, void *expected, uint64_t desired, memory_order failure)
{
    uint64_t wanted = value_at(expected, site.size), old = value_at(site.address, site.size);
    if (shadow_tracks(site.address)) {
        struct location *l = write_begin(&site, "rmw");
        unsigned source = choose_source(&site, l, true, &wanted);
        old = l->stores[source].value;
        bool relaxed = site.order == memory_order_relaxed; /* also in a mutant */
        store_read(&l->stores[source], old == wanted || relaxed ? site.order : failure);
        if (old == wanted)
            store_insert(&site, l, source, desired, true);
        step_end(&site, "rmw, which read", old);
    } else if (old == wanted) {
        model_store(site, desired);
    }
    if (old != wanted)
        model_memmove(expected, &old, site.size);
    return old == wanted;
}

void model_fence(struct model_site site)
{
    if (search_thread == NO_THREAD)
        return;
    step_begin(&site, "fence");
    step_take_turn(&site);
    struct thread_views *t = &views[search_thread];
    if (acquires(site.order))
        view_join(&t->now, &t->pending);
    if (site.order == memory_order_seq_cst) {
        clock_join(&t->now.visible, &sc_seen);
        sc_seen = t->now.visible;
        t->now.sc_time = sc_time;
    }
    if (releases(site.order))
        t->fenced = t->now;
    step_end(&site, "fence", 0);
}
