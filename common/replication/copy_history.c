#include "copy_history.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"

enum : unsigned { FLAG_ROOT = 1, FLAG_LOSSLESS = 2 };
enum answer : uint8_t { ANSWER_YES, ANSWER_NO, ANSWER_UNKNOWN };

static const struct history_branch *branch_find(const struct copy_history *h, const char *id)
{
    for (unsigned i = 0; i < h->count; i++)
        if (strcmp(h->branches[i].id, id) == 0)
            return &h->branches[i];
    return nullptr;
}

/* Returns the branch of b that is the newest common one among a's from the index `first` on. */
static const struct history_branch *common_find(const struct copy_history *a, unsigned first,
                                                const struct copy_history *b)
{
    const struct history_branch *found = nullptr;
    for (unsigned i = first; i < a->count && !found; i++)
        found = branch_find(b, a->branches[i].id);
    return found;
}

/* Unless it is the root, the oldest branch also represents all forgotten writes. */
static bool has_writes(const struct copy_history *h, unsigned at)
{
    return h->branches[at].written > 0 || (at + 1 == h->count && !h->branches[at].is_root);
}

/* Does `whole` have all writes of `part`? */
static enum answer contains(const struct copy_history *whole, const struct copy_history *part)
{
    unsigned at = 0;
    while (at < part->count && !has_writes(part, at))
        at++;
    if (at == part->count)
        return ANSWER_YES;
    const struct history_branch *last = &part->branches[at], *same = branch_find(whole, last->id);
    const struct history_branch *newest = common_find(part, 0, whole);
    /* A lagging replica takes a new ID at its own offset, so a branch can hold its parent's end. */
    if (same)
        return same->end >= last->written || newest->end >= last->written ? ANSWER_YES : ANSWER_NO;
    if (newest != common_find(part, at, whole))
        return ANSWER_YES; /* it has a descendant, and has forgotten the branch itself */
    if (last->written == 0)
        return ANSWER_UNKNOWN; /* its data is from a time that its history does not cover */
    return newest || whole->branches[whole->count - 1].is_root ? ANSWER_NO : ANSWER_UNKNOWN;
}

enum history_relation history_compare(const struct copy_history *own,
                                      const struct copy_history *other)
{
    if (own->count == 0 || other->count == 0)
        return HISTORY_UNKNOWN;
    enum answer has_ours = contains(other, own);
    bool has_theirs = contains(own, other) == ANSWER_YES;
    if (has_ours == ANSWER_YES)
        return has_theirs ? HISTORY_SAME : HISTORY_BEHIND;
    if (has_ours == ANSWER_NO)
        return has_theirs ? HISTORY_AHEAD : HISTORY_DIVERGED;
    return HISTORY_UNKNOWN;
}

bool history_is_related(const struct copy_history *a, const struct copy_history *b)
{
    return common_find(a, 0, b) != nullptr;
}

/* Returns how many of its newest branches the other history lacks. */
static unsigned newer_count(const struct copy_history *h, const struct copy_history *other)
{
    unsigned count = 0;
    while (count < h->count && !branch_find(other, h->branches[count].id))
        count++;
    return count;
}

/* Returns the time of the latest order among those branches, or 0. */
static uint32_t newer_order_s(const struct copy_history *h, const struct copy_history *other)
{
    uint32_t latest_s = 0;
    for (unsigned i = newer_count(h, other); i-- > 0;)
        latest_s = h->branches[i].ordered_s > latest_s ? h->branches[i].ordered_s : latest_s;
    return latest_s;
}

bool history_is_overruled(const struct copy_history *own, const struct copy_history *other)
{
    uint32_t order_s = newer_order_s(other, own);
    return order_s > own->forgotten_order_s && order_s >= newer_order_s(own, other);
}

bool history_lacks_only_unacknowledged(const struct copy_history *own,
                                       const struct copy_history *other)
{
    for (unsigned i = newer_count(own, other); i-- > 0;)
        if (own->branches[i].written > 0)
            return false;
    unsigned count = newer_count(other, own);
    return count > 0 && count < other->count && other->branches[count - 1].is_lossless;
}

bool history_continues(const struct copy_history *earlier, const struct copy_history *later)
{
    unsigned at = 0, count = newer_count(later, earlier);
    while (at < count && later->branches[at].written == 0)
        at++;
    if (at < count || at == later->count)
        return false;
    const struct history_branch *last = &earlier->branches[0], *same = &later->branches[at];
    /* A branch without a log counts further changes until the next one begins. */
    return strcmp(same->id, last->id) == 0 &&
           (same->end == last->end || (at > 0 && same->end > last->end));
}

void history_push(struct copy_history *h, struct history_branch branch)
{
    const struct history_branch *last = &h->branches[HISTORY_BRANCHES_MAX - 1];
    if (h->count == HISTORY_BRANCHES_MAX && last->ordered_s > h->forgotten_order_s)
        h->forgotten_order_s = last->ordered_s;
    h->count += h->count < HISTORY_BRANCHES_MAX;
    memmove(&h->branches[1], &h->branches[0], (h->count - 1) * sizeof(branch));
    h->branches[0] = branch;
}

void history_order(struct copy_history *h, int64_t now_ms)
{
    uint32_t now_s = (uint32_t)(now_ms / 1000);
    h->branches[0].ordered_s = now_s > h->forgotten_order_s ? now_s : h->forgotten_order_s + 1;
}

void history_pop(struct copy_history *h)
{
    CHECK(h->count > 0);
    memmove(&h->branches[0], &h->branches[1], --h->count * sizeof(h->branches[0]));
}

void history_end_at(struct copy_history *h, const char *id, uint64_t offset)
{
    if (h->count == 0 || strcmp(h->branches[0].id, id) != 0) {
        bool is_empty = h->count > 0 && h->branches[0].end == offset;
        struct history_branch branch = {.written = is_empty ? 0 : offset};
        (void)snprintf(branch.id, sizeof(branch.id), "%s", id);
        history_push(h, branch);
    }
    h->branches[0].end = offset;
    if (h->branches[0].written > offset)
        h->branches[0].written = offset;
}

struct slice copy_history_print(const struct copy_history *h, char text[HISTORY_TEXT_SIZE])
{
    size_t len = (size_t)snprintf(text, HISTORY_TEXT_SIZE, "%c:%" PRIx32, h->is_primary ? 'P' : 'R',
                                  h->forgotten_order_s);
    for (const struct history_branch *b = h->branches; b < h->branches + h->count; b++)
        len += (size_t)snprintf(
            text + len, HISTORY_TEXT_SIZE - len, ",%s:%" PRIx64 ":%" PRIx64 ":%" PRIx32 ":%u",
            b->id, b->end, b->written, b->ordered_s,
            (b->is_root ? FLAG_ROOT : 0) | (b->is_lossless ? FLAG_LOSSLESS : 0));
    return slice_from(text, len);
}

/* Skips a separator, and reads the number after it. */
static uint64_t field_read(char **at)
{
    return **at == ':' ? strtoull(*at + 1, at, 16) : 0;
}

struct copy_history copy_history_parse(struct slice text)
{
    char line[HISTORY_TEXT_SIZE] = "", expected[HISTORY_TEXT_SIZE];
    struct copy_history h = {0};
    if (text.len == 0 || text.len >= sizeof(line))
        return h;
    memcpy(line, text.data, text.len);
    h.is_primary = line[0] == 'P';
    char *at = line + 1;
    h.forgotten_order_s = (uint32_t)field_read(&at);
    for (; *at == ',' && h.count < HISTORY_BRANCHES_MAX; h.count++) {
        struct history_branch *b = &h.branches[h.count];
        if (strspn(++at, "0123456789abcdef") != HISTORY_ID_SIZE)
            break;
        memcpy(b->id, at, HISTORY_ID_SIZE);
        at += HISTORY_ID_SIZE;
        b->end = field_read(&at);
        b->written = field_read(&at);
        b->ordered_s = (uint32_t)field_read(&at);
        uint64_t flags = field_read(&at);
        b->is_root = flags & FLAG_ROOT;
        b->is_lossless = flags & FLAG_LOSSLESS;
    }
    bool is_valid = h.count > 0 && slice_equal(copy_history_print(&h, expected), text);
    return is_valid ? h : (struct copy_history){0};
}
