#include "field_args.h"
#include "aggregate.h"
#include "expire_time.h"
#include "hash.h"
#include "set_options.h"

static bool reject(struct call *c, const char *error)
{
    reply_error(c->reply, error);
    return false;
}

static bool reject_unknown(struct call *c, struct slice word)
{
    reply_errorf(c->reply, "ERR unknown argument: %.*s", (int)word.len, (const char *)word.data);
    return false;
}

static bool parse_count(struct slice text, int64_t *count)
{
    return parse_i64(text, count) && *count > 0;
}

bool field_args_only(struct call *c, struct field_args *f)
{
    int64_t count;
    if (!slice_equal_word(c->argv[2], "fields"))
        return reject(c, "ERR Mandatory argument FIELDS is missing or not at the right position");
    if (!parse_count(c->argv[3], &count))
        return reject(c, "ERR Number of fields must be a positive integer");
    if (count != c->argc - 4)
        return reject(c, "ERR The `numfields` parameter must match the number of arguments");
    *f = (struct field_args){.first = 4, .count = (uint32_t)count, .width = 1};
    return true;
}

/* Parses the FIELDS clause that starts at argv[*i] and advances *i past it. */
static bool parse_fields(struct call *c, uint32_t *i, struct field_args *f, const char *bad_count)
{
    int64_t count;
    if (f->count > 0)
        return reject(c, "ERR FIELDS keyword specified multiple times");
    if (!parse_count(c->argv[*i + 1], &count))
        return reject(c, bad_count);
    if (count > (c->argc - *i - 2) / f->width)
        return reject(c, "ERR wrong number of arguments");
    f->first = *i + 2;
    f->count = (uint32_t)count;
    *i = f->first + f->count * f->width;
    return true;
}

bool field_time_parse(struct call *c, struct slice text, bool seconds, bool absolute,
                      int64_t *when_ms)
{
    int64_t time;
    if (!arg_i64(c, text, &time))
        return false;
    if (time < 0)
        return reject(c, "ERR invalid expire time, must be >= 0");
    if (!expire_time_resolve(time, seconds, absolute ? 0 : c->ks->now_ms, when_ms) ||
        (*when_ms > HASH_TIME_MAX && !call_is_applied(c))) {
        reply_bad_expire(c);
        return false;
    }
    /* A Valkey primary accepts later times. The limit is in the year 4199. */
    if (*when_ms > HASH_TIME_MAX)
        *when_ms = HASH_TIME_MAX;
    return true;
}

/* Returns the EXPIRE_* flag of NX, XX, GT or LT, and 0 for any other word. */
static unsigned condition_of(struct slice word)
{
    static const struct {
        const char *word;
        unsigned flag;
    } words[] = {{"nx", EXPIRE_NX}, {"xx", EXPIRE_XX}, {"gt", EXPIRE_GT}, {"lt", EXPIRE_LT}};
    for (unsigned i = 0; i < count_of(words); i++)
        if (slice_equal_word(word, words[i].word))
            return words[i].flag;
    return 0;
}

/* Valkey combines XX with GT or LT, as EXPIRE does. */
static bool conditions_combine(unsigned conditions)
{
    return conditions == (EXPIRE_XX | EXPIRE_GT) || conditions == (EXPIRE_XX | EXPIRE_LT);
}

/* Rejects a malformed HEXPIRE with Redis 7.4's texts. Redis 8's form, with the condition after the
 * fields, remains valid. */
static bool expire_is_well_formed(struct call *c)
{
    uint32_t at = condition_of(c->argv[3]) ? 4 : 3;
    if (c->argc > 6 && conditions_combine(condition_of(c->argv[3]) | condition_of(c->argv[4])))
        at++;
    int64_t count, left = c->argc - at - 2;
    if (!slice_equal_word(c->argv[at], "fields"))
        return reject(c, "ERR Mandatory argument FIELDS is missing or not at the right position");
    if (!parse_count(c->argv[at + 1], &count))
        return reject(c, "ERR Parameter `numFields` should be greater than 0");
    return count == left || (at == 3 && count == left - 1 && condition_of(c->argv[c->argc - 1])) ||
           reject(c, "ERR The `numfields` parameter must match the number of arguments");
}

bool field_args_expire(struct call *c, struct field_options *o)
{
    *o = (struct field_options){.fields.width = 1};
    if (!call_is_applied(c) && !expire_is_well_formed(c))
        return false;
    for (uint32_t i = 3; i < c->argc;) {
        if (slice_equal_word(c->argv[i], "fields")) {
            if (i + 2 >= c->argc)
                return reject(c, "ERR FIELDS requires at least numfields and one field argument");
            if (!parse_fields(c, &i, &o->fields,
                              "ERR Parameter `numFields` should be greater than 0"))
                return false;
            continue;
        }
        unsigned condition = condition_of(c->argv[i]);
        if (!condition)
            return reject_unknown(c, c->argv[i]);
        o->conditions |= condition;
        i++;
    }
    if (o->fields.count == 0)
        return reject(c, "ERR missing FIELDS argument");
    bool several = o->conditions & (o->conditions - 1);
    return !several || conditions_combine(o->conditions) ||
           reject(c, "ERR Multiple condition flags specified");
}

/* Valkey accepts a repeated option, of which the last counts, and propagates it unchanged. */
static bool is_conflict(const struct call *c, bool is_given)
{
    return is_given && !call_is_applied(c);
}

/* Parses EX, PX, EXAT or PXAT at argv[*i]. Sets *other if the argument is none of these. Returns
 * false after an error reply. */
static bool parse_time(struct call *c, uint32_t *i, struct field_options *o,
                       const char *conflict_error, bool *other)
{
    static const struct {
        const char *word;
        bool seconds, absolute;
    } words[] = {
        {"ex", true, false}, {"px", false, false}, {"exat", true, true}, {"pxat", false, true}};
    unsigned w = 0;
    while (w < count_of(words) && !slice_equal_word(c->argv[*i], words[w].word))
        w++;
    *other = w == count_of(words);
    if (*other)
        return true;
    if (is_conflict(c, o->expire != FIELD_EXPIRE_NONE))
        return reject(c, conflict_error);
    if (*i + 1 == c->argc)
        return reject(c, "ERR missing expire time");
    o->expire = FIELD_EXPIRE_AT;
    *i += 2;
    return field_time_parse(c, c->argv[*i - 1], words[w].seconds, words[w].absolute, &o->when_ms);
}

/* keep is the keyword for FIELD_EXPIRE_KEEP. conflict_error is the reply to more than one expiry
 * option. */
static bool parse_options(struct call *c, struct field_options *o, const char *keep,
                          const char *conflict_error)
{
    bool sets = o->fields.width == 2, other = false;
    for (uint32_t i = 2; i < c->argc;) {
        struct slice word = c->argv[i];
        bool is_xx = sets && slice_equal_word(word, "fxx");
        if (slice_equal_word(word, "fields")) {
            if (i + 1 == c->argc)
                return reject(c, "ERR wrong number of arguments");
            if (!parse_fields(c, &i, &o->fields, "ERR invalid number of fields"))
                return false;
        } else if (!parse_time(c, &i, o, conflict_error, &other)) {
            return false;
        } else if (!other) {
            continue;
        } else if (slice_equal_word(word, keep)) {
            if (is_conflict(c, o->expire != FIELD_EXPIRE_NONE))
                return reject(c, conflict_error);
            o->expire = FIELD_EXPIRE_KEEP;
            i++;
        } else if (is_xx || (sets && slice_equal_word(word, "fnx"))) {
            if (is_conflict(c, o->conditions))
                return reject(c, "ERR Only one of FXX or FNX arguments can be specified");
            o->conditions = is_xx ? EXPIRE_XX : EXPIRE_NX;
            i++;
        } else if (sets && condition_of(word) & (EXPIRE_NX | EXPIRE_XX)) {
            o->key_condition |= condition_of(word);
            if (o->key_condition == (EXPIRE_NX | EXPIRE_XX))
                return reject(c, REPLY_SYNTAX);
            i++;
        } else {
            return reject_unknown(c, word);
        }
    }
    if (o->fields.count == 0)
        return reject(c, "ERR missing FIELDS argument");
    return true;
}

bool field_args_getex(struct call *c, struct field_options *o)
{
    *o = (struct field_options){.fields.width = 1};
    return parse_options(
        c, o, "persist",
        "ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified");
}

bool field_args_setex(struct call *c, struct field_options *o)
{
    *o = (struct field_options){.fields.width = 2};
    return parse_options(
        c, o, "keepttl",
        "ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified");
}
