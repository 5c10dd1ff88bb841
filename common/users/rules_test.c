#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include "test_commands.h"

#define WORDS_MAX 32
#define HASH_OF_P "148de9c5a7a44d19e56cd9ae1a554bf67847afb0c58f6e12fa29ac7ddfca9940"

static int setup(void **state)
{
    rules_commands_set(test_commands, count_of(test_commands));
    return 0;
}

/* Applies space-separated rules. */
static enum rules_error set(struct rules *rules, const char *text, struct rules_place *place)
{
    struct slice words[WORDS_MAX];
    uint32_t count = 0;
    for (const char *at = text; *at; at += *at == ' ') {
        assert_true(count < WORDS_MAX);
        words[count++] = slice_from(at, strcspn(at, " "));
        at += words[count - 1].len;
    }
    return rules_set(rules, words, count, place);
}

static struct rules *made(const char *text)
{
    struct rules_place place;
    struct rules *rules = rules_edit(NULL, false);
    assert_int_equal(set(rules, text, &place), RULES_OK);
    return rules;
}

static void expect_text(const struct rules *rules, const char *want)
{
    assert_string_equal(rules->text, want);
}

/* Expects words to print as want, and want to round-trip. */
static void expect_print(const char *words, const char *want)
{
    struct rules *rules = made(words);
    expect_text(rules, want);
    struct rules_place place;
    struct rules *copy = rules_edit(rules, false);
    assert_int_equal(rules_set(copy, NULL, 0, &place), RULES_OK);
    expect_text(copy, want);
    rules_free(copy);
    rules_free(rules);
    struct rules *again = made(want);
    expect_text(again, want);
    rules_free(again);
}

static void test_print(void **state)
{
    expect_print("", "off sanitize-payload resetchannels -@all");
    expect_print("on nopass ~* &* +@all", "on nopass sanitize-payload ~* &* +@all");
    expect_print("on >p >p +get", "on sanitize-payload #" HASH_OF_P " resetchannels -@all +get");
    expect_print("on #" HASH_OF_P " <p", "on sanitize-payload resetchannels -@all");
    expect_print(">p nopass", "off nopass sanitize-payload resetchannels -@all");
    expect_print("nopass >p", "off sanitize-payload #" HASH_OF_P " resetchannels -@all");
    expect_print("%R~a* %w~a* %RW~b %W~c &n* &n*",
                 "off sanitize-payload ~a* ~b %W~c resetchannels &n* -@all");
    expect_print(
        "+@all -config +config|get +select|0 -select +select|0 +select|1",
        "off sanitize-payload resetchannels +@all -config +config|get -select +select|0 +select|1");
    expect_print("+@string -set", "off sanitize-payload resetchannels -@all +@string -set");
    expect_print("~a (+get ~b) (%R~c &d +@all)",
                 "off sanitize-payload ~a resetchannels -@all (~b resetchannels -@all +get) "
                 "(%R~c resetchannels &d +@all)");
    expect_print("on nopass ~* &* +@all (+get) reset", "off sanitize-payload resetchannels -@all");
    expect_print("skip-sanitize-payload (+get) clearselectors",
                 "off skip-sanitize-payload resetchannels -@all");
    expect_print("allkeys allchannels allcommands resetkeys nocommands",
                 "off sanitize-payload &* -@all");
}

static void test_open_channels(void **state)
{
    struct rules_place place;
    struct rules *rules = rules_edit(NULL, true);
    assert_int_equal(set(rules, "", &place), RULES_OK);
    expect_text(rules, "off sanitize-payload &* -@all");
    assert_int_equal(set(rules, "resetchannels (+get)", &place), RULES_OK);
    expect_text(rules, "off sanitize-payload resetchannels -@all (&* -@all +get)");
    assert_int_equal(set(rules, "reset", &place), RULES_OK);
    expect_text(rules, "off sanitize-payload &* -@all");
    rules_free(rules);
}

static void test_faults(void **state)
{
    static const struct {
        const char *words;
        enum rules_error fault;
        uint32_t at;
    } rows[] = {
        {"on what", RULES_SYNTAX, 1},
        {"+nothing", RULES_UNKNOWN, 0},
        {"-nothing", RULES_UNKNOWN, 0},
        {"+@nothing", RULES_UNKNOWN, 0},
        {"+", RULES_UNKNOWN, 0},
        {"+config|nothing", RULES_UNKNOWN, 0},
        {"+nothing|get", RULES_UNKNOWN, 0},
        {"+select|", RULES_SYNTAX, 0},
        {"-select|0", RULES_UNKNOWN, 0},
        {"+config|get|a", RULES_SUB_ARGUMENT, 0},
        {"~* ~a", RULES_KEYS_OPEN, 1},
        {"on &* &a", RULES_CHANNELS_OPEN, 2},
        {"%X~a", RULES_SYNTAX, 0},
        {"%RR~a", RULES_SYNTAX, 0},
        {"%~a", RULES_SYNTAX, 0},
        {"%", RULES_SYNTAX, 0},
        {"~a\tb", RULES_SYNTAX, 0},
        {"&a\tb", RULES_SYNTAX, 0},
        {"<p", RULES_NO_PASSWORD, 0},
        {"!" HASH_OF_P, RULES_NO_PASSWORD, 0},
        {"#12", RULES_BAD_HASH, 0},
        {"!12", RULES_BAD_HASH, 0},
        {"#148DE9C5A7A44D19E56CD9AE1A554BF67847AFB0C58F6E12FA29AC7DDFCA9940", RULES_BAD_HASH, 0},
        {"on (+get ~a", RULES_UNMATCHED, 1},
        {"(", RULES_UNMATCHED, 0},
        {")", RULES_SYNTAX, 0},
        {"(on)", RULES_SYNTAX, 0},
        {"(>p)", RULES_SYNTAX, 0},
        {"(~\"a\\\"b\")", RULES_SYNTAX, 0},
        {"(~a))", RULES_SYNTAX, 0},
        {"((+get))", RULES_SYNTAX, 0},
    };
    for (size_t i = 0; i < count_of(rows); i++) {
        struct rules_place place;
        struct rules *rules = rules_edit(NULL, false);
        assert_int_equal(set(rules, rows[i].words, &place), rows[i].fault);
        assert_int_equal(place.at, rows[i].at);
        assert_true(rules_error_text(rows[i].fault)[0] != '\0');
        rules_free(rules);
    }
}

static bool key_fits(const struct rules *rules, const char *key, unsigned perms)
{
    const struct rules_selector *first = &rules->selectors[0];
    bool allowed = selector_allows_key(first, slice_str(key), perms, RULES_MATCH_COMPILED);
    assert_int_equal(allowed, selector_allows_key(first, slice_str(key), perms, RULES_MATCH_GLOB));
    return allowed;
}

static void test_keys(void **state)
{
    struct rules *rules = made("~app:* %R~r[12] %W~w* %R~log*x");
    assert_true(key_fits(rules, "app:1", RULES_READ | RULES_WRITE));
    assert_true(key_fits(rules, "app:", RULES_READ));
    assert_false(key_fits(rules, "app", RULES_READ));
    assert_false(key_fits(rules, "", 0));
    assert_true(key_fits(rules, "r1", RULES_READ));
    assert_false(key_fits(rules, "r1", RULES_READ | RULES_WRITE));
    assert_false(key_fits(rules, "r3", RULES_READ));
    assert_true(key_fits(rules, "w", RULES_WRITE));
    assert_false(key_fits(rules, "w", RULES_READ));
    assert_true(key_fits(rules, "w", 0));
    assert_true(key_fits(rules, "log123x", RULES_READ));
    assert_false(selector_reads_all_keys(&rules->selectors[0]));
    rules_free(rules);
    rules = made("%R~*");
    assert_true(key_fits(rules, "a", RULES_READ));
    assert_false(key_fits(rules, "", RULES_READ));
    assert_false(key_fits(rules, "a", RULES_WRITE));
    assert_true(selector_reads_all_keys(&rules->selectors[0]));
    rules_free(rules);
}

/* The fast path agrees with the glob matcher for prefixes and keys of all lengths. */
static void test_fast_path(void **state)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyz";
    char words[64];
    for (int len = 1; len <= 20; len++) {
        sprintf(words, "+get ~%.*s* %%R~x*", len, letters);
        struct rules *rules = made(words);
        for (int key_len = 0; key_len <= 22; key_len++) {
            char key[32];
            memcpy(key, letters, sizeof(letters));
            /* the last pass changes no byte */
            for (int changed = 0; changed <= key_len; changed++) {
                key[changed] ^= changed < key_len;
                struct slice text = slice_from(key, (size_t)key_len);
                bool slow =
                    selector_allows_key(&rules->selectors[0], text, RULES_WRITE, RULES_MATCH_GLOB);
                bool fast = rules_fast_allow(&rules->fast, GET, text, RULES_WRITE);
                assert_int_equal(fast, slow);
                assert_false(rules_fast_allow(&rules->fast, SET, text, RULES_WRITE));
                key[changed] ^= changed < key_len;
            }
        }
        assert_true(rules_fast_allow(&rules->fast, GET, slice_str("x1"), RULES_READ));
        assert_false(rules_fast_allow(&rules->fast, GET, slice_str("x1"), RULES_WRITE));
        rules_free(rules);
    }
}

/* Patterns of all shapes. */
static void test_fast_path_shapes(void **state)
{
    struct rules *rules = made("+get ~a* ~b* ~c* ~d* ~e* ~*:x %R~user:?:* ~[f]");
    static const char *const allowed[] = {"a1", "d", "e1", "k:x", ":x"};
    for (size_t i = 0; i < count_of(allowed); i++)
        assert_true(rules_fast_allow(&rules->fast, GET, slice_str(allowed[i]), RULES_WRITE));
    assert_true(rules_fast_allow(&rules->fast, GET, slice_str("user:1:"), RULES_READ));
    assert_false(rules_fast_allow(&rules->fast, GET, slice_str("user:1:"), RULES_WRITE));
    assert_false(rules_fast_allow(&rules->fast, GET, slice_str("f"), RULES_READ));
    assert_true(key_fits(rules, "f", RULES_READ));
    assert_false(rules_fast_allow(&rules->fast, GET, slice_str("k:y"), RULES_READ));
    rules_free(rules);
}

static void test_channels(void **state)
{
    struct rules *rules = made("&news:* (&a?)");
    assert_true(rules_allow_channel(rules, slice_str("news:1"), false));
    assert_false(rules_allow_channel(rules, slice_str("news:1"), true));
    assert_true(rules_allow_channel(rules, slice_str("news:*"), true));
    assert_true(rules_allow_channel(rules, slice_str("ab"), false));
    assert_false(rules_allow_channel(rules, slice_str("b"), false));
    rules_free(rules);
}

static void test_commands_of_users(void **state)
{
    const struct slice none = {0};
    struct rules *rules = made("+config|get +select|0 +get");
    const struct rules_selector *root = &rules->selectors[0];
    assert_true(selector_allows_command(root, GET, none));
    assert_false(selector_allows_command(root, SET, none));
    assert_true(selector_allows_command(root, CONFIG_GET, slice_str("get")));
    assert_false(selector_allows_command(root, CONFIG_SET, slice_str("set")));
    assert_false(selector_allows_command(root, CONFIG, none));
    assert_true(selector_allows_command(root, SELECT, slice_str("0")));
    assert_false(selector_allows_command(root, SELECT, slice_str("1")));
    assert_false(selector_allows_command(root, SELECT, none));
    rules_free(rules);
    rules = made("+config -config|set");
    assert_true(selector_allows_command(&rules->selectors[0], CONFIG_GET, none));
    assert_false(selector_allows_command(&rules->selectors[0], CONFIG_SET, none));
    rules_free(rules);
}

static void test_everything(void **state)
{
    static const struct {
        const char *words;
        bool everything;
    } rows[] = {
        {"~* &* +@all", true},
        {"~* +@all", false},
        {"&* +@all", false},
        {"~* &* +@all -get", false},
        {"~* &* +@all -get +get", true},
        {"~* &* +@read +@write +@slow +@fast", false}, /* excludes future commands */
        {"(~* &* +@all)", true},
        {"%RW~* &* +@all", false}, /* excludes the empty key */
    };
    for (size_t i = 0; i < count_of(rows); i++) {
        struct rules *rules = made(rows[i].words);
        assert_int_equal(rules->everything, rows[i].everything);
        if (rules->everything) /* or the slow path would never detect the unrestricted user */
            assert_false(rules_fast_allow(&rules->fast, GET, slice_str("k"), RULES_READ));
        rules_free(rules);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_print),      cmocka_unit_test(test_open_channels),
        cmocka_unit_test(test_faults),     cmocka_unit_test(test_keys),
        cmocka_unit_test(test_fast_path),  cmocka_unit_test(test_fast_path_shapes),
        cmocka_unit_test(test_channels),   cmocka_unit_test(test_commands_of_users),
        cmocka_unit_test(test_everything),
    };
    return cmocka_run_group_tests(tests, setup, NULL);
}
