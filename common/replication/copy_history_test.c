#include "copy_history.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <cmocka.h>
#include "check.h"
#include "copy_position.h"
#include "heartbeats.h"
#include "live_history.h"
#include "rng.h"

static struct history_branch branch(unsigned name, uint64_t end, uint64_t written)
{
    struct history_branch b = {.end = end, .written = written};
    (void)snprintf(b.id, sizeof(b.id), "%040x", name);
    return b;
}

static struct copy_history with(struct copy_history h, struct history_branch b)
{
    history_push(&h, b);
    return h;
}

static struct copy_history rooted(unsigned name, uint64_t end, uint64_t written)
{
    struct copy_history h = with((struct copy_history){0}, branch(name, end, written));
    h.branches[0].is_root = true;
    return h;
}

/* As another server states it. */
static struct copy_history named(unsigned name, uint64_t offset)
{
    struct copy_history h = {0};
    history_end_at(&h, branch(name, 0, 0).id, offset);
    return h;
}

static enum history_relation compare(struct copy_history own, struct copy_history other)
{
    return history_compare(&own, &other);
}

static void relations(void **state)
{
    const struct copy_history own = rooted(1, 514, 500);
    assert_int_equal(compare(own, rooted(1, 500, 500)), HISTORY_SAME); /* one more PING */
    assert_int_equal(compare(own, rooted(1, 900, 900)), HISTORY_BEHIND);
    assert_int_equal(compare(own, with(rooted(1, 514, 500), branch(2, 9, 9))), HISTORY_BEHIND);
    assert_int_equal(compare(own, with(rooted(1, 100, 100), branch(2, 114, 0))), HISTORY_AHEAD);
    assert_int_equal(compare(own, with(rooted(1, 100, 100), branch(2, 900, 900))),
                     HISTORY_DIVERGED);
    assert_int_equal(compare(own, rooted(2, 0, 0)), HISTORY_AHEAD);
    assert_int_equal(compare(own, rooted(2, 900, 900)), HISTORY_DIVERGED);
    assert_int_equal(compare(own, named(1, 600)), HISTORY_BEHIND);
    assert_int_equal(compare(own, named(1, 400)), HISTORY_AHEAD);
    assert_int_equal(compare(own, named(2, 600)), HISTORY_UNKNOWN);
    assert_int_equal(compare(own, (struct copy_history){0}), HISTORY_UNKNOWN);
    assert_int_equal(compare(named(1, 0), rooted(2, 0, 0)), HISTORY_UNKNOWN);
    assert_int_equal(compare(with(own, branch(2, 528, 0)), named(2, 600)), HISTORY_BEHIND);
}

static void only_a_later_order_overrules(void **state)
{
    struct copy_history promoted = with(rooted(1, 100, 100), branch(2, 200, 200));
    history_order(&promoted, 5000);
    const struct copy_history sibling = rooted(1, 500, 500);
    const struct copy_history restarted = with(promoted, branch(3, 0, 0));
    assert_true(history_is_overruled(&sibling, &promoted));
    assert_true(history_is_overruled(&sibling, &restarted));
    assert_false(history_is_overruled(&promoted, &restarted));
    struct copy_history later = promoted, restored = with(sibling, branch(99, 0, 0));
    for (unsigned i = 0; i < HISTORY_BRANCHES_MAX; i++)
        history_push(&later, branch(10 + i, 30, 30));
    assert_false(history_is_overruled(&later, &restarted));
    history_order(&restored, 6000);
    assert_true(history_is_overruled(&later, &restored));
    assert_false(history_is_overruled(&restored, &promoted));
}

static void an_election_covers_only_the_branch_before_it(void **state)
{
    const struct copy_history former = rooted(1, 500, 500);
    struct copy_history elected = with(rooted(1, 470, 470), branch(2, 900, 900));
    const struct copy_history resumed = with(former, branch(3, 30, 30));
    assert_false(history_lacks_only_unacknowledged(&former, &elected));
    elected.branches[0].is_lossless = true;
    assert_true(history_lacks_only_unacknowledged(&former, &elected));
    assert_false(history_lacks_only_unacknowledged(&resumed, &elected));
}

/* ---- against a model that lists each copy's writes ---- */

struct copy {
    struct copy_history history;
    uint64_t writes; /* a bit for each */
    bool is_author;  /* of its newest branch */
};

static void agrees_with_the_writes(void **state)
{
    unsigned seen[HISTORY_UNKNOWN + 1] = {0};
    for (uint64_t seed = 1; seed <= 2000; seed++) {
        struct rng rng;
        struct copy copies[4];
        unsigned names = 0, writes = 0;
        rng_seed(&rng, seed);
        for (size_t i = 0; i < count_of(copies); i++)
            copies[i] = (struct copy){.history = rooted(++names, 0, 0), .is_author = true};
        while (writes < 64) {
            struct copy *a = &copies[rng_below(&rng, 4)], *b = &copies[rng_below(&rng, 4)];
            struct history_branch *newest = &a->history.branches[0];
            uint64_t step = rng_below(&rng, 4);
            if (step == 0) {
                *a = (struct copy){b->history, b->writes, a == b && a->is_author};
            } else if (step == 1 || !a->is_author) {
                history_push(&a->history, branch(++names, newest->end, 0));
                a->is_author = true;
            } else if (step == 2) {
                newest->end += 14;
            } else {
                newest->written = newest->end += 30;
                a->writes |= UINT64_C(1) << writes++;
            }
            enum history_relation relation = history_compare(&a->history, &b->history);
            bool loses = (a->writes & ~b->writes) != 0, gains = (b->writes & ~a->writes) != 0;
            bool forgets = a->history.count == HISTORY_BRANCHES_MAX ||
                           b->history.count == HISTORY_BRANCHES_MAX;
            enum history_relation exact = loses   ? gains ? HISTORY_DIVERGED : HISTORY_AHEAD
                                          : gains ? HISTORY_BEHIND
                                                  : HISTORY_SAME;
            seen[relation]++;
            if (!forgets)
                assert_int_equal(relation, exact);
            else if (loses)
                assert_true(relation != HISTORY_SAME && relation != HISTORY_BEHIND);
        }
    }
    for (size_t i = 0; i < count_of(seen); i++)
        assert_true(seen[i] > 0);
}

static void messages_are_no_writes(void **state)
{
#define PUBLISH "*3\r\n$7\r\npublish\r\n$2\r\nch\r\n$5\r\nhello\r\n"
    assert_int_equal(heartbeat_last_len(slice_str(HEARTBEAT_PING PUBLISH)), strlen(PUBLISH));
    assert_int_equal(heartbeat_last_len(slice_str(PUBLISH "$1\r\nx\r\n")), 0);
    assert_int_equal(heartbeat_last_len(slice_from(PUBLISH, strlen(PUBLISH) - 2)), 0);
    assert_int_equal(heartbeat_last_len(slice_str("*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n")), 0);
}

/* ---- stored ---- */

static void the_longest_text_fits_a_line_of_redis(void **state)
{
    char text[HISTORY_ANNOTATION_SIZE];
    struct copy_history h = {.is_primary = true};
    for (unsigned i = 0; i <= HISTORY_BRANCHES_MAX; i++) {
        history_push(&h, branch(i, UINT64_MAX, UINT64_MAX));
        h.branches[0].ordered_s = UINT32_MAX;
    }
    h.branches[4].is_root = true;
    struct slice line = history_annotation_print(&h, false, text);
    assert_true(line.len < 1024 && line.data[line.len - 1] == '\n');
    const struct copy_history parsed = copy_history_parse(copy_history_print(&h, text));
    assert_int_equal(parsed.count, HISTORY_BRANCHES_MAX);
    assert_true(parsed.is_primary && parsed.forgotten_order_s == UINT32_MAX &&
                parsed.branches[4].is_root);
    assert_int_equal(history_compare(&h, &parsed), HISTORY_SAME);
}

static void a_damaged_text_is_unknown(void **state)
{
    char text[HISTORY_TEXT_SIZE];
    const struct copy_history h = rooted(1, 0x514, 0x500);
    const struct slice whole = copy_history_print(&h, text);
    for (size_t len = 0; len < whole.len; len++)
        assert_int_equal(copy_history_parse(slice_from(text, len)).count, 0);
    for (size_t at = 0; at < whole.len; at++) {
        char saved = text[at];
        text[at] = 'x';
        assert_int_equal(copy_history_parse(whole).count, 0);
        text[at] = saved;
    }
}

static struct copy_cursor cursor_resumable(void)
{
    char text[HISTORY_ANNOTATION_SIZE];
    const struct copy_history h = rooted(1, 1000, 900);
    struct slice line = history_annotation_print(&h, true, text);
    struct copy_cursor cursor = {0};
    copy_cursor_annotate(&cursor, slice_from(line.data, line.len - 2), 100);
    return cursor;
}

static void only_commands_of_the_log_advance_a_file(void **state)
{
    struct copy_cursor cursor = cursor_resumable();
    copy_cursor_advance(&cursor, 130);
    copy_cursor_annotate(&cursor, slice_str("#LOCAL:40"), 141);
    copy_cursor_advance(&cursor, 181 + 14);
    copy_cursor_finish(&cursor, 14, 0);
    assert_true(cursor.is_resumable);
    assert_int_equal(cursor.history.branches[0].end, 1044);
    assert_int_equal(cursor.history.branches[0].written, 1030);
    copy_cursor_annotate(&cursor, slice_str("#HISTORY"), 205);
    assert_true(!cursor.is_resumable && cursor.history.count == 1);
    copy_cursor_advance(&cursor, 230);
    assert_int_equal(cursor.history.count, 0);
}

static void foreign_commands_void_the_history(void **state)
{
    struct copy_cursor earlier = cursor_resumable(), later = earlier;
    copy_cursor_finish(&earlier, 0, 20);
    assert_true(earlier.is_resumable);
    copy_cursor_advance(&later, 130);
    copy_cursor_finish(&later, 0, 130);
    assert_true(!later.is_resumable && later.history.count == 0);
}

static void a_file_continues_its_base(void **state)
{
    const struct copy_history base = rooted(1, 1000, 900);
    const struct copy_history restarted = with(base, branch(2, 0, 0));
    const struct copy_history later = rooted(1, 2000, 2000),
                              written = with(base, branch(2, 30, 30));
    assert_true(history_continues(&base, &base) && history_continues(&base, &restarted));
    assert_false(history_continues(&base, &later) || history_continues(&base, &written));
    assert_false(history_continues(&restarted, &base));
}

/* The AOF thread lags behind the log. */
static void a_record_is_read_at_an_earlier_offset(void **state)
{
    const struct history_record r = {
        .history = with(rooted(1, 500, 480), branch(2, 0, 0)), .starts = {500}, .is_logged = true};
    struct history_point at = {.log_end = 300, .log_written = 700};
    assert_int_equal(compare(history_record_at(&r, at), rooted(1, 300, 300)), HISTORY_SAME);
    assert_int_equal(history_record_next(&r, 300), 500);
    assert_int_equal(history_record_next(&r, 500), UINT64_MAX);
    at.log_end = 700;
    assert_int_equal(compare(history_record_at(&r, at), rooted(1, 500, 480)), HISTORY_AHEAD);
    at.log_restarts++;
    assert_int_equal(history_record_at(&r, at).count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(relations),
        cmocka_unit_test(only_a_later_order_overrules),
        cmocka_unit_test(an_election_covers_only_the_branch_before_it),
        cmocka_unit_test(agrees_with_the_writes),
        cmocka_unit_test(messages_are_no_writes),
        cmocka_unit_test(the_longest_text_fits_a_line_of_redis),
        cmocka_unit_test(a_damaged_text_is_unknown),
        cmocka_unit_test(only_commands_of_the_log_advance_a_file),
        cmocka_unit_test(foreign_commands_void_the_history),
        cmocka_unit_test(a_file_continues_its_base),
        cmocka_unit_test(a_record_is_read_at_an_earlier_offset),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
