/* Feeds the input to the JSON parser, which must agree with Jansson, to the path compiler and to
 * the CBOR converter. The input also selects a sequence of fragments, because random bytes are
 * rarely valid. Built with JSON_TINY. */
#include <jansson.h>
#include "json/json_cbor.h"
#include "json/json_select.h"
#include "json_check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define DECODE (JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL)

/* The result must not depend on how the input is divided. expected is NULL for invalid input. */
static void pieces_check(struct slice in, const char *expected)
{
    struct json_work w;
    struct json_parser p;
    json_work_init(&w);
    json_parser_init(&p, &w, any_json);
    for (size_t at = 0, end = 0; end <= in.len && !w.error; end++)
        at += json_parser_feed(&p, slice_from(in.data + at, end - at), end == in.len);
    CHECK(!w.error == (expected != NULL));
    if (expected)
        value_check(json_parser_value(&p), expected);
    json_parser_end(&p);
    work_finish(&w);
}

static void text_check(struct slice in)
{
    struct json_work w;
    struct json_parsed parsed;
    json_error_t error;
    json_work_init(&w);
    char *text = json_parse(&w, in, any_json, &parsed) ? text_of(parsed.value) : NULL;
    json_t *theirs = json_loadb((const char *)in.data, in.len, DECODE, &error);
    if (text && theirs) {
        json_t *ours = json_loads(text, DECODE | JSON_REJECT_DUPLICATES, NULL);
        CHECK(json_equal(ours, theirs));
        json_decref(ours);
        pieces_check(slice_str(text), text);
    } else if (text) {
        CHECK(json_error_code(&error) == json_error_null_byte_in_key);
    } else if (theirs) { /* Jansson has other limits, and skips a NUL after a number or literal */
        CHECK(strstr(w.error, "recursion") || strstr(w.error, "more than") ||
              memchr(in.data, 0, in.len));
    }
    pieces_check(in, text);
    json_decref(theirs);
    free(text);
    work_finish(&w);
}

static struct json place_resolve(struct json_work *w, struct json root, const struct json_place *p)
{
    size_t position;
    return p ? json_child(w, place_resolve(w, root, p->parent), p->key, &position) : root;
}

/* A flat document and the equal tree must have the same matches, at the places that they name. */
static void path_check(struct slice in)
{
    struct json flat =
        JSON_LITERAL("{\"a\":[1,2.5,\"a\",{\"a\":null,\"b\":[true,[],{}]},-3,[1,1]],\"b\":"
                     "{\"a\":1,\"b\":\"a string that is long enough to be a tree\\n\"}}");
    struct json_work w;
    struct json_parsed tree;
    struct json_path path;
    struct json_matches a, b;
    json_work_init(&w);
    CHECK(json_parse(&w, json_text(flat), any_json, &tree) && json_is_tree(tree.value));
    if (json_path_compile(&w, in, &path) && json_select(&w, flat, path.steps, SELECT_VALUES, &a) &&
        json_select(&w, tree.value, path.steps, SELECT_PLACES, &b)) {
        CHECK(a.count == b.count);
        for (struct json_match *x = a.first, *y = b.first; x; x = x->next, y = y->next) {
            CHECK(json_same(&w, x->value, y->value, true));
            CHECK(place_resolve(&w, flat, y->place).text == x->value.text);
        }
    }
    work_finish(&w);
}

static void cbor_check(struct slice in)
{
    struct json_cbor cbor = {0};
    uint8_t text[JSON_CBOR_STEP_MAX];
    while (in.len > 0 && !cbor.invalid) {
        size_t before = in.len;
        CHECK(json_cbor_step(&cbor, &in, text) <= text + sizeof(text) && in.len < before);
    }
}

static const char *const texts[] = {"1,",
                                    "-0,",
                                    "0.10,",
                                    "1e2,",
                                    "1E-7,",
                                    "0.000001,",
                                    "18446744073709551616,",
                                    "true,",
                                    "null,",
                                    "[],",
                                    "\"\\u00e9\\/\\ud83d\\ude00\\u001f\",",
                                    "\"\xc3\xa9,]\\\\\\\"\",",
                                    "{\"a\":1,\"b\":[2],\"\\u0061\":{}},",
                                    "{\"a name that is longer than a flat value\":[[1]]},",
                                    " \n",
                                    "1",
                                    "-",
                                    "[",
                                    "0],",
                                    "\"",
                                    "\xed\xa0\x80"};
static const char *const paths[] = {".a",
                                    ".b",
                                    "..a",
                                    "..*",
                                    "[*]",
                                    "[-1]",
                                    "[0,3]",
                                    "['b',\"a\"]",
                                    "[1::2]",
                                    "[?(@.a==1||@>1)]",
                                    "[?@=~'^a.*']",
                                    "[?@!=$.b&&@..a]",
                                    "[?(@",
                                    ")]",
                                    "."};

static struct slice fragments_join(char *to, const char *const *fragments, size_t count,
                                   struct slice in)
{
    for (size_t i = 0; i < in.len; i++)
        strcat(to, fragments[in.data[i] % count]);
    return slice_str(to);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char text[1024] = "[", path[256] = "$";
    text_check(slice_from(data, size));
    path_check(slice_from(data, size));
    cbor_check(slice_from(data, size));
    fragments_join(text, texts, count_of(texts), slice_from(data, size % 12));
    text_check(slice_str(strcat(text, "0]")));
    path_check(fragments_join(path, paths, count_of(paths), slice_from(data, size % 5)));
    return 0;
}
