/* The requests that templates produce. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdlib.h>
#include "cycle.h"

static struct cycle *cycle;

static void begin_share(const struct cycle_plan *plan, struct cycle_share share, unsigned seed)
{
    cycle_free(cycle);
    assert_null(cycle_new(&cycle, plan, share, seed));
}

static void begin(const struct cycle_plan *plan, unsigned connections)
{
    begin_share(plan, (struct cycle_share){0, connections, connections}, 1);
}

static int end(void **state)
{
    cycle_free(cycle);
    cycle = NULL;
    return 0;
}

static struct slice bytes_next(unsigned connection, unsigned count)
{
    static uint8_t bytes[65536];
    struct outbuf out;
    outbuf_init(&out);
    cycle_append(cycle, connection, count, &out);
    size_t len = outbuf_take(&out, bytes, sizeof(bytes) - 1);
    bytes[len] = '\0';
    outbuf_clear(&out);
    return slice_from(bytes, len);
}

/* Returns the arguments of the next requests, each followed by a space. */
static const char *words_next_sent(unsigned connection, unsigned count)
{
    static char words[1024];
    char *to = words;
    const char *at = (const char *)bytes_next(connection, count).data;
    while ((at = strchr(at, '$')) != NULL) {
        char *line_end;
        int len = (int)strtol(at + 1, &line_end, 10);
        to += sprintf(to, "%.*s ", len, line_end + 2);
        at = line_end + 2 + len;
        assert_memory_equal(at, "\r\n", 2);
    }
    return words;
}

static void quotes_escapes_and_placeholders_are_encoded(void **state)
{
    static const char text[] = "SET \"a b\\x00\\n\" '' '#\"' k__key__:__key__x __data__ __data__s";
    static const char expected[] = "*7\r\n$3\r\nSET\r\n$5\r\na b\0\n\r\n$0\r\n\r\n$2\r\n#\"\r\n"
                                   "$6\r\nk9:10x\r\n$3\r\nvvv\r\n$9\r\n__data__s\r\n";
    struct cycle_plan plan = {
        {{text, 1, KEY_ORDER_SEQUENTIAL}}, 1, .keys = {9, 10}, .value_bytes = {3, 3}};
    begin(&plan, 1);
    assert_true(slice_equal(bytes_next(0, 1), slice_from(expected, sizeof(expected) - 1)));
}

static void a_template_may_be_long(void **state)
{
    enum { WORDS = 3000 };
    char text[2 * WORDS + 1] = "";
    for (unsigned i = 0; i < WORDS; i++)
        memcpy(text + 2 * i, "a ", 2);
    begin(&(struct cycle_plan){{{text, .repeat = 1}}, 1, .keys = {0, 0}}, 1);
    assert_int_equal(bytes_next(0, 1).len, strlen("*3000\r\n") + WORDS * strlen("$1\r\na\r\n"));
}

static void invalid_templates_are_refused(void **state)
{
#define FOUR_KEYS "__key____key____key____key__"
    static const char *const texts[] = {"", " ", "GET \"a", "GET 'a'b",
                                        FOUR_KEYS FOUR_KEYS FOUR_KEYS FOUR_KEYS "__key__"};
    for (unsigned i = 0; i < count_of(texts); i++) {
        struct cycle_plan plan = {
            {{"PING", .repeat = 1}, {texts[i], .repeat = 1}}, 2, .keys = {0, 0}};
        assert_non_null(cycle_new(&cycle, &plan, (struct cycle_share){0, 1, 1}, 1));
        end(state);
    }
}

static void each_connection_repeats_the_steps_in_order(void **state)
{
    struct cycle_plan plan = {
        {{"a__key__", 3, KEY_ORDER_SEQUENTIAL}, {"b__key__", 1, KEY_ORDER_SEQUENTIAL}},
        2,
        .keys = {1, 4}};
    begin(&plan, 2);
    assert_string_equal(words_next_sent(0, 2), "a1 a2 ");
    assert_string_equal(words_next_sent(1, 1), "a1 ");
    assert_string_equal(words_next_sent(0, 6), "a3 b1 a4 a1 a2 b2 ");
    plan.stagger = true;
    begin(&plan, 4);
    assert_string_equal(words_next_sent(1, 3), "a1 a2 b1 ");
    assert_string_equal(words_next_sent(3, 2), "b1 a1 ");
}

static void slices_divide_the_range(void **state)
{
    struct cycle_plan plan = {
        {{"__key__", 1, KEY_ORDER_SEQUENTIAL}}, 1, .keys = {1, 7}, .key_slices = true};
    begin(&plan, 3);
    assert_string_equal(words_next_sent(0, 3), "1 2 1 ");
    assert_string_equal(words_next_sent(1, 3), "3 4 3 ");
    assert_string_equal(words_next_sent(2, 4), "5 6 7 5 ");
    plan.keys = (struct mix_range){CYCLE_KEY_MAX, CYCLE_KEY_MAX};
    begin(&plan, 3);
    assert_string_equal(words_next_sent(1, 2), "4000000000 4000000000 ");
}

static void numbers_follow_their_distribution(void **state)
{
    enum { DRAWS = 20000, FIRST = 100, KEYS = 6 };
    static const struct {
        enum key_order order;
        double shares[KEYS];
    } cases[] = {{KEY_ORDER_RANDOM, {0.167, 0.167, 0.167, 0.167, 0.167, 0.167}},
                 {KEY_ORDER_GAUSSIAN, {0.021, 0.136, 0.342, 0.342, 0.136, 0.021}},
                 {KEY_ORDER_ZIPF, {0.408, 0.204, 0.136, 0.102, 0.082, 0.068}}};
    for (unsigned i = 0; i < count_of(cases); i++) {
        struct cycle_plan plan = {
            {{"__key__", 1, cases[i].order}}, 1, .keys = {FIRST, FIRST + KEYS - 1}};
        double seen[KEYS] = {0};
        begin(&plan, 1);
        for (unsigned n = 0; n < DRAWS; n++) {
            int key = atoi(words_next_sent(0, 1));
            assert_in_range(key, FIRST, FIRST + KEYS - 1);
            seen[key - FIRST]++;
        }
        for (unsigned k = 0; k < KEYS; k++)
            assert_true(fabs(seen[k] / DRAWS - cases[i].shares[k]) < 0.012);
    }
}

static void random_values_differ_and_cover_their_sizes(void **state)
{
    struct cycle_plan plan = {
        {{"__data__", .repeat = 1}}, 1, .value_bytes = {4104, 4105}, .random_values = true};
    const size_t head = strlen("*1\r\n$4104\r\n");
    unsigned seen[2] = {0};
    uint8_t previous[8] = {0};
    begin(&plan, 1);
    for (unsigned n = 0; n < 200; n++) {
        struct slice request = bytes_next(0, 1);
        size_t len = request.len - head - 2;
        assert_in_range(len, 4104, 4105);
        assert_int_equal(atoi((const char *)request.data + strlen("*1\r\n$")), len);
        assert_memory_not_equal(request.data + head, previous, sizeof(previous));
        assert_memory_not_equal(request.data + head + 4000, request.data + head + 4008, 8);
        memcpy(previous, request.data + head, sizeof(previous));
        seen[len - 4104]++;
    }
    assert_in_range(seen[0], 70, 130);
}

static void requests_depend_on_the_seed_and_the_connection_but_not_the_lcore(void **state)
{
    struct cycle_plan plan = {{{"__key__", .repeat = 1}}, 1, .keys = {0, CYCLE_KEY_MAX}};
    char third[1024];
    begin(&plan, 4);
    strcpy(third, words_next_sent(2, 5));
    assert_string_not_equal(words_next_sent(1, 5), third);
    begin_share(&plan, (struct cycle_share){2, 2, 4}, 1);
    assert_string_equal(words_next_sent(0, 5), third);
    begin_share(&plan, (struct cycle_share){2, 2, 4}, 2);
    assert_string_not_equal(words_next_sent(0, 5), third);
}

static void printing_writes_the_counted_requests_of_each_connection(void **state)
{
    struct cycle_plan plan = {{{"__key__", 1, KEY_ORDER_SEQUENTIAL}},
                              1,
                              .requests = 2,
                              .keys = {1, 8},
                              .key_slices = true};
    char text[128] = "";
    FILE *file = fmemopen(text, sizeof(text), "w");
    begin(&plan, 2);
    assert_int_equal(cycle_available(cycle, 1, 10), 2);
    assert_false(cycle_ended(cycle));
    assert_true(cycle_print(cycle, file));
    fclose(file);
    assert_string_equal(text,
                        "*1\r\n$1\r\n1\r\n*1\r\n$1\r\n2\r\n*1\r\n$1\r\n5\r\n*1\r\n$1\r\n6\r\n");
    assert_true(cycle_ended(cycle));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(quotes_escapes_and_placeholders_are_encoded),
        cmocka_unit_test(a_template_may_be_long),
        cmocka_unit_test_setup(invalid_templates_are_refused, end),
        cmocka_unit_test(each_connection_repeats_the_steps_in_order),
        cmocka_unit_test(slices_divide_the_range),
        cmocka_unit_test(numbers_follow_their_distribution),
        cmocka_unit_test(random_values_differ_and_cover_their_sizes),
        cmocka_unit_test(requests_depend_on_the_seed_and_the_connection_but_not_the_lcore),
        cmocka_unit_test(printing_writes_the_counted_requests_of_each_connection),
    };
    return cmocka_run_group_tests(tests, NULL, end);
}
