#include "skiplist.h"
#include <math.h>
#include <stdlib.h>
#include "check.h"
#include "ks_memory.h"
#include "mem.h"
#include "object_defrag.h"

/* Where an element stands, or would: on each level the last node before it (NULL: the head) and how
 * many elements there are up to that one. */
struct path {
    struct skiplist_node *node[SKIPLIST_HEIGHT_MAX];
    uint64_t passed[SKIPLIST_HEIGHT_MAX];
};

static size_t node_size(unsigned height)
{
    return sizeof(struct skiplist_node) + height * sizeof(struct skiplist_link);
}

unsigned skiplist_height(uint64_t random)
{
    uint64_t bounded = random | (uint64_t)1 << (2 * (SKIPLIST_HEIGHT_MAX - 1));
    return 1 + (unsigned)__builtin_ctzll(bounded) / 2;
}

struct skiplist_node *skiplist_node_new(unsigned height)
{
    CHECK(height >= 1);
    CHECK(height <= SKIPLIST_HEIGHT_MAX);
    struct skiplist_node *n = malloc(node_size(height));
    if (n)
        n->height = height;
    return n;
}

static struct skiplist_link *link_of(struct skiplist *s, struct skiplist_node *n, unsigned level)
{
    return n ? &n->links[level] : &s->head[level];
}

static const struct skiplist_link *link_read(const struct skiplist *s,
                                             const struct skiplist_node *n, unsigned level)
{
    return n ? &n->links[level] : &s->head[level];
}

static bool node_before(const struct skiplist_node *n, double score, struct slice member)
{
    return n->score < score || (n->score == score && slice_compare(skiplist_member(n), member) < 0);
}

static void path_find(const struct skiplist *s, double score, struct slice member, struct path *p)
{
    struct skiplist_node *at = NULL;
    uint64_t passed = 0;
    for (unsigned level = s->height; level-- > 0;) {
        const struct skiplist_link *link = link_read(s, at, level);
        while (link->next && node_before(link->next, score, member)) {
            passed += link->span;
            at = link->next;
            link = link_read(s, at, level);
        }
        p->node[level] = at;
        p->passed[level] = passed;
    }
}

/* The path to the element of a rank, which must be there. */
static void path_at(const struct skiplist *s, uint64_t rank, struct path *p)
{
    struct skiplist_node *at = NULL;
    uint64_t passed = 0;
    for (unsigned level = s->height; level-- > 0;) {
        const struct skiplist_link *link = link_read(s, at, level);
        while (link->next && passed + link->span <= rank) {
            passed += link->span;
            at = link->next;
            link = link_read(s, at, level);
        }
        p->node[level] = at;
        p->passed[level] = passed;
    }
}

/* Levels that the list did not have so far. */
static void height_raise(struct skiplist *s, struct path *p, unsigned height)
{
    for (; s->height < height; s->height++) {
        s->head[s->height] = (struct skiplist_link){NULL, s->count};
        p->node[s->height] = NULL;
        p->passed[s->height] = 0;
    }
}

static void node_link(struct skiplist *s, struct path *p, struct skiplist_node *n)
{
    uint64_t rank = p->passed[0];
    height_raise(s, p, n->height);
    for (unsigned level = 0; level < n->height; level++) {
        struct skiplist_link *before = link_of(s, p->node[level], level);
        uint64_t passed = rank - p->passed[level];
        n->links[level] = (struct skiplist_link){before->next, before->span - passed};
        *before = (struct skiplist_link){n, passed + 1};
    }
    for (unsigned level = n->height; level < s->height; level++)
        link_of(s, p->node[level], level)->span++;
    n->back = p->node[0];
    if (n->links[0].next)
        n->links[0].next->back = n;
    else
        s->tail = n;
    s->count++;
    s->mem_bytes += mem_class_bytes(node_size(n->height));
}

/* The node that the path stands before. */
static struct skiplist_node *node_unlink(struct skiplist *s, struct path *p)
{
    struct skiplist_node *n = link_of(s, p->node[0], 0)->next;
    for (unsigned level = 0; level < s->height; level++) {
        struct skiplist_link *before = link_of(s, p->node[level], level);
        if (before->next == n)
            *before = (struct skiplist_link){n->links[level].next,
                                             before->span + n->links[level].span - 1};
        else
            before->span--;
    }
    if (n->links[0].next)
        n->links[0].next->back = n->back;
    else
        s->tail = n->back;
    while (s->height > 1 && !s->head[s->height - 1].next)
        s->height--;
    s->count--;
    s->mem_bytes -= mem_class_bytes(node_size(n->height));
    return n;
}

void skiplist_insert(struct skiplist *s, struct skiplist_node *n)
{
    struct path p;
    CHECK_DEBUG(!isnan(n->score));
    path_find(s, n->score, skiplist_member(n), &p);
    node_link(s, &p, n);
}

/* The path to a node that must be there. */
static void path_to(const struct skiplist *s, double score, struct slice member, struct path *p)
{
    path_find(s, score, member, p);
    const struct skiplist_node *n = link_read(s, p->node[0], 0)->next;
    CHECK(n);
    CHECK(n->score == score && slice_equal(skiplist_member(n), member));
}

struct skiplist_node *skiplist_take(struct skiplist *s, double score, struct slice member)
{
    struct path p;
    path_to(s, score, member, &p);
    return node_unlink(s, &p);
}

void skiplist_move(struct skiplist *s, double score, struct slice member, double to)
{
    struct path p;
    path_to(s, score, member, &p);
    struct skiplist_node *n = link_read(s, p.node[0], 0)->next;
    const struct skiplist_node *next = n->links[0].next;
    /* Mostly it stays between its neighbours. */
    bool after_back = !n->back || node_before(n->back, to, member);
    if (after_back && (!next || !node_before(next, to, member))) {
        n->score = to;
        return;
    }
    n = node_unlink(s, &p);
    n->score = to;
    skiplist_insert(s, n);
}

uint64_t skiplist_rank(const struct skiplist *s, double score, struct slice member)
{
    struct path p;
    path_to(s, score, member, &p);
    return p.passed[0];
}

struct skiplist_node *skiplist_at(const struct skiplist *s, uint64_t rank)
{
    struct path p;
    if (rank >= s->count)
        return NULL;
    if (rank == s->count - 1)
        return s->tail;
    path_at(s, rank, &p);
    return link_read(s, p.node[0], 0)->next;
}

struct skiplist_node *skiplist_take_at(struct skiplist *s, uint64_t rank)
{
    struct path p;
    if (rank >= s->count)
        return NULL;
    path_at(s, rank, &p);
    return node_unlink(s, &p);
}

uint64_t skiplist_count_before(const struct skiplist *s,
                               bool (*before)(const void *arg, double score, struct slice member),
                               const void *arg)
{
    const struct skiplist_node *at = NULL;
    uint64_t passed = 0;
    for (unsigned level = s->height; level-- > 0;) {
        const struct skiplist_link *link = link_read(s, at, level);
        while (link->next && before(arg, link->next->score, skiplist_member(link->next))) {
            passed += link->span;
            at = link->next;
            link = link_read(s, at, level);
        }
    }
    return passed;
}

bool skiplist_free_some(struct skiplist *s, uint32_t budget)
{
    while (s->head[0].next) {
        struct skiplist_node *n = s->head[0].next;
        if (budget-- == 0)
            return false;
        s->head[0].next = n->links[0].next;
        ks_mem_free_one_of(n, s->count);
    }
    return true;
}

/* One level's spans add up, and its links lead forward. */
static void level_validate(const struct skiplist *s, unsigned level)
{
    const struct skiplist_node *at = NULL;
    uint64_t passed = 0;
    for (const struct skiplist_link *link = &s->head[level]; link->next;) {
        const struct skiplist_node *next = link->next;
        passed += link->span;
        CHECK(next->height > level);
        CHECK(!at || node_before(at, next->score, skiplist_member(next)));
        CHECK(level > 0 || (next->back == at && link->span == 1));
        CHECK(skiplist_at(s, passed - 1) == next);
        at = next;
        link = &next->links[level];
    }
    CHECK(passed + link_read(s, at, level)->span == s->count);
    CHECK(level > 0 || s->tail == at);
}

void skiplist_member_moved(struct skiplist *s, double score, struct slice member)
{
    struct path p;
    path_find(s, score, member, &p);
    link_of(s, p.node[0], 0)->next->member = member.data;
}

/* Relocates the node that follows the path, and advances the path past it. */
static void node_defrag(struct skiplist *s, struct path *p, struct mover *m)
{
    struct skiplist_node *n = mover_move(m, link_of(s, p->node[0], 0)->next);
    for (unsigned level = 0; level < n->height; level++) {
        link_of(s, p->node[level], level)->next = n;
        p->node[level] = n;
    }
    if (n->links[0].next)
        n->links[0].next->back = n;
    else
        s->tail = n;
}

#define DEFRAG_NODES 16 /* per search */

/* c->at: the ranks below it are still to do. */
bool skiplist_defrag(struct skiplist *s, struct mover_cursor *c, struct mover *m)
{
    if (!c->begun || c->at > s->count)
        c->at = s->count;
    c->begun = true;
    uint64_t count = c->at < DEFRAG_NODES ? c->at : DEFRAG_NODES;
    if (count == 0)
        return true;
    struct path p;
    c->at -= count;
    path_at(s, c->at, &p);
    while (count-- > 0)
        node_defrag(s, &p, m);
    return c->at == 0;
}

void skiplist_validate(const struct skiplist *s)
{
    size_t mem = 0;
    uint64_t count = 0;
    CHECK(s->height >= 1);
    CHECK(s->height <= SKIPLIST_HEIGHT_MAX);
    CHECK(s->height == 1 || s->head[s->height - 1].next);
    for (unsigned level = 0; level < s->height; level++)
        level_validate(s, level);
    for (const struct skiplist_node *n = s->head[0].next; n; n = n->links[0].next) {
        CHECK(!isnan(n->score));
        CHECK(n->height <= s->height);
        mem += mem_class_bytes(node_size(n->height));
        count++;
    }
    CHECK(count == s->count);
    CHECK(mem == s->mem_bytes);
}
