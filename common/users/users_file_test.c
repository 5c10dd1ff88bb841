#include <stdlib.h>
#include "test_users.h"
#include "text.h"
#include "users_file.h"

static bool load(const char *text, const char *password, char err[USERS_ERROR_SIZE])
{
    struct users_file file;
    if (!users_file_read(slice_str(text), "users.acl", false, &file, err))
        return false;
    users_file_apply(&file, slice_str(password));
    return true;
}

static void expect_users(const char *want)
{
    char *text = users_print(users_get());
    assert_string_equal(text, want);
    free(text);
}

static void test_load(void **state)
{
    static const char first[] =
        "user ann on sanitize-payload resetchannels -@all +get (~b resetchannels -@all)\n"
        "user bob off sanitize-payload resetchannels -@all\n"
        "user default on nopass sanitize-payload ~* &* +@all\n";
    char err[USERS_ERROR_SIZE];
    assert_true(load("user bob\r\n\n  user\tann on +get (~b )", "", err));
    expect_users(first);
    assert_true(load("\xef\xbb\xbf# CR\ruser bob\ruser ann on +get (~b )\r", "", err));
    expect_users(first);
    assert_false(
        users_file_read(slice_from("\xff\xfeu\0s\0", 6), "f", false, &(struct users_file){0}, err));
    assert_string_equal(err, "f:1: the line contains a zero byte: is the file in UTF-16?");
    assert_true(load(first, "", err));
    expect_users(first);
    /* As Redis 7.0 and slotwire 0.6.0 save them. */
    assert_true(load("user ann on resetchannels -@all +get (~b resetchannels -@all)\n"
                     "user bob off resetchannels -@all\nuser default on nopass ~* &* +@all\n",
                     "", err));
    expect_users(first);
    /* A user that is in both files keeps its identity. */
    uint32_t row = users_row_index(users_get(), users_find(users_get(), slice_str("ann")));
    uint32_t version = users_get()->version;
    assert_true(load("user default on >p ~* +@all\nuser ann on", "", err));
    assert_non_null(users_row_of(users_get(), row, version));
    assert_null(users_find(users_get(), slice_str("bob")));
    /* A file without the default user resets that user to requirepass. */
    assert_true(load("", "secret", err));
    assert_int_equal(users_get()->count, 1);
    assert_null(users_authenticate(users_get(), slice_str("default"), slice_str("p")));
    assert_non_null(users_authenticate(users_get(), slice_str("default"), slice_str("secret")));
}

static void test_damaged(void **state)
{
    static const struct {
        const char *text, *err;
    } rows[] = {
        {"ann on", "users.acl:1: the line must start with 'user' followed by the username."},
        {"user", "users.acl:1: the line must start with 'user' followed by the username."},
        {"role r +get\nuser a on (+get ~a) role=r",
         "users.acl:1: ACL roles of Valkey 9.2 are not supported; give each user the role's rules "
         "as a selector, in parentheses. users.acl:2: ACL roles of Valkey 9.2 are not supported; "
         "give each user the role's rules as a selector, in parentheses."},
        {"user a on\nuser b on\nuser a off", "users.acl:3: Duplicate user 'a'."},
        {"user a on\nuser b +what -@what",
         "users.acl:2: Error in ACL SETUSER modifier '+what': Unknown command or category name in "
         "ACL."},
        {"user a #hush-hush",
         "users.acl:1: Error in ACL SETUSER modifier '(redacted)': The password "
         "hash must be exactly 64 characters and contain only lowercase "
         "hexadecimal characters."},
        {"user a (+get >hush-hush)",
         "users.acl:1: Error in ACL SETUSER modifier '(+get (redacted)': Syntax error."},
        {"user a (\">hush-hush\")",
         "users.acl:1: Error in ACL SETUSER modifier '(redacted)': Syntax error."},
        {"user a (>hush-hush",
         "users.acl:1: Unmatched parenthesis in acl selector starting at '(redacted)'.."},
        {"user a (+get",
         "users.acl:1: Unmatched parenthesis in acl selector starting at '(+get'.."},
        {"user a what\nuser b\nuser c what", "users.acl:1: Error in ACL SETUSER modifier 'what': "
                                             "Syntax error. users.acl:3: Error in ACL "
                                             "SETUSER modifier 'what': Syntax error."},
    };
    char err[USERS_ERROR_SIZE];
    assert_true(load("user ann on", "", err));
    char *before = users_print(users_get());
    for (size_t i = 0; i < count_of(rows); i++) {
        assert_false(load(rows[i].text, "", err));
        assert_string_equal(err, rows[i].err);
        expect_users(before);
    }
    free(before);
}

/* Every prefix of a file is either rejected or round-trips. */
static void test_truncated(void **state)
{
    static const char text[] =
        "user ann on #148de9c5a7a44d19e56cd9ae1a554bf67847afb0c58f6e12fa29ac7d"
        "dfca9940 ~a* %R~b resetchannels &n -@all +get +select|0 (~c +@all)\n"
        "user default on nopass ~* &* +@all -config +config|get\n";
    char err[USERS_ERROR_SIZE];
    for (size_t len = 0; len < sizeof(text); len++) {
        struct users_file file;
        if (!users_file_read(slice_from(text, len), "f", false, &file, err)) {
            assert_true(err[0] != '\0');
            continue;
        }
        users_file_apply(&file, slice_str(""));
        char *words = users_print_words(users_get(), slice_str(""));
        struct users_file again;
        assert_true(users_file_read_words(words, false, &again, err));
        users_file_apply(&again, slice_str(""));
        char *same = users_print_words(users_get(), slice_str(""));
        assert_string_equal(words, same);
        free(words);
        free(same);
    }
}

static void test_words(void **state)
{
    char err[USERS_ERROR_SIZE];
    struct users_file file;
    assert_true(
        users_file_read_words("ann\non\n>my pass\n(~a +get)\n\ndefault\non\nnopass\n~*\n&*\n"
                              "+@all\n\n",
                              false, &file, err));
    assert_int_equal(file.count, 2);
    users_file_apply(&file, slice_str(""));
    assert_non_null(users_authenticate(users_get(), slice_str("ann"), slice_str("my pass")));
    char *words = users_print_words(users_get(), slice_str(""));
    assert_non_null(strstr(words, "\n(~a\nresetchannels\n-@all\n+get)\n\n"));
    assert_null(strstr(words, "default")); /* omitted: it has its initial rules */
    free(words);
    words = users_print_words(users_get(), slice_str("secret"));
    assert_non_null(strstr(words, "default\non\nnopass\nsanitize-payload\n~*\n&*\n+@all\n\n"));
    free(words);
}

/* ACL SAVE writes the default user too. */
static void test_the_most_users_are_read_back(void **state)
{
    char err[USERS_ERROR_SIZE];
    struct text text = {0};
    for (unsigned i = 1; i < USERS_MAX; i++)
        text_printf(&text, "user u%u\n", i);
    assert_true(load(text.data, "", err));
    char *saved = users_print(users_get());
    assert_true(load(saved, "", err));
    assert_int_equal(users_get()->count, USERS_MAX);
    text_printf(&text, "user another\n");
    assert_false(load(text.data, "", err));
    assert_non_null(strstr(err, "more than 65534 users"));
    free(saved);
    free(text.data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_load),
        cmocka_unit_test(test_damaged),
        cmocka_unit_test(test_truncated),
        cmocka_unit_test(test_words),
        cmocka_unit_test(test_the_most_users_are_read_back),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
