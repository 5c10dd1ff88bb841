#include "aof_manifest.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

static bool parse(struct aof_manifest *m, const char *text, char error[AOF_ERROR_SIZE])
{
    return aof_manifest_parse(m, slice_str(text), error);
}

/* As redis-server 7.0.15 wrote it. */
static void test_files_are_listed_as_they_stand(void **state)
{
    static const char kept[] = "file appendonly.aof.2.base.rdb seq 2 type b\n"
                               "file appendonly.aof.3.incr.aof seq 3 type i\n"
                               "file appendonly.aof.4.incr.aof seq 4 type i\n";
    char text[512], error[AOF_ERROR_SIZE];
    struct aof_manifest m;
    size_t len;
    snprintf(text, sizeof(text), "# a comment\n%sfile old seq 1 type h\n", kept);
    assert_true(parse(&m, text, error));
    assert_int_equal(aof_manifest_seq(&m, AOF_INCR), 4);
    char *printed = aof_manifest_print(&m, &len);
    assert_int_equal(len, strlen(kept));
    assert_string_equal(printed, kept);
    free(printed);
    aof_manifest_free(&m);
}

/* As redis-server 8 writes it. */
static void test_pairs_of_newer_versions_are_passed_over(void **state)
{
    static const char text[] = "file a.1.base.rdb seq 1 type b\n"
                               "file a.1.incr.aof seq 1 type i startoffset 0 endoffset 4711\n"
                               "colour blue file a.2.incr.aof seq 2 type i startoffset 4711\n";
    char error[AOF_ERROR_SIZE];
    struct aof_manifest m;
    assert_true(parse(&m, text, error));
    assert_int_equal(m.count, 3);
    assert_string_equal(m.files[2].name, "a.2.incr.aof");
    assert_int_equal(m.files[2].seq, 2);
    aof_manifest_free(&m);
}

static void test_an_edited_manifest_may_have_any_line_ends(void **state)
{
    char error[AOF_ERROR_SIZE];
    struct aof_manifest m;
    assert_true(parse(&m, "\xef\xbb\xbf#\rfile a seq 1 type b\r\nfile b seq 1 type i\r", error));
    assert_int_equal(m.count, 2);
    aof_manifest_free(&m);
}

static void test_a_base_comes_first(void **state)
{
    struct aof_manifest m = {0};
    assert_true(aof_manifest_add(&m, &(struct aof_file){.name = "i", .seq = 7, .type = AOF_INCR}));
    assert_true(aof_manifest_add(&m, &(struct aof_file){.name = "b", .seq = 1, .type = AOF_BASE}));
    assert_string_equal(m.files[0].name, "b");
    assert_string_equal(m.files[1].name, "i");
    aof_manifest_free(&m);
}

static void refused(const char *text, const char *why)
{
    char error[AOF_ERROR_SIZE];
    struct aof_manifest m;
    assert_false(parse(&m, text, error));
    assert_string_equal(error, why);
    assert_null(m.files);
}

static void test_what_is_wrong_is_told(void **state)
{
    refused("", "line 0: the manifest is empty");
    refused("file a seq 1 type i", "line 1: invalid manifest line");
    refused("file a seq 1 type x\n", "line 1: invalid manifest line");
    refused("file a seq 0 type i\n", "line 1: invalid manifest line");
    refused("file ../a seq 1 type i\n", "line 1: invalid manifest line");
    refused("file a seq 1 type i more\n", "line 1: invalid manifest line");
    refused("file a seq 1\n", "line 1: invalid manifest line");
    refused("file a seq one type i\n", "line 1: invalid manifest line");
    refused("\n", "line 1: invalid manifest line");
    refused("file a seq 1 type b\nfile b seq 2 type b\n", "line 2: more than one base file");
    refused("file a seq 2 type i\nfile b seq 2 type i\n",
            "line 2: the incremental files are out of order");
}

static unsigned failing_reallocs;

void *__real_realloc(void *memory, size_t size);
void *__wrap_realloc(void *memory, size_t size);

void *__wrap_realloc(void *memory, size_t size)
{
    if (failing_reallocs == 0)
        return __real_realloc(memory, size);
    failing_reallocs--;
    return NULL;
}

/* With appendfsync always, the node exits if a file cannot be added to the manifest. */
static void test_adding_survives_a_failed_allocation(void **state)
{
    char error[AOF_ERROR_SIZE];
    struct aof_manifest m;
    assert_true(parse(&m, "file a seq 1 type b\nfile b seq 1 type i\n", error));
    struct aof_file next = m.files[1];
    next.seq = 2;
    failing_reallocs = 1;
    assert_true(aof_manifest_add(&m, &next));
    assert_int_equal(failing_reallocs, 0);
    assert_int_equal(aof_manifest_seq(&m, AOF_INCR), 2);
    aof_manifest_free(&m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_files_are_listed_as_they_stand),
        cmocka_unit_test(test_pairs_of_newer_versions_are_passed_over),
        cmocka_unit_test(test_an_edited_manifest_may_have_any_line_ends),
        cmocka_unit_test(test_a_base_comes_first),
        cmocka_unit_test(test_what_is_wrong_is_told),
        cmocka_unit_test(test_adding_survives_a_failed_allocation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
