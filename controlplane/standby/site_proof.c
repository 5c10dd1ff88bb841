#include "site_proof.h"
#include <inttypes.h>
#include <stdlib.h>
#include "feed_mail.h"
#include "handover_record.h"
#include "numbers.h"

/* The last mark of a slot's old owner and its arrival at the new one are dated by two clocks. */
#define CLOCK_SKEW_MS 5000

/* ---- text ---- */

/* An import has two names. Every release that knows "relayed" takes it for an unproved move. */
#define IMPORT_OTHER_NAME "import"
static const char *const kind_names[BREAK_KINDS] = {"rename",   "failover", "aof",   "snapshot",
                                                    "empty",    "followed", "abort", "relayed",
                                                    "adoption", "unknown"};

void site_break_print(struct text *out, const struct site_break *b)
{
    text_printf(out, "%s/%" PRId64 "/%" PRIu64 "/%" PRId64 "/%" PRIu64 "/", kind_names[b->kind],
                b->time_ms, b->keys, b->limit_ms, b->offset);
    site_ranges_print(out, b->slots);
    text_printf(out, "/%s/%s;", b->id, b->parent);
}

static bool id_take(struct slice *rest, char id[REPL_ID_SIZE + 1])
{
    if (!rest->data)
        return true;
    struct slice word = handover_field_take(rest, '/');
    if (word.len == REPL_ID_SIZE)
        memcpy(id, word.data, REPL_ID_SIZE);
    return strspn(id, "0123456789abcdef") == word.len;
}

bool site_break_take(struct slice *breaks, struct site_break *b)
{
    if (breaks->len == 0)
        return false;
    struct slice rest = handover_field_take(breaks, ';'), name = handover_field_take(&rest, '/');
    *b = (struct site_break){0};
    if (slice_equal_word(name, IMPORT_OTHER_NAME))
        name = slice_str(kind_names[BREAK_IMPORT]);
    while (b->kind < BREAK_UNKNOWN && !slice_equal_word(name, kind_names[b->kind]))
        b->kind++;
    return rest.data && parse_i64(handover_field_take(&rest, '/'), &b->time_ms) && rest.data &&
           parse_u64(handover_field_take(&rest, '/'), &b->keys) && rest.data &&
           parse_i64(handover_field_take(&rest, '/'), &b->limit_ms) && rest.data &&
           parse_u64(handover_field_take(&rest, '/'), &b->offset) && rest.data &&
           site_ranges_parse(handover_field_take(&rest, '/'), b->slots) && id_take(&rest, b->id) &&
           id_take(&rest, b->parent);
}

/* ---- evidence ---- */

static bool same_id(const char *a, const char *b)
{
    return a[0] != '\0' && strcmp(a, b) == 0;
}

static struct site_break *fork_find(const struct site_evidence *e, const char *id)
{
    for (unsigned i = 0; i < e->count; i++)
        if (same_id(id, e->breaks[i].id))
            return &e->breaks[i];
    return NULL;
}

bool site_evidence_add(struct site_evidence *e, const struct site_break *b)
{
    struct site_break *known = fork_find(e, b->id), *grown = NULL;
    if (known) {
        if (known->kind == BREAK_FOLLOWED && (b->kind != BREAK_FOLLOWED || b->parent[0]))
            *known = *b;
        return true;
    }
    if (e->count < SITE_EVIDENCE_MAX)
        grown = realloc(e->breaks, (e->count + 1) * sizeof(*b));
    if (!grown)
        return false;
    e->breaks = grown;
    e->breaks[e->count++] = *b;
    return true;
}

static bool concerns(const struct site_break *b, unsigned slot, int64_t since_ms)
{
    return b->time_ms > since_ms && b->slots[slot / 64] >> slot % 64 & 1;
}

static bool has_arrived(const struct site_evidence *e, unsigned slot, int64_t since_ms)
{
    for (unsigned i = 0; i < e->count; i++)
        if (site_break_is_arrival(&e->breaks[i]) && concerns(&e->breaks[i], slot, since_ms))
            return true;
    return false;
}

static bool has_aborted(const struct site_evidence *e, unsigned slot, int64_t since_ms)
{
    for (unsigned i = 0; i < e->count; i++)
        if (e->breaks[i].kind == BREAK_ABORT && concerns(&e->breaks[i], slot, since_ms))
            return true;
    return false;
}

bool site_proof_has_moved(const struct site_evidence *e, unsigned slot, int64_t since_ms)
{
    return has_arrived(e, slot, since_ms) || has_aborted(e, slot, since_ms);
}

/* ---- proofs by replication ID ---- */

/* Judges a position in the fork's parent. */
static enum site_verdict fork_judge(const struct site_break *fork, const struct site_position *at)
{
    if (at->source.offset <= fork->offset)
        return SITE_CONTAINED;
    if (fork->kind == BREAK_SNAPSHOT)
        return SITE_LOST;
    if (fork->limit_ms == 0)
        return SITE_UNPROVED;
    if (at->time_ms > fork->limit_ms)
        return SITE_LOST;
    return at->seal == FEED_SEAL_UNDATED ? SITE_UNPROVED : SITE_CONTAINED;
}

/* Returns true, and a verdict, if the owner's history descends from that of the position. */
static bool ancestry_judge(const struct site_evidence *e, const struct site_position *at,
                           enum site_verdict *verdict)
{
    bool is_inherited = at->final_generation != 0 && at->final_generation == e->inherited;
    *verdict = SITE_CONTAINED;
    if (is_inherited || same_id(at->source.id, e->replid))
        return true;
    const struct site_break *fork = fork_find(e, e->replid);
    for (unsigned steps = 0; fork && steps < e->count; steps++) {
        if (same_id(at->source.id, fork->parent)) {
            *verdict = fork_judge(fork, at);
            return true;
        }
        fork = fork_find(e, fork->parent);
    }
    return false;
}

/* A position at the very start of a history is also one in its parent. Returns false if it is not.
 * Only these two kinds of fork continue their parent's offsets. */
static bool position_lift(const struct site_evidence *e, struct site_position *at)
{
    const struct site_break *fork = fork_find(e, at->source.id);
    if (!fork || (fork->kind != BREAK_SNAPSHOT && fork->kind != BREAK_FAILOVER) ||
        !fork->parent[0] || at->source.offset != fork->offset)
        return false;
    memcpy(at->source.id, fork->parent, sizeof(fork->parent));
    return true;
}

/* As ancestry_judge(), but also tries the position's places in earlier histories. */
static bool lineage_judge(const struct site_evidence *e, struct site_position at,
                          enum site_verdict *verdict)
{
    bool related = ancestry_judge(e, &at, verdict);
    for (unsigned steps = 0; !related && steps < e->count && position_lift(e, &at); steps++)
        related = ancestry_judge(e, &at, verdict);
    return related;
}

bool site_proof_forks_before(const struct site_evidence *e, const struct site_offset *mark)
{
    const struct site_position undated = {.source = *mark, .seal = FEED_SEAL_UNDATED};
    enum site_verdict verdict;
    return lineage_judge(e, undated, &verdict) && verdict != SITE_CONTAINED;
}

/* ---- proofs by time ---- */

/* Judges a break that follows the position. If the slot has moved, a shard's files or its replica
 * may be newer than the position and still be older than the slot's arrival. */
static enum site_verdict break_judge(const struct site_evidence *e, const struct site_break *b,
                                     const struct site_position *at, bool moved)
{
    if (same_id(at->source.id, b->id))
        return SITE_CONTAINED;
    if (same_id(at->source.id, b->parent))
        return fork_judge(b, at);
    bool exceeds = b->limit_ms != 0 && at->time_ms > b->limit_ms;
    bool is_linked = fork_find(e, b->parent) != NULL; /* no fork before it is missing */
    switch (b->kind) {
    case BREAK_ABORT:
    case BREAK_IMPORT:
        return SITE_MOVED;
    case BREAK_EMPTY:
    case BREAK_ADOPTION:
        return SITE_EMPTIED;
    case BREAK_SNAPSHOT:
        return exceeds ? SITE_LOST : SITE_UNPROVED;
    case BREAK_AOF:
        return exceeds && !moved ? SITE_LOST : SITE_UNPROVED;
    case BREAK_RENAME:
    case BREAK_FAILOVER:
        if (exceeds && !moved)
            return SITE_LOST;
        if (b->kind == BREAK_FAILOVER && (moved || at->seal == FEED_SEAL_UNDATED))
            return SITE_UNPROVED;
        return is_linked && !exceeds ? SITE_CONTAINED : SITE_UNPROVED;
    default:
        return SITE_UNPROVED;
    }
}

static enum site_verdict position_judge(const struct site_evidence *e,
                                        const struct site_position *at, unsigned slot)
{
    enum site_verdict verdict;
    bool related = lineage_judge(e, *at, &verdict);
    bool moved = has_arrived(e, slot, at->time_ms - (related ? 0 : CLOCK_SKEW_MS));
    if (related && verdict == SITE_CONTAINED && !moved && has_aborted(e, slot, at->time_ms))
        return SITE_MOVED;
    if (related && !moved)
        return verdict;

    /* Any shard may have had the slot since the position, and may know of a loss. A feed leaves a
     * position without an ID when a migration starts, so only a sealed one can be contained. */
    bool is_explained = e->complete && (moved || !at->source.id[0]);
    if (verdict == SITE_CONTAINED && !is_explained)
        verdict = SITE_UNPROVED;
    else if (verdict == SITE_CONTAINED && (moved || at->state != SITE_SLOT_SEALED))
        verdict = SITE_MOVED;
    for (const struct site_break *b = e->breaks; b < e->breaks + e->count; b++) {
        if (!concerns(b, slot, at->time_ms))
            continue;
        enum site_verdict its = break_judge(e, b, at, moved);
        if (its > verdict)
            verdict = its;
    }
    return verdict;
}

/* ---- the verdict ---- */

/* Returns true if a shard has continued the slot from files that are older than its arrival. */
static bool lacks_arrival(const struct site_evidence *e, unsigned slot, int64_t since_ms)
{
    for (const struct site_break *b = e->breaks; b < e->breaks + e->count; b++)
        if (!site_break_is_arrival(b) && b->limit_ms != 0 && concerns(b, slot, since_ms) &&
            has_arrived(e, slot, b->limit_ms))
            return true;
    return false;
}

/* A history that ends before a position may lack only heartbeats. Unless the position is final,
 * its `local` is the last mark that is known to have followed a write. */
static bool lacks_write(const struct site_evidence *e, const struct site_position *at,
                        unsigned slot)
{
    struct site_position written = *at;
    bool has_only_time = !at->source.id[0] && !at->local.id[0];
    if (has_only_time || at->final_generation != 0 || lacks_arrival(e, slot, at->time_ms))
        return true;
    written.source = at->local;
    return written.source.id[0] && position_judge(e, &written, slot) >= SITE_EMPTIED;
}

enum site_verdict site_proof_judge(const struct site_evidence *e, const struct site_position *at,
                                   unsigned slot)
{
    enum site_verdict verdict = position_judge(e, at, slot);
    if (verdict > SITE_UNPROVED && at->state == SITE_SLOT_NONE)
        return SITE_UNPROVED;
    if (verdict == SITE_LOST && !lacks_write(e, at, slot))
        return SITE_UNPROVED;
    return verdict;
}
