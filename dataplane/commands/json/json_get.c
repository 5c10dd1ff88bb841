/* JSON.GET and JSON.MGET. */
#include "families.h"
#include "json_reply.h"
#include "keyhash.h"

#define PATHS_MAX 4096

struct get {
    struct slice *paths;
    size_t count;
    bool is_legacy; /* all paths are */
    enum json_format format;
    struct json_layout layout;
    const struct json_layout *custom_layout; /* NULL without such an option */
    struct json root;
};

static struct slice *layout_part(struct json_layout *layout, struct slice option)
{
    if (slice_equal_word(option, "indent"))
        return &layout->indent;
    if (slice_equal_word(option, "newline"))
        return &layout->newline;
    return slice_equal_word(option, "space") ? &layout->space : NULL;
}

static bool get_parse(struct json_call *j, struct get *g)
{
    const struct call *c = j->call;
    if (c->argc - 2 > PATHS_MAX)
        return json_failf(&j->work, "ERR more than %d paths and options", PATHS_MAX);
    g->paths = json_scratch(&j->work, c->argc * sizeof(*g->paths));
    if (!g->paths)
        return false;
    for (uint32_t i = 2; i < c->argc; i++) {
        struct slice word = c->argv[i];
        bool is_word = word.len > 0 && word.data[0] >= 'A';
        struct slice *part = is_word ? layout_part(&g->layout, word) : NULL;
        bool is_format = is_word && slice_equal_word(word, "format");
        if (is_format && c->reply->protocol == 2 && g->count == 0)
            return json_fail(&j->work, "ERR FORMAT argument is not supported on RESP2");
        if ((part || is_format) && ++i == c->argc)
            return json_wrong_arity(j);
        if (part) {
            *part = c->argv[i];
            g->custom_layout = &g->layout;
        } else if (is_format) {
            if (!json_format_parse(j, c->argv[i], FORMAT_STRINGS, &g->format))
                return false;
        } else if (!is_word || !slice_equal_word(word, "noescape")) {
            g->paths[g->count++] = word;
            g->is_legacy &= json_path_is_legacy(word);
        }
    }
    if (g->count == 0)
        g->paths[g->count++] = slice_str(".");
    return true;
}

static bool result_select(struct json_call *j, struct json root, const struct json_path *path,
                          struct json_result *r)
{
    return json_select(&j->work, root, path->steps, r->is_legacy ? SELECT_FIRST : SELECT_VALUES,
                       &r->matches);
}

static bool result_is_missing(const struct json_result *r)
{
    return r->is_legacy && r->matches.count == 0;
}

static bool array_end(struct json_call *j, struct reply_deferred *array, size_t count)
{
    if (j->work.error)
        reply_defer_cancel(j->call->reply, array);
    else
        reply_defer_end(j->call->reply, array, '*', count);
    return !j->work.error;
}

static bool get_expanded(struct json_call *j, const struct get *g)
{
    struct reply_deferred array;
    struct json_path path;
    reply_defer_begin(j->call->reply, &array);
    for (size_t i = 0; i < g->count && json_path_try(j, g->paths[i], &path); i++) {
        struct json_result r = {0};
        if (!path.is_invalid && !result_select(j, g->root, &path, &r))
            break;
        for (struct json_match *m = r.matches.first; m && json_spend(&j->work, 10); m = m->next)
            json_reply_expect(j, m->value, g->format);
        json_reply_matches(j, &r.matches, g->format, g->custom_layout);
    }
    return array_end(j, &array, g->count);
}

/* A hash table with linear probing, which is at most half full. */
struct path_set {
    const struct slice **cells;
    size_t size;
};

static bool path_set_init(struct json_call *j, struct path_set *set, size_t path_count)
{
    set->size = 2 * path_count;
    set->cells = json_scratch(&j->work, set->size * sizeof(*set->cells));
    if (!set->cells)
        return false;
    memset(set->cells, 0, set->size * sizeof(*set->cells));
    return true;
}

/* Returns false if the set already has the path. */
static bool path_set_add(struct json_call *j, struct path_set *set, const struct slice *path)
{
    size_t at = key_hash(*path) % set->size;
    json_spend(&j->work, 20 + path->len / 8);
    for (; set->cells[at]; at = (at + 1) % set->size)
        if (slice_equal(*set->cells[at], *path))
            return false;
    set->cells[at] = path;
    return true;
}

/* As in RedisJSON, the object omits paths with a syntax error. */
static bool get_several(struct json_call *j, const struct get *g)
{
    struct json_result *first = NULL, **link = &first;
    struct json_path path;
    struct path_set seen;
    if (!path_set_init(j, &seen, g->count))
        return false;
    for (size_t i = 0; i < g->count && json_path_try(j, g->paths[i], &path); i++) {
        if (path.is_invalid || !path_set_add(j, &seen, &g->paths[i]))
            continue;
        struct json_result *r = json_scratch(&j->work, sizeof(*r));
        uint8_t *name = json_scratch(&j->work, JSON_ESCAPE_MAX * g->paths[i].len + 2);
        if (!r || !name)
            return false;
        size_t len = json_escape(name + 1, g->paths[i]) + 2;
        name[0] = name[len - 1] = '"';
        *r = (struct json_result){.name = json_flat(slice_from(name, len)),
                                  .is_legacy = g->is_legacy};
        if (!result_select(j, g->root, &path, r) || result_is_missing(r))
            return json_fail(&j->work, JSON_NO_PATH);
        *link = r;
        link = &r->next;
    }
    return !j->work.error && json_reply_text(j, first, g->custom_layout);
}

/* The fast path for a whole flat document. */
static bool root_reply(struct reply *r, struct slice text, bool is_legacy)
{
    if (is_legacy) {
        reply_bulk(r, text);
        return true;
    }
    reply_bulk_begin(r, text.len + 2);
    reply_raw(r, slice_str("["));
    reply_raw(r, text);
    reply_raw(r, slice_str("]\r\n"));
    return true;
}

static bool get(struct json_call *j)
{
    struct call *c = j->call;
    struct get g = {.is_legacy = true};
    struct aggregate a;
    if (!get_parse(j, &g) || !json_call_find(j, c->keys, &a, &g.root))
        return false;
    if (!g.root.text) {
        reply_null(c->reply);
        return true;
    }
    if (g.format != FORMAT_STRING && c->reply->protocol == 3)
        return get_expanded(j, &g);
    if (g.count > 1)
        return get_several(j, &g);
    struct json_path path;
    struct json_result r = {.is_legacy = g.is_legacy};
    if (!json_path_compile(&j->work, g.paths[0], &path))
        return false;
    if (!path.steps && !g.custom_layout && !json_is_tree(g.root))
        return root_reply(c->reply, json_text(g.root), g.is_legacy);
    if (!result_select(j, g.root, &path, &r) || result_is_missing(&r))
        return json_fail(&j->work, JSON_NO_PATH);
    return json_reply_text(j, &r, g.custom_layout);
}

void cmd_json_get(struct call *c)
{
    json_call_run(c, get);
}

static bool mget(struct json_call *j)
{
    struct call *c = j->call;
    struct reply_deferred array;
    struct json_path path;
    if (!json_path_try(j, c->argv[c->argc - 1], &path))
        return false;
    reply_defer_begin(c->reply, &array);
    for (uint32_t i = 0; i < c->key_count && json_spend(&j->work, 200); i++) {
        const struct entry *e = ks_find(c->ks, &c->keys[i], 0);
        if (!e || entry_type(e) != OBJ_JSON || path.is_invalid) {
            reply_null(c->reply);
            continue;
        }
        struct json root = json_document_value(entry_object(e));
        struct json_result r = {.is_legacy = path.is_legacy};
        j->document_bytes += json_text_bytes(root);
        if (!result_select(j, root, &path, &r) || result_is_missing(&r))
            reply_null(c->reply);
        else
            json_reply_text(j, &r, NULL);
    }
    return array_end(j, &array, c->key_count);
}

void cmd_json_mget(struct call *c)
{
    json_call_run(c, mget);
}
