#include "deadlines.h"
#include "slot_due.h"

#define FAN_BITS SEGMENT_BITS_MAX
#define FAN (1u << FAN_BITS)
#define HEIGHT_MAX ((DIRECTORY_BITS_MAX + FAN_BITS - 1) / FAN_BITS)
#define TIME_MAX_MS (INT64_MAX / 2)
/* A chain's time is stored as at most this far after its leaf's. The other half of the 32 bits lets
 * the leaf's time fall without a wraparound. */
#define CHAIN_SPAN_MS (INT64_C(1) << 31)

static_assert(FAN == 32, "a node has 32 marks of each kind");
static_assert(sizeof(struct deadline_node) * FAN <= DIRECTORY_NODE_BYTES * (FAN - 1),
              "all levels fit after the directory's words");

struct tree {
    struct keyspace *k;
    uint16_t slot;
    uint64_t root;
    unsigned bits, height;
    struct deadline_node *levels[HEIGHT_MAX + 1]; /* 0: the leaves; height: the root */
};

/* A segment, with the position of one hash in it. */
struct leaf {
    struct bucket *chains;
    uint32_t index; /* of its node and its first directory word */
    unsigned depth; /* hash bits that lead to the segment */
    unsigned bits;  /* hash bits that select a chain */
    unsigned at;
};

static inline int64_t earlier(int64_t a_ms, int64_t b_ms)
{
    return a_ms < b_ms ? a_ms : b_ms;
}

static inline int64_t time_clamp(int64_t when_ms)
{
    return when_ms < 0 ? 0 : earlier(when_ms, TIME_MAX_MS);
}

/* The inverse of hash_prefix(). */
static inline uint64_t prefix_hash(uint64_t prefix, unsigned bits)
{
    return bits ? prefix << (64 - bits) : 0;
}

/* ---- nodes ---- */

static inline uint32_t node_marks(const struct deadline_node *n, unsigned kinds)
{
    return (kinds >> DEADLINE_KEY & 1 ? n->marks[DEADLINE_KEY] : 0) |
           (kinds >> DEADLINE_FIELD & 1 ? n->marks[DEADLINE_FIELD] : 0) |
           (kinds >> DEADLINE_STREAM & 1 ? n->marks[DEADLINE_STREAM] : 0);
}

static inline bool node_has(const struct deadline_node *n, unsigned child)
{
    return node_marks(n, DEADLINES_ALL) >> child & 1;
}

static inline unsigned node_kinds(const struct deadline_node *n, uint32_t children)
{
    unsigned kinds = 0;
    for (unsigned kind = 0; kind < DEADLINE_KINDS; kind++)
        kinds |= (unsigned)((n->marks[kind] & children) != 0) << kind;
    return kinds;
}

static inline int64_t node_first_ms(const struct deadline_node *n)
{
    return node_marks(n, DEADLINES_ALL) ? n->first_ms : INT64_MAX;
}

static inline void node_add(struct deadline_node *n, unsigned child, struct deadline_summary d)
{
    /* Most calls change nothing, and then leave the cache line shared. */
    if (d.first_ms < node_first_ms(n))
        n->first_ms = d.first_ms;
    for (unsigned kinds = d.kinds; kinds; kinds &= kinds - 1)
        if (!(n->marks[__builtin_ctz(kinds)] >> child & 1))
            n->marks[__builtin_ctz(kinds)] |= 1u << child;
}

static inline int64_t chain_first_ms(const struct deadline_node *leaf, const struct bucket *head)
{
    return leaf->first_ms + (uint32_t)(head->deadline - (uint32_t)leaf->first_ms);
}

static inline void chain_first_set(const struct deadline_node *leaf, struct bucket *head,
                                   int64_t when_ms)
{
    head->deadline = (uint32_t)earlier(when_ms, leaf->first_ms + CHAIN_SPAN_MS);
}

/* ---- the tree ---- */

static inline void tree_open(struct tree *t, struct keyspace *k, uint16_t slot, uint64_t root)
{
    t->k = k;
    t->slot = slot;
    t->root = root;
    t->bits = root_directory_bits(root);
    t->height = 0;
    size_t offset = sizeof(uint64_t) << t->bits;
    for (int bits = (int)t->bits; bits > 0; bits -= FAN_BITS) {
        t->levels[t->height++] = (void *)((char *)root_directory(root) + offset);
        offset += sizeof(struct deadline_node) << bits;
    }
    t->levels[t->height] = &k->cold[slot].deadlines;
}

/* Returns the ancestor of a leaf. */
static inline struct deadline_node *tree_node(const struct tree *t, unsigned level, uint32_t index)
{
    return &t->levels[level][index >> level * FAN_BITS];
}

/* Returns which child of that ancestor leads to the leaf. */
static inline unsigned child_towards(unsigned level, uint32_t index)
{
    return (index >> (level - 1) * FAN_BITS) % FAN;
}

static inline struct leaf tree_leaf(const struct tree *t, uint64_t hash)
{
    struct leaf l = {.chains = segment_pointer(t->root), .bits = root_segment_bits(t->root)};
    if (t->bits) {
        uint64_t word = directory_word(root_directory(t->root), hash_prefix(hash, t->bits));
        l.chains = segment_pointer(word);
        l.depth = directory_word_depth(word);
        l.bits = SEGMENT_BITS_MAX;
        l.index = (uint32_t)hash_prefix(hash, l.depth) << (t->bits - l.depth);
    }
    l.at = (unsigned)hash_prefix(hash << l.depth, l.bits);
    return l;
}

static inline uint64_t chain_hash(const struct tree *t, const struct leaf *l, unsigned at)
{
    return prefix_hash(l->index, t->bits) | prefix_hash(at, l->depth + l->bits);
}

/* Returns the node of a leaf, or NULL if it has no marks. */
static struct deadline_node *tree_find(const struct tree *t, uint32_t index)
{
    for (unsigned level = t->height; level > 0; level--)
        if (!node_has(tree_node(t, level, index), child_towards(level, index)))
            return NULL;
    return node_marks(&t->levels[0][index], DEADLINES_ALL) ? &t->levels[0][index] : NULL;
}

/* Adds deadlines to the ancestors of a leaf. Returns the leaf's node, for the caller to mark. */
static inline struct deadline_node *tree_add(const struct tree *t, uint32_t index,
                                             struct deadline_summary d)
{
    for (unsigned level = t->height; level > 0; level--) {
        struct deadline_node *n = tree_node(t, level, index);
        if (!node_has(n, child_towards(level, index)))
            *tree_node(t, level - 1, index) = (struct deadline_node){0};
        node_add(n, child_towards(level, index), d);
    }
    return &t->levels[0][index];
}

static inline void tree_unmark(const struct tree *t, uint32_t index, unsigned kind, uint32_t chains)
{
    uint32_t left = t->levels[0][index].marks[kind] &= ~chains;
    for (unsigned level = 1; left == 0 && level <= t->height; level++)
        left = tree_node(t, level, index)->marks[kind] &= ~(1u << child_towards(level, index));
}

/* Recomputes the times of a leaf's ancestors, from this level up. */
static void tree_tighten(const struct tree *t, unsigned level, uint32_t index)
{
    for (; level <= t->height; level++) {
        struct deadline_node *n = tree_node(t, level, index);
        const struct deadline_node *children =
            tree_node(t, level - 1, index) - child_towards(level, index);
        int64_t first_ms = INT64_MAX;
        for (uint32_t m = node_marks(n, DEADLINES_ALL); m; m &= m - 1)
            first_ms = earlier(first_ms, children[__builtin_ctz(m)].first_ms);
        if (first_ms == n->first_ms)
            return;
        n->first_ms = first_ms;
    }
}

static void slot_publish(struct keyspace *k, uint16_t slot)
{
    const struct deadline_node *root = &k->cold[slot].deadlines;
    due_slot_set(k, slot, node_first_ms(root), root->marks[DEADLINE_STREAM] != 0);
}

/* ---- entries ---- */

int64_t parts_deadline_ms(const struct ks *ks, const struct entry *e)
{
    const struct object_ops *ops = ks->shared->ops[entry_type(e)];
    return ops->due_ms ? ops->due_ms(entry_object(e)) : INT64_MAX;
}

static inline void summary_add(struct deadline_summary *d, unsigned kind, int64_t when_ms)
{
    d->first_ms = earlier(d->first_ms, time_clamp(when_ms));
    d->kinds |= 1u << kind;
}

static inline bool word_may_have(uint64_t word, unsigned kinds)
{
    return kinds == 1u << DEADLINE_KEY ? (word & WORD_VOLATILE) != 0 : word_is_entry(word);
}

static void chain_prefetch(const struct bucket *b, unsigned kinds)
{
    for (; b; b = bucket_next(b))
        for (unsigned i = 0; i < BUCKET_WORDS; i++)
            if (word_may_have(bucket_word(b, i), kinds))
                __builtin_prefetch(word_entry(bucket_word(b, i)));
}

/* Reads a chain's deadlines of the known kinds. The owner of a claim changes its value without the
 * lock, so values that are not known to be readable keep the known time. */
static struct deadline_summary chain_read(const struct ks *ks, const struct bucket *b,
                                          struct deadline_summary known, bool values_readable)
{
    struct deadline_summary d = DEADLINES_NONE;
    for (; b; b = bucket_next(b)) {
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            uint64_t word = bucket_word(b, i);
            const struct entry *e = word_entry(word);
            if (!word_may_have(word, known.kinds))
                continue;
            if (word & WORD_VOLATILE)
                summary_add(&d, DEADLINE_KEY, entry_expiry_ms(e));
            if (!head_has_parts(entry_head(e)) || !(known.kinds >> parts_kind(e) & 1))
                continue;
            int64_t when_ms = values_readable ? parts_deadline_ms(ks, e) : known.first_ms;
            if (when_ms != INT64_MAX)
                summary_add(&d, parts_kind(e), when_ms);
        }
    }
    return d;
}

/* Only a visit removes the mark of a deleted stream, which ks_may_have_times() waits for. */
static int64_t visit_ms(const struct ks *ks, struct deadline_summary d)
{
    bool has_stream = d.kinds >> DEADLINE_STREAM & 1;
    return has_stream ? earlier(d.first_ms, ks_now(ks) + DEADLINE_LINGER_MS) : d.first_ms;
}

hot_noinline void deadlines_note(struct keyspace *k, const struct key *key, enum deadline_kind kind,
                                 int64_t when_ms)
{
    struct tree t;
    tree_open(&t, k, key->slot, slot_root(k, key->slot));
    struct deadline_summary d = {time_clamp(when_ms), 1u << kind};
    bool is_first = d.first_ms < node_first_ms(t.levels[t.height]);
    struct leaf l = tree_leaf(&t, key->hash);
    struct deadline_node *n = tree_add(&t, l.index, d);
    bool lowers = !node_has(n, l.at) || d.first_ms < chain_first_ms(n, &l.chains[l.at]);
    node_add(n, l.at, d);
    if (lowers)
        chain_first_set(n, &l.chains[l.at], d.first_ms);
    if (is_first || kind == DEADLINE_STREAM)
        slot_publish(k, key->slot);
}

hot_noinline void deadlines_key_gone(struct keyspace *k, uint16_t slot, uint64_t hash)
{
    struct tree t;
    tree_open(&t, k, slot, slot_root(k, slot));
    struct leaf l = tree_leaf(&t, hash);
    for (const struct bucket *b = &l.chains[l.at]; b; b = bucket_next(b))
        for (unsigned i = 0; i < BUCKET_WORDS; i++)
            if (bucket_word(b, i) & WORD_VOLATILE)
                return;
    tree_unmark(&t, l.index, DEADLINE_KEY, 1u << l.at);
}

/* ---- the shape of the index ---- */

void deadlines_detach(struct keyspace *k, uint16_t slot, uint64_t hash,
                      struct deadline_summary *taken)
{
    struct tree t;
    tree_open(&t, k, slot, slot_root(k, slot));
    uint32_t index = tree_leaf(&t, hash).index;
    const struct deadline_node *n = tree_find(&t, index);
    if (!n)
        return;
    taken->first_ms = earlier(taken->first_ms, n->first_ms);
    taken->kinds |= node_kinds(n, UINT32_MAX);
    for (unsigned kind = 0; kind < DEADLINE_KINDS; kind++)
        tree_unmark(&t, index, kind, UINT32_MAX);
}

/* The entries are read because an inherited time would spread over a growing index. */
void deadlines_attach(struct ks *ks, uint16_t slot, uint64_t hash, struct deadline_summary taken)
{
    if (taken.kinds == 0)
        return;
    struct tree t;
    tree_open(&t, ks->shared, slot, slot_root(ks->shared, slot));
    struct leaf l = tree_leaf(&t, hash);
    struct deadline_node n = {0};
    int64_t first_ms[FAN];
    for (unsigned i = 0; i < 1u << l.bits; i++)
        chain_prefetch(&l.chains[i], taken.kinds);
    for (unsigned i = 0; i < 1u << l.bits; i++) {
        struct deadline_summary d =
            chain_read(ks, &l.chains[i], taken, !section_claimed(ks->shared, slot));
        /* Never earlier than before, so the slot's published bound stays valid. */
        int64_t when_ms = visit_ms(ks, d);
        first_ms[i] = d.first_ms = when_ms > taken.first_ms ? when_ms : taken.first_ms;
        node_add(&n, i, d);
    }
    struct deadline_summary all = {n.first_ms, node_kinds(&n, UINT32_MAX)};
    for (uint32_t m = node_marks(&n, DEADLINES_ALL); m; m &= m - 1)
        chain_first_set(&n, &l.chains[__builtin_ctz(m)], first_ms[__builtin_ctz(m)]);
    if (all.kinds)
        *tree_add(&t, l.index, all) = n;
}

static void subtree_move(const struct tree *from, const struct tree *to, unsigned level, uint32_t i)
{
    const struct deadline_node *n = &from->levels[level][i];
    if (level > 0) {
        for (uint32_t m = node_marks(n, DEADLINES_ALL); m; m &= m - 1)
            subtree_move(from, to, level - 1, i * FAN + (uint32_t)__builtin_ctz(m));
        return;
    }
    uint32_t index = (uint32_t)hash_prefix(prefix_hash(i, from->bits), to->bits);
    *tree_add(to, index, (struct deadline_summary){n->first_ms, node_kinds(n, UINT32_MAX)}) = *n;
}

void deadlines_move(struct keyspace *k, uint16_t slot, uint64_t old_root)
{
    struct deadline_node top = k->cold[slot].deadlines;
    if (!node_marks(&top, DEADLINES_ALL))
        return;
    struct tree from, to;
    tree_open(&from, k, slot, old_root);
    tree_open(&to, k, slot, slot_root(k, slot));
    from.levels[from.height] = &top;
    k->cold[slot].deadlines = (struct deadline_node){0};
    subtree_move(&from, &to, from.height, 0);
}

void deadlines_reset(struct keyspace *k, uint16_t slot, const struct keyspace *from)
{
    struct deadline_node top = from ? from->cold[slot].deadlines : (struct deadline_node){0};
    if (!node_marks(&top, DEADLINES_ALL) && !node_marks(&k->cold[slot].deadlines, DEADLINES_ALL))
        return;
    k->cold[slot].deadlines = top;
    slot_publish(k, slot);
}

/* ---- searching ---- */

/* Continues after the segment that has this directory word. */
static void search_skip(const struct tree *t, struct deadline_search *s, uint32_t word)
{
    uint64_t hash = word >> t->bits ? UINT64_MAX : prefix_hash(word, t->bits);
    s->from = prefix_after(hash, tree_leaf(t, hash).depth);
    s->ended = s->from == 0 || node_first_ms(t->levels[t->height]) >= s->before_ms;
    slot_publish(t->k, t->slot);
}

/* Prepares the search of a segment. Returns false if it has no deadlines left. */
static bool leaf_enter(struct ks *ks, const struct tree *t, const struct leaf *l,
                       struct deadline_search *s)
{
    const struct deadline_node *n = &t->levels[0][l->index];
    uint32_t marks = node_marks(n, DEADLINES_ALL);
    s->cost += (uint32_t)__builtin_popcount(marks) / 4;
    for (; marks; marks &= marks - 1)
        __builtin_prefetch(&l->chains[__builtin_ctz(marks)]);
    if (likely_true(s->before_ms - n->first_ms < CHAIN_SPAN_MS / 2))
        return true;
    /* Relative to so old a time, the chains cannot store one that is in the future. */
    struct deadline_summary taken = DEADLINES_NONE;
    deadlines_detach(t->k, t->slot, s->from, &taken);
    deadlines_attach(ks, t->slot, s->from, taken);
    s->cost += 1u << l->bits;
    return tree_find(t, l->index) != NULL;
}

static const struct bucket *leaf_seek(struct ks *ks, const struct tree *t,
                                      struct deadline_search *s)
{
    struct leaf l = tree_leaf(t, s->from);
    struct deadline_node *n = &t->levels[0][l.index];
    if (s->from == chain_hash(t, &l, 0) && !leaf_enter(ks, t, &l, s))
        return NULL;
    for (uint32_t m = node_marks(n, s->kinds) >> l.at << l.at; m; m &= m - 1) {
        unsigned at = (unsigned)__builtin_ctz(m);
        if (chain_first_ms(n, &l.chains[at]) < s->before_ms) {
            s->from = chain_hash(t, &l, at) + 1; /* the next step does not enter the leaf again */
            chain_prefetch(&l.chains[at], node_kinds(n, 1u << at));
            return l.chains + at;
        }
    }
    int64_t first_ms = INT64_MAX;
    for (uint32_t m = node_marks(n, DEADLINES_ALL); m; m &= m - 1)
        first_ms = earlier(first_ms, chain_first_ms(n, &l.chains[__builtin_ctz(m)]));
    n->first_ms = first_ms;
    tree_tighten(t, 1, l.index);
    search_skip(t, s, l.index);
    return NULL;
}

const struct bucket *deadlines_seek(struct ks *ks, struct deadline_search *s)
{
    struct tree t;
    tree_open(&t, ks->shared, s->slot, slot_root(ks->shared, s->slot));
    s->cost++;
    if (node_first_ms(t.levels[t.height]) >= s->before_ms) {
        slot_publish(t.k, s->slot);
        s->ended = true;
        return NULL;
    }
    uint32_t index = tree_leaf(&t, s->from).index;
    for (unsigned level = t.height; level > 0; level--) {
        unsigned start = child_towards(level, index), shift = (level - 1) * FAN_BITS;
        const struct deadline_node *children = tree_node(&t, level - 1, index) - start;
        uint32_t m = node_marks(tree_node(&t, level, index), s->kinds) >> start << start;
        while (m && children[__builtin_ctz(m)].first_ms >= s->before_ms)
            m &= m - 1;
        if (m == 0) {
            tree_tighten(&t, level, index);
            search_skip(&t, s, index | ((FAN << shift) - 1));
            return NULL;
        }
        unsigned skipped = (unsigned)__builtin_ctz(m) - start;
        if (skipped > 0) {
            index = ((index >> shift) + skipped) << shift;
            s->from = prefix_hash(index, t.bits);
        }
    }
    return leaf_seek(ks, &t, s);
}

int64_t deadlines_renew(struct ks *ks, uint16_t slot, uint64_t hash, bool values_readable)
{
    struct tree t;
    tree_open(&t, ks->shared, slot, slot_root(ks->shared, slot));
    struct leaf l = tree_leaf(&t, hash);
    const struct deadline_node *n = tree_find(&t, l.index);
    if (!n || !node_has(n, l.at))
        return INT64_MAX;
    struct bucket *head = &l.chains[l.at];
    struct deadline_summary known = {chain_first_ms(n, head), node_kinds(n, 1u << l.at)};
    struct deadline_summary d = chain_read(ks, head, known, values_readable);
    if (visit_ms(ks, d) > known.first_ms)
        chain_first_set(n, head, visit_ms(ks, d));
    for (unsigned gone = known.kinds & ~d.kinds; gone; gone &= gone - 1)
        tree_unmark(&t, l.index, (unsigned)__builtin_ctz(gone), 1u << l.at);
    return d.kinds ? chain_first_ms(n, head) : INT64_MAX;
}

static unsigned mark_pick(struct ks *ks, uint32_t marks)
{
    if (marks & (marks - 1))
        for (uint64_t n = rng_below(&ks->p->rng, (uint64_t)__builtin_popcount(marks)); n > 0; n--)
            marks &= marks - 1;
    return (unsigned)__builtin_ctz(marks);
}

bool deadlines_pick(struct ks *ks, uint16_t slot, uint64_t *hash)
{
    struct tree t;
    tree_open(&t, ks->shared, slot, slot_root(ks->shared, slot));
    if (t.levels[t.height]->marks[DEADLINE_KEY] == 0)
        return false;
    uint32_t index = 0;
    for (unsigned level = t.height; level > 0; level--)
        index = index * FAN + mark_pick(ks, t.levels[level][index].marks[DEADLINE_KEY]);
    struct leaf l = tree_leaf(&t, prefix_hash(index, t.bits));
    *hash = chain_hash(&t, &l, mark_pick(ks, t.levels[0][index].marks[DEADLINE_KEY]));
    return true;
}

/* ---- the invariant ---- */

static void leaf_validate(struct ks *ks, const struct tree *t, const struct leaf *l)
{
    const struct deadline_node *n = tree_find(t, l->index);
    for (unsigned i = 0; i < 1u << l->bits; i++) {
        const struct deadline_summary any = {INT64_MAX, DEADLINES_ALL};
        struct deadline_summary d =
            chain_read(ks, &l->chains[i], any, !section_claimed(ks->shared, t->slot));
        unsigned marked = n ? node_kinds(n, 1u << i) : 0;
        CHECK((d.kinds & ~marked) == 0);
        CHECK(!((d.kinds ^ marked) >> DEADLINE_KEY & 1));
        CHECK(!marked || chain_first_ms(n, &l->chains[i]) <= d.first_ms);
    }
    for (unsigned level = t->height; level > 0; level--) {
        const struct deadline_node *parent = tree_node(t, level, l->index);
        const struct deadline_node *child = tree_node(t, level - 1, l->index);
        unsigned marked = node_kinds(parent, 1u << child_towards(level, l->index));
        if (!marked)
            break;
        CHECK(marked == node_kinds(child, UINT32_MAX));
        CHECK(parent->first_ms <= child->first_ms);
    }
}

void deadlines_validate(struct ks *ks, uint16_t slot)
{
    struct tree t;
    tree_open(&t, ks->shared, slot, slot_root(ks->shared, slot));
    const struct deadline_node *top = t.levels[t.height];
    if (node_marks(top, DEADLINES_ALL))
        CHECK(t.root != 0 && due_has_passed(&t.k->due_slots[slot], top->first_ms + 1));
    CHECK(!top->marks[DEADLINE_STREAM] || bitmap_has(t.k->due_streams, slot));
    if (t.root == 0)
        return;
    uint64_t hash = 0;
    do {
        struct leaf l = tree_leaf(&t, hash);
        leaf_validate(ks, &t, &l);
        hash = prefix_after(hash, l.depth);
    } while (hash != 0);
}
