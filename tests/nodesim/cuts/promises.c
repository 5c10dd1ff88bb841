#include "promises.h"
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include "votes.h"

/* The longest retransmission timeout of the simulated TCP, and a node's own wait to reconnect. */
#define RECONNECT_NS (1600 * MS + TIMEOUT_NS / 2)
#define NEWS_LIMIT_NS later(TIMEOUT_NS, 3 * SECONDS)
/* After a cut of one direction, packets arrive until their sender's first retransmission. A replica
 * then waits up to 1.5 s for a sibling. */
#define FAILOVER_LIMIT_NS (TIMEOUT_NS * 3 / 2 + 2 * SECONDS)
#define MINORITY_LIMIT_NS (2 * TIMEOUT_NS)
/* A primary that has been in a minority, or flagged as failed, waits before it serves again. */
#define SERVICE_LIMIT_NS (NEWS_LIMIT_NS + 2 * TIMEOUT_NS)
#define FAILED_HANDOVER_PAUSE_NS (10 * SECONDS)
#define WHOLE_LIMIT_NS (20 * SECONDS)
/* One failover changes the voters, which can make the next one due. */
#define CHANGES_LIMIT_NS (SHARDS_MAX * FAILOVER_LIMIT_NS + NEWS_LIMIT_NS)
#define REST_NS (4 * TIMEOUT_NS + SECONDS)
#define SERVED_GAP_NS (3 * WRITE_PAUSE_NS)

#define each_shard(shard) for (unsigned shard = 0; shard < layout->shards; shard++)
#define name_of(node) nodes[node].name

unsigned leaders[SHARDS_MAX] = {0, 1, 2};

static struct shard {
    uint64_t epoch;
    uint64_t won_epoch;                   /* of a winner that does not lead yet */
    uint64_t replaceable_ns, minority_ns; /* since when; 0: it is not */
    uint64_t handover_ns;                 /* when it was requested; 0: there is none */
    bool owes_handover, has_migrated;
    unsigned copies; /* the replicas that have had the leader's data and slots */
} shards[SHARDS_MAX];

static uint64_t step_ns;   /* the last; it may be in the future */
static uint64_t change_ns; /* the last change of a node's own role or slots, or of an epoch */
static uint64_t secure_ns; /* since when all leaders are the same, and reach a majority */
static unsigned leaving;   /* the nodes that have received SIGTERM since they started */
static char problem[256];

static uint64_t later(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

__attribute__((format(printf, 1, 2))) static const char *problem_set(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(problem, sizeof(problem), format, args);
    va_end(args);
    return problem;
}

/* Returns true if nothing is missing. */
static bool is_kept(const char *promise, const char *missing, uint64_t deadline_ns)
{
    if (missing != NULL && now_ns > deadline_ns)
        fail(promise, "%s", missing);
    return missing == NULL;
}

/* ---- majorities ---- */

static bool has_majority(unsigned set, unsigned voters)
{
    return 2 * __builtin_popcount(set & voters) > __builtin_popcount(voters);
}

static unsigned voters_now(void)
{
    unsigned primaries = 0;
    each_shard (shard)
        primaries |= 1u << leaders[shard];
    return layout->voters != 0 ? layout->voters : primaries;
}

static bool is_secure(unsigned node)
{
    return has_majority(reach_direct(node), voters_now());
}

static bool all_are_secure(void)
{
    bool are_secure = true;
    each_shard (shard)
        are_secure &= is_secure(leaders[shard]);
    return are_secure;
}

/* The witnesses follow the voters only while the shard's primary reaches enough of both. */
static bool has_witnesses(unsigned node)
{
    return !has_records(layout) || has_majority(reach_direct(node), views[node].witnesses);
}

static unsigned electable_replicas(unsigned shard)
{
    unsigned primary = leaders[shard], set = shards[shard].copies;
    if (has_records(layout)) {
        set = votes_members(&nodes[primary]);
        each_in (node, set)
            set &= ~((unsigned)(!views[node].is_member || !has_witnesses(node)) << node);
    }
    return set & reach_up() & ~(1u << primary);
}

/* ---- 1. News travels by any path ---- */

/* As in Redis, a new node does not learn of a failed node without slots. */
static bool may_be_unknown(unsigned node, unsigned one, unsigned other)
{
    const struct entry *for_others = &views[one == NEWCOMER ? other : one].entries[node];
    return (one == NEWCOMER || other == NEWCOMER) && !views[NEWCOMER].entries[node].is_known &&
           for_others->slots[0] == '\0' && !(reach_connected(NEWCOMER) >> node & 1);
}

static const char *disagreement(unsigned one, unsigned other)
{
    const struct view *a = &views[one], *b = &views[other];
    each_place (node) {
        if (memcmp(&a->entries[node], &b->entries[node], sizeof(struct entry)) != 0 &&
            !may_be_unknown(node, one, other))
            return problem_set("%s is %s for %s, but %s for %s", name_of(node),
                               entry_text(&a->entries[node]), name_of(one),
                               entry_text(&b->entries[node]), name_of(other));
    }
    if (a->current_epoch != b->current_epoch)
        return problem_set("the current epoch is %lu for %s, but %lu for %s", a->current_epoch,
                           name_of(one), b->current_epoch, name_of(other));
    return NULL;
}

static const char *wrong_role(unsigned node)
{
    const struct entry *own = &views[node].entries[node];
    if (shard_of[node] == NO_SHARD)
        return NULL;
    unsigned primary = leaders[shard_of[node]];
    if (!(reach_connected(node) >> primary & 1))
        return NULL;
    /* A node stops answering shortly before it exits, which has a limit of its own. */
    if (!views[node].has_answered)
        return leaving >> node & 1 ? NULL : problem_set("%s does not answer", name_of(node));
    if (node == primary ? entry_leads(own, shard_of[node]) : own->primary == primary)
        return NULL;
    return problem_set("%s leads the shard, but %s is %s", name_of(primary), name_of(node),
                       entry_text(own));
}

static const char *missing_news(void)
{
    each_in (node, reach_up()) {
        if (wrong_role(node) != NULL)
            return problem;
        each_in (other, reach_connected(node)) {
            if (views[node].has_answered && views[other].has_answered &&
                disagreement(node, other) != NULL)
                return problem;
        }
    }
    return NULL;
}

/* ---- 2. A primary that reaches a majority keeps its role, and serves ---- */

static bool is_handing_over(const struct shard *s)
{
    return s->handover_ns != 0 && now_ns < s->handover_ns + MANUAL_TIMEOUT_NS + NEWS_LIMIT_NS;
}

static bool node_serves(unsigned node)
{
    return now_ns < views[node].served_ns + SERVED_GAP_NS;
}

/* Another shard's failover since the last views may have preceded this one, or followed it. */
static void deposition_check(unsigned shard, unsigned successor, unsigned former,
                             unsigned former_voters)
{
    unsigned reached = reach_lasting(former, RECONNECT_NS), voters = voters_now();
    if (layout->voters == 0)
        voters = (voters & ~(1u << successor)) | 1u << former;
    if (has_majority(reached, former_voters) && has_majority(reached, voters) &&
        !is_handing_over(&shards[shard]))
        fail("2: a primary with a majority is deposed", "%s has replaced %s", name_of(successor),
             name_of(former));
}

/* A winner reports its new role before it has saved it, and can still lose it by a crash or a
 * stall. It leads once it serves, or once another node knows of it. */
static void successor_find(unsigned shard)
{
    struct shard *s = &shards[shard];
    each_place (observer) {
        each_place (node) {
            const struct entry *entry = &views[observer].entries[node];
            if (entry->epoch <= s->epoch || !entry_leads(entry, shard))
                continue;
            if (observer != node || node == leaders[shard] || node_serves(node)) {
                s->epoch = entry->epoch;
                leaders[shard] = node;
            }
        }
    }
}

/* Judges an election when it is won, because its winner may take over much later. */
static void winner_find(unsigned shard, unsigned former_voters)
{
    struct shard *s = &shards[shard];
    each_place (node) {
        const struct entry *own = &views[node].entries[node];
        if (own->epoch > later(s->epoch, s->won_epoch) && entry_leads(own, shard)) {
            s->won_epoch = own->epoch;
            deposition_check(shard, node, leaders[shard], former_voters);
        }
    }
}

static void leaders_follow(void)
{
    unsigned former[SHARDS_MAX], former_voters = voters_now();
    memcpy(former, leaders, sizeof(former));
    each_shard (shard)
        successor_find(shard);
    each_shard (shard) {
        if (leaders[shard] == former[shard]) {
            winner_find(shard, former_voters);
            continue;
        }
        note("%s leads instead of %s", name_of(leaders[shard]), name_of(former[shard]));
        if (shards[shard].epoch != shards[shard].won_epoch)
            deposition_check(shard, leaders[shard], former[shard], former_voters);
        shards[shard] = (struct shard){.epoch = shards[shard].epoch};
        secure_ns = later(secure_ns, now_ns);
        each_shard (other)
            shards[other].replaceable_ns = 0;
    }
}

bool shard_serves(unsigned shard)
{
    return node_serves(leaders[shard]);
}

static bool service_check(unsigned shard)
{
    const struct shard *s = &shards[shard];
    unsigned primary = leaders[shard];
    if (!all_are_secure() || !has_witnesses(primary) || shard_serves(shard))
        return true;
    /* A synchronous primary first has to remove a replica that it has lost. */
    uint64_t since_ns = is_synchronous(layout) ? later(secure_ns, step_ns) : secure_ns;
    if (s->handover_ns != 0)
        since_ns = later(since_ns, s->handover_ns + FAILED_HANDOVER_PAUSE_NS);
    problem_set("%s, whose last refusal is: %s", name_of(primary), views[primary].refusal);
    return is_kept("2: a primary with a majority does not serve", problem,
                   since_ns + SERVICE_LIMIT_NS);
}

static bool handover_check(unsigned shard)
{
    if (!shards[shard].owes_handover)
        return true;
    return is_kept("no handover", problem_set("%s still leads", name_of(leaders[shard])),
                   shards[shard].handover_ns + MANUAL_TIMEOUT_NS);
}

/* ---- 3. A primary is replaced, or else the shard stops ---- */

static void since_update(uint64_t *since_ns, bool holds)
{
    if (!holds || *since_ns == 0)
        *since_ns = holds ? now_ns : 0;
}

static void copies_follow(unsigned shard)
{
    unsigned primary = leaders[shard];
    /* A candidate acknowledges no migration, because that would promise not to replace the primary.
     */
    if (shards[shard].has_migrated && !is_secure(primary))
        return;
    each_in (node, reach_direct(primary)) {
        const struct view *view = &views[node];
        if (view->has_answered && view->is_linked && view->upstream == primary &&
            reach_replicates(node, primary))
            shards[shard].copies |= 1u << node;
    }
}

static bool replacement_check(unsigned shard)
{
    struct shard *s = &shards[shard];
    unsigned primary = leaders[shard], candidate = NO_NODE;
    each_in (node, electable_replicas(shard)) {
        if (has_majority(reach_direct(node) & ~reach_direct(primary), voters_now()))
            candidate = node;
    }
    since_update(&s->replaceable_ns, candidate != NO_NODE);
    if (candidate == NO_NODE)
        return true;
    problem_set("%s could replace %s", name_of(candidate), name_of(primary));
    return is_kept("3: no failover", problem,
                   later(s->replaceable_ns, step_ns) + FAILOVER_LIMIT_NS);
}

void promises_check_obstacles(void)
{
    each_in (node, layout->mode == MODE_YES ? 0 : reach_up()) {
        if (shard_of[node] == NO_SHARD || views[node].has_lead_obstacle)
            continue;
        unsigned primary = leaders[shard_of[node]];
        if (views[node].entries[node].primary == primary &&
            has_majority(reach_direct(node) & ~reach_direct(primary), voters_now()))
            fail("3: no diagnosis", "%s does not replace %s, and reports no obstacle",
                 name_of(node), name_of(primary));
    }
}

static bool minority_check(unsigned shard)
{
    struct shard *s = &shards[shard];
    since_update(&s->minority_ns, !is_secure(leaders[shard]));
    if (s->minority_ns == 0 || !shard_serves(shard))
        return true;
    /* It may learn only through others that a voter has changed. */
    uint64_t stop_ns = later(s->minority_ns, change_ns) + MINORITY_LIMIT_NS;
    if (views[leaders[shard]].served_ns > stop_ns)
        fail("3: a primary serves in a minority", "%s", name_of(leaders[shard]));
    return false;
}

/* ---- 4. The cluster comes to rest ---- */

static void change_note(const char *what)
{
    change_ns = now_ns;
    note("%s", what);
    is_kept("4: no rest", what, step_ns + CHANGES_LIMIT_NS);
}

static void changes_follow(void)
{
    static struct entry own[PLACES];
    static uint64_t epoch, terms[SHARDS_MAX];
    each_place (node) {
        const struct view *view = &views[node];
        unsigned shard = shard_of[node];
        if (memcmp(&own[node], &view->entries[node], sizeof(own[node])) != 0) {
            own[node] = view->entries[node];
            change_note(problem_set("%s is %s", name_of(node), entry_text(&own[node])));
        }
        if (view->current_epoch > epoch) {
            epoch = view->current_epoch;
            change_note(problem_set("%s has the current epoch %lu", name_of(node), epoch));
        }
        if (shard != NO_SHARD && view->term > terms[shard]) {
            terms[shard] = view->term;
            change_note(problem_set("%s has the term %lu", name_of(node), view->term));
        }
    }
}

bool promises_are_at_rest(void)
{
    return now_ns > later(step_ns, change_ns) + REST_NS;
}

const char *cluster_flaw(void)
{
    each_in (node, reach_up()) {
        const struct view *view = &views[node];
        if (view->suspects != 0)
            return problem_set("%s suspects %s", name_of(node),
                               name_of(__builtin_ctz(view->suspects)));
        if (shard_of[node] == NO_SHARD)
            continue;
        if (node == leaders[shard_of[node]]) {
            if (!shard_serves(shard_of[node]))
                return problem_set("%s does not serve: %s", name_of(node), view->refusal);
        } else if (!view->is_linked || (is_synchronous(layout) && !view->is_in_sync) ||
                   (has_records(layout) && !view->is_member)) {
            return problem_set("%s does not replicate, or is out of sync", name_of(node));
        }
    }
    return missing_news();
}

/* ---- the interface ---- */

bool promises_check(void)
{
    leaders_follow();
    changes_follow();
    if (!all_are_secure())
        secure_ns = now_ns;
    bool are_kept = is_kept("1: news does not travel", missing_news(),
                            later(step_ns, change_ns) + NEWS_LIMIT_NS);
    each_shard (shard) {
        copies_follow(shard);
        are_kept &= service_check(shard);
        are_kept &= handover_check(shard);
        are_kept &= replacement_check(shard);
        are_kept &= minority_check(shard);
    }
    bool has_faults = reach_has_cuts() || reach_up() != (1u << node_count) - 1;
    if (!has_faults)
        are_kept &= is_kept("4: no recovery", cluster_flaw(), step_ns + WHOLE_LIMIT_NS);
    return are_kept;
}

void promises_note_step(bool restores)
{
    step_ns = later(step_ns, now_ns + (restores ? RECONNECT_NS : 0));
    each_shard (shard) {
        shards[shard].owes_handover = false;
        if (!has_majority(reach_lasting(leaders[shard], RECONNECT_NS), voters_now()))
            secure_ns = step_ns;
    }
}

void promises_note_progress(void)
{
    step_ns = later(step_ns, now_ns);
}

void promises_note_sigterm(unsigned node)
{
    leaving |= 1u << node;
}

void promises_note_start(unsigned node)
{
    leaving &= ~(1u << node);
    each_shard (shard)
        shards[shard].copies &= ~(1u << node);
}

/* The handover must succeed if each of the successors that the leader reaches could take over. */
void promises_note_handover(unsigned shard, unsigned successors)
{
    struct shard *s = &shards[shard];
    unsigned primary = leaders[shard], fit = 0;
    successors &= reach_direct(primary) & ~(1u << primary);
    each_in (node, electable_replicas(shard) & reach_lasting(primary, SERVICE_LIMIT_NS)) {
        if (has_majority(reach_lasting(node, SERVICE_LIMIT_NS), voters_now()) &&
            reach_replicates(node, primary) && views[node].is_linked)
            fit |= 1u << node;
    }
    bool is_first = s->handover_ns == 0 || now_ns > s->handover_ns + FAILED_HANDOVER_PAUSE_NS;
    s->owes_handover = successors != 0 && (successors & ~fit) == 0 && is_first &&
                       all_are_secure() && now_ns > secure_ns + SERVICE_LIMIT_NS;
    s->handover_ns = now_ns;
}

void promises_note_migration(unsigned shard)
{
    shards[shard].copies = 0;
    shards[shard].has_migrated = true;
}
