/* The commands that change numbers, booleans and strings. As in RedisJSON, they parse their operand
 * only once a match needs it. */
#include <math.h>
#include <stdckdint.h>
#include "families.h"
#include "json_update.h"
#include "propagate.h"

struct arithmetic {
    enum { ADD, MULTIPLY, POWER } operation;
    struct json operand;
    const uint8_t *array; /* the last one that element_check() has scanned */
    unsigned array_types;
};

static bool operand_parse(struct json_call *j, struct json *operand)
{
    struct json_parsed parsed = {.value = json_flat(j->call->argv[3])};
    if (!parse_i64(j->call->argv[3], &(int64_t){0}) &&
        !json_arg_value(j, 3, JSON_AS_GIVEN, &parsed))
        return false;
    *operand = parsed.value;
    return json_kind(*operand) == JSON_IS_NUMBER || json_fail(&j->work, "bad input number");
}

static bool integer_parse(struct json v, uint64_t max, __int128 *integer)
{
    int64_t small = 0;
    uint64_t large = 0;
    bool is_small = parse_i64(json_text(v), &small);
    if (!is_small && (!parse_u64(json_text(v), &large) || large > max))
        return false;
    *integer = is_small ? small : (__int128)large;
    return true;
}

/* Returns false if the product's magnitude needs more than 64 bits. Those of the factors do not. */
static bool multiply(__int128 *x, __int128 y)
{
    uint64_t magnitude;
    if (ckd_mul(&magnitude, (uint64_t)(*x < 0 ? -*x : *x), (uint64_t)(y < 0 ? -y : y)))
        return false;
    *x *= y;
    return true;
}

static bool integer_calculate(const struct arithmetic *a, __int128 *x, __int128 y)
{
    if (a->operation == ADD) {
        *x += y;
        return true;
    }
    if (a->operation == MULTIPLY)
        return multiply(x, y);
    __int128 base = *x;
    for (*x = 1; y > 0 && y <= UINT32_MAX; y >>= 1)
        if ((y & 1 && !multiply(x, base)) || (y > 1 && !multiply(&base, base)))
            return false;
    return y == 0;
}

/* RedisJSON's arrays of numbers have their own arithmetic, in which integers reach 2^64 - 1.
 * Returns an error, or NULL. */
static const char *calculate(const struct json_work *w, const struct arithmetic *a,
                             struct json_draft *d, bool in_array)
{
    static const char overflow[] = "ERR numeric overflow";
    char *to = (char *)d->text;
    uint64_t max = in_array && !(w->quirks & JSON_SIGNED_ELEMENTS) ? UINT64_MAX : INT64_MAX;
    __int128 i, k;
    if (integer_parse(json_draft_value(d), max, &i) && integer_parse(a->operand, max, &k)) {
        if (!integer_calculate(a, &i, k) || i < INT64_MIN || i > max)
            return overflow;
        d->len = i < 0 ? format_i64(to, (int64_t)i) : format_u64(to, (uint64_t)i);
        return NULL;
    }
    double x = json_number_of(slice_from(to, d->len)).real;
    double y = json_number_of(json_text(a->operand)).real;
    x = a->operation == ADD ? x + y : a->operation == MULTIPLY ? x * y : pow(x, y);
    if (!isfinite(x))
        return in_array ? overflow : "ERR result is not a number";
    d->len = json_number_format(to, (struct json_number){.real = x});
    return NULL;
}

static bool is_element(const struct json_place *place)
{
    return place && !place->key.name.text;
}

static unsigned types_of(struct json v)
{
    return json_kind(v) == JSON_IS_NUMBER ? json_number_types(json_text(v)) : 0;
}

static bool exceeds_int64(struct json v)
{
    uint64_t natural;
    return parse_u64(json_text(v), &natural) && natural > INT64_MAX;
}

/* Returns true if the results are the same in every version of RedisJSON, whatever the types of the
 * arrays. `first` is the value of the first edit, which has begun. */
static bool results_are_portable(struct json_change *change, struct json first)
{
    const struct arithmetic *a = change->arg;
    struct json_work *w = &change->j->work;
    for (const struct json_match *m = change->edits; m && json_spend(w, 5); m = m->next_edit) {
        if (!is_element(m->place))
            continue;
        struct json old = m == change->edits ? first : m->value;
        struct json_draft d;
        json_draft_init(&d, old);
        /* An error is left to the edits, which find the first one. */
        if (change->j->logs_effects || !json_spend(w, 300) || calculate(w, a, &d, true) != NULL ||
            exceeds_int64(old) || exceeds_int64(a->operand) ||
            types_of(old) & ~types_of(json_draft_value(&d)))
            return false;
    }
    return true;
}

static struct json value_at(struct json_work *w, struct json root, const struct json_place *place)
{
    if (!place)
        return root;
    struct json parent = value_at(w, root, place->parent);
    return parent.text ? json_child(w, parent, place->key, &(size_t){0}) : JSON_NONE;
}

/* For JSON_NARROW_ELEMENTS. An array's type on the source depends on its history, so a result that
 * exceeds the narrowest possible type is unknown. */
static bool element_check(struct json_change *change, unsigned old_types, unsigned new_types)
{
    struct arithmetic *a = change->arg;
    struct json_work *w = &change->j->work;
    if (!(old_types & ~new_types))
        return true;
    struct json array = value_at(w, change->root, change->match->place->parent), v;
    if (array.text && array.text != a->array) {
        a->array = array.text;
        a->array_types = ~0u;
        struct json_iter it = json_items(array, 0);
        while (a->array_types && (v = json_next(&it)).text && json_spend(w, 150))
            a->array_types &= types_of(v);
    }
    unsigned narrowest = a->array_types & -a->array_types;
    bool is_converted = narrowest & JSON_TYPES_INTEGER && !(new_types & JSON_TYPES_INTEGER);
    return !(narrowest & ~new_types) || is_converted ||
           json_fail(w, "ERR RedisJSON 8.4 and 8.6 may wrap or round this result in an array");
}

static bool number_edit(struct json_change *change, struct json_draft *d)
{
    struct json_call *j = change->j;
    struct arithmetic *a = change->arg;
    const struct json_place *place = change->match->place;
    if (!a->operand.text && !operand_parse(j, &a->operand))
        return false;
    /* The last bit of pow() depends on the C library. */
    if (change->changed == 0 && repl_is_on(j->call->worker) &&
        (a->operation == POWER || !results_are_portable(change, json_draft_value(d)))) {
        change->effect = (struct json_words){0};
        json_effects_enable(j);
    }
    bool is_narrow = j->work.quirks & JSON_NARROW_ELEMENTS && is_element(place);
    unsigned old_types = is_narrow ? types_of(json_draft_value(d)) : 0;
    const char *error = calculate(&j->work, a, d, is_element(place));
    if (error)
        return json_fail(&j->work, error);
    struct json result = json_draft_value(d);
    return (!is_narrow || element_check(change, old_types, types_of(result))) &&
           json_changed(change, result) &&
           (change->effect.name.data || json_effect_set(j, change->key, place, result));
}

static bool number_run(struct json_call *j)
{
    static const struct json_operation operation = {JSON_IS_NUMBER, .edit = number_edit};
    command_fn handler = j->call->command->handler;
    struct arithmetic a = {.operation = handler == cmd_json_numincrby   ? ADD
                                        : handler == cmd_json_nummultby ? MULTIPLY
                                                                        : POWER};
    struct json_update u = json_update_of(j, &operation, &a);
    if (j->call->reply->protocol == 2) {
        u.format = FORMAT_STRING;
        u.no_match = JSON_NO_PATH " or does not contains a number";
    }
    return json_update_run(&u);
}

void cmd_json_numincrby(struct call *c)
{
    json_call_run(c, number_run);
}

void cmd_json_nummultby(struct call *c)
{
    json_call_run(c, number_run);
}

void cmd_json_numpowby(struct call *c)
{
    json_call_run(c, number_run);
}

static bool toggle_edit(struct json_change *change, struct json_draft *d)
{
    const bool *is_legacy = change->arg;
    bool value = d->text[0] == 'f';
    json_draft_assign(&change->j->work, d, value ? JSON_LITERAL("true") : JSON_LITERAL("false"));
    return *is_legacy ? json_changed(change, json_draft_value(d))
                      : json_changed_length(change, value);
}

static bool toggle(struct json_call *j)
{
    static const struct json_operation operation = {JSON_IS_BOOLEAN, .edit = toggle_edit};
    bool is_legacy = json_path_is_legacy(j->call->argv[2]);
    struct json_update u = json_update_of(j, &operation, &is_legacy);
    u.no_match = JSON_NO_PATH " or not a bool";
    u.format = is_legacy ? FORMAT_STRING : FORMAT_EXPAND;
    return json_update_run(&u);
}

void cmd_json_toggle(struct call *c)
{
    json_call_run(c, toggle);
}

static bool append_edit(struct json_change *change, struct json_draft *d)
{
    struct json_call *j = change->j;
    struct json_parsed *suffix = change->arg;
    if (!suffix->value.text && !json_arg_value(j, j->call->argc > 3 ? 3 : 2, JSON_AS_GIVEN, suffix))
        return false;
    if (json_kind(suffix->value) != JSON_IS_STRING)
        return json_fail(&j->work, JSON_EXPECTED "string");
    size_t length = json_length(json_draft_value(d)) + json_length(suffix->value);
    return json_growth_check(change, json_text_bytes(suffix->value) - 2) &&
           json_changed_length(change, length) && json_draft_append(&j->work, d, suffix->value);
}

static bool strappend(struct json_call *j)
{
    static const struct json_operation operation = {JSON_IS_STRING, .edit = append_edit};
    const struct call *c = j->call;
    struct json_parsed suffix = {0};
    struct json_update u = json_update_of(j, &operation, &suffix);
    size_t len = c->argv[c->argc > 3 ? 3 : 2].len; /* a canonical string is never longer */
    u.change.atomic_growth = len <= JSON_FLAT_BYTES ? len : 0;
    u.no_match = JSON_NO_PATH " or not a string";
    if (c->argc == 3)
        u.path = slice_str(".");
    return json_update_run(&u);
}

void cmd_json_strappend(struct call *c)
{
    json_call_run(c, strappend);
}
