/* The commands that change numbers, booleans and strings. As in RedisJSON, they parse their operand
 * only once a match needs it. */
#include <math.h>
#include "families.h"
#include "json_update.h"

struct arithmetic {
    enum { ADD, MULTIPLY, POWER } operation;
    struct json operand;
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
    if (__builtin_mul_overflow((uint64_t)(*x < 0 ? -*x : *x), (uint64_t)(y < 0 ? -y : y),
                               &magnitude))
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

/* RedisJSON's arrays of numbers have their own arithmetic, in which integers reach 2^64 - 1. */
static bool calculate(struct json_work *w, const struct arithmetic *a, struct json_draft *d,
                      bool in_array)
{
    static const char overflow[] = "ERR numeric overflow";
    char *to = (char *)d->text;
    uint64_t max = in_array ? UINT64_MAX : INT64_MAX;
    __int128 i, k;
    if (integer_parse(json_draft_value(d), max, &i) && integer_parse(a->operand, max, &k)) {
        if (!integer_calculate(a, &i, k) || i < INT64_MIN || i > max)
            return json_fail(w, overflow);
        d->len = i < 0 ? format_i64(to, (int64_t)i) : format_u64(to, (uint64_t)i);
        return true;
    }
    double x = json_number_of(slice_from(to, d->len)).real;
    double y = json_number_of(json_text(a->operand)).real;
    x = a->operation == ADD ? x + y : a->operation == MULTIPLY ? x * y : pow(x, y);
    if (!isfinite(x))
        return json_fail(w, in_array ? overflow : "ERR result is not a number");
    d->len = json_number_format(to, (struct json_number){.real = x});
    return true;
}

static bool number_edit(struct json_change *change, struct json_draft *d)
{
    struct json_call *j = change->j;
    struct arithmetic *a = change->arg;
    const struct json_place *place = change->match->place;
    if ((!a->operand.text && !operand_parse(j, &a->operand)) ||
        !calculate(&j->work, a, d, place && !place->key.name.text))
        return false;
    return json_changed(change, json_draft_value(d)) &&
           (a->operation != POWER || json_effect_set(j, change->key, place, json_draft_value(d)));
}

static bool number_run(struct json_call *j)
{
    static const struct json_operation operation = {JSON_IS_NUMBER, .edit = number_edit};
    command_fn handler = j->call->command->handler;
    struct arithmetic a = {.operation = handler == cmd_json_numincrby   ? ADD
                                        : handler == cmd_json_nummultby ? MULTIPLY
                                                                        : POWER};
    struct json_update u = json_update_of(j, &operation, &a);
    if (a.operation == POWER) { /* the last bit of pow() depends on the C library */
        u.change.effect = (struct json_words){0};
        json_effects_enable(j);
    }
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
    return json_changed_length(change, length) && json_draft_append(&j->work, d, suffix->value);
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
