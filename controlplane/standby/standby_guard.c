#include <stdlib.h>
#include "config.h"
#include "standby_private.h"

#define RESUME_MS 5000 /* after a node timeout: the election, and finding the new primary */
#define SAVE_ATTEMPTS 3

uint64_t standby_guard_grace_us(void)
{
    return ((uint64_t)config_get()->cluster_node_timeout_ms + RESUME_MS) * 1000;
}

/* ---- evidence ---- */

/* Redis and Valkey show only their last fork. */
static void info_collect(struct standby_guard *g, const struct site_remote *node)
{
    struct site_break fork = {.kind = BREAK_FOLLOWED};
    memcpy(fork.id, node->replid, sizeof(fork.id));
    if (node->replid2_end > 0) {
        memcpy(fork.parent, node->replid2, sizeof(fork.parent));
        fork.offset = node->replid2_end - 1;
    }
    g->has_gaps |= !site_evidence_add(&g->evidence, &fork);
}

static void breaks_collect(struct standby_guard *g, struct slice rest)
{
    struct site_break b;
    while (rest.len > 0)
        g->has_gaps |= !site_break_take(&rest, &b) || !site_evidence_add(&g->evidence, &b);
}

void standby_guard_collect(struct standby_guard *g, const struct site_remote *answer,
                           bool has_slots)
{
    g->has_gaps |= has_slots && !(answer && answer->breaks_replid[0]);
    g->has_silent_node |= !answer || (answer->breaks.data && !answer->breaks_replid[0]);
    if (!answer)
        return;
    if (!answer->breaks.data)
        info_collect(g, answer);
    breaks_collect(g, answer->breaks);
    breaks_collect(g, answer->moves);
}

void standby_guard_forget(struct standby_guard *g)
{
    free(g->evidence.breaks);
    g->evidence = (struct site_evidence){0};
    g->has_gaps = g->has_silent_node = false;
}

/* ---- verdicts ---- */

struct findings {
    uint64_t slots[SITE_LOST + 1][SLOTS / 64], keys[SITE_LOST + 1]; /* by verdict */
    bool any[SITE_LOST + 1];
    uint64_t incomplete[SLOTS / 64], incomplete_keys; /* of the unproved slots */
};

/* Stores the slots at which the set of some break begins or ends. */
static void borders_find(const struct site_evidence *e, uint64_t borders[SLOTS / 64])
{
    for (const struct site_break *b = e->breaks; b < e->breaks + e->count; b++) {
        uint64_t carry = 0;
        for (unsigned i = 0; i < SLOTS / 64; i++) {
            borders[i] |= b->slots[i] ^ (b->slots[i] << 1 | carry);
            carry = b->slots[i] >> 63;
        }
    }
}

/* A slot without a record has only keys that FOLLOW has given up, unless it has migrated within
 * this site from a node that does not pass its records on. */
static enum site_verdict slot_judge(const struct standby *s, const struct site_evidence *e,
                                    const struct site_position *at, unsigned slot, bool migrated)
{
    if (at->epoch == s->record.epoch)
        return site_proof_judge(e, at, slot);
    return migrated ? SITE_UNPROVED : SITE_CONTAINED;
}

/* A tail of a few seconds holds old keys too, if a migration has brought them. The source may have
 * lost its record of that arrival with the tail, but the standby has reconciled the slot after it.
 */
static bool tail_may_have_arrival(const struct standby *s, const struct site_evidence *e,
                                  unsigned slot)
{
    struct site_offset reconciled;
    return site_slot_reconciled_get(s->host.positions(s->host.arg), slot, &reconciled) &&
           site_proof_forks_before(e, &reconciled);
}

static void finding_add(struct findings *found, enum site_verdict verdict, unsigned slot,
                        uint64_t keys, bool is_complete)
{
    found->any[verdict] = true;
    found->slots[verdict][slot / 64] |= UINT64_C(1) << slot % 64;
    found->keys[verdict] += keys;
    if (verdict == SITE_UNPROVED && !is_complete) {
        found->incomplete[slot / 64] |= UINT64_C(1) << slot % 64;
        found->incomplete_keys += keys;
    }
}

static void slots_judge(const struct standby *s, const struct site_evidence *e,
                        const uint64_t *slots, struct findings *found)
{
    uint64_t borders[SLOTS / 64] = {0}, migrated[SLOTS / 64] = {0};
    borders_find(e, borders);
    standby_history_arrivals(&s->history, (int64_t)s->record.epoch, migrated); /* it is a time */
    for (unsigned first = 0, last; first < SLOTS; first = last + 1) {
        struct site_position at;
        enum site_verdict judged = SITE_CONTAINED;
        last = site_slots_get(s->host.positions(s->host.arg), first, &at);
        bool lacks_tail = at.epoch == s->record.epoch && site_proof_forks_before(e, &at.source);
        for (unsigned slot = first; slot <= last; slot++) {
            if (!slots_have(slots, slot))
                continue;
            bool repeats = slot > first && slots_have(slots, slot - 1) &&
                           !slots_have(borders, slot) &&
                           slots_have(migrated, slot) == slots_have(migrated, slot - 1);
            if (!repeats)
                judged = slot_judge(s, e, &at, slot, slots_have(migrated, slot));
            enum site_verdict verdict = judged;
            if (verdict == SITE_CONTAINED && lacks_tail && tail_may_have_arrival(s, e, slot))
                verdict = SITE_UNPROVED;
            if (verdict != SITE_CONTAINED)
                finding_add(found, verdict, slot, s->host.slot_key_count(s->host.arg, slot),
                            at.state != SITE_SLOT_NONE);
        }
    }
}

/* Returns true if a reconciliation could delete or overwrite something in these slots. */
static bool is_at_stake(const struct standby *s, const struct site_remote *owner,
                        const struct findings *found, enum site_verdict verdict)
{
    bool lacks_libraries = owner->libraries < s->host.library_count(s->host.arg);
    return found->keys[verdict] > 0 || (found->any[verdict] && lacks_libraries);
}

/* Returns true, and stores the slots, if the site must halt for them. */
static bool loss_find(const struct standby *s, const struct site_remote *owner,
                      const struct findings *found, struct site_loss *loss)
{
    bool wiped =
        site_proof_is_wipe(owner->keys, found->keys[SITE_UNPROVED] - found->incomplete_keys);
    *loss = (struct site_loss){.epoch = s->record.epoch};
    for (unsigned i = 0; i < SLOTS / 64; i++)
        loss->slots[i] = found->slots[SITE_LOST][i] | found->slots[SITE_EMPTIED][i] |
                         (wiped ? found->slots[SITE_UNPROVED][i] & ~found->incomplete[i] : 0);
    return wiped || found->any[SITE_LOST] || is_at_stake(s, owner, found, SITE_EMPTIED);
}

/* ---- actions ---- */

static void halt(struct standby *s, const struct site_loss *loss)
{
    struct site_record next = s->record;
    next.role = SITE_HALTED;
    if (s->record.role == SITE_STANDBY || s->record.role == SITE_HALTED)
        s->cluster.step(s->cluster.arg, &(struct site_event){.loss = loss, .proposal = &next});
}

/* A failover to a replica with the data may still undo the loss. */
static const char *loss_obstacle(struct standby *s, struct standby_guard *g,
                                 const struct site_loss *loss)
{
    if (g->lost_since_us == 0)
        g->lost_since_us = s->now_us;
    if (s->record.role == SITE_HALTED || s->now_us >= g->lost_since_us + standby_guard_grace_us())
        halt(s, loss);
    return "it has lost its data, so this site keeps its copy";
}

/* Returns true while a silent node may still return, and supply the missing proof. */
static bool witness_is_awaited(const struct standby *s, struct standby_guard *g)
{
    if (g->silent_since_us == 0)
        g->silent_since_us = s->now_us;
    return g->has_silent_node && s->now_us < g->silent_since_us + standby_guard_grace_us();
}

/* Returns NULL if the feed may start. A slot that has only moved seldom needs a copy, so the limit
 * halts the site only once a feed has had a key to save. */
static const char *unproved_obstacle(struct standby *s, struct standby_guard *g,
                                     const struct site_remote *owner, const struct findings *found)
{
    bool is_doubted = is_at_stake(s, owner, found, SITE_UNPROVED);
    if (is_doubted && witness_is_awaited(s, g))
        return "the check for lost data waits for another node of the source";
    for (unsigned i = 0; i < SLOTS / 64; i++)
        g->unproved[i] = found->slots[SITE_MOVED][i] | found->slots[SITE_UNPROVED][i];
    g->save_refused = standby_slots_first(g->unproved) < SLOTS && standby_copies_are_full(s);
    bool needs_copy = is_doubted || g->failed_saves > 0;
    if (g->failed_saves < SAVE_ATTEMPTS && !(g->save_refused && needs_copy))
        return NULL;
    halt(s, &(struct site_loss){.epoch = s->record.epoch});
    return "it cannot prove that its history contains this site's data, which cannot be saved";
}

enum guard_result standby_guard_check(struct standby *s, struct standby_guard *g,
                                      const struct site_remote *owner,
                                      const uint64_t slots[SLOTS / 64], bool surveyed)
{
    struct site_evidence *e = &g->evidence;
    struct findings found = {0};
    struct site_loss loss;
    const char *obstacle = NULL;
    standby_guard_collect(g, owner, true);
    memcpy(e->replid, owner->breaks.data ? owner->breaks_replid : owner->replid, sizeof(e->replid));
    e->inherited = owner->inherited;
    e->complete = surveyed && !g->has_gaps;
    slots_judge(s, e, slots, &found);
    if (found.any[SITE_UNPROVED] && owner->breaks.data && !surveyed)
        return GUARD_SURVEYS;

    bool halted = s->record.role == SITE_HALTED;
    g->checked = halted && !(found.any[SITE_UNPROVED] && witness_is_awaited(s, g));
    if (loss_find(s, owner, &found, &loss)) {
        obstacle = loss_obstacle(s, g, &loss);
    } else {
        g->lost_since_us = 0;
        if (!halted)
            obstacle = unproved_obstacle(s, g, owner, &found);
    }
    if (s->record.role == SITE_HALTED)
        return GUARD_HOLDS;
    if (obstacle) {
        standby_complain(s, &owner->address, obstacle);
        return GUARD_HOLDS;
    }
    g->silent_since_us = 0;
    return GUARD_PASSES;
}

void standby_guard_recheck(const struct standby *s, const struct site_remote *owner,
                           const uint64_t slots[SLOTS / 64], uint64_t moved[SLOTS / 64])
{
    struct standby_guard g = {0};
    standby_guard_collect(&g, owner, true);
    for (unsigned first = 0, last; first < SLOTS; first = last + 1) {
        struct site_position at;
        last = site_slots_get(s->host.positions(s->host.arg), first, &at);
        for (unsigned slot = first; slot <= last && at.epoch == s->record.epoch; slot++)
            if (slots_have(slots, slot) &&
                (g.has_gaps || site_proof_has_moved(&g.evidence, slot, at.time_ms)))
                moved[slot / 64] |= UINT64_C(1) << slot % 64;
    }
    standby_guard_forget(&g);
}

bool standby_guard_knows(const struct standby *s, const struct site_remote *node)
{
    for (unsigned first = 0, last; first < SLOTS; first = last + 1) {
        struct site_position at;
        last = site_slots_get(s->host.positions(s->host.arg), first, &at);
        if (at.state == SITE_SLOT_FOLLOWS && at.source.id[0] &&
            standby_slots_within(s->slots, first, last) > 0 &&
            (strcmp(at.source.id, node->replid) == 0 || strcmp(at.source.id, node->replid2) == 0))
            return true;
    }
    return false;
}
