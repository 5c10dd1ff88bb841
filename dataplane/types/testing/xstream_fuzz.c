/* Sequences of operations on a stream with its groups, and on what says the same more simply: an
 * array of all entries that were ever added, each with who has it pending. After every operation
 * the stream's invariants hold and both agree. Nodes are small. Each operation is four bytes: what,
 * a group or a field, and which entry. */
#include <stdio.h>
#include <string.h>
#include "check.h"
#include "xstream.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define OPERATIONS_MAX 400
#define GROUPS 3
#define CONSUMERS 4

static const struct type_limits limits = {.stream_node_bytes = 300, .stream_node_entries = 7};

struct operation {
    uint8_t what, who, at[2];
};

struct entry {
    struct xstream_id id;
    uint8_t field, value;
    bool live;
    uint8_t pending[GROUPS]; /* for consumer number …, from 1 on; 0: not */
};

struct game {
    struct xstream *stream;
    struct entry entries[OPERATIONS_MAX];
    size_t count, live;
    bool groups[GROUPS];
    size_t read[GROUPS]; /* entries that the group has passed */
};

static struct slice word(uint8_t n)
{
    static char text[256][24];
    if (text[n][0] == '\0')
        snprintf(text[n], sizeof(text[n]), n % 2 ? "word number %u" : "%u", n);
    return slice_str(text[n]);
}

/* ---- entries ---- */

static void entry_add(struct game *g, const struct operation *op)
{
    struct entry *e = &g->entries[g->count++];
    struct xstream_id last = g->stream->last_id;
    unsigned step = op->at[0] % 3u;
    *e = (struct entry){.field = op->who % 4, .value = op->at[1], .live = true};
    e->id = (struct xstream_id){last.ms + step, step ? op->at[1] % 4u : last.seq + 1};
    if (xstream_id_is_zero(e->id))
        e->id.seq = 1;
    const struct slice words[] = {word(e->field), word(e->value), word(7), word(op->who)};
    const struct xstream_pairs pairs = {words, op->who % 8 ? 1 : 2};
    CHECK(xstream_append(g->stream, e->id, pairs, &limits, NULL) == XSTREAM_OK);
    CHECK(xstream_append(g->stream, e->id, pairs, &limits, NULL) == XSTREAM_SMALL_ID);
    g->live++;
}

static struct entry *entry_at(struct game *g, const struct operation *op)
{
    return &g->entries[(op->at[0] * 256u + op->at[1]) % g->count];
}

static void entry_delete(struct game *g, const struct operation *op)
{
    struct entry *e = entry_at(g, op);
    enum xstream_result want = e->live ? XSTREAM_OK : XSTREAM_ABSENT;
    CHECK(xstream_delete(g->stream, e->id, NULL) == want);
    g->live -= e->live;
    e->live = false;
}

/* Approximate trimming takes what it likes, but from the beginning, and no more than it may. */
static void trim(struct game *g, const struct operation *op)
{
    struct xstream_trim t = {.by = op->who & 1 ? XSTREAM_TRIM_ID : XSTREAM_TRIM_LENGTH,
                             .approx = op->who & 2,
                             .length = op->at[0],
                             .id = entry_at(g, op)->id};
    uint64_t may = 0, gone = xstream_trim(g->stream, &t, NULL);
    if (t.by == XSTREAM_TRIM_LENGTH)
        may = g->live > t.length ? g->live - t.length : 0;
    for (size_t i = 0; i < g->count && t.by == XSTREAM_TRIM_ID; i++)
        may += g->entries[i].live && xstream_id_compare(g->entries[i].id, t.id) < 0;
    CHECK(t.approx ? gone <= may : gone == may);
    g->live -= gone;
    for (size_t i = 0; gone > 0; i++) {
        gone -= g->entries[i].live;
        g->entries[i].live = false;
    }
}

/* ---- groups ---- */

static struct xstream_group *group_of(const struct game *g, unsigned number)
{
    struct xstream_group *group = xstream_group_find(g->stream, word((uint8_t)number));
    CHECK((group != NULL) == g->groups[number]);
    return group;
}

static struct xstream_consumer *consumer_of(struct game *g, struct xstream_group *group,
                                            uint8_t number)
{
    struct xstream_consumer *consumer = xstream_consumer_find(group, word(number));
    return consumer ? consumer : xstream_consumer_new(g->stream, group, word(number), 1);
}

static void pending_clear(struct game *g, unsigned group, uint8_t consumer)
{
    for (size_t i = 0; i < g->count; i++) {
        uint8_t *pending = &g->entries[i].pending[group];
        if (consumer == 0 || *pending == consumer)
            *pending = 0;
    }
}

/* What XREADGROUP does with ">". */
static void group_read(struct game *g, unsigned number, uint8_t consumer, unsigned max)
{
    struct xstream_group *group = group_of(g, number);
    struct xstream_id from = group->last_id;
    struct xstream_iter it;
    struct xstream_entry found;
    if (!xstream_id_increment(&from))
        return;
    xstream_iter_init(&it, g->stream, from, XSTREAM_ID_MAX, false);
    for (; max > 0 && xstream_iter_next(&it, &found); max--) {
        size_t *at = &g->read[number];
        while (!g->entries[*at].live)
            ++*at;
        struct entry *e = &g->entries[(*at)++];
        CHECK(xstream_id_compare(e->id, found.id) == 0);
        xstream_group_advance(g->stream, group, e->id);
        CHECK(xstream_nack_new(g->stream, group, e->id, consumer_of(g, group, consumer)));
        e->pending[number] = consumer;
    }
}

static void pending_change(struct game *g, const struct operation *op, unsigned number,
                           uint8_t consumer)
{
    struct xstream_group *group = group_of(g, number);
    struct entry *e = entry_at(g, op);
    struct xstream_nack *nack = xstream_nack_find(group, e->id);
    CHECK((nack != NULL) == (e->pending[number] > 0));
    if (op->what % 2) {
        CHECK(xstream_nack_delete(g->stream, group, e->id) == (nack != NULL));
        e->pending[number] = 0;
    } else if (nack) {
        CHECK(xstream_nack_assign(g->stream, group, nack, e->id,
                                  consumer_of(g, group, consumer)));
        e->pending[number] = consumer;
    }
}

static void group_change(struct game *g, const struct operation *op)
{
    unsigned number = op->who % GROUPS;
    uint8_t consumer = 1 + op->who / GROUPS % CONSUMERS;
    struct xstream_group *group = group_of(g, number);
    if (!group) {
        CHECK(xstream_group_new(g->stream, word((uint8_t)number), XSTREAM_ID_ZERO, 0));
        g->groups[number] = true;
        g->read[number] = 0;
    } else if (op->what % 16 < 12) {
        group_read(g, number, consumer, op->at[0] % 8);
    } else if (op->what % 16 < 14) {
        pending_change(g, op, number, consumer);
    } else if (op->at[0] % 4) {
        xstream_consumer_delete(g->stream, group, consumer_of(g, group, consumer), NULL);
        pending_clear(g, number, consumer);
    } else {
        xstream_group_delete(g->stream, group, NULL);
        pending_clear(g, number, 0);
        g->groups[number] = false;
    }
}

/* ---- agreement ---- */

static void entry_agrees(const struct entry *e, const struct xstream_entry *found)
{
    struct xstream_fields fields;
    struct xstream_field f;
    CHECK(xstream_id_compare(e->id, found->id) == 0);
    xstream_fields_init(&fields, found);
    CHECK(xstream_fields_next(&fields, &f));
    CHECK(slice_equal(f.name, word(e->field)));
    CHECK(slice_equal(f.value, word(e->value)));
}

static void entries_agree(const struct game *g, bool reverse)
{
    struct xstream_iter it;
    struct xstream_entry found;
    size_t seen = 0;
    xstream_iter_init(&it, g->stream, XSTREAM_ID_ZERO, XSTREAM_ID_MAX, reverse);
    for (size_t i = 0; i < g->count; i++) {
        const struct entry *e = &g->entries[reverse ? g->count - 1 - i : i];
        if (!e->live)
            continue;
        CHECK(xstream_iter_next(&it, &found));
        entry_agrees(e, &found);
        seen++;
    }
    CHECK(!xstream_iter_next(&it, &found));
    CHECK(seen == g->live);
    CHECK(seen == g->stream->length);
}

static void groups_agree(const struct game *g)
{
    for (unsigned number = 0; number < GROUPS; number++) {
        const struct xstream_group *group = group_of(g, number);
        size_t pending = 0;
        for (size_t i = 0; i < g->count; i++) {
            const struct entry *e = &g->entries[i];
            if (e->pending[number] == 0)
                continue;
            const struct xstream_nack *nack = xstream_nack_find(group, e->id);
            CHECK(nack);
            CHECK(nack->consumer == xstream_consumer_find(group, word(e->pending[number])));
            pending++;
        }
        CHECK(pending == (group ? group->pending.count : 0));
    }
}

static void stream_replace_by_copy(struct game *g)
{
    struct xstream *copy = xstream_copy(g->stream, NULL);
    CHECK(copy);
    xstream_free(g->stream);
    g->stream = copy;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct game g;
    g = (struct game){.stream = xstream_new()};
    CHECK(g.stream);
    for (size_t i = 0; i < OPERATIONS_MAX && size >= sizeof(struct operation); i++) {
        struct operation op;
        memcpy(&op, data, sizeof(op));
        data += sizeof(op);
        size -= sizeof(op);
        if (g.count == 0 || op.what % 16 < 6)
            entry_add(&g, &op);
        else if (op.what % 16 == 6)
            entry_delete(&g, &op);
        else if (op.what == 7)
            stream_replace_by_copy(&g);
        else if (op.what % 64 == 23)
            trim(&g, &op);
        else
            group_change(&g, &op);
        xstream_validate(g.stream);
        entries_agree(&g, op.what % 2);
        groups_agree(&g);
    }
    xstream_free(g.stream);
    return 0;
}
