#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "keyhash.h"
#include "reconcile_plan.h"

#define NONE DOMAIN_NONE
#define STEPS_MAX 200
#define SEEDS 4000
#define DOMAINS_MAX 5
#define DATA_BYTES 1000

static struct layout layout;
static struct step step;

static struct layout_node *node_add(uint32_t domain, uint32_t primary)
{
    layout.nodes[layout.count] = (struct layout_node){.domain = domain,
                                                      .primary = primary,
                                                      .is_replica = primary != NONE,
                                                      .works = true,
                                                      .synced = true,
                                                      .electable = true};
    return &layout.nodes[layout.count++];
}

static void layout_begin(unsigned replicas, bool prune)
{
    layout = (struct layout){.replicas = replicas,
                             .threshold_percent = 2,
                             .prune = prune,
                             .is_complete = true,
                             .supports_voters = true};
}

/* Gives the primaries that have any slots equal shares. */
static void slots_deal(void)
{
    unsigned shards = 0, shard = 0;
    for (uint32_t i = 0; i < layout.count; i++)
        shards += layout.nodes[i].slots > 0;
    for (uint32_t i = 0; i < layout.count; i++) {
        if (layout.nodes[i].slots > 0) {
            layout.nodes[i].slots = SLOTS * (shard + 1) / shards - SLOTS * shard / shards;
            shard++;
        }
    }
}

/* Each word is a shard: the domain of its primary, and those of its replicas. Signs follow a node:
 *   0 no slots   + joins     - unlisted   ! failed   ~ replaced    ? not synced   ^ arbiter
 *   * voter      # witness   / not electable         $ has data, but no room for more
 *   > has also half of the other shards' slots        < has an old version        % deposed
 *   @ has data   _ has no room for any                & cannot replicate */
static void layout_parse(const char *text)
{
    uint32_t primary = NONE;
    struct layout_node *n = NULL, *large = NULL;
    for (const char *at = text; *at; at++) {
        if (*at == ' ') {
            primary = NONE;
        } else if (islower(*at)) {
            n = node_add((uint32_t)(*at - 'a'), primary);
            n->slots = primary == NONE;
            if (primary == NONE)
                primary = layout.count - 1;
        } else if (n) {
            n->slots *= !strchr("0+^", *at);
            n->joins |= *at == '+';
            n->standing = *at == '-' ? STANDING_UNLISTED : n->standing;
            n->standing = *at == '~' ? STANDING_REPLACED : n->standing;
            n->failed |= *at == '!' || *at == '~';
            n->works = !n->failed;
            n->synced &= n->works && *at != '?';
            n->arbiter |= *at == '^';
            n->voter |= *at == '*';
            n->is_old |= *at == '<';
            n->is_deposed |= *at == '%';
            n->witness |= *at == '#';
            n->electable &= *at != '/';
            n->profile.used_bytes += strchr("$@", *at) ? DATA_BYTES : 0;
            n->profile.maxmemory += *at == '$' ? DATA_BYTES : *at == '_';
            n->profile.cannot_replicate |= *at == '&';
            large = *at == '>' ? n : large;
            layout.explicit_voters |= n->voter;
        }
    }
    slots_deal();
    for (n = layout.nodes; large && n < layout.nodes + layout.count; n++) {
        unsigned half = n->slots / 2;
        n->slots -= half;
        large->slots += half;
    }
}

/* Returns all steps, up to the first that is no action, with the indexes of their nodes. */
static const char *steps_text(void)
{
    static const char *const names[] = {
        "done",    "down", "incomplete", "await",  "unlisted", "no-successor", "unfit",   "too-few",
        "too-old", "join", "replicate",  "detach", "failover", "voters",       "balance", "forget"};
    static char text[4096];
    FILE *out = fmemopen(text, sizeof(text), "w");
    for (unsigned steps = 0; steps < STEPS_MAX; steps++) {
        reconcile_plan(&layout, &step);
        bool has_set = step.kind == STEP_JOIN || step.kind >= STEP_VOTERS;
        fprintf(out, "%s", names[step.kind]);
        for (uint32_t i = 0; i < layout.count; i++)
            if (has_set ? step.chosen[i] : step.kind >= STEP_AWAIT_NODE && step.node == i)
                fprintf(out, " %u", i);
        if (step.kind == STEP_REPLICATE)
            fprintf(out, ">%u", step.target);
        if (!step_is_action(&step))
            break;
        fprintf(out, ", ");
        reconcile_forecast(&layout, &step);
    }
    fclose(out);
    return text;
}

enum { PRUNE = 1, INCOMPLETE = 2, SYNCHRONOUS = 4, DOWN = 8, PRUNE_ONLY = 16 };

static const struct {
    const char *title, *layout;
    unsigned replicas, flags;
    const char *steps;
} cases[] = {
    {"a matching cluster", "ab bc ca", 1, 0, "done"},
    {"one machine", "aa aa aa", 1, 0, "done"},
    {"a new shard", "ab bc ca a+ b+", 1, 0,
     "join 6 7, replicate 7>6, balance 0 2 4 6, voters 0 2 4, done"},
    {"a missing replica comes first", "ab bc c a+ b+", 1, 0,
     "join 5 6, replicate 5>4, replicate 6>0, done"},
    {"a new shard is spread before it has slots", "ab bc ca a0 a0", 1, 0,
     "replicate 7>6, replicate 7>2, replicate 3>6, balance 0 2 4 6, voters 0 2 4, done"},
    {"a deposed primary cannot lead a new shard", "ab bc ca d0% e0", 1, 0,
     "replicate 6>0, replicate 1>7, balance 0 2 4 7, done"},
    {"nor can it if it has a replica", "ab bc ca d0%e?", 1, 0,
     "replicate 6>0, replicate 7>0, detach 1, replicate 6>1, balance 0 1 2 4, failover 6, done"},
    {"a new shard of spare replicas", "abc bca ca", 1, 0,
     "detach 1, replicate 4>1, balance 0 1 3 6, voters 0 1 6, done"},
    {"a lost volume", "ab~ bc ca b+", 1, 0, "join 6, replicate 6>0, forget 1, done"},
    {"two lost volumes", "a c ba b0 c0", 1, 0, "replicate 5>0, replicate 4>1, done"},
    {"an old identity with slots", "a~b bc ca a+", 1, PRUNE, "down"},
    {"no majority", "ab bc ca a+ b+", 1, DOWN, "down"},
    {"a lost voter", "a*b*~ c^* b+", 1, 0, "join 3, replicate 3>0, voters 0 2 3, forget 1, done"},
    {"a new arbiter", "ab c^+", 1, 0, "join 2, voters 0 1 2, done"},
    {"the operator's voters stay", "a*b b*c ca* c^*", 1, 0, "done"},
    {"a silent member permits only repairs", "ab! bc ca- c0 a0 b0", 1, PRUNE | INCOMPLETE,
     "replicate 6>0, incomplete"},
    {"a resync is awaited", "aab? bc ca", 1, 0, "await 2"},
    {"uneven primaries", "ab bc ac", 1, 0, "failover 5, done"},
    {"primaries move in a chain", "ab ab bc", 1, 0, "failover 5, failover 1, done"},
    {"a replica that may not lead", "ab/ bc/ ac/", 1, 0, "voters 0 2 3, done"},
    {"a spare replica spreads a shard", "aa bcb cb", 1, 0, "replicate 4>0, done"},
    {"a spare replica frees a better one", "aa bc cb a0", 1, 0,
     "replicate 6>2, replicate 3>0, done"},
    {"no spare replica", "aa bc cb", 1, 0,
     "voters 0 2 4, balance 2 4, detach 0, replicate 5>0, balance 0 2 4, done"},
    {"an old version prevents the exchange", "aa< bc cb", 1, 0, "too-old 1"},
    {"an old version prevents only the exchange", "a<>a< b<c< c<b<", 1, 0,
     "balance 0 2 4, too-old 5"},
    {"an old replica cannot lead a new shard", "ab<c< bc<a< ca<", 1, 0, "too-old 1"},
    {"old versions grow with new nodes", "a<b< b<c< c<a< d<+ e<+", 1, 0,
     "join 6 7, replicate 7>6, balance 0 2 4 6, done"},
    {"no spare replica, and no memory", "a$a b$c c$b", 1, 0, "done"},
    {"an unlisted shard without --prune", "ab bc ca a-b-", 1, 0, "done"},
    {"an older list moves nothing", "ab bc ca a0-b- c0 a0", 1, 0, "unlisted 6"},
    {"uneven primaries do not hide a missing replica", "abc- ac b", 1, 0, "unlisted 2"},
    {"a failed unlisted node without --prune", "abc-! bc ca", 1, 0, "done"},
    {"a failed unlisted node", "abc-! bc ca", 1, PRUNE, "forget 2, done"},
    {"--prune-only adds no shard", "abc bca cab-", 1, PRUNE | PRUNE_ONLY, "forget 8, done"},
    {"an unlisted shard", "ab bc ca a-b-", 1, PRUNE, "balance 0 2 4, forget 6 7, done"},
    {"unlisted nodes in two shards", "ab- bc ca a-b", 1, PRUNE,
     "balance 0 2 4, replicate 7>0, forget 1 6, done"},
    {"a receiver is filled before a drain", "abc b c a", 1, PRUNE,
     "replicate 2>3, balance 0 3 4, done"},
    {"a drain takes no copy from a large shard", "a>b b c a b c", 1, PRUNE, "too-few"},
    {"a running machine is replaced", "a-b bc ca a+", 1, PRUNE,
     "join 6, replicate 6>0, failover 6, forget 0, done"},
    {"a witness is not forgotten", "abc-# bc ca", 1, PRUNE, "await 2"},
    {"an unlisted primary without a successor", "a-b/c/ bc ca", 1, PRUNE, "no-successor 0"},
    {"a small node does not join", "a@b- b_+", 1, PRUNE, "unfit 2"},
    {"nor does one that cannot replicate", "ab bc ca a+& b+", 1, 0, "join 7, unfit 6"},
    {"an unfit node does not delay a repair", "a@ b@c c@a b_+ c+", 1, 0,
     "join 6, replicate 6>0, unfit 5"},
    {"a small node gets the shard that it fits", "a@ b c@a c_0 b0", 1, 0,
     "replicate 4>1, replicate 5>0, done"},
    {"a small spare fills no shard", "a@b- b@cc_", 1, PRUNE, "voters 0 2 3, unfit 4"},
    {"a small replica is not promoted", "a@-b_c_", 1, PRUNE, "unfit 1"},
    {"a small replica does not replace a copy", "a@b_b-", 1, PRUNE, "unfit 1"},
    {"the spread does not need a small replica", "a@b_ bc a@c_", 1, 0, "voters 0 2 3, done"},
    {"an unfit node can be pruned", "a@b b@c c@a a_0-&", 1, PRUNE, "replicate 6>0, forget 6, done"},
    {"a replica that cannot replicate is not awaited", "ab?& bc ca", 1, 0, "unfit 1"},
    {"two synchronous shards need voters", "ab ba a-b-", 1, PRUNE | SYNCHRONOUS,
     "voters 0 1 2, balance 0 2, forget 4 5, done"},
    {"a single voter gets company", "a*b bc ca", 1, 0, "voters 0 2 4, done"},
    {"too few nodes", "ab-", 1, PRUNE, "too-few"},
    {"only --prune removes a shard", "a b c", 1, 0, "too-few"},
    {"two remaining nodes have one vote", "a*b* c*-a-", 1, PRUNE,
     "balance 0, voters 0, forget 2 3, done"},
};

static void each_case_has_its_steps(void **state)
{
    unsigned wrong = 0;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        layout_begin(cases[i].replicas, cases[i].flags & PRUNE);
        layout.is_complete = !(cases[i].flags & INCOMPLETE);
        layout.strict = cases[i].flags & SYNCHRONOUS;
        layout.is_down = cases[i].flags & DOWN;
        layout.prune_only = cases[i].flags & PRUNE_ONLY;
        layout_parse(cases[i].layout);
        const char *steps = steps_text();
        if (strcmp(steps, cases[i].steps) != 0) {
            print_error("%s: \"%s\", not \"%s\"\n", cases[i].title, steps, cases[i].steps);
            wrong++;
        }
    }
    assert_int_equal(wrong, 0);
}

/* ---- random layouts ---- */

static unsigned seed, random_state;

#define REQUIRE(condition)                             \
    do {                                               \
        if (!(condition))                              \
            fail_msg("seed %u: %s", seed, #condition); \
    } while (0)

static unsigned below(unsigned limit)
{
    return (unsigned)rand_r(&random_state) / 16 % limit;
}

/* Returns the number of listed data nodes. */
static unsigned layout_draw(void)
{
    unsigned domains = 1 + below(DOMAINS_MAX), listed = 0;
    layout_begin(below(3), below(2));
    layout.strict = below(2);
    for (unsigned shards = 1 + below(5), empty = below(3); shards + empty > 0;) {
        uint32_t primary = layout.count;
        node_add(below(domains), NONE)->slots = shards > 0;
        for (unsigned replicas = below(3) ? layout.replicas : below(4); replicas > 0; replicas--)
            (void)node_add(below(domains), primary);
        *(shards > 0 ? &shards : &empty) -= 1;
    }
    for (unsigned joiners = below(2) * below(5); joiners > 0; joiners--)
        node_add(below(domains), NONE)->joins = true;
    while (layout.count < domains) /* a domain's number is below that of the nodes */
        node_add(0, NONE)->joins = true;
    slots_deal();
    layout.explicit_voters = below(3) == 0;
    for (struct layout_node *n = layout.nodes; n < layout.nodes + layout.count; n++) {
        if (!n->joins && n->is_replica && below(10) == 0)
            n->standing = STANDING_REPLACED;
        else if (!n->joins && layout.prune && below(5) == 0)
            n->standing = STANDING_UNLISTED;
        n->failed = n->standing != STANDING_LISTED && n->slots == 0 && below(3) == 0;
        n->failed |= n->standing == STANDING_REPLACED;
        n->works = n->synced = !n->failed;
        n->voter = layout.explicit_voters && !n->joins && (n == layout.nodes || below(3) == 0);
        listed += n->standing == STANDING_LISTED;
    }
    return listed;
}

/* Returns the working nodes of a shard in one domain, or in all for NONE. */
static unsigned copies_in(uint32_t shard, uint32_t domain)
{
    unsigned copies = 0;
    for (uint32_t i = 0; i < layout.count; i++)
        copies += (i == shard || layout.nodes[i].primary == shard) && layout.nodes[i].works &&
                  (domain == NONE || layout.nodes[i].domain == domain);
    return copies;
}

/* Counts the slots that have at least 1, 2 and so on copies, up to the wanted number. */
static void slots_count(unsigned with_copies[4])
{
    memset(with_copies, 0, 4 * sizeof(*with_copies));
    for (uint32_t i = 0; i < layout.count; i++)
        for (unsigned copies = 1; copies <= layout.replicas + 1; copies++)
            with_copies[copies] += copies_in(i, NONE) >= copies ? layout.nodes[i].slots : 0;
}

static void step_check(void)
{
    for (uint32_t i = 0; i < layout.count; i++) {
        const struct layout_node *n = &layout.nodes[i];
        bool is_target = step.kind == STEP_REPLICATE && step.target == i;
        bool is_moved = (step.kind == STEP_REPLICATE || step.kind == STEP_DETACH) && step.node == i;
        if (step.kind == STEP_FORGET && step.chosen[i])
            REQUIRE(n->standing != STANDING_LISTED && n->slots == 0 && !n->voter);
        REQUIRE(!is_target || (n->works && !n->is_replica && !n->joins));
        REQUIRE(!is_moved || (n->works && n->slots == 0 && !n->joins));
        if (step.kind == STEP_FAILOVER && step.node == i)
            REQUIRE(n->standing == STANDING_LISTED && n->synced && n->primary == step.target);
    }
}

/* An interrupted migration has moved only a part of the slots. */
static void step_take(void)
{
    static struct layout whole;
    whole = layout;
    reconcile_forecast(&whole, &step);
    if (step.kind != STEP_BALANCE || below(2)) {
        layout = whole;
        return;
    }
    for (uint32_t from = 0; from < layout.count; from++) {
        for (uint32_t to = 0; to < layout.count; to++) {
            int surplus = (int)layout.nodes[from].slots - (int)whole.nodes[from].slots;
            int lack = (int)whole.nodes[to].slots - (int)layout.nodes[to].slots;
            if (surplus < 1 || lack < 1)
                continue;
            unsigned moved = below((unsigned)(surplus < lack ? surplus : lack));
            layout.nodes[from].slots -= moved;
            layout.nodes[to].slots += moved;
        }
    }
}

/* A shard may be in one domain only if every node elsewhere is its own shard's last one there. */
static void spread_check(uint32_t shard)
{
    uint32_t domain = layout.nodes[shard].domain;
    if (layout.replicas == 0 || copies_in(shard, domain) < copies_in(shard, NONE))
        return;
    for (uint32_t other = 0; other < layout.count; other++)
        REQUIRE(layout.nodes[other].slots == 0 || copies_in(other, domain) > 0);
}

/* With three domains, the primaries vote only if no domain has half of them. */
static void quorum_check(void)
{
    unsigned nodes[DOMAINS_MAX] = {0}, votes[DOMAINS_MAX] = {0}, domains = 0, total = 0;
    for (const struct layout_node *n = layout.nodes; n < layout.nodes + layout.count; n++) {
        if (n->standing != STANDING_LISTED)
            continue;
        domains += nodes[n->domain]++ == 0;
        votes[n->domain] += n->slots > 0;
        total += n->slots > 0;
    }
    for (unsigned domain = 0; domain < DOMAINS_MAX; domain++)
        REQUIRE(layout.explicit_voters || domains < 3 || 2 * votes[domain] < total);
}

static void result_check(unsigned listed, unsigned first_shards)
{
    unsigned size = layout.replicas + 1, wanted = listed / size, shards = 0;
    unsigned primaries[DOMAINS_MAX] = {0};
    bool is_short = !layout.prune && wanted < first_shards;
    for (uint32_t i = 0; i < layout.count; i++) {
        const struct layout_node *n = &layout.nodes[i];
        shards += n->slots > 0;
        primaries[n->domain] += n->slots > 0;
        REQUIRE(n->standing == STANDING_LISTED ? !n->joins : layout_is_forgotten(n));
        REQUIRE(n->joins || n->slots > 0 || (n->is_replica && layout.nodes[n->primary].slots > 0));
        if (n->slots == 0 || is_short)
            continue;
        REQUIRE(copies_in(i, NONE) >= size);
        REQUIRE(abs((int)(n->slots * wanted) - SLOTS) < SLOTS * 3 / 100);
        spread_check(i);
    }
    quorum_check();
    REQUIRE(shards == (is_short ? first_shards : wanted));
    for (const struct layout_node *n = layout.nodes; n < layout.nodes + layout.count; n++)
        REQUIRE(!n->is_replica ||
                primaries[layout.nodes[n->primary].domain] <= primaries[n->domain] + 1);
}

static void random_layouts_converge_and_keep_their_copies(void **state)
{
    unsigned taken[STEP_FORGET + 1] = {0};
    for (seed = 1; seed <= SEEDS; seed++) {
        random_state = seed;
        unsigned listed = layout_draw(), shards = 0, steps = 0, before[4], after[4];
        for (uint32_t i = 0; i < layout.count; i++)
            shards += layout.nodes[i].slots > 0;
        for (reconcile_plan(&layout, &step); step_is_action(&step);
             reconcile_plan(&layout, &step)) {
            REQUIRE(++steps < STEPS_MAX);
            taken[step.kind]++;
            step_check();
            slots_count(before);
            step_take();
            slots_count(after);
            /* The forecast rounds the shares, so a slot or two may go the other way. */
            unsigned rounding = step.kind == STEP_BALANCE ? layout.count : 0;
            for (unsigned copies = 1; copies <= layout.replicas + 1; copies++)
                REQUIRE(after[copies] + rounding >= before[copies]);
        }
        bool is_too_few = listed / (layout.replicas + 1) < (layout.prune ? 1 : shards);
        REQUIRE(step.kind == (is_too_few ? STEP_TOO_FEW_NODES : STEP_NONE));
        if (!is_too_few || !layout.prune)
            result_check(listed, shards);
        if (is_too_few)
            continue;
        /* A watcher, which does not prune, has nothing to add. */
        layout.prune = false;
        reconcile_plan(&layout, &step);
        REQUIRE(step.kind == STEP_NONE);
    }
    for (enum step_kind kind = STEP_JOIN; kind <= STEP_FORGET; kind++)
        assert_true(taken[kind] > SEEDS / 10);
}

/* Each replica fits at first, as in a cluster that the tool has built. */
static void profiles_draw(void)
{
    for (struct layout_node *n = layout.nodes; n < layout.nodes + layout.count; n++) {
        n->profile.used_bytes = n->slots > 0 ? below(4) * DATA_BYTES : 0;
        uint64_t least = n->is_replica ? layout.nodes[n->primary].profile.used_bytes : 0;
        if (below(3) == 0)
            n->profile.maxmemory = n->profile.used_bytes + least + below(3) * DATA_BYTES + 1;
        n->profile.cannot_replicate = n->joins && below(10) == 0;
    }
}

static void unequal_nodes_get_only_data_that_fits(void **state)
{
    unsigned refusals = 0, successes = 0;
    for (seed = 1; seed <= SEEDS; seed++) {
        random_state = seed;
        (void)layout_draw();
        profiles_draw();
        reconcile_plan(&layout, &step);
        for (unsigned steps = 0; step_is_action(&step); reconcile_plan(&layout, &step)) {
            REQUIRE(++steps < STEPS_MAX);
            step_check();
            for (uint32_t i = 0; i < layout.count; i++) {
                const struct layout_node *n = &layout.nodes[i];
                bool gets_data = step.kind == STEP_REPLICATE || step.kind == STEP_FAILOVER;
                REQUIRE(step.kind != STEP_JOIN || !step.chosen[i] || !n->profile.cannot_replicate);
                if (!gets_data || step.node != i || n->standing != STANDING_LISTED)
                    continue;
                REQUIRE(n->profile.maxmemory == 0 ||
                        n->profile.maxmemory >= layout.nodes[step.target].profile.used_bytes);
            }
            step_take();
        }
        refusals += step.kind == STEP_UNFIT;
        successes += step.kind == STEP_NONE;
    }
    assert_true(refusals > SEEDS / 20 && successes > SEEDS / 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_case_has_its_steps),
        cmocka_unit_test(unequal_nodes_get_only_data_that_fits),
        cmocka_unit_test(random_layouts_converge_and_keep_their_copies),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
