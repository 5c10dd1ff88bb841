#include "name_lookup.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <unistd.h>
#include "test_resolver.h"

#define MAX 3

static struct name_lookup *begin(const char *name)
{
    return name_lookup_begin(slice_str(name), AF_UNSPEC, MAX);
}

static const struct name_answer *wait_for(struct name_lookup *l)
{
    const struct name_answer *answer;
    assert_non_null(l);
    while ((answer = name_lookup_answer(l)) == NULL)
        usleep(1000);
    return answer;
}

static void test_answers(void **state)
{
    struct name_lookup *l = begin("two.test");
    const struct name_answer *answer = wait_for(l);
    assert_int_equal(answer->count, 2);
    assert_memory_equal(answer->addresses[0], "\xfd\x77\0\0\0\0\0\0\0\0\0\0\0\0\0\x09", 16);
    assert_memory_equal(answer->addresses[1], "\0\0\0\0\0\0\0\0\0\0\xff\xff\x0a\0\0\x09", 16);
    name_lookup_end(l);
    l = begin("none.test");
    answer = wait_for(l);
    assert_int_equal(answer->count, 0);
    assert_string_equal(answer->why, gai_strerror(EAI_NONAME));
    name_lookup_end(l);
}

/* A hanging resolver blocks no caller and uses a bounded number of threads. */
static void test_hangs(void **state)
{
    struct name_lookup *slow[MAX], *l;
    pthread_mutex_lock(&test_resolver.slow);
    for (unsigned i = 0; i < MAX; i++) {
        slow[i] = begin("slow.test");
        assert_non_null(slow[i]);
        assert_null(name_lookup_answer(slow[i]));
    }
    assert_null(begin("db.test"));
    for (unsigned i = 1; i < MAX; i++)
        name_lookup_end(slow[i]); /* their threads still count */
    assert_null(begin("db.test"));
    /* a caller with a higher limit */
    l = name_lookup_begin(slice_str("db.test"), AF_INET, MAX + 1);
    assert_int_equal(wait_for(l)->count, 1);
    name_lookup_end(l);
    pthread_mutex_unlock(&test_resolver.slow);
    assert_int_equal(wait_for(slow[0])->count, 1);
    name_lookup_end(slow[0]);
    while ((l = begin("db.test")) == NULL)
        usleep(1000);
    assert_int_equal(wait_for(l)->count, 1);
    name_lookup_end(l);
    name_lookup_end(NULL);
}

static void test_names(void **state)
{
    static const char *const good[] = {"a",       "db-1.lab",     "10.0.0.1",
                                       "fd77::1", "fe80::1%eth0", "_x"};
    static const char *const bad[] = {"", "a b", "a\r\nb", "a\"b", "h\xc3\xb6st"};
    char name[HOST_NAME_MAX_LEN + 1];
    for (size_t i = 0; i < sizeof(good) / sizeof(*good); i++)
        assert_true(host_name_valid(slice_str(good[i])));
    for (size_t i = 0; i < sizeof(bad) / sizeof(*bad); i++)
        assert_false(host_name_valid(slice_str(bad[i])));
    memset(name, 'a', sizeof(name));
    assert_true(host_name_valid(slice_from(name, HOST_NAME_MAX_LEN)));
    assert_false(host_name_valid(slice_from(name, sizeof(name))));
    assert_false(host_name_valid(slice_from("a\0b", 3)));
    assert_null(begin(""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_answers),
        cmocka_unit_test(test_hangs),
        cmocka_unit_test(test_names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
