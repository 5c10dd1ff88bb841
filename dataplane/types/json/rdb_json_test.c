#include "json_document.h"
#include "rdb_module.h"
#include "testing/json_check.h"
#include "testing/test_rdb.h"
#include "text.h"

static struct bytes payload(unsigned version, struct slice content)
{
    struct outbuf out;
    struct bytes b;
    struct rdb_writer w = {.out = &out};
    outbuf_init(&out);
    rdb_write_byte(&w, RDB_MODULE_2);
    rdb_module_write_id(&w, "ReJSON-RL", version);
    rdb_module_write_field(&w, RDB_FIELD_STRING);
    rdb_write_length(&w, content.len);
    outbuf_append(&out, content.data, content.len);
    rdb_module_write_field(&w, RDB_FIELD_END);
    bytes_take(&b, &out);
    return b;
}

/* Loads the content, and then what the node writes for it. */
static void assert_loads(unsigned version, struct slice content, const char *expected)
{
    struct bytes b = payload(version, content);
    for (int pass = 0; pass < 3; pass++) {
        struct decoded d;
        decode_all_ways(&d, slice_from(b.data, b.len));
        char *text = text_of(json_document_value(d.value.object));
        assert_string_equal(text, expected);
        free(text);
        free(b.data);
        b = encode(&d.value, pass == 0, 100);
        decoded_free(&d);
    }
    free(b.data);
}

static void test_text(void **state)
{
    assert_loads(3, LITERAL("12"), "12"); /* RDB writes this string as an integer */
    assert_loads(3, LITERAL("{ \"a\": [1.50, \"\\u0041\"] }"), "{\"a\":[1.5,\"A\"]}");
    assert_invalid(payload(3, LITERAL("")));
    assert_invalid(payload(3, LITERAL("[1")));
}

/* The scalars are from appendix A of RFC 8949. */
static void test_cbor(void **state)
{
    assert_loads(4, LITERAL("\x86\x17\x19\x03\xe8\x39\x03\xe7\xf4\xf5\xf6"),
                 "[23,1000,-1000,false,true,null]");
    assert_loads(4, LITERAL("\x1b\xff\xff\xff\xff\xff\xff\xff\xff"), "18446744073709551615");
    assert_loads(
        4, LITERAL("\x84\xf9\xc4\0\xf9\0\1\xfa\x47\xc3\x50\0\xfb\x3f\xf1\x99\x99\x99\x99\x99\x9a"),
        "[-4.0,5.960464477539063e-8,100000.0,1.1]");
    assert_loads(4, LITERAL("\xa2\x62\"\\\x82\x80\xa0\x60\x62\xc3\xbc"),
                 "{\"\\\"\\\\\":[[],{}],\"\":\"\xc3\xbc\"}");
    assert_loads(4, LITERAL("\x83\xd8\x40\x42\1\xff\xd8\x4d\x44\xfe\xff\0\1\xd8\x48\x40"),
                 "[[1,255],[-2,256],[]]");
    assert_loads(
        4, LITERAL("\x83\xd8\x54\x42\x66\x2e\xd8\x55\x44\x9a\x99\x99\x3e\xda\0\1\0\0\x42\x49\x40"),
        "[[0.0999755859375],[0.30000001192092896],[3.140625]]");
    assert_loads(4, LITERAL("\x82\xd8\x54\x48\0\x70\0\x74\xb1\x5c\xcf\x5f\xda\0\1\0\0\x42\x80\x47"),
                 "[[8192.0,16384.0,300.25,499.75],[65536.0]]");
    static const struct slice invalid[] = {
        CONSTANT("\1\1"),           CONSTANT("\x82\1"),   CONSTANT("\xa1\1\1"),
        CONSTANT("\x41\1"),         CONSTANT("\x61\xff"), CONSTANT("\xc1\1"),
        CONSTANT("\xd8\x4d\x41\1"), CONSTANT("\x9f\xff"), CONSTANT("\1\x19")};
    for (size_t i = 0; i < count_of(invalid); i++)
        assert_invalid(payload(4, invalid[i]));
}

static void test_large_document(void **state)
{
    struct text text = {0}, cbor = {0};
    text_append(&cbor, "\xb9\x08\x00", 3);
    for (int i = 0; i < 2048; i++) {
        text_printf(&text, "%c\"k%04d\":[\"\xc3\xbc\\n\",1000]", i ? ',' : '{', i);
        text_printf(&cbor, "\x65k%04d\x82\x63\xc3\xbc\n\x19\x03\xe8", i);
    }
    text_append(&text, "}", 1);
    assert_loads(3, slice_str(text.data), text.data);
    assert_loads(4, slice_from(cbor.data, cbor.len), text.data);
    assert_invalid(payload(4, slice_from(cbor.data, cbor.len - 1)));
    free(text.data);
    free(cbor.data);
}

static size_t nodes_in(const struct json_node *n)
{
    size_t count = 1;
    for (size_t i = 0; i < json_node_slots(n); i++)
        count += nodes_in(n->slots[i].node);
    return count;
}

static uint64_t defragment(void *object)
{
    struct mover m = {.forced = true};
    struct mover_cursor cursor = {0};
    for (uint64_t before = 0; !json_document_type.move_parts(object, &cursor, &m); before = m.hits)
        assert_int_equal(m.hits, before + 1);
    return m.hits;
}

static void test_defragmentation_moves_each_unshared_node_once(void **state)
{
    struct text text = {0};
    for (int i = 0; i < 500; i++)
        text_printf(&text, "%c\"%d\":\"%*d\"", i ? ',' : '{', i, i % 100 ? 100 : 9000, i);
    text_append(&text, "}", 1);
    struct bytes b = payload(3, slice_str(text.data));
    struct decoded d;
    assert_int_equal(decode(&d, slice_from(b.data, b.len), 0, 1000), RDB_DONE);
    void *object = d.value.object, *copy = object_copy(OBJ_JSON, object, NULL);
    assert_int_equal(defragment(object), 0);
    object_free(OBJ_JSON, copy);
    size_t nodes = nodes_in(json_document_value(object).tree);
    assert_int_equal(defragment(object), nodes);
    value_check(json_document_value(object), text.data);
    assert_false(object_free_some(OBJ_JSON, object, 10));
    decoded_free(&d);
    free(b.data);
    free(text.data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_text),
        cmocka_unit_test(test_cbor),
        cmocka_unit_test(test_large_document),
        cmocka_unit_test(test_defragmentation_moves_each_unshared_node_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
