/* The commands that change numbers, booleans and strings. As in RedisJSON, they parse their operand
 * only once a match needs it. */
#include <math.h>
#include "families.h"
#include "json_update.h"

struct arithmetic {
    enum { ADD, MULTIPLY, POWER } operation;
    bool has_operand;
    struct json_number operand;
};

static bool operand_parse(struct json_call *j, struct json_number *n)
{
    struct json_parsed parsed;
    if (parse_i64(j->call->argv[3], &n->integer)) {
        *n = (struct json_number){true, n->integer, (double)n->integer};
        return true;
    }
    if (!json_arg_value(j, 3, JSON_AS_GIVEN, &parsed) || json_kind(parsed.value) != JSON_IS_NUMBER)
        return json_fail(&j->work, "bad input number");
    *n = json_number_of(json_text(parsed.value));
    return true;
}

static bool power_overflows(int64_t base, int64_t exponent, int64_t *result)
{
    if (exponent < 0 || exponent > UINT32_MAX)
        return true;
    for (*result = 1; exponent > 0; exponent /= 2)
        if ((exponent % 2 && __builtin_mul_overflow(*result, base, result)) ||
            (exponent > 1 && __builtin_mul_overflow(base, base, &base)))
            return true;
    return false;
}

static bool calculate(struct json_work *w, const struct arithmetic *a, struct json_number *n)
{
    n->is_integer &= a->operand.is_integer;
    if (n->is_integer) {
        int64_t x = n->integer, y = a->operand.integer;
        bool overflows = a->operation == ADD        ? __builtin_add_overflow(x, y, &n->integer)
                         : a->operation == MULTIPLY ? __builtin_mul_overflow(x, y, &n->integer)
                                                    : power_overflows(x, y, &n->integer);
        return !overflows || json_fail(w, "ERR numeric overflow");
    }
    double x = n->real, y = a->operand.real;
    n->real = a->operation == ADD ? x + y : a->operation == MULTIPLY ? x * y : pow(x, y);
    return isfinite(n->real) || json_fail(w, "ERR result is not a number");
}

static bool number_edit(struct json_change *change, struct json_draft *d)
{
    struct json_call *j = change->j;
    struct arithmetic *a = change->arg;
    struct json_number n = json_number_of(json_text(json_draft_value(d)));
    a->has_operand = a->has_operand || operand_parse(j, &a->operand);
    if (!a->has_operand || !calculate(&j->work, a, &n))
        return false;
    d->len = json_number_format((char *)d->text, n);
    return json_changed(change, json_draft_value(d)) &&
           (a->operation != POWER ||
            json_effect_set(j, change->key, change->match->place, json_draft_value(d)));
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
