#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "failure_domains.h"

/* A word for each node: its domain's letter, and then P for a primary with slots, or the index of
 * its primary. Further letters: v voter, j voter of the joint set, w witness of node 0, x failed,
 * n not electable, o out of sync, S sync-replication yes, M with a minimum of one replica, A auto,
 * R auto with min-replicas-to-write 1, E the voters are explicit. */
static void node_parse(struct domain_map *map, uint32_t index, const char *word)
{
    static const char *const names[] = {"a", "b", "c", "d"};
    struct domain_node *n = &map->nodes[index];
    n->domain_name = names[*word++ - 'a'];
    n->primary = *word >= '0' && *word <= '9' ? (uint32_t)(*word - '0') : DOMAIN_NONE;
    n->voter =
        (strchr(word, 'v') ? DOMAIN_VOTER : 0) | (strchr(word, 'j') ? DOMAIN_VOTER_JOINT : 0);
    n->has_slots = *word == 'P';
    n->works = !strchr(word, 'x');
    n->electable = !strchr(word, 'n');
    n->in_sync = !strchr(word, 'o');
    n->has_record = strpbrk(word, "SMAR");
    n->strict = strpbrk(word, "SM");
    n->min_replicas = strpbrk(word, "MR") != nullptr;
    map->explicit_voters |= strchr(word, 'E') != nullptr;
    if (strchr(word, 'w'))
        map->nodes[0].witnesses[map->nodes[0].witness_count++] = index;
}

/* Returns the critical domains, each with Q for the quorum, and each shard at risk with the letter
 * of its fate. */
static const char *risks(const char *cluster)
{
    static char text[256];
    char copy[256], *rest = copy, *at = text;
    struct domain_map map;
    uint32_t count = 1;
    for (const char *c = cluster; *c; c++)
        count += *c == ' ';
    assert_true(domain_map_init(&map, count));
    snprintf(copy, sizeof(copy), "%s", cluster);
    for (uint32_t i = 0; i < count; i++)
        node_parse(&map, i, strsep(&rest, " "));
    domain_map_index(&map);
    *at = '\0';
    for (uint32_t d = 0; d < map.domain_count; d++) {
        struct domain_risk risk = domain_risk(&map, d);
        if (domain_is_critical(risk))
            at += sprintf(at, "%s%s:%s", at > text ? " " : "", map.names[d],
                          risk.stops_quorum ? "Q" : "");
        for (uint32_t i = 0; i < count; i++) {
            enum shard_fate fate = domain_shard_risk(&map, i, d);
            if (fate != SHARD_SERVES)
                at += sprintf(at, "%u%c", i, "-rfwp"[fate]);
            risk.stops_shards -= fate != SHARD_SERVES;
        }
        assert_int_equal(risk.stops_shards, 0);
    }
    domain_map_free(&map);
    return text;
}

static void implicit_voters(void **state)
{
    assert_string_equal(risks("aPv bPv cPv b0 c1 a2"), "");
    assert_string_equal(risks("aPv bPv aPv b0 a1 b2"), "a:Q");
    assert_string_equal(risks("aPv bPv b0 a1"), "a:Q b:Q");
    assert_string_equal(risks("aPv bPv cPv a0 c1 a2"), "a:0p");
    assert_string_equal(risks("aPv"), "a:Q0p");
}

static void explicit_and_joint_voters(void **state)
{
    assert_string_equal(risks("aPv b0v cv"), "");
    assert_string_equal(risks("aPv b0v av"), "a:Q");
    assert_string_equal(risks("aPvj b0vj cv aj"), "a:Q");
    assert_string_equal(risks("aPvj b0vj cj av"), "a:Q");
    assert_string_equal(risks("aPvj b0vj cv dj"), "");
}

static void only_electable_replicas_count(void **state)
{
    assert_string_equal(risks("aPv b0vn cv"), "a:0p");
    assert_string_equal(risks("aPv b0vo cv"), "");
    assert_string_equal(risks("aPvS b0vo cv"), "a:0p");
    assert_string_equal(risks("aPv a0 b1v cv"), "a:0p");
    assert_string_equal(risks("aPv b2v c1v"), "a:0p");
}

static void the_minimum_of_in_sync_replicas(void **state)
{
    assert_string_equal(risks("aPvS b0v cv"), "");
    assert_string_equal(risks("aPvM b0v cv"), "a:0f b:0f");
    assert_string_equal(risks("aPvM b0v c0v"), "");
    assert_string_equal(risks("aPvM b0v c0vn"), "");
    assert_string_equal(risks("aPvM b0v b0 cv"), "b:0f");
}

static void witnesses_that_are_not_the_voters(void **state)
{
    assert_string_equal(risks("aPvSw b0vw cv aw"), "a:0w");
    assert_string_equal(risks("aPvSw b0v cvw cw"), "");
    assert_string_equal(risks("aPvSw b0vw avw"), "a:Q");
}

static void only_a_lenient_primary_replaces_its_witnesses(void **state)
{
    assert_string_equal(risks("aPvSw b0vw cv bw"), "b:0w");
    assert_string_equal(risks("aPvAw b0vw cv bw"), "");
    assert_string_equal(risks("aPvAEw b0vw cv bw"), "b:0w");
    assert_string_equal(risks("aPvAw b0vw cv aw"), "a:0w");
}

static void replicas_outside_a_lenient_set(void **state)
{
    assert_string_equal(risks("aPvA b0vo cv"), "a:0p");
    assert_string_equal(risks("aPvR b0v c0von"), "");
    assert_string_equal(risks("aPvR b0v cv"), "a:0r b:0r");
}

static void failed_nodes_count_as_lost(void **state)
{
    assert_string_equal(risks("aPv b0v cvx"), "a:Q b:Q");
    assert_string_equal(risks("aPv b0vx cv"), "a:Q0p c:Q");
    assert_string_equal(risks("aPvx b0v cv"), "b:Q0p c:Q");
    /* No domain is blamed for what has stopped already. */
    assert_string_equal(risks("aPvx b0vx cv"), "");
    assert_string_equal(risks("aPvM b0vo cv"), "a:0p");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(implicit_voters),
        cmocka_unit_test(explicit_and_joint_voters),
        cmocka_unit_test(only_electable_replicas_count),
        cmocka_unit_test(the_minimum_of_in_sync_replicas),
        cmocka_unit_test(witnesses_that_are_not_the_voters),
        cmocka_unit_test(only_a_lenient_primary_replaces_its_witnesses),
        cmocka_unit_test(replicas_outside_a_lenient_set),
        cmocka_unit_test(failed_nodes_count_as_lost),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
