/* The rules whose situations are too narrow for a lab to reach reliably. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>
#include "check.h"
#include "site_rules.h"

static struct site_record record_of(enum site_role role, const char *id, const char *other)
{
    struct site_record record = {.role = role, .generation = 5, .group = "group"};
    strcpy(record.id, id);
    strcpy(record.other, other);
    return record;
}

static void a_contested_abort_waits_for_every_node(void **state)
{
    struct site_summary own = {.record = record_of(SITE_PROMOTING, "new", "old"), .settled = true};
    struct site_record aborted = record_of(SITE_STANDBY, "new", "old"), next;
    assert_true(site_record_merge(&own.record, &aborted));
    assert_int_equal(own.record.role, SITE_ABORTING);
    assert_false(site_rule_advance(&own, &next));
    next = record_of(SITE_ACTIVE, "new", "old");
    assert_true(site_record_compare(&next, &own.record) > 0);
    own.unanimous = true;
    assert_true(site_rule_advance(&own, &next));
    assert_true(site_record_merge(&own.record, &next));
    assert_int_equal(own.record.role, SITE_STANDBY);
}

static void a_demotion_ends_only_by_a_settled_decision(void **state)
{
    static const struct {
        enum site_role role;
        uint64_t generation;
        bool settled;
        const char *id, *other;
        enum site_role result;
    } cases[] = {
        {SITE_STANDBY, 5, true, "new", "old", SITE_ACTIVE},
        {SITE_STANDBY, 5, false, "new", "old", SITE_DEMOTED},
        {SITE_STANDBY, 4, true, "new", "old", SITE_DEMOTED},
        {SITE_STANDBY, 5, true, "third", "old", SITE_DEMOTED},
        {SITE_ABORTING, 5, true, "new", "old", SITE_DEMOTED},
        {SITE_ACTIVE, 5, true, "new", "old", SITE_STANDBY},
        {SITE_STANDBY, 6, true, "new", "third", SITE_STANDBY},
    };
    struct site_summary own = {.record = record_of(SITE_DEMOTED, "old", "new"), .stored = true};
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct site_remote remote = {.record =
                                         record_of(cases[i].role, cases[i].id, cases[i].other),
                                     .settled = cases[i].settled};
        struct site_record next;
        remote.record.generation = cases[i].generation;
        (void)site_rule_observe(&own, &remote, &next);
        assert_int_equal(next.role, cases[i].result);
    }
}

static void a_promotion_waits_for_the_replicas(void **state)
{
    struct site_summary own = {.record = record_of(SITE_PROMOTING, "new", "old"),
                               .settled = true,
                               .primaries = SITE_READY};
    struct site_record next;
    assert_false(site_rule_advance(&own, &next));
    own.all = SITE_READY;
    assert_true(site_rule_advance(&own, &next));
    assert_int_equal(next.role, SITE_ACTIVE);
}

static void replies_may_arrive_in_pieces(void **state)
{
    struct slice replies = slice_str("+OK\r\n-ERR unknown subcommand 'SITEINFO'\r\n"
                                     "-ERR This instance has cluster support disabled\r\n"
                                     "$26\r\ndb0:keys=3,a\r\ndb1:keys=4\r\n\r\n");
    struct site_remote remote = {0};
    char error[SITE_ERROR_SIZE];
    for (size_t len = 0; len <= replies.len; len++)
        assert_int_equal(site_remote_parse(&remote, slice_from(replies.data, len),
                                           SITE_WITH_AUTH | SITE_WITH_INFO, error),
                         len < replies.len ? SITE_INCOMPLETE : SITE_PARSED);
    assert_int_equal(remote.kind, SITE_REDIS);
    assert_int_equal(remote.keys, 7);
}

static void releases_before_0_6_0_are_refused(void **state)
{
    static const struct {
        const char *version;
        bool is_refused;
    } cases[] = {{"0.1.0", true},      {"0.5.0", true},   {"0.6.0-dev", true}, {"0.6.0", false},
                 {"0.7.0-dev", false}, {"0.10.0", false}, {"1.0.0", false}};
    for (size_t i = 0; i < count_of(cases); i++) {
        char info[64], replies[256], error[SITE_ERROR_SIZE] = "";
        struct site_remote remote = {0};
        int len = sprintf(info, "# Server\r\nslotwire_version:%s\r\n", cases[i].version);
        sprintf(replies,
                "-ERR cluster support disabled\r\n-ERR cluster support disabled\r\n"
                "$%d\r\n%s\r\n",
                len, info);
        assert_int_equal(site_remote_parse(&remote, slice_str(replies), SITE_WITH_INFO, error),
                         cases[i].is_refused ? SITE_REFUSED : SITE_PARSED);
        assert_int_equal(strstr(error, "Upgrade it to 0.6.0 first") != nullptr,
                         cases[i].is_refused);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_contested_abort_waits_for_every_node),
        cmocka_unit_test(a_demotion_ends_only_by_a_settled_decision),
        cmocka_unit_test(a_promotion_waits_for_the_replicas),
        cmocka_unit_test(replies_may_arrive_in_pieces),
        cmocka_unit_test(releases_before_0_6_0_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
