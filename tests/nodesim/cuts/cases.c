#include "cases.h"
#include <ctype.h>
#include <string.h>
#include "check.h"

#define CUTS_MAX (CUT_KINDS * MEMBERS * MEMBERS)
#define EVENTS_MAX 64
#define SYMMETRIES_MAX 6
#define DOWN_MAX 2 /* nodes of a drawn case, at one time */

static const char *const pairs[PLACES] = {"A", "B", "C", "a", "b", "c", "N"};
static const char *const uneven[PLACES] = {"A", "B", "C", "a", "a2", "b", "N"};
static const char *const site[PLACES] = {"A", "B", "a", "b", "b2", "X", "N"};
#define SITE_VOTERS (1 << 0 | 1 << 2 | 1 << 5) /* A, a and X */

#define IN_EACH_MODE(nodes, shards, voters)                                                        \
    {#nodes, nodes, shards, voters, MODE_AUTO}, {#nodes "/sync", nodes, shards, voters, MODE_YES}, \
        {#nodes "/async", nodes, shards, voters, MODE_NO},                                         \
    {                                                                                              \
        #nodes "/epochs", nodes, shards, voters, MODE_EPOCHS                                       \
    }

const struct layout layouts[LAYOUTS] = {
    IN_EACH_MODE(pairs, 3, 0),
    IN_EACH_MODE(uneven, 3, 0),
    IN_EACH_MODE(site, 2, SITE_VOTERS),
};

const char *const known_cases[] = {
    "pairs link:a:C failover:a",
    "pairs link:B:C crash:A",
    "site link:a:b+link:B:X+bus:A:X+send:a:A send:A:b",
    "pairs dial:a:B crash:A",
    "pairs link:a:B crash:A",
    "pairs link:A:a crash:A wipe:A+start:A",
    "pairs bus:A:a migrate:A:B",
    "pairs bus:A:a stall:A start:A stall:a start:a",
    "uneven bus:a:a2 kill:a start:a bus:A:a2+failover:a+wait+mend:A:a2",
    "uneven link:A:a2 failover:a failover:a2",
    "uneven stall:a+sigterm:A",
    "uneven stall:a2+sigterm:A",
    "uneven/sync stall:a2+sigterm:A",
    "site stall:b2+sigterm:B",
    "uneven stall:C link:B:C+start:C",
    "pairs/sync link:C:B+link:A:B migrate:C:A",
    "uneven/sync bus:A:b kill:B failover:a",
    "pairs send:C:c+link:A:C migrate:B:C send:C:B mend:C:c",
    "pairs send:C:c migrate:B:C link:B:C mend:C:c crash:C",
    "pairs send:C:c+link:A:C migrate:C:B send:C:B mend:C:c",
    "pairs send:C:c migrate:C:B link:B:C mend:C:c crash:C",
    "pairs link:B:b migrate:A:B crash:B",
    "pairs send:B:b migrate:A:B crash:B",
    "pairs bus:B:b+migrate:A:B crash:B",
    "pairs/sync dial:A:a+sigterm:A",
    "pairs dial:a:A+sigterm:A",
    "pairs link:A:a migrate:A:B crash:A",
    NULL,
};

#define ACTION_ROW(name, nodes, meaning) {#name, nodes},
static const struct {
    const char *name;
    unsigned nodes;
} actions[] = {ACTIONS(ACTION_ROW)};

unsigned layout_shard(const struct layout *layout, unsigned node)
{
    unsigned shard = (unsigned)(toupper(layout->nodes[node][0]) - 'A');
    return shard < layout->shards ? shard : NO_SHARD;
}

/* ---- text ---- */

enum action action_parse(const char *name)
{
    enum action action = 0;
    while (action < ACTION_COUNT && strcmp(name, actions[action].name) != 0)
        action++;
    return action;
}

static bool node_parse(const struct layout *layout, const char *name, uint8_t *node)
{
    for (*node = 0; name != NULL && *node < PLACES; ++*node)
        if (strcmp(name, layout->nodes[*node]) == 0)
            return true;
    return false;
}

static bool step_parse(const struct layout *layout, char *text, struct step *step)
{
    step->action = (uint8_t)action_parse(strsep(&text, ":"));
    if (step->action == ACTION_COUNT)
        return false;
    unsigned nodes = actions[step->action].nodes;
    return (nodes < 1 || node_parse(layout, strsep(&text, ":"), &step->node)) &&
           (nodes < 2 || node_parse(layout, strsep(&text, ":"), &step->other)) && text == NULL;
}

bool case_parse(const char *text, struct cut_case *c)
{
    char *rest = strdupa(text), *name = strsep(&rest, " ");
    *c = (struct cut_case){0};
    for (unsigned i = 0; i < LAYOUTS; i++)
        if (strcmp(name, layouts[i].name) == 0)
            c->layout = &layouts[i];
    while (c->layout != NULL && rest != NULL) {
        if (c->count == STEPS_MAX)
            return false;
        struct step *step = &c->steps[c->count++];
        step->is_hasty = rest[strcspn(rest, " +")] == '+';
        if (!step_parse(c->layout, strsep(&rest, " +"), step))
            return false;
    }
    return c->layout != NULL;
}

void step_print(struct text *to, const struct layout *layout, struct step step)
{
    text_printf(to, "%s", actions[step.action].name);
    for (unsigned i = 0; i < actions[step.action].nodes; i++)
        text_printf(to, ":%s", layout->nodes[i == 0 ? step.node : step.other]);
}

void case_print(struct text *to, const struct cut_case *c)
{
    text_printf(to, "%s", c->layout->name);
    for (unsigned i = 0; i < c->count; i++) {
        text_printf(to, i > 0 && c->steps[i - 1].is_hasty ? "+" : " ");
        step_print(to, c->layout, c->steps[i]);
    }
}

/* ---- the enumeration ---- */

/* The renamings of the nodes that leave a layout as it is. */
struct symmetries {
    unsigned count;
    uint8_t images[SYMMETRIES_MAX][MEMBERS];
};

static bool is_symmetry(const struct layout *layout, const uint8_t *image)
{
    for (unsigned i = 0; i < MEMBERS; i++) {
        unsigned shard = layout_shard(layout, i);
        if ((i < layout->shards) != (image[i] < layout->shards) ||
            (layout->voters >> i & 1) != (layout->voters >> image[i] & 1) ||
            layout_shard(layout, image[i]) != (shard == NO_SHARD ? NO_SHARD : image[shard]))
            return false;
    }
    return true;
}

static void symmetries_find(struct symmetries *all, const struct layout *layout, uint8_t *image,
                            unsigned used)
{
    unsigned next = (unsigned)__builtin_popcount(used);
    if (next == MEMBERS && is_symmetry(layout, image)) {
        CHECK(all->count < SYMMETRIES_MAX);
        memcpy(all->images[all->count++], image, MEMBERS);
    }
    for (uint8_t node = 0; next < MEMBERS && node < MEMBERS; node++) {
        if (used >> node & 1)
            continue;
        image[next] = node;
        symmetries_find(all, layout, image, used | 1u << node);
    }
}

static bool has_direction(enum action action)
{
    return action != DO_link && action != DO_bus && action != DO_client;
}

/* Returns a number that identifies the step after the renaming. */
static uint64_t step_key(struct step step, const uint8_t *image)
{
    unsigned nodes = actions[step.action].nodes;
    unsigned node = nodes > 0 ? image[step.node] : 0, other = nodes > 1 ? image[step.other] : 0;
    bool swaps = !has_direction(step.action) && node > other;
    return step.action << 8 | (swaps ? other << 4 | node : node << 4 | other);
}

/* An absent cut or event is a wait step. */
struct choice {
    struct step cuts[2], event;
};

static uint64_t choice_key(const struct choice *choice, const uint8_t *image)
{
    uint64_t one = step_key(choice->cuts[0], image), two = step_key(choice->cuts[1], image);
    return (one < two ? one << 16 | two : two << 16 | one) << 16 | step_key(choice->event, image);
}

/* The first symmetry is the identity. */
static bool is_representative(const struct choice *choice, const struct symmetries *all)
{
    for (unsigned i = 1; i < all->count; i++)
        if (choice_key(choice, all->images[i]) < choice_key(choice, all->images[0]))
            return false;
    return true;
}

static unsigned cuts_list(struct step *cuts, unsigned kinds)
{
    unsigned count = 0;
    for (uint8_t kind = 0; kind < CUT_KINDS; kind++)
        for (uint8_t node = 0; node < MEMBERS && kinds >> kind & 1; node++)
            for (uint8_t other = has_direction(kind) ? 0 : node; other < MEMBERS; other++)
                if (other != node)
                    cuts[count++] = (struct step){kind, node, other, false};
    return count;
}

static unsigned events_list(struct step *events, const struct layout *layout)
{
    static const uint8_t outages[] = {DO_crash, DO_stall, DO_kill, DO_sigterm};
    unsigned count = 0;
    events[count++] = (struct step){.action = DO_wait};
    for (uint8_t node = 0; node < MEMBERS; node++) {
        for (size_t i = 0; i < count_of(outages); i++)
            events[count++] = (struct step){.action = outages[i], .node = node};
        if (layout_shard(layout, node) == NO_SHARD)
            continue;
        events[count++] = (struct step){.action = DO_join, .node = node};
        if (node >= layout->shards)
            events[count++] = (struct step){.action = DO_failover, .node = node};
        for (uint8_t other = 0; node < layout->shards && other < layout->shards; other++)
            if (other != node)
                events[count++] = (struct step){DO_migrate, node, other, false};
    }
    return count;
}

static void step_add(struct cut_case *c, struct step step, bool is_hasty)
{
    CHECK(c->count < STEPS_MAX);
    step.is_hasty = is_hasty;
    c->steps[c->count++] = step;
}

static bool is_outage(enum action action)
{
    return action >= DO_crash && action <= DO_stall;
}

/* A node that goes down returns while the cuts last. After SIGKILL it does so immediately. */
static void choice_expand(struct cut_case *c, const struct choice *choice)
{
    struct step event = choice->event;
    if (choice->cuts[0].action != DO_wait)
        step_add(c, choice->cuts[0], choice->cuts[1].action != DO_wait);
    if (choice->cuts[1].action != DO_wait)
        step_add(c, choice->cuts[1], false);
    if (event.action != DO_wait)
        step_add(c, event, event.action == DO_kill);
    if (event.action == DO_crash && c->layout->mode != MODE_YES)
        step_add(c, (struct step){.action = DO_wipe, .node = event.node}, true);
    if (is_outage(event.action))
        step_add(c, (struct step){.action = DO_start, .node = event.node}, false);
}

void cases_enumerate(struct text *to, const struct layout *layout, unsigned cuts_max,
                     unsigned kinds)
{
    struct symmetries symmetries = {0};
    struct step cuts[CUTS_MAX], events[EVENTS_MAX];
    uint8_t image[MEMBERS] = {0};
    unsigned none = cuts_list(cuts, kinds), event_count = events_list(events, layout);
    cuts[none] = (struct step){.action = DO_wait};
    symmetries_find(&symmetries, layout, image, 0);
    for (unsigned one = cuts_max > 0 ? 0 : none; one <= none; one++) {
        for (unsigned two = cuts_max > 1 && one < none ? one + 1 : none; two <= none; two++) {
            for (unsigned event = 0; event < event_count; event++) {
                struct choice choice = {{cuts[one], cuts[two]}, events[event]};
                struct cut_case c = {.layout = layout};
                if (!is_representative(&choice, &symmetries))
                    continue;
                choice_expand(&c, &choice);
                text_append(to, (char *)&c, sizeof(c));
            }
        }
    }
}

/* ---- drawn cases ---- */

static struct step event_draw(unsigned *down, struct rng *rng)
{
    static const uint8_t events[] = {DO_crash,    DO_kill,     DO_sigterm, DO_stall, DO_stall,
                                     DO_failover, DO_failover, DO_migrate, DO_join,  DO_wait};
    struct step step = {events[rng_below(rng, count_of(events))], (uint8_t)rng_below(rng, MEMBERS),
                        (uint8_t)rng_below(rng, MEMBERS), false};
    if (*down != 0 && (__builtin_popcount(*down) == DOWN_MAX || rng_below(rng, 2) == 0))
        step.node = (uint8_t)__builtin_ctz(*down);
    if (*down >> step.node & 1)
        step.action = DO_start;
    if (step.action == DO_start || is_outage(step.action))
        *down ^= 1u << step.node;
    /* The pause after a step depends on these, and the printed case must repeat it. */
    if (actions[step.action].nodes < 2)
        step.other = 0;
    if (actions[step.action].nodes < 1)
        step.node = 0;
    return step;
}

void case_draw(struct cut_case *c, const struct layout *layout, unsigned kinds, struct rng *rng)
{
    struct step cuts[CUTS_MAX];
    unsigned cut_count = cuts_list(cuts, kinds), down = 0;
    *c = (struct cut_case){.layout = layout};
    for (uint64_t left = 1 + rng_below(rng, 4); left > 0; left--)
        step_add(c, cuts[rng_below(rng, cut_count)], left > 1);
    for (uint64_t left = 3 + rng_below(rng, 6); left > 0; left--) {
        struct step step = c->steps[rng_below(rng, c->count)];
        uint64_t kind = rng_below(rng, 6);
        if (kind == 0 && step.action < CUT_KINDS)
            step.action = DO_mend;
        else if (kind == 1)
            step = cuts[rng_below(rng, cut_count)];
        else
            step = event_draw(&down, rng);
        step_add(c, step, left > 1 && rng_below(rng, 3) == 0);
    }
}
