#include "copy_position.h"
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <cmocka.h>
#include "check.h"

#define LARGEST "18446744073709551615"

static void expect_position(struct copy_position position, uint64_t label, uint64_t offset)
{
    assert_int_equal(position.label, label);
    assert_int_equal(position.offset, offset);
}

static void test_texts(void **state)
{
    const struct copy_position largest = {UINT64_MAX, UINT64_MAX};
    char text[COPY_TEXT_SIZE];
    struct copy_position position;
    assert_true(copy_position_parse(slice_str("7:0"), &position));
    expect_position(position, 7, 0);
    assert_true(copy_position_parse(copy_position_print(largest, text), &position));
    expect_position(position, UINT64_MAX, UINT64_MAX);
    assert_true(slice_equal(copy_annotation_print(largest, text),
                            slice_str("#COPY:" LARGEST ":" LARGEST "\r\n")));
    assert_true(slice_equal(copy_annotation_print((struct copy_position){0, 9}, text),
                            slice_str("#COPY\r\n")));
}

static void test_invalid_text_changes_nothing(void **state)
{
    static const char *const texts[] = {"",
                                        ":",
                                        "7",
                                        "7:",
                                        ":7",
                                        "7:8:9",
                                        "-1:8",
                                        "7:-8",
                                        "x:8",
                                        LARGEST "0:8",
                                        "7:" LARGEST "0",
                                        "7: 8"};
    for (size_t i = 0; i < count_of(texts); i++) {
        struct copy_position position = {1, 2};
        if (copy_position_parse(slice_str(texts[i]), &position))
            fail_msg("accepted: %s", texts[i]);
        expect_position(position, 1, 2);
    }
}

/* Passes `commands` bytes of commands, and then the annotation with its line end. */
static void annotate(struct copy_cursor *cursor, uint64_t commands, const char *line)
{
    copy_cursor_advance(cursor, cursor->file_offset + commands);
    copy_cursor_annotate(cursor, slice_str(line), cursor->file_offset + strlen(line) + 2);
}

static void test_only_labelled_commands_advance_the_cursor(void **state)
{
    struct copy_cursor cursor = {.position = {3, 50}};
    annotate(&cursor, 23, "#TS:1700000000");
    expect_position(cursor.position, 3, 50);
    annotate(&cursor, 10, "#COPY:4:100");
    expect_position(cursor.position, 4, 100);
    annotate(&cursor, 27, "#TS:1700000001");
    annotate(&cursor, 3, "#COPYRIGHT");
    annotate(&cursor, 30, "#COPY");
    expect_position(cursor.position, 4, 160);
    copy_cursor_advance(&cursor, cursor.file_offset + 500);
    expect_position(cursor.position, 4, 160);
}

static void test_damaged_annotation_stops_the_cursor(void **state)
{
    struct copy_cursor cursor = {0};
    annotate(&cursor, 0, "#COPY:4:100");
    annotate(&cursor, 20, "#COPY:5:x");
    copy_cursor_advance(&cursor, cursor.file_offset + 500);
    expect_position(cursor.position, 4, 120);
}

static void test_tracker_follows_the_log_only_with_a_label(void **state)
{
    struct copy_tracker tracker = {0};
    expect_position(copy_tracker_get(&tracker, 70), 0, 0);
    copy_tracker_follow(&tracker, 5);
    expect_position(copy_tracker_get(&tracker, 70), 5, 70);
    copy_tracker_fix(&tracker, (struct copy_position){4, 60});
    expect_position(copy_tracker_get(&tracker, 90), 4, 60);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_texts),
        cmocka_unit_test(test_invalid_text_changes_nothing),
        cmocka_unit_test(test_only_labelled_commands_advance_the_cursor),
        cmocka_unit_test(test_damaged_annotation_stops_the_cursor),
        cmocka_unit_test(test_tracker_follows_the_log_only_with_a_label),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
