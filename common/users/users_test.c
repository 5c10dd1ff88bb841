#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include "test_users.h"
#include "users_change.h"

static void put(struct users **draft, const char *name, const char *word)
{
    struct rules_place place;
    struct slice words[] = {slice_str(word), slice_str("on")};
    struct rules *rules = rules_edit(NULL, false);
    assert_int_equal(rules_set(rules, words, 2, &place), RULES_OK);
    users_set(draft, slice_str(name), rules);
}

static const struct users_row *find(const char *name)
{
    return users_find(users_get(), slice_str(name));
}

static void test_default(void **state)
{
    const struct users *users = users_get();
    assert_int_equal(users->count, 1);
    assert_ptr_equal(find("default"), &users->rows[0]);
    assert_true(users->rows[0].rules->everything);
    assert_true(users_are_open(users));
    users_set_default_password(slice_str("secret"));
    assert_false(users_are_open(users_get()));
    assert_null(users_authenticate(users_get(), slice_str("default"), slice_str("other")));
    assert_non_null(users_authenticate(users_get(), slice_str("default"), slice_str("secret")));
    users_set_default_password(slice_from(NULL, 0));
    assert_true(users_are_open(users_get()));
}

static void test_change(void **state)
{
    uint32_t version = atomic_load(&users_version);
    struct users *draft = users_draft();
    put(&draft, "bob", ">b");
    put(&draft, "ann", ">a");
    put(&draft, "cid", ">c");
    put(&draft, "ann", ">A"); /* replaced before it was published */
    assert_null(find("bob"));
    users_publish(draft);
    assert_int_not_equal(atomic_load(&users_version), version);
    assert_int_equal(users_get()->count, 4);
    version = users_get()->version;
    assert_non_null(users_row_of(users_get(), users_row_index(users_get(), find("bob")), version));
    uint32_t row = users_row_index(users_get(), find("bob"));
    assert_non_null(users_authenticate(users_get(), slice_str("ann"), slice_str("A")));
    assert_null(users_authenticate(users_get(), slice_str("ann"), slice_str("a")));
    assert_null(users_authenticate(users_get(), slice_str("nobody"), slice_str("a")));

    draft = users_draft();
    assert_true(users_delete(draft, slice_str("bob")));
    assert_false(users_delete(draft, slice_str("bob")));
    put(&draft, "dan", ">d");
    users_publish(draft);
    assert_null(find("bob"));
    assert_int_equal(users_row_index(users_get(), find("dan")), row); /* reuses the row */
    assert_null(users_row_of(users_get(), row, version | USERS_LIMITED));
    assert_non_null(users_row_of(users_get(), row, users_get()->version));
    assert_non_null(find("ann"));
}

static void test_discard(void **state)
{
    const struct users *users = users_get();
    struct users *draft = users_draft();
    put(&draft, "eve", ">e");
    put(&draft, "ann", ">e");
    users_delete(draft, slice_str("cid"));
    users_discard(draft);
    assert_ptr_equal(users_get(), users);
    assert_null(find("eve"));
    assert_non_null(users_authenticate(users, slice_str("ann"), slice_str("A")));
    assert_non_null(users_authenticate(users, slice_str("cid"), slice_str("c")));
}

/* ---- concurrent readers ---- */

static _Atomic(bool) over;

/* Every table that a reader sees is consistent: cat's password corresponds to its permissions. */
static void *reader_main(void *arg)
{
    static const char *const passwords[] = {"x", "y"};
    _Atomic(bool) *has_read = arg;
    qsbr_register();
    while (!atomic_load(&over)) {
        const struct users *users = users_get();
        const struct users_row *cat = users_find(users, slice_str("cat"));
        if (cat) {
            bool reads = selector_has_command(&cat->rules->selectors[0], GET);
            CHECK(users_authenticate(users, cat->name, slice_str(passwords[reads])) == cat);
            CHECK(!users_authenticate(users, cat->name, slice_str(passwords[!reads])));
            CHECK(users_row_of(users, users_row_index(users, cat), users->version) == cat);
            atomic_store_explicit(has_read, true, memory_order_relaxed);
        }
        qsbr_quiescent();
    }
    qsbr_unregister();
    return NULL;
}

static void test_readers(void **state)
{
    pthread_t readers[2];
    _Atomic(bool) has_read[2] = {false, false};
    char err[USERS_ERROR_SIZE];
    const struct slice cat = slice_str("cat"),
                       x[] = {slice_str("reset"), slice_str("on"), slice_str(">x")},
                       y[] = {slice_str("reset"), slice_str("on"), slice_str(">y"),
                              slice_str("+get")};
    for (size_t i = 0; i < count_of(readers); i++)
        assert_int_equal(pthread_create(&readers[i], NULL, reader_main, &has_read[i]), 0);
    /* The changes can take less time than a reader needs to get a CPU. */
    for (unsigned i = 0; i < 3000 || !atomic_load(&has_read[0]) || !atomic_load(&has_read[1]);
         i++) {
        assert_true(users_change(cat, i % 2 ? x : y, i % 2 ? 3 : 4, false, err));
        if (i % 7 == 0)
            assert_int_equal(users_remove(&cat, 1), 1);
        qsbr_quiescent();
    }
    atomic_store(&over, true);
    qsbr_offline();
    for (size_t i = 0; i < count_of(readers); i++)
        assert_int_equal(pthread_join(readers[i], NULL), 0);
    qsbr_online();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_default),
        cmocka_unit_test(test_change),
        cmocka_unit_test(test_discard),
        cmocka_unit_test(test_readers),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
