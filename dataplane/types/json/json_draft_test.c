/* Random edits of documents, with Jansson as the model. Built with JSON_TINY and a malloc() that
 * fails on request. A second thread reads and frees earlier versions, as a snapshot does. */
#include <jansson.h>
#include <pthread.h>
#include "rng.h"
#include "test_seed.h"
#include "test_size.h"
#include "testing/json_check.h"

static struct rng rng;
static thread_local unsigned fails_in; /* allocations until one fails; 0: none does */

void *__real_malloc(size_t size);
void *__wrap_malloc(size_t size);
void *__wrap_malloc(size_t size)
{
    return fails_in > 0 && --fails_in == 0 ? NULL : __real_malloc(size);
}

static size_t below(size_t bound)
{
    return rng_below(&rng, bound);
}

static json_t *random_string(void)
{
    char text[100] = {0};
    for (size_t i = below(below(8) ? 4 : sizeof(text)); i-- > 0;)
        text[i] = "abc\"\\,:]{\n\1"[below(11)];
    return json_string(text);
}

static json_t *random_value(unsigned depth)
{
    size_t kind = below(depth > 0 ? 5 : 2);
    if (kind < 2)
        return kind ? random_string() : json_integer((json_int_t)below(1000));
    json_t *container = kind == 2 ? json_array() : json_object();
    for (size_t count = below(below(5) ? 4 : 40); count > 0; count--) {
        json_t *name = random_string(), *child = random_value((unsigned)below(depth));
        if (kind == 2)
            json_array_append_new(container, child);
        else
            json_object_set_new(container, json_string_value(name), child);
        json_decref(name);
    }
    return container;
}

static char *dump(const json_t *model)
{
    return json_dumps(model, JSON_COMPACT | JSON_ENCODE_ANY);
}

static struct json parse(struct json_work *w, const json_t *model)
{
    struct json_parsed parsed;
    char *text = dump(model);
    fails_in = 1 + (unsigned)below(100);
    bool done = json_parse(w, slice_str(text), any_json, &parsed);
    CHECK(done || w->error == JSON_NO_MEMORY);
    w->error = NULL;
    fails_in = 0;
    CHECK(done || json_parse(w, slice_str(text), any_json, &parsed));
    free(text);
    return parsed.value;
}

static void *member_at(json_t *object, size_t index)
{
    void *it = json_object_iter(object);
    while (index-- > 0)
        it = json_object_iter_next(object, it);
    return it;
}

static void model_unset(json_t *object, size_t index)
{
    json_t *old = json_copy(object);
    size_t last = json_object_size(old) - 1;
    json_object_clear(object);
    for (size_t i = 0; i < last; i++) {
        void *it = member_at(old, i == index ? last : i);
        json_object_set(object, json_object_iter_key(it), json_object_iter_value(it));
    }
    json_decref(old);
}

struct edit {
    enum { ASSIGN, INSERT, REMOVE, ADD, UNSET, APPEND } kind;
    struct json_key keys[16];
    size_t depth, index, count;
    struct json string, value;
    bool is_atomic;
};

static bool edit_apply(struct json_work *w, struct json_draft *d, void *arg)
{
    const struct edit *e = arg;
    switch (e->kind) {
    case INSERT:
        return json_draft_insert(w, d, e->index, e->value);
    case REMOVE:
        return json_draft_remove(w, d, e->index, e->count);
    case ADD:
        return json_draft_add(w, d, e->string, e->value);
    case UNSET:
        return json_draft_unset(w, d, 2 * e->index + 1);
    case APPEND:
        return json_draft_append(w, d, e->string);
    default:
        json_draft_assign(w, d, e->value);
        return true;
    }
}

/* Chooses an edit at or below the model's value, and applies it there. Returns false for none. */
static bool edit_choose(struct json_work *w, struct edit *e, json_t *model, json_t *string,
                        json_t *value)
{
    size_t size = json_array_size(model) + json_object_size(model), index = size ? below(size) : 0;
    if (size > 0 && e->depth < count_of(e->keys) && below(2)) {
        void *it = member_at(model, index);
        json_t *name = json_string(json_object_iter_key(it));
        json_t *child = it ? json_object_iter_value(it) : json_array_get(model, index);
        e->keys[e->depth++] = (struct json_key){it ? parse(w, name) : JSON_NONE, index};
        json_decref(name);
        if (below(5) && edit_choose(w, e, child, string, value))
            return true;
        e->is_atomic = json_is_integer(child);
        return (it ? json_object_iter_set(model, it, value)
                   : json_array_set(model, index, value)) == 0;
    }
    e->index = index;
    if (json_is_string(model)) {
        json_t *both = json_pack("s+", json_string_value(model), json_string_value(string));
        json_string_set(model, json_string_value(both));
        json_decref(both);
        e->kind = APPEND;
        e->is_atomic = !json_is_tree(e->string);
    } else if (json_is_array(model) && size > 0 && below(4) == 0) {
        e->kind = REMOVE;
        e->count = below(6) ? 1 : 1 + below(size - index);
        e->is_atomic = e->count == 1;
        for (size_t i = 0; i < e->count; i++)
            json_array_remove(model, index);
    } else if (json_is_array(model)) {
        e->kind = INSERT;
        e->is_atomic = true;
        json_array_insert(model, e->index = below(size + 1), value);
    } else if (size > 0 && (below(3) == 0 || json_object_get(model, json_string_value(string)))) {
        e->kind = UNSET;
        model_unset(model, index);
    } else if (json_is_object(model)) {
        e->kind = ADD;
        json_object_set(model, json_string_value(string), value);
    }
    return e->kind != ASSIGN;
}

static void step(struct json_draft *d, json_t *model)
{
    struct json_work w;
    json_work_init(&w);
    json_t *string = random_string(), *value = random_value((unsigned)below(3));
    struct edit e = {.string = parse(&w, string), .value = parse(&w, value)};
    char *before = text_of(json_draft_value(d));
    CHECK(edit_choose(&w, &e, model, string, value));
    struct json backup = json_draft_value(d);
    bool in_place = e.is_atomic && d->tree;
    CHECK(in_place || json_keep(&w, &backup));
    for (unsigned failure = below(3) ? 0 : 1;; failure += 1 + (unsigned)below(3)) {
        fails_in = failure;
        if (json_draft_edit(&w, d, e.keys, e.depth, (struct json_editor){edit_apply, &e}))
            break;
        CHECK(w.error == JSON_NO_MEMORY && failure > 0 && fails_in == 0);
        w.error = NULL;
        if (!in_place)
            json_draft_assign(&w, d, backup);
        value_check(json_draft_value(d), before);
    }
    fails_in = 0;
    json_draft_shrink(&w, d);
    work_finish(&w);
    char *after = dump(model);
    value_check(json_draft_value(d), after);
    free(before);
    free(after);
    json_decref(string);
    json_decref(value);
}

struct snapshot {
    struct json_draft copy;
    char *text;
};

static void *snapshot_read(void *arg)
{
    struct snapshot *s = arg;
    struct json_work w;
    json_work_init(&w);
    value_check(json_draft_value(&s->copy), s->text);
    json_draft_drop(&w, &s->copy);
    work_finish(&w);
    free(s->text);
    return NULL;
}

int main(void)
{
    rng_seed(&rng, test_seed());
    for (unsigned round = 0; round < test_size(8, 200); round++) {
        json_t *model = round % 2 ? json_array() : json_object();
        struct json_draft d;
        json_draft_init(&d, round % 2 ? JSON_LITERAL("[]") : JSON_LITERAL("{}"));
        for (unsigned i = 0; i < 40; i++) {
            struct snapshot s = {.text = dump(model)};
            pthread_t reader;
            json_draft_init(&s.copy, json_draft_value(&d));
            CHECK(pthread_create(&reader, NULL, snapshot_read, &s) == 0);
            for (unsigned k = 0; k < 10; k++)
                step(&d, model);
            pthread_join(reader, NULL);
        }
        snapshot_read(&(struct snapshot){d, dump(model)});
        json_decref(model);
    }
    return 0;
}
