/* The texts of sync_record.h and sync_message.h, and the registers in nodes.conf. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "check.h"
#include "nodes_conf.h"
#include "sync_message.h"

#define ID(x) x "000000000000000000000000000000000000000"
#define A ID("a")
#define B ID("b")
#define C ID("c")
#define SHARD ID("5")
#define HEAD SHARD ":3/" A ":7:on:1:"
#define RECORD HEAD A "/11," B "/18446744073709551615:" A "," C ":" B
#define NODE_LINE A " 10.0.0.1:6379@16379 myself,master - 0 0 1 connected 0-5\n"
#define LAST_LINE "vars currentEpoch 1 lastVoteEpoch 0\n"

static void expect_text(struct text *text, const char *want)
{
    assert_int_equal(text->len, strlen(want));
    assert_memory_equal(text->data, want, text->len);
    free(text->data);
}

static void test_record_fields(void **state)
{
    struct sync_record record;
    struct text text = {0};
    assert_true(sync_record_parse(slice_str(RECORD), &record));
    assert_string_equal(record.shard, SHARD);
    assert_string_equal(record.term.node, A);
    assert_true(record.term.number == 3 && record.version == 7 && record.on && record.minimum == 1);
    assert_true(sync_record_has(&record, A, 11) && sync_record_has(&record, B, UINT64_MAX));
    assert_false(sync_record_has(&record, A, 12));
    assert_null(sync_record_member(&record, C));
    assert_true(sync_witnesses_has(&record.witnesses, C) && sync_witnesses_has(&record.former, B));
    assert_false(sync_witnesses_has(&record.witnesses, B));
    sync_record_print(&text, &record);
    expect_text(&text, RECORD);
}

static void test_invalid_records(void **state)
{
    static const char *const texts[] = {
        "",
        SHARD ":-:7:on:1:" A "/11:" A ":",
        SHARD ":0/" A ":7:on:1:" A "/11:" A ":",
        SHARD ":9223372036854775808/" A ":7:on:1:" A "/11:" A ":",
        SHARD ":3/" A ":9223372036854775808:on:1:" A "/11:" A ":",
        SHARD ":3/" A ":7:maybe:1:" A "/11:" A ":",
        SHARD ":3/" A ":7:on:8:" A "/11:" A ":",
        HEAD A "/0:" A ":",
        HEAD A "/11," A "/12:" A ":",
        HEAD A "/11,:" A ":",
        HEAD A "/11::",
        HEAD A "/11:" A "," A ":",
        HEAD A "/11:" A,
        HEAD A "/11:" A "::",
        HEAD "a/11:" A ":",
    };
    struct sync_record record;
    assert_true(sync_record_parse(slice_str(HEAD A "/11:" A ":"), &record));
    for (size_t i = 0; i < count_of(texts); i++)
        if (sync_record_parse(slice_str(texts[i]), &record))
            fail_msg("accepted: %s", texts[i]);
}

#define RECORD_IN(state) SHARD ":3/" A ":7:" state ":0:" A "/11:" A ":"
#define LENIENT RECORD_IN("auto") ":2/900"

static void test_states(void **state)
{
    static const struct {
        const char *text;
        enum sync_mode mode;
        bool closing;
    } cases[] = {
        {RECORD_IN("on"), SYNC_MODE_YES, false},
        {RECORD_IN("closing"), SYNC_MODE_YES, true},
        {LENIENT, SYNC_MODE_AUTO, false},
        {RECORD_IN("auto-closing") ":2/900", SYNC_MODE_AUTO, true},
        {RECORD_IN("no") ":2/900", SYNC_MODE_NO, false},
        {RECORD_IN("no-closing") ":2/900", SYNC_MODE_NO, true},
    };
    struct sync_record record;
    for (size_t i = 0; i < count_of(cases); i++) {
        struct text text = {0};
        bool is_lenient = cases[i].mode != SYNC_MODE_YES;
        assert_true(sync_record_parse(slice_str(cases[i].text), &record));
        assert_true(record.on && record.mode == cases[i].mode &&
                    record.closing == cases[i].closing);
        assert_int_equal(sync_record_is_lenient(&record), is_lenient);
        assert_int_equal(sync_record_is_strict(&record), !is_lenient);
        assert_int_equal(record.departed.term, is_lenient ? 2 : 0);
        assert_int_equal(record.departed.offset, is_lenient ? 900 : 0);
        sync_record_print(&text, &record);
        expect_text(&text, cases[i].text);
    }
    /* Release 0.6.0 must be able to read the end of any record. */
    struct text text = {0};
    record.on = record.closing = false;
    assert_false(sync_record_is_lenient(&record) || sync_record_is_strict(&record));
    sync_record_print(&text, &record);
    expect_text(&text, RECORD_IN("off"));
}

static void test_invalid_departures(void **state)
{
    static const char *const texts[] = {
        RECORD_IN("auto"),
        RECORD_IN("auto") ":",
        RECORD_IN("no") ":2",
        RECORD_IN("auto") ":2/",
        RECORD_IN("auto") ":/9",
        RECORD_IN("auto") ":2/9/1",
        RECORD_IN("auto") ":2/9:",
        RECORD_IN("on") ":2/9",
        RECORD_IN("off") ":2/9",
        RECORD_IN("yes") ":2/9",
        RECORD_IN("auto") ":9223372036854775808/9",
    };
    struct sync_record record;
    for (size_t i = 0; i < count_of(texts); i++)
        if (sync_record_parse(slice_str(texts[i]), &record))
            fail_msg("accepted: %s", texts[i]);
}

static void test_a_later_term_is_ahead_at_any_offset(void **state)
{
    const struct sync_position unknown = {0}, early = {2, 5}, late = {2, UINT64_MAX}, next = {3, 0};
    assert_true(sync_position_compare(unknown, early) < 0 &&
                sync_position_compare(early, late) < 0);
    assert_true(sync_position_compare(next, late) > 0 && sync_position_compare(late, late) == 0);
}

static bool parses_with(unsigned members, unsigned witnesses)
{
    struct sync_record record;
    struct text text = {0};
    text_printf(&text, HEAD);
    for (unsigned i = 0; i < members; i++)
        text_printf(&text, "%s%040x/1", i > 0 ? "," : "", i);
    for (unsigned i = 0; i < witnesses; i++)
        text_printf(&text, "%c%040x", i > 0 ? ',' : ':', i);
    text_printf(&text, ":");
    bool parses = sync_record_parse(slice_from(text.data, text.len), &record);
    free(text.data);
    return parses;
}

static void test_list_limits(void **state)
{
    assert_true(parses_with(SYNC_MEMBERS_MAX, SYNC_WITNESSES_MAX));
    assert_false(parses_with(SYNC_MEMBERS_MAX + 1, 1));
    assert_false(parses_with(1, SYNC_WITNESSES_MAX + 1));
}

static void test_order(void **state)
{
    const struct sync_record ascending[] = {
        {.version = 0},
        {.term = {1, B}, .version = 9},
        {.term = {2, A}, .version = 1},
        {.term = {2, A}, .version = 2},
        {.term = {2, B}, .version = 1},
    };
    for (int i = 0; i < (int)count_of(ascending); i++) {
        for (int j = 0; j < (int)count_of(ascending); j++) {
            int order = sync_record_compare(&ascending[i], &ascending[j]);
            assert_int_equal((order > 0) - (order < 0), (i > j) - (i < j));
        }
    }
}

#define LEASE SHARD " 3/" A " 4/" B " 5 6 7 400000 8 12,13 -"

static void test_messages(void **state)
{
    static const char *const valid[] = {SHARD " 3/" A " - 0 0 0 0 0 - " RECORD, LEASE,
                                        SHARD " - - 0 0 0 0 0 - " RECORD " holdings=-:0,0",
                                        SHARD " - - 0 0 0 0 0 - " RECORD
                                              " holdings=3-40,47-47:5,0"};
    static const char *const invalid[] = {
        SHARD " - - 0 0 0 0 0 -",
        SHARD " - - 0 0 0 4294967296 0 - -",
        SHARD " - - 0 0 0 0 0 1,2,3,4,5,6,7,8 -",
        C " - - 0 0 0 0 0 - " RECORD,
        SHARD " - - 0 0 0 0 0 - " RECORD " holdings=0-16384:0,0",
        SHARD " - - 0 0 0 0 0 - " RECORD " holdings=-:0",
        SHARD " - - 0 0 0 0 0 - " RECORD " holdings=-:0,0,0",
    };
    struct sync_message m;
    for (size_t i = 0; i < count_of(invalid); i++)
        assert_false(sync_message_parse(SYNC_STORE, slice_str(invalid[i]), &m));
    assert_false(sync_message_parse(SYNC_PREPARE - 1, slice_str(LEASE), &m));
    assert_false(sync_message_parse(SYNC_COPY + 1, slice_str(LEASE), &m));
    for (size_t i = 0; i < count_of(valid); i++) {
        struct text text = {0};
        assert_true(sync_message_parse(SYNC_LEASE, slice_str(valid[i]), &m));
        sync_message_print(&text, &m);
        expect_text(&text, valid[i]);
    }
    assert_true(sync_message_parse(SYNC_LEASE, slice_str(LEASE " from a later version"), &m));
    assert_true(m.term.number == 3 && m.promised.number == 4 && m.version == 5 && m.sequence == 6);
    assert_true(m.incarnation == 7 && m.lease_us == 400000 && m.flags == 8);
    assert_true(m.wait_count == 2 && m.wait_set[1] == 13 && m.record.term.number == 0);
}

static void test_message_positions(void **state)
{
    static const char *const valid[] = {LEASE " position=3/0",
                                        SHARD " - - 0 5 0 0 6144 - " LENIENT
                                              " holdings=0-5:0 position=3/18446744073709551615"};
    static const char *const invalid[] = {LEASE " position=", LEASE " position=3",
                                          LEASE " position=3/x", LEASE " position"};
    struct sync_message m;
    for (size_t i = 0; i < count_of(invalid); i++)
        assert_false(sync_message_parse(SYNC_COPY, slice_str(invalid[i]), &m));
    for (size_t i = 0; i < count_of(valid); i++) {
        struct text text = {0};
        assert_true(sync_message_parse(SYNC_COPY, slice_str(valid[i]), &m));
        sync_message_print(&text, &m);
        expect_text(&text, valid[i]);
    }
    assert_true(m.position.term == 3 && m.position.offset == UINT64_MAX && m.flags == 6144);
    assert_true(sync_message_parse(SYNC_COPY_QUERY, slice_str(LEASE), &m));
    assert_true(m.position.term == 0 && m.position.offset == 0);
}

static void expect_refused(const char *file, const char *want)
{
    char err[NODES_CONF_ERROR_SIZE];
    assert_null(nodes_conf_parse(slice_str(file), err));
    assert_string_equal(err, want);
}

static void test_nodes_conf(void **state)
{
    static const char file[] = NODE_LINE "vars sync-register " SHARD ":4/" B ":" RECORD "\n"
                                         "vars sync-holdings 0-16383:9,8\n"
                                         "vars sync-register " C ":1/" B "\n" LAST_LINE;
    char err[NODES_CONF_ERROR_SIZE];
    struct text text = {0};
    struct nodes_conf *conf = nodes_conf_parse(slice_str(file), err);
    assert_non_null(conf);
    assert_int_equal(conf->register_count, 2);
    assert_true(conf->registers[0].promised.number == 4 && conf->registers[0].record.version == 7);
    assert_int_equal(conf->registers[1].record.term.number, 0);
    nodes_conf_print(&text, conf);
    expect_text(&text, file);
    nodes_conf_free(conf);

    expect_refused(NODE_LINE "vars sync-holdings -:\n" LAST_LINE,
                   "line 2: invalid sync-holdings entry, or no sync-register entry before it");
    expect_refused(NODE_LINE "vars sync-register " C ":-:" RECORD "\n" LAST_LINE,
                   "line 2: invalid sync-register entry");
    expect_refused(NODE_LINE "vars sync-register " C ":-\nvars sync-register " C ":-\n" LAST_LINE,
                   "line 3: duplicate sync-register entry for a shard");
}

/* Release 0.6.0 skips the names of lenient records. */
static void test_lenient_records_in_nodes_conf(void **state)
{
    static const char file[] = NODE_LINE "vars shard-register " SHARD ":4/" B ":" LENIENT "\n"
                                         "vars shard-holdings 0-5:9\n"
                                         "vars shard-listed 11\n"
                                         "vars sync-register " C ":1/" B "\n" LAST_LINE;
    char err[NODES_CONF_ERROR_SIZE];
    struct text text = {0};
    struct nodes_conf *conf = nodes_conf_parse(slice_str(file), err);
    assert_non_null(conf);
    const struct sync_register *stored = &conf->registers[0];
    assert_true(stored->record.mode == SYNC_MODE_AUTO && stored->listed_as == 11);
    assert_true(stored->record.has_holdings && stored->record.members[0].progress == 9);
    nodes_conf_print(&text, conf);
    expect_text(&text, file);
    nodes_conf_free(conf);
    assert_null(nodes_conf_parse(slice_str(NODE_LINE "vars shard-holdings -:\n" LAST_LINE), err));
    assert_null(nodes_conf_parse(slice_str(NODE_LINE "vars shard-listed 11\n" LAST_LINE), err));
    expect_refused(NODE_LINE "vars sync-register " C ":-\nvars shard-register " C ":-\n" LAST_LINE,
                   "line 3: duplicate sync-register entry for a shard");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_record_fields),
        cmocka_unit_test(test_invalid_records),
        cmocka_unit_test(test_list_limits),
        cmocka_unit_test(test_order),
        cmocka_unit_test(test_messages),
        cmocka_unit_test(test_nodes_conf),
        cmocka_unit_test(test_states),
        cmocka_unit_test(test_invalid_departures),
        cmocka_unit_test(test_a_later_term_is_ahead_at_any_offset),
        cmocka_unit_test(test_message_positions),
        cmocka_unit_test(test_lenient_records_in_nodes_conf),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
