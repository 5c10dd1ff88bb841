#include "lines.h"
#include <stdio.h>
#include <sys/mman.h>
#include "check.h"
#include "cores.h"
#include "hot.h"

#define LINE_BITS 6
#define ADDRESS_BITS 48
#define REGION_BITS 26
#define REGION_LINES (1u << (REGION_BITS - LINE_BITS))
#define DIRTY (UINT64_C(1) << CORES_MAX)
#define STAMP_BITS 10       /* a line's time is kept in units of 64 ns */
#define RESIDENT_NS 1000000 /* an unused line leaves the cores' private caches after this time */
#define AHEAD_NS 2000       /* a core that uses only uncontended lines may lead by this much */
#define TALLY_BITS 20
#define TALLY_FROM 8 /* transfers of a line before its accesses are tallied */
#define ALLOCATIONS_MAX 65536

struct line {
    uint64_t holders; /* cores, and DIRTY if the line was written since it entered a cache */
    uint32_t used;    /* time of the last access */
    uint32_t transfers : 31;
    uint32_t contended : 1; /* it was transferred before, so the order of accesses matters */
};

/* In ticks. A core waits for a load or an atomic update, but overlaps stores and prefetches. */
static const struct {
    uint16_t hit, miss, transfer;
    bool writes;
} costs[] = {
    [ACCESS_READ] = {12, 30 * TICKS_PER_NS, 70 * TICKS_PER_NS, false},
    [ACCESS_WRITE] = {12, 5 * TICKS_PER_NS, 20 * TICKS_PER_NS, true},
    [ACCESS_UPDATE] = {8 * TICKS_PER_NS, 30 * TICKS_PER_NS, 70 * TICKS_PER_NS, true},
    [ACCESS_PREFETCH] = {12, 5 * TICKS_PER_NS, 10 * TICKS_PER_NS, false},
    [ACCESS_PREFETCH_WRITE] = {12, 5 * TICKS_PER_NS, 10 * TICKS_PER_NS, true},
};

/* Transfers by line and site; line 0 stands for all lines. */
static struct tally {
    uintptr_t line;
    const void *site;
    uint32_t count;
    bool writes;
} tallies[1u << TALLY_BITS];
static uint32_t tally_count;

static struct allocation {
    uintptr_t start, end;
    const void *site;
} allocations[ALLOCATIONS_MAX];
static uint32_t allocation_count;

static struct line *regions[1u << (ADDRESS_BITS - REGION_BITS)];
static bool tracking, counting;
static uint64_t transfers;

static struct line **region_of(uintptr_t number)
{
    return &regions[number / REGION_LINES % count_of(regions)];
}

static struct line *line_of(uintptr_t number)
{
    struct line **region = region_of(number);
    if (likely_false(*region == NULL)) {
        *region = mmap(NULL, REGION_LINES * sizeof(struct line), PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
        CHECK(*region != MAP_FAILED);
    }
    return &(*region)[number % REGION_LINES];
}

static struct tally *tally_find(uintptr_t line, const void *site, bool writes)
{
    uint64_t hash = (line * 31 + (uintptr_t)site) * UINT64_C(0x9e3779b97f4a7c15);
    for (uint64_t i = hash >> (64 - TALLY_BITS);; i++) {
        struct tally *t = &tallies[i % count_of(tallies)];
        if (t->count == 0 || (t->line == line && t->site == site && t->writes == writes))
            return t;
    }
}

static void tally_add(uintptr_t line, const void *site, bool writes)
{
    struct tally *t = tally_find(line, site, writes);
    tally_count += t->count == 0;
    CHECK(tally_count < count_of(tallies));
    *t = (struct tally){line, site, t->count + 1, writes};
}

static void transfer_count(struct line *l, uintptr_t number, const void *site, bool writes)
{
    l->contended = true;
    if (!counting)
        return;
    transfers++;
    tally_add(0, site, writes);
    if (++l->transfers == TALLY_FROM)
        tally_add(number, NULL, false); /* lets lines_print() find the line */
    if (l->transfers >= TALLY_FROM)
        tally_add(number, site, writes);
}

static uint32_t stamp(const struct core *self)
{
    return (uint32_t)(self->now >> STAMP_BITS);
}

static bool has_left_caches(const struct line *l, const struct core *self)
{
    return (int32_t)(stamp(self) - l->used) > RESIDENT_NS * TICKS_PER_NS >> STAMP_BITS;
}

static bool is_far_ahead(const struct core *self)
{
    return self->now - AHEAD_NS * TICKS_PER_NS > self->until;
}

static bool needs_transfer(const struct line *l, const struct core *self, bool writes)
{
    if (writes)
        return (l->holders & ~(self->bit | DIRTY)) != 0;
    return (l->holders & (self->bit | DIRTY)) == DIRTY;
}

static void line_access(struct core *self, uintptr_t number, enum access kind, const void *site)
{
    struct line *l = line_of(number);
    bool writes = costs[kind].writes;
    if (l->contended || needs_transfer(l, self, writes))
        core_synchronise(self);
    if (has_left_caches(l, self))
        l->holders = 0;
    l->used = stamp(self);
    if (needs_transfer(l, self, writes)) {
        self->now += costs[kind].transfer;
        transfer_count(l, number, site, writes);
    } else {
        self->now += l->holders & self->bit ? costs[kind].hit : costs[kind].miss;
    }
    l->holders = writes ? self->bit | DIRTY : l->holders | self->bit;
}

static hot_noinline void range_access(uintptr_t address, size_t bytes, enum access kind,
                                      const void *site)
{
    struct core *self = core_self;
    if (is_far_ahead(self))
        core_yield(self);
    if (!tracking) {
        self->now += costs[kind].hit;
        return;
    }
    uintptr_t last = (address + bytes - 1) >> LINE_BITS;
    for (uintptr_t number = address >> LINE_BITS; number <= last; number++)
        line_access(self, number, kind, site);
}

/* The fast path. Returns false, without an effect, unless the access is a hit in one line. */
static hot_inline bool hit(const struct core *self, uintptr_t address, size_t bytes, bool writes)
{
    uintptr_t number = address >> LINE_BITS;
    struct line *region = *region_of(number);
    if (region == NULL || (address + bytes - 1) >> LINE_BITS != number)
        return false;
    struct line *l = &region[number % REGION_LINES];
    bool held = writes ? l->holders == (self->bit | DIRTY) : (l->holders & self->bit) != 0;
    if (!held || l->contended || has_left_caches(l, self))
        return false;
    l->used = stamp(self);
    return true;
}

void lines_access(const volatile void *address, size_t bytes, enum access kind, const void *site)
{
    struct core *self = core_self;
    if (self == NULL || bytes == 0)
        return;
    if (!is_far_ahead(self) &&
        (!tracking || hit(self, (uintptr_t)address, bytes, costs[kind].writes)))
        self->now += costs[kind].hit;
    else
        range_access((uintptr_t)address, bytes, kind, site);
}

void lines_allocated(const void *memory, size_t bytes, const void *site)
{
    if (core_self != NULL && !tracking && allocation_count < ALLOCATIONS_MAX)
        allocations[allocation_count++] =
            (struct allocation){(uintptr_t)memory, (uintptr_t)memory + bytes, site};
}

void lines_track(void)
{
    tracking = true;
}

void lines_count(void)
{
    counting = true;
}

static void line_print(uintptr_t number)
{
    uintptr_t address = number << LINE_BITS;
    struct allocation found = {.start = address};
    for (const struct allocation *a = allocations; a < allocations + allocation_count; a++)
        if (a->start >> LINE_BITS <= number && address < a->end)
            found = *a;
    printf("line %lx %u %lx %ld\n", address, (unsigned)line_of(number)->transfers,
           (uintptr_t)found.site, (intptr_t)(address - found.start));
}

void lines_print(uint32_t least)
{
    printf("transfers %lu\n", transfers);
    for (const struct tally *t = tallies; t < tallies + count_of(tallies); t++) {
        const char *kind = t->writes ? "write" : "read";
        if (t->count == 0 || (t->line != 0 && line_of(t->line)->transfers < least))
            continue;
        if (t->line == 0)
            printf("site %lx %s %u\n", (uintptr_t)t->site, kind, t->count);
        else if (t->site == NULL)
            line_print(t->line);
        else
            printf("access %lx %lx %s %u\n", t->line << LINE_BITS, (uintptr_t)t->site, kind,
                   t->count);
    }
}
