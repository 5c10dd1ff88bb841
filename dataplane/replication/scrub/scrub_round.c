#include "scrub_round.h"
#include <string.h>
#include "check.h"

#define PRIMARY (-1)

static bool is_active(const struct scrub_peer *p)
{
    return p->tally.skip == SCRUB_SKIP_NONE;
}

void scrub_round_begin(struct scrub_round *r)
{
    r->step = (struct scrub_step){.kind = SCRUB_STEP_HELLO, .width = SCRUB_WIDTH_MAX};
}

void scrub_round_skip(struct scrub_round *r, unsigned replica, enum scrub_skip why)
{
    struct scrub_peer *p = &r->peers[replica];
    if (is_active(p))
        p->tally.skip = why;
    p->tally.slots_left += p->slot_differs; /* no comparison will show that it was repaired */
    p->awaited = p->must_list = p->slot_differs = false;
    memset(p->differs, 0, sizeof(p->differs));
}

bool scrub_round_asks(const struct scrub_round *r, unsigned replica)
{
    /* Another replica with the same extra key will list it too, unless a repair deletes it. */
    bool lister_only = r->step.kind == SCRUB_STEP_LIST_REPLICA ||
                       (r->step.kind == SCRUB_STEP_KEYS && r->lister != PRIMARY && !r->repair);
    if (lister_only && r->lister != (int)replica)
        return false;
    return r->step.kind <= SCRUB_STEP_LIST_REPLICA && is_active(&r->peers[replica]);
}

bool scrub_tally_diverged(const struct scrub_tally *tally, bool repair)
{
    return tally->differences > tally->repaired || (repair ? tally->slots_left : tally->slots) > 0;
}

/* ---- results ---- */

static void list_keep(struct scrub_round *r, const struct scrub_report *report)
{
    for (uint32_t i = 0; i < report->name_count; i++) {
        r->names[i] = report->names[i];
        r->costs[i] = 1;
    }
    r->name_count = report->name_count;
    r->more = report->more;
    r->step.cursor = report->cursor;
}

void scrub_round_local(struct scrub_round *r, const struct scrub_local *local)
{
    bool marked = r->step.kind != SCRUB_STEP_SLOTS || local->report.outcome == SCRUB_ANSWERED;
    r->local = local;
    r->splits = !marked;
    for (unsigned i = 0; i < r->peer_count; i++)
        r->peers[i].awaited = marked && scrub_round_asks(r, i);
    if (r->step.kind == SCRUB_STEP_LIST) {
        list_keep(r, &local->report);
        memcpy(r->costs, local->costs, r->name_count * sizeof(r->costs[0]));
        r->keys += r->name_count;
        r->omitted_keys += local->omitted;
    }
}

/* Returns false if the states are equal. */
static bool difference_find(struct scrub_finding *f)
{
    if (f->ours.exists != f->theirs.exists)
        f->difference = f->ours.exists ? SCRUB_MISSING : SCRUB_EXTRA;
    else if (!f->ours.exists)
        return false;
    else if (f->ours.type != f->theirs.type)
        f->difference = SCRUB_TYPE;
    else if (f->ours.digest != f->theirs.digest)
        f->difference = SCRUB_VALUE;
    else if (f->ours.expiry_ms != f->theirs.expiry_ms)
        f->difference = SCRUB_TTL;
    else
        return false;
    return true;
}

static void states_compare(struct scrub_round *r, unsigned replica,
                           const struct scrub_report *report)
{
    struct scrub_peer *p = &r->peers[replica];
    bool functions = r->step.kind == SCRUB_STEP_FUNCTIONS;
    for (uint32_t i = 0; i < report->state_count; i++) {
        struct scrub_finding f = {.replica = replica,
                                  .database = r->local->database,
                                  .name = functions ? slice_str("") : r->step.names[i],
                                  .ours = r->local->report.states[i],
                                  .theirs = report->states[i]};
        bool differs = difference_find(&f);
        if (r->verifying) {
            p->tally.repaired += p->differs[i] && !differs;
            continue;
        }
        p->differs[i] = differs;
        if (!differs)
            continue;
        if (functions)
            f.difference = i == 0 ? SCRUB_LIBRARIES : SCRUB_SCRIPTS;
        else
            p->must_list = true; /* a missing key can balance an extra one in the count */
        p->tally.differences++;
        r->found(r->arg, &f);
    }
}

static void digests_compare(struct scrub_round *r, struct scrub_peer *p,
                            const struct scrub_report *report)
{
    const struct scrub_report *ours = &r->local->report;
    bool answered = report->outcome == SCRUB_ANSWERED;
    if (answered && report->digest == ours->digest && report->keys == ours->keys)
        return;
    r->splits = true;
    if (!answered || r->local->slots > 1)
        return;
    if (r->verifying) {
        p->tally.slots_left += p->slot_differs;
    } else {
        p->tally.slots++;
        p->slot_differs = p->must_list = true;
    }
}

/* A list that does not advance would keep the round running forever. */
static bool list_advances(const struct scrub_cursor *from, const struct scrub_report *report)
{
    const struct scrub_cursor *to = &report->cursor;
    return !report->more || to->part > from->part ||
           (to->part == from->part && to->hash > from->hash);
}

static bool report_fits(const struct scrub_round *r, const struct scrub_report *report)
{
    enum scrub_step_kind kind = r->step.kind;
    if (kind == SCRUB_STEP_SLOTS || kind == SCRUB_STEP_COUNT)
        return true;
    if (report->outcome != SCRUB_ANSWERED)
        return false;
    if (kind == SCRUB_STEP_LIST_REPLICA)
        return list_advances(&r->step.cursor, report);
    return kind == SCRUB_STEP_HELLO || report->state_count == r->local->report.state_count;
}

void scrub_round_report(struct scrub_round *r, unsigned replica, const struct scrub_report *report)
{
    struct scrub_peer *p = &r->peers[replica];
    CHECK(p->awaited);
    p->awaited = false;
    if (report->outcome == SCRUB_WRITABLE)
        scrub_round_skip(r, replica, SCRUB_SKIP_WRITABLE);
    else if (report->outcome == SCRUB_NO_MEMORY)
        scrub_round_skip(r, replica, SCRUB_SKIP_NO_MEMORY);
    else if (!report_fits(r, report))
        scrub_round_skip(r, replica, SCRUB_SKIP_BAD_REPORT);
    else if (r->step.kind == SCRUB_STEP_SLOTS)
        digests_compare(r, p, report);
    else if (r->step.kind == SCRUB_STEP_COUNT)
        p->must_list |= report->outcome != SCRUB_ANSWERED || report->keys != r->local->report.keys;
    else if (r->step.kind == SCRUB_STEP_LIST_REPLICA)
        list_keep(r, report);
    else if (r->step.kind != SCRUB_STEP_HELLO)
        states_compare(r, replica, report);
}

/* ---- the next step ---- */

static void slots_pass(struct scrub_round *r, uint32_t count)
{
    struct scrub_step *s = &r->step;
    s->slot += count;
    s->width = 2 * s->width < SCRUB_WIDTH_MAX ? 2 * s->width : SCRUB_WIDTH_MAX;
    s->kind = s->slot < r->slots ? SCRUB_STEP_SLOTS : SCRUB_STEP_DONE;
    r->verifying = false;
    for (unsigned i = 0; i < r->peer_count; i++)
        r->peers[i].slot_differs = r->peers[i].must_list = false;
}

static void list_begin(struct scrub_round *r, int lister)
{
    r->lister = lister;
    r->step.cursor = (struct scrub_cursor){0};
    r->step.kind = lister == PRIMARY ? SCRUB_STEP_LIST : SCRUB_STEP_LIST_REPLICA;
}

/* Lists the next replica that may have extra keys, or finishes the slot. */
static void lister_next(struct scrub_round *r)
{
    bool differs = false;
    for (unsigned i = 0; i < r->peer_count; i++) {
        if ((int)i > r->lister && r->peers[i].must_list) {
            list_begin(r, (int)i);
            return;
        }
        differs |= r->peers[i].slot_differs;
    }
    if (differs && r->repair) {
        r->step.kind = SCRUB_STEP_SLOTS;
        r->step.width = 1;
        r->verifying = true;
    } else {
        slots_pass(r, 1);
    }
}

/* Compares the next of the listed keys. A large value gets a step of its own, so that the writers
 * of other keys do not wait for its digest. */
static void names_next(struct scrub_round *r)
{
    struct scrub_step *s = &r->step;
    uint64_t cost = 0;
    r->verifying = false;
    s->names = &r->names[r->next_name];
    for (s->name_count = 0; r->next_name < r->name_count; s->name_count++, r->next_name++) {
        cost += r->costs[r->next_name];
        if (s->name_count > 0 && cost > SCRUB_STEP_COST)
            break;
    }
    if (s->name_count > 0)
        s->kind = SCRUB_STEP_KEYS;
    else if (r->lister == PRIMARY)
        s->kind = r->more ? SCRUB_STEP_LIST : SCRUB_STEP_COUNT;
    else if (r->more && is_active(&r->peers[r->lister]))
        s->kind = SCRUB_STEP_LIST_REPLICA;
    else
        lister_next(r);
}

/* Reduces a replica's list to the keys that the primary lacks. The others have been compared. */
static void absent_keep(struct scrub_round *r)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < r->name_count; i++) {
        if (!r->local->report.states[i].exists)
            r->names[kept++] = r->names[i];
    }
    r->name_count = kept;
}

static bool any_differs(const struct scrub_round *r, uint32_t index)
{
    for (unsigned i = 0; i < r->peer_count; i++) {
        if (r->peers[i].differs[index])
            return true;
    }
    return false;
}

/* Reduces the step to the keys that differ on any replica. Returns false if there are none. */
static bool damaged_keep(struct scrub_round *r)
{
    uint32_t kept = 0;
    for (uint32_t at = 0; at < r->step.name_count; at++) {
        if (!any_differs(r, at))
            continue;
        for (unsigned i = 0; i < r->peer_count; i++)
            r->peers[i].differs[kept] = r->peers[i].differs[at];
        r->damaged[kept++] = r->step.names[at];
    }
    r->step.names = r->damaged;
    r->step.name_count = kept;
    return kept > 0;
}

static void after_slots(struct scrub_round *r)
{
    if (r->verifying) {
        slots_pass(r, 1);
    } else if (!r->splits) {
        r->keys += r->local->report.keys;
        slots_pass(r, r->local->slots);
    } else if (r->local->slots > 1) {
        r->step.width = r->local->slots / 2;
    } else {
        list_begin(r, PRIMARY);
    }
}

static void after_replica_list(struct scrub_round *r)
{
    if (!is_active(&r->peers[r->lister])) {
        lister_next(r);
        return;
    }
    r->step.kind = SCRUB_STEP_LOOKUP;
    r->step.names = r->names;
    r->step.name_count = r->name_count;
}

static void step_choose(struct scrub_round *r)
{
    struct scrub_step *s = &r->step;
    bool may_repair = r->repair && !r->verifying;
    switch (s->kind) {
    case SCRUB_STEP_HELLO:
        s->kind = SCRUB_STEP_FUNCTIONS;
        break;
    case SCRUB_STEP_FUNCTIONS:
        s->libraries = any_differs(r, 0);
        s->scripts = any_differs(r, 1);
        if (may_repair && (s->libraries || s->scripts))
            s->kind = SCRUB_STEP_REPAIR_FUNCTIONS;
        else
            slots_pass(r, 0);
        break;
    case SCRUB_STEP_SLOTS:
        after_slots(r);
        break;
    case SCRUB_STEP_KEYS:
        if (may_repair && damaged_keep(r))
            s->kind = SCRUB_STEP_REPAIR_KEYS;
        else
            names_next(r);
        break;
    case SCRUB_STEP_COUNT:
        lister_next(r);
        break;
    case SCRUB_STEP_LIST_REPLICA:
        after_replica_list(r);
        break;
    case SCRUB_STEP_LOOKUP:
    case SCRUB_STEP_LIST:
        if (s->kind == SCRUB_STEP_LOOKUP)
            absent_keep(r);
        r->next_name = 0;
        names_next(r);
        break;
    case SCRUB_STEP_REPAIR_KEYS:
    case SCRUB_STEP_REPAIR_FUNCTIONS:
        s->kind = s->kind == SCRUB_STEP_REPAIR_KEYS ? SCRUB_STEP_KEYS : SCRUB_STEP_FUNCTIONS;
        r->verifying = true;
        break;
    case SCRUB_STEP_DONE:
        break;
    }
}

void scrub_round_advance(struct scrub_round *r)
{
    bool any = false;
    for (unsigned i = 0; i < r->peer_count; i++) {
        CHECK(!r->peers[i].awaited);
        any |= is_active(&r->peers[i]);
    }
    if (any)
        step_choose(r);
    else
        r->step.kind = SCRUB_STEP_DONE;
}
