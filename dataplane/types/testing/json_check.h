/* Checks for the tests of JSON values. */
#pragma once
#include <stdlib.h>
#include "json/json_parse.h"

static const struct json_parse_options any_json = {JSON_DEPTH_MAX, SIZE_MAX, JSON_AS_GIVEN};

static inline void work_finish(struct json_work *w)
{
    json_work_end(w);
    while (!json_garbage_free(&w->garbage, 3))
        continue;
}

/* Returns the NUL-terminated text, which the caller frees. */
static inline char *text_of(struct json v)
{
    char *text = calloc(json_text_bytes(v) + 1, 1);
    json_read(v, 0, (uint8_t *)text, SIZE_MAX);
    return text;
}

/* Checks the totals. Returns the number of index entries that belong to the node's parent. */
static inline size_t node_check(struct json_node *n)
{
    size_t entries = n->kind == NODE_BUCKET ? n->size / 8 : 0;
    for (size_t i = 0; i < json_node_slots(n); i++) {
        struct json_slot actual = json_slot_of(n->slots[i].node);
        CHECK(memcmp(&actual, &n->slots[i], sizeof(actual)) == 0);
        CHECK(n->kind != NODE_BRANCH || actual.count > 0);
        entries += node_check(actual.node);
    }
    CHECK(n->kind != NODE_RUN || n->count == json_run_count(json_node_text(n)));
    CHECK(n->kind != NODE_TEXT || n->count == json_unescaped_len(json_node_text(n)));
    CHECK(n->kind != NODE_OBJECT || 2 * entries == n->slots[0].count);
    return n->kind == NODE_OBJECT ? 0 : entries;
}

static inline void value_check(struct json v, const char *expected)
{
    char *text = text_of(v);
    CHECK(strcmp(text, expected) == 0 && v.len <= JSON_FLAT_MAX);
    free(text);
    if (json_is_tree(v))
        node_check(v.tree);
}
