#include "json_effects.h"
#include "propagate.h"

#define COPY_STEP 16384
#define DRAFT_EFFECT_BYTES ((size_t)16 << 20) /* plus a quarter of the documents */

struct json_effect {
    struct json_effect *next;
    const struct key *replaced; /* by JSON.SET at the root; otherwise NULL */
    uint32_t argc;
    struct slice argv[];
};

void json_effects_enable(struct json_call *j)
{
    j->logs_effects = repl_is_on(j->call->worker);
}

void json_effects_enable_for(struct json_call *j, const struct json_path *path)
{
    if (!path->is_portable || path->may_repeat ||
        (!path->is_definite && j->call->worker->config->repl_assume_modules))
        json_effects_enable(j);
}

/* Returns false if json_effects_end() will replace the effects. */
static bool budget_take(struct json_call *j, size_t bytes)
{
    j->effect_bytes += bytes;
    return j->effect_bytes_max == 0 || j->effect_bytes <= j->effect_bytes_max;
}

static size_t path_bytes_max(const struct json_place *place)
{
    size_t bytes = NUMBER_TEXT_SIZE;
    for (; place; place = place->parent)
        bytes += 2 + (place->key.name.text ? json_text_bytes(place->key.name) : 20);
    return bytes;
}

static char *path_write(struct json_work *w, char *to, const struct json_place *place)
{
    if (!place)
        return mempcpy(to, "$", 1);
    to = path_write(w, to, place->parent);
    if (!place->key.name.text) {
        *to++ = '[';
        return mempcpy(to + format_u64(to, place->key.index), "]", 1);
    }
    to = mempcpy(to, "[\"", 2);
    struct json_iter it = json_content(place->key.name);
    for (struct slice part; (part = json_next_decoded(&it)).len > 0;) {
        if (part.data[0] == '"' || part.data[0] == '\\') /* these come as parts of their own */
            *to++ = '\\';
        to = mempcpy(to, part.data, part.len);
        json_spend(w, 20 + part.len);
    }
    return mempcpy(to, "\"]", 2);
}

bool json_effect_add(struct json_call *j, const struct key *key, const struct json_place *place,
                     struct json_words words)
{
    if (!j->logs_effects)
        return true;
    size_t argc = 3 + (size_t)words.count, path_bytes = path_bytes_max(place);
    size_t bytes = sizeof(struct json_effect) + argc * sizeof(struct slice) + path_bytes;
    for (uint32_t i = 0; i < words.count && json_spend(&j->work, 5); i++)
        budget_take(j, words.after_path[i].len);
    if (!budget_take(j, bytes + key->name.len))
        return !j->work.error;
    struct json_effect *e = json_scratch(&j->work, bytes);
    if (!e)
        return false;
    char *path = (char *)(e->argv + argc);
    *e = (struct json_effect){.argc = (uint32_t)argc};
    if (!place && slice_equal(words.name, SAY("JSON.SET")))
        e->replaced = key;
    e->argv[0] = words.name;
    e->argv[1] = key->name;
    e->argv[2] = slice_from(path, (size_t)(path_write(&j->work, path, place) - path));
    for (uint32_t i = 0; i < words.count && json_spend(&j->work, 5); i++)
        e->argv[3 + i] = words.after_path[i];
    *(j->effects ? &j->last_effect->next : &j->effects) = e;
    j->last_effect = e;
    return json_spend(&j->work, 200);
}

bool json_effect_set(struct json_call *j, const struct key *key, const struct json_place *place,
                     struct json v)
{
    if (!j->logs_effects || !v.text)
        return json_effect_add(j, key, place, (struct json_words){.name = SAY("JSON.DEL")});
    size_t len = json_text_bytes(v);
    if (!budget_take(j, len))
        return true;
    j->effect_bytes -= len; /* json_effect_add() counts it */
    uint8_t *copy = json_scratch(&j->work, len);
    for (size_t at = 0; at < len && !j->work.error; at += COPY_STEP)
        json_spend(&j->work, json_read(v, at, copy + at, COPY_STEP).len);
    struct slice text = slice_from(copy, len);
    return !j->work.error &&
           json_effect_add(j, key, place, (struct json_words){SAY("JSON.SET"), &text, 1});
}

struct json_effect *json_effects_begin(struct json_call *j)
{
    j->effect_bytes = 0;
    j->effect_bytes_max = DRAFT_EFFECT_BYTES + j->document_bytes / 4;
    return j->last_effect;
}

bool json_effects_end(struct json_call *j, struct json_effect *mark, const struct key *key,
                      struct json document)
{
    bool fit = budget_take(j, 0);
    j->effect_bytes_max = 0;
    return fit || json_effects_replace(j, mark, key, document);
}

bool json_effects_replace(struct json_call *j, struct json_effect *mark, const struct key *key,
                          struct json document)
{
    *(mark ? &mark->next : &j->effects) = NULL;
    j->last_effect = mark;
    json_effects_enable(j);
    return json_effect_set(j, key, NULL, document);
}

/* JSON.SET at the root removes the TTL in valkey-json, and keeps it in RedisJSON. */
static void expiry_log(struct json_call *j, const struct key *key)
{
    struct aggregate a;
    aggregate_try_find(j->call, key, OBJ_JSON, &a);
    int64_t expiry_ms = a.object ? entry_expiry_ms(a.entry) : EXPIRY_NONE;
    if (expiry_ms != EXPIRY_NONE)
        call_says(j->call, SAY("PEXPIREAT"), key->name, SAY_I64(expiry_ms));
    else if (j->work.as_valkey)
        call_says(j->call, SAY("PERSIST"), key->name);
}

void json_effects_log(struct json_call *j)
{
    if (!j->logs_effects || !repl_is_on(j->call->worker))
        return;
    if (!j->effects)
        call_says_nothing(j->call);
    for (const struct json_effect *e = j->effects; e; e = e->next) {
        repl_command(j->call->worker, e->argv, e->argc);
        if (e->replaced)
            expiry_log(j, e->replaced);
        json_spend(&j->work, 200);
    }
}
