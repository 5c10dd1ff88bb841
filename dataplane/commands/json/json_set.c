/* JSON.SET, JSON.MERGE and JSON.MSET. */
#include "families.h"
#include "json_change.h"
#include "json_store.h"
#include "propagate.h"

#define NOT_AT_ROOT "ERR new objects must be created at the root"

struct set {
    struct json_change change;
    struct json_path path;
    struct json_parsed parsed;
    struct json new_name;
    bool only_new, only_existing, merges;
};

/* As in RedisJSON, a match where the value would be nested too deeply is skipped. */
static bool replace_edit(struct json_change *change, struct json_draft *d)
{
    const struct set *s = change->arg;
    if (change->match->place && !json_depth_fits(change, s->parsed.depth))
        return true;
    json_draft_assign(&change->j->work, d, s->parsed.value);
    return json_changed(change, JSON_NONE) &&
           json_effect_set(change->j, change->key, change->match->place, s->parsed.value);
}

static struct json_place member_place(const struct json_place *object, struct json name)
{
    return (struct json_place){object, {.name = name}, .depth = json_place_depth(object) + 1};
}

static bool add_edit(struct json_change *change, struct json_draft *d)
{
    const struct set *s = change->arg;
    struct json_work *w = &change->j->work;
    struct json_place place = member_place(change->match->place, s->new_name);
    size_t position;
    if (!json_depth_fits(change, 1 + (size_t)s->parsed.depth))
        return !s->merges || json_fail(w, JSON_TOO_DEEP);
    bool exists = json_member(w, json_draft_value(d), s->new_name, &position).text;
    if (exists && !w->as_valkey)
        return true;
    struct json v = s->parsed.value;
    struct json_editor assign = {json_assign_edit, &v};
    bool done = exists ? json_draft_edit(w, d, &place.key, 1, assign)
                       : json_draft_add(w, d, s->new_name, v);
    return done && json_changed(change, JSON_NONE) &&
           json_effect_set(change->j, change->key, &place, s->parsed.value);
}

/* ---- merge patches (RFC 7396) ---- */

struct patch {
    const struct json_change *change;
    const struct json_place *place;
    struct json value;
    bool logs; /* false within a value that is logged as a whole */
};

static bool patch_log(const struct patch *p, const struct json_place *place, struct json v)
{
    return !p->logs || json_effect_set(p->change->j, p->change->key, place, v);
}

static bool patch_apply(struct json_work *w, struct json_draft *d, void *arg);

static bool member_patch(struct json_work *w, struct json_draft *d, struct patch *p)
{
    const struct json_key *key = &p->place->key;
    size_t position;
    bool exists = json_member(w, json_draft_value(d), key->name, &position).text;
    if (!json_spend(w, d->tree ? 1000 : 100 + d->len) ||
        !json_call_count(p->change->j, 1 + json_text_bytes(key->name) / 16))
        return false;
    if (json_kind(p->value) != JSON_IS_NULL)
        return (exists || json_draft_add(w, d, key->name, JSON_LITERAL("0"))) &&
               json_draft_edit(w, d, key, 1, (struct json_editor){patch_apply, p});
    if (!exists)
        return true;
    if (!json_draft_unset(w, d, position))
        return false;
    /* JSON.DEL of a document's last member would delete the key. */
    struct json rest = json_draft_value(d);
    return json_text_bytes(rest) == 2 ? patch_log(p, p->place->parent, rest)
                                      : patch_log(p, p->place, JSON_NONE);
}

static bool patch_apply(struct json_work *w, struct json_draft *d, void *arg)
{
    const struct patch *p = arg;
    if (json_kind(p->value) != JSON_IS_OBJECT) {
        json_draft_assign(w, d, p->value);
        return patch_log(p, p->place, p->value);
    }
    bool replaces = json_kind(json_draft_value(d)) != JSON_IS_OBJECT;
    if (replaces)
        json_draft_assign(w, d, JSON_LITERAL("{}"));
    struct json_iter it = json_items(p->value, 0);
    for (struct json name; (name = json_next(&it)).text;) {
        struct json_place place = member_place(p->place, name);
        struct patch member = {p->change, &place, json_next(&it), p->logs && !replaces};
        if (!member_patch(w, d, &member))
            return false;
    }
    return !replaces || patch_log(p, p->place, json_draft_value(d));
}

static bool merge_edit(struct json_change *change, struct json_draft *d)
{
    const struct set *s = change->arg;
    struct patch patch = {change, change->match->place, s->parsed.value, true};
    return !json_depth_fits(change, s->parsed.depth) ||
           (patch_apply(&change->j->work, d, &patch) && json_changed(change, JSON_NONE));
}

/* ---- JSON.SET and JSON.MERGE ---- */

/* Selects the values to replace, or else the object that gets a new member. */
static bool targets_select(struct set *s, struct json root)
{
    static const struct json_operation replace = {JSON_IS_ANY, ORDER_OUTER_ONLY,
                                                  .edit = replace_edit};
    static const struct json_operation replace_all = {JSON_IS_ANY, .edit = replace_edit};
    static const struct json_operation merge = {JSON_IS_ANY, .edit = merge_edit};
    static const struct json_operation add = {JSON_IS_OBJECT, .edit = add_edit};
    struct json_change *change = &s->change;
    change->arg = s;
    bool as_matched = change->j->work.quirks & JSON_SETS_AS_MATCHED;
    change->operation = s->merges ? &merge : as_matched ? &replace_all : &replace;
    if (!json_change_select(change, root, &s->path))
        return false;
    bool exists = change->edits != NULL;
    if (s->merges && json_is_tree(s->parsed.value))
        change->is_definite = false; /* only a draft limits the effects */
    struct json_step **last = &s->path.steps;
    while (*last && (*last)->next)
        last = &(*last)->next;
    if (change->j->work.as_valkey && *last && !s->path.is_definite && !s->merges) {
        /* valkey-json adds a final name to every parent that lacks it, except after "..". */
        if (s->path.descends || (*last)->kind != STEP_KEYS || (*last)->keys.next ||
            !(*last)->keys.name.text)
            return true;
    } else if (s->only_existing || (exists && !s->only_new)) {
        return true;
    } else if (!s->path.is_definite) {
        return json_fail(&change->j->work, "Err wrong static path");
    } else if (exists || !*last) {
        change->edits = NULL;
        return true;
    }
    s->new_name = (*last)->keys.name;
    if (!s->new_name.text)
        return change->j->work.as_valkey ||
               json_fail(&change->j->work, "ERR array index out of range");
    *last = NULL;
    change->operation = &add;
    return json_change_select(change, root, &s->path);
}

/* Fails before the first edit if replacing the matches would make the document too large. The sum
 * is exact only for distinct matches that are not nested; the edits check the other cases. */
static bool replacement_check(const struct set *s, struct json root)
{
    struct json_call *j = s->change.j;
    if (s->path.is_definite || s->path.may_repeat || j->work.unlimited ||
        (s->merges && (s->path.descends || json_kind(s->parsed.value) == JSON_IS_OBJECT)))
        return true;
    size_t total = json_text_bytes(root), bytes = json_text_bytes(s->parsed.value);
    for (struct json_match *m = s->change.edits; m && json_spend(&j->work, 20); m = m->next_edit)
        if (json_place_depth(m->place) + s->parsed.depth < JSON_DEPTH_MAX)
            total += bytes - json_text_bytes(m->value);
    return !j->work.error && json_size_check(j, json_text_bytes(root), total);
}

static bool precision_parse(struct json_call *j, struct slice word, enum json_precision *precision)
{
    static const char *const names[] = {[JSON_F16] = "fp16", "bf16", "fp32", "fp64"};
    for (*precision = JSON_F16; *precision <= JSON_F64; ++*precision)
        if (slice_equal_word(word, names[*precision]))
            return true;
    return json_fail(&j->work, "ERR invalid FPHA type");
}

static bool options_parse(struct json_call *j, struct set *s, enum json_precision *precision)
{
    const struct call *c = j->call;
    for (uint32_t i = 4; i < c->argc && json_spend(&j->work, 50); i++) {
        bool takes_condition = !s->merges && !s->only_new && !s->only_existing;
        bool is_precision = !s->merges && slice_equal_word(c->argv[i], "fpha");
        if (takes_condition && slice_equal_word(c->argv[i], "nx"))
            s->only_new = true;
        else if (takes_condition && slice_equal_word(c->argv[i], "xx"))
            s->only_existing = true;
        else if (!is_precision && !slice_equal_word(c->argv[i], "format"))
            json_fail(&j->work, REPLY_SYNTAX);
        else if (++i == c->argc)
            json_wrong_arity(j);
        else if (is_precision)
            precision_parse(j, c->argv[i], precision);
        else if (!slice_equal(c->argv[i], slice_str("JSON")) &&
                 !slice_equal(c->argv[i], slice_str("STRING")))
            json_fail(&j->work, "ERR wrong format");
    }
    return !j->work.error;
}

static bool emptied_restore(const struct set *s, struct aggregate *a, struct json *root)
{
    const struct json_step *step = s->path.steps;
    bool adds_to_root = step && s->path.is_definite && !s->path.is_invalid && !step->next &&
                        step->keys.name.text && !s->only_existing;
    return !adds_to_root || json_store_emptied(s->change.j, a, JSON_LITERAL("{}"), root);
}

static bool has_expiry(const struct aggregate *a)
{
    return a->object && entry_expiry_ms(a->entry) != EXPIRY_NONE;
}

static bool root_set(struct json_call *j, struct set *s, struct aggregate *a)
{
    if (a->object ? s->only_new : s->only_existing)
        return true;
    if (s->path.steps || s->path.is_invalid)
        return json_fail(&j->work, NOT_AT_ROOT);
    if (j->logs_effects) {
        json_effect_set(j, a->key, NULL, s->parsed.value);
    } else if (has_expiry(a)) { /* see expiry_log() */
        json_effects_enable(j);
        json_effect_add(j, a->key, NULL,
                        (struct json_words){SAY("JSON.SET"), j->call->argv + 3, 1});
    }
    if (j->work.as_valkey && has_expiry(a))
        a->object = NULL; /* stores a new key, without a TTL */
    if (j->work.error || !json_store(j, a, s->parsed.value))
        return false;
    s->change.changed = 1;
    call_notify(j->call, NOTIFY_MODULE, j->call->command->name, a->key);
    json_effects_log(j);
    return true;
}

static bool set_or_merge(struct json_call *j)
{
    struct call *c = j->call;
    struct set s = {.change = {.j = j, .key = c->keys},
                    .merges = c->command->handler == cmd_json_merge};
    enum json_precision precision = JSON_AS_GIVEN;
    struct aggregate a;
    struct json root;
    if (!options_parse(j, &s, &precision) || !json_call_find(j, c->keys, &a, &root) ||
        !json_arg_value(j, 3, precision, &s.parsed))
        return false;
    if (root.text ? !json_path_compile(&j->work, c->argv[2], &s.path)
                  : !json_path_try(j, c->argv[2], &s.path))
        return false;
    if (!emptied_restore(&s, &a, &root))
        return false;
    json_effects_enable_for(j, &s.path);
    if (s.merges || c->argc > 5 || !s.path.is_definite)
        json_effects_enable(j);
    bool is_whole = !root.text || (!s.path.steps && !s.merges);
    if (is_whole ? !root_set(j, &s, &a)
                 : !targets_select(&s, root) || !replacement_check(&s, root) ||
                       !json_change_commit(&s.change, &a))
        return false;
    if (s.change.changed > 0)
        reply_ok(c->reply);
    else
        reply_null(c->reply);
    return true;
}

void cmd_json_set(struct call *c)
{
    json_call_run(c, set_or_merge);
}

void cmd_json_merge(struct call *c)
{
    json_call_run(c, set_or_merge);
}

/* ---- JSON.MSET ---- */

struct triple {
    struct triple *next;
    struct set set;
    struct triple *owner; /* the first triple with this key; only it uses the remaining members */
    struct triple *below[2]; /* a search tree on the bits of the key's hash */
    struct json document;
    struct json_node *held; /* the reference to a document that is a new tree */
    bool changed, loses_expiry;
    struct json_store store;
};

static struct triple *owner_find(struct triple **link, struct triple *t)
{
    const struct key *key = t->set.change.key;
    for (uint64_t bits = key->hash; *link; link = &(*link)->below[bits & 1], bits >>= 1)
        if (slice_equal((*link)->set.change.key->name, key->name))
            return *link;
    return *link = t;
}

/* As in RedisJSON, all paths are evaluated on the documents from before the command.
 * valkey-json evaluates each path after the preceding changes. */
static bool triples_parse(struct json_call *j, struct triple **link)
{
    struct call *c = j->call;
    struct triple *owners = NULL;
    for (uint32_t i = 0; i < c->key_count; i++, link = &(*link)->next) {
        struct aggregate a;
        struct triple *t = *link = json_scratch(&j->work, sizeof(*t));
        if (!t || !json_spend(&j->work, 500))
            return false;
        *t = (struct triple){.set.change = {.j = j, .key = &c->keys[i]}};
        t->owner = owner_find(&owners, t);
        if (!json_call_find(j, &c->keys[i], &a, &t->document) ||
            !json_path_compile(&j->work, c->argv[3 * i + 2], &t->set.path) ||
            !emptied_restore(&t->set, &a, &t->document))
            return false;
        if (!t->document.text && t->set.path.steps)
            return json_fail(&j->work, NOT_AT_ROOT);
        if (!t->document.text)
            t->document = JSON_LITERAL("0");
        if (t->set.path.steps || has_expiry(&a))
            json_effects_enable(j);
        t->owner->loses_expiry |= j->work.as_valkey && !t->set.path.steps;
        if ((!j->work.as_valkey && !targets_select(&t->set, t->document)) ||
            !json_arg_value(j, 3 * i + 3, JSON_AS_GIVEN, &t->set.parsed))
            return false;
    }
    return true;
}

static void held_drop(struct json_work *w, void *triple)
{
    struct triple *t = triple;
    json_node_drop(&w->garbage, t->held);
    t->held = NULL;
}

static bool triple_apply(struct json_call *j, struct triple *t)
{
    struct triple *owner = t->owner;
    if (t == owner &&
        (!replacement_check(&t->set, t->document) || !json_at_end(&j->work, held_drop, t)))
        return false;
    if (j->work.as_valkey) {
        /* The places of an indefinite path borrow their names from the document. */
        if ((!t->set.path.is_definite && !json_keep(&j->work, &owner->document)) ||
            !targets_select(&t->set, owner->document))
            return false;
    }
    struct json_draft d;
    json_draft_init(&d, owner->document);
    held_drop(&j->work, owner);
    bool done = json_change_draft(&t->set.change, &d);
    struct json result = json_draft_value(&d);
    done = done && (d.tree || json_keep(&j->work, &result));
    owner->held = d.tree;
    owner->document = done ? result : JSON_NONE;
    owner->changed |= t->set.change.changed > 0;
    return done;
}

static bool mset(struct json_call *j)
{
    struct call *c = j->call;
    struct triple *first = NULL;
    struct aggregate a;
    if (c->argc % 3 != 1)
        return json_wrong_arity(j);
    if (!triples_parse(j, &first))
        return false;
    for (struct triple *t = first; t; t = t->next)
        if (!triple_apply(j, t))
            return false;
    for (struct triple *t = first; t && json_spend(&j->work, 300); t = t->next)
        if (t->changed && aggregate_find(c, t->set.change.key, OBJ_JSON, &a)) {
            a.object = t->loses_expiry ? NULL : a.object;
            json_store_prepare(j, &a, t->document, &t->store);
        }
    j->settled = true;
    for (struct triple *t = first; t; t = t->next) {
        if (!json_spend(&j->work, 300)) {
            json_store_cancel(j, &t->store);
            continue;
        }
        if (t->changed && aggregate_find(c, t->set.change.key, OBJ_JSON, &a))
            json_store_commit(j, &a, &t->store);
        if (t->set.change.changed > 0)
            call_notify(c, NOTIFY_MODULE, "json.mset", t->set.change.key);
    }
    if (j->work.error)
        return false;
    json_effects_log(j);
    reply_ok(c->reply);
    return true;
}

void cmd_json_mset(struct call *c)
{
    json_call_run(c, mset);
}
