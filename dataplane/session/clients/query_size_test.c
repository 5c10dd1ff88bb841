#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>
#include "query_size.h"
#include "rng.h"

#define KB ((size_t)1024)
#define MB (KB * KB)
#define COMMAND_MAX (40 * MB)
#define SEGMENT_BYTES 1448

static uint8_t command[COMMAND_MAX];
static size_t command_len;

static void command_begin(size_t argc)
{
    command_len = (size_t)sprintf((char *)command, "*%zu\r\n", argc);
}

/* The parser does not read the argument's bytes. */
static void command_add(size_t len)
{
    command_len += (size_t)sprintf((char *)command + command_len, "$%zu\r\n", len) + len;
    command[command_len++] = '\r';
    command[command_len++] = '\n';
}

struct reception {
    size_t size;  /* of the last buffer */
    size_t moved; /* bytes */
};

/* Receives the command in segments. Checks that neither the buffer nor the table of arguments is
 * ever far ahead of the data. */
static struct reception receive(unsigned factor)
{
    const struct resp_limits limits = {
        .bulk_max_bytes = 512 * MB, .inline_max_bytes = RESP_INLINE_MAX, .authenticated = true};
    struct resp_parser parser;
    struct reception r = {0};
    resp_parser_init(&parser);
    for (size_t len = 0; len < command_len;) {
        size_t need = len + SEGMENT_BYTES < command_len ? len + SEGMENT_BYTES : command_len;
        if (need > r.size) {
            struct query_growth g = {&parser, r.size, need, 1024 * MB};
            r.size = query_size_next(&g, factor);
            r.moved += len;
            size_t rounding = r.size <= QUERY_SMALL_MAX ? 2 : 1;
            assert_in_range(r.size, need, need > QUERY_TRUST_MIN ? need * factor * rounding : KB);
        }
        len = need;
        struct slice room[8];
        struct resp_command parsed;
        assert_int_not_equal(
            resp_parse(&parser, slice_from(command, len), &limits, room, 8, &parsed), RESP_INVALID);
        if (!resp_parser_idle(&parser)) {
            assert_true(parser.table_size <= RESP_TABLE_AHEAD_FACTOR * (parser.argc + 1));
            assert_true(resp_parser_mem_bytes(&parser) >= parser.table_size * sizeof(room[0]));
        }
    }
    resp_parser_free(&parser);
    return r;
}

static void one_large_value_hardly_moves_and_fills_its_buffer(void **state)
{
    for (size_t len = 70 * KB; len < 32 * MB; len += len / 3) {
        for (size_t options = 0; options <= 12; options += 2) {
            command_begin(3 + options);
            command_add(3);
            command_add(10);
            command_add(len);
            for (size_t i = 0; i < options; i++)
                command_add(3);
            struct reception r = receive(QUERY_AHEAD_FACTOR);
            assert_in_range(r.size, len, len + 17 * KB);
            assert_in_range(r.moved, 0, len / 16 + 8 * KB);
            r = receive(QUERY_AHEAD_FACTOR_SCARCE);
            assert_in_range(r.size, len, len + 17 * KB);
            assert_in_range(r.moved, 0, len + 2 * QUERY_SMALL_MAX);
        }
    }
}

static void many_similar_arguments_hardly_move(void **state)
{
    for (size_t len = 100; len < MB; len *= 3) {
        size_t pairs = 24 * MB / len;
        command_begin(1 + 2 * pairs);
        command_add(4);
        for (size_t i = 0; i < pairs; i++) {
            command_add(10);
            command_add(len);
        }
        struct reception r = receive(QUERY_AHEAD_FACTOR);
        assert_in_range(r.size, command_len, 2 * command_len);
        assert_in_range(r.moved, 0, command_len / 4);
    }
}

static void a_command_of_a_few_segments_moves_once(void **state)
{
    for (size_t fields = 1; fields <= 15; fields++) {
        command_begin(2 + 2 * fields);
        command_add(4);
        command_add(10);
        for (size_t i = 0; i < fields; i++) {
            command_add(6);
            command_add(1000);
        }
        assert_in_range(receive(QUERY_AHEAD_FACTOR).moved, 0, SEGMENT_BYTES);
    }
}

static void an_announced_count_alone_allocates_little(void **state)
{
    command_begin(INT32_MAX);
    for (size_t i = 0; i < 100000; i++)
        command_add(1);
    (void)receive(QUERY_AHEAD_FACTOR);
}

static void moves_are_linear_for_any_shape(void **state)
{
    struct rng rng;
    rng_seed(&rng, 1);
    for (int round = 0; round < 100; round++) {
        size_t argc = 1 + rng_below(&rng, (uint64_t)1 << rng_below(&rng, 12));
        command_begin(argc);
        for (size_t i = 0; i < argc; i++) {
            unsigned bits = command_len < 16 * MB ? (unsigned)rng_below(&rng, 23) : 8;
            command_add(rng_below(&rng, (uint64_t)1 << bits));
        }
        assert_in_range(receive(QUERY_AHEAD_FACTOR).moved, 0, 6 * command_len);
        assert_in_range(receive(QUERY_AHEAD_FACTOR_SCARCE).moved, 0, 6 * command_len);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_large_value_hardly_moves_and_fills_its_buffer),
        cmocka_unit_test(many_similar_arguments_hardly_move),
        cmocka_unit_test(a_command_of_a_few_segments_moves_once),
        cmocka_unit_test(an_announced_count_alone_allocates_little),
        cmocka_unit_test(moves_are_linear_for_any_shape),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
