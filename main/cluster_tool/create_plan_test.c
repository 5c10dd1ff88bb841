#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <ctype.h>
#include <string.h>
#include "create_plan.h"

#define NODES_MAX 16

struct outcome {
    char roles[NODES_MAX + 1]; /* P, the index of a replica's primary, or - */
    char voters[NODES_MAX + 1];
    bool survives;
};

/* A letter for each node's domain, in upper case for an arbiter. */
static struct outcome plan(const char *nodes, uint32_t shards, bool explicit_voters)
{
    static const char *const names[] = {"a", "b", "c", "d"};
    struct outcome out = {.survives = true};
    struct domain_map map;
    bool arbiters[NODES_MAX];
    assert_true(domain_map_init(&map, (uint32_t)strlen(nodes)));
    for (uint32_t i = 0; i < map.count; i++) {
        map.nodes[i] = (struct domain_node){
            .domain_name = names[tolower(nodes[i]) - 'a'], .works = true, .electable = true};
        arbiters[i] = isupper(nodes[i]);
    }
    create_plan_shards(&map, arbiters, shards);
    if (explicit_voters)
        (void)create_plan_voters(&map, arbiters);
    for (uint32_t i = 0; i < map.count; i++) {
        const struct domain_node *n = &map.nodes[i];
        out.roles[i] = n->has_slots                ? 'P'
                       : n->primary == DOMAIN_NONE ? '-'
                                                   : "0123456789abcdef"[n->primary];
        out.voters[i] = n->voter ? 'v' : '-';
        out.survives &= !domain_is_critical(domain_risk(&map, n->domain));
    }
    domain_map_free(&map);
    return out;
}

static void two_servers_and_an_arbiter(void **state)
{
    struct outcome one = plan("Cba", 1, true), three = plan("aaabbbC", 3, true);
    assert_string_equal(one.roles, "-P1");
    assert_string_equal(one.voters, "vvv");
    assert_string_equal(three.roles, "P4P0P2-");
    assert_string_equal(three.voters, "v-vvv-v");
    assert_true(one.survives && three.survives);
}

static void three_zones_need_no_explicit_voters(void **state)
{
    assert_true(plan("aabbcc", 3, false).survives);
    assert_true(plan("abcabc", 3, false).survives);
    assert_true(plan("abccba", 3, false).survives);
    assert_true(plan("aaabbbccc", 3, false).survives);
    assert_true(plan("aaaabbbbcccc", 6, false).survives);
}

static void two_domains_have_no_safe_voters(void **state)
{
    struct outcome out = plan("abA", 1, true);
    assert_string_equal(out.voters, "v--");
    assert_false(out.survives);
}

/* Three domains suffice if every shard can have a node outside the largest one. */
static void every_feasible_layout_is_found(void **state)
{
    for (unsigned code = 0; code < 1 << 14; code++) {
        char nodes[8] = "";
        unsigned sizes[4] = {0}, largest = 0, domains = 0;
        for (unsigned i = 0; i < 7; i++) {
            unsigned domain = code >> 2 * i & 3;
            nodes[i] = (char)('a' + domain);
            domains += sizes[domain]++ == 0;
            largest = sizes[domain] > largest ? sizes[domain] : largest;
        }
        for (uint32_t shards = 1; shards <= 3; shards++)
            assert_int_equal(plan(nodes, shards, true).survives,
                             domains >= 3 && 7 - largest >= shards);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_servers_and_an_arbiter),
        cmocka_unit_test(three_zones_need_no_explicit_voters),
        cmocka_unit_test(two_domains_have_no_safe_voters),
        cmocka_unit_test(every_feasible_layout_is_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
