#include "json_effects.h"
#include "propagate.h"

#define COPY_STEP 16384

struct json_effect {
    struct json_effect *next;
    uint32_t argc;
    struct slice argv[];
};

void json_effects_enable(struct json_call *j)
{
    j->logs_effects = repl_is_on(j->call->worker);
}

void json_effects_enable_for(struct json_call *j, const struct json_path *path)
{
    if (!path->is_portable || (!path->is_definite && j->call->worker->config->repl_assume_modules))
        json_effects_enable(j);
}

/* Returns false if effects are not, or no longer, collected. */
static bool budget_take(struct json_call *j, size_t bytes)
{
    j->effect_bytes += bytes;
    j->logs_effects &= j->effect_bytes <= JSON_EFFECTS_BYTES_MAX;
    return j->logs_effects;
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
    if (j->effect_bytes + len > JSON_EFFECTS_BYTES_MAX) {
        j->logs_effects = false;
        return true;
    }
    uint8_t *copy = json_scratch(&j->work, len);
    for (size_t at = 0; at < len && !j->work.error; at += COPY_STEP)
        json_spend(&j->work, json_read(v, at, copy + at, COPY_STEP).len);
    struct slice text = slice_from(copy, len);
    return !j->work.error &&
           json_effect_add(j, key, place, (struct json_words){SAY("JSON.SET"), &text, 1});
}

void json_effects_log(struct json_call *j)
{
    if (!j->logs_effects || !repl_is_on(j->call->worker))
        return;
    if (!j->effects)
        call_says_nothing(j->call);
    for (const struct json_effect *e = j->effects; e; e = e->next) {
        repl_command(j->call->worker, e->argv, e->argc);
        json_spend(&j->work, 200);
    }
}
