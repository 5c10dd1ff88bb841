/* INCREX: increments a number within bounds and changes its TTL, atomically. */
#include <float.h>
#include <math.h>
#include "families.h"
#include "notify.h"
#include "numbers.h"
#include "propagate.h"
#include "set_options.h"
#include "string_value.h"

#define EMBSTR_MAX 44

/* Both kinds of number are held as long double, so that they share the arithmetic. */
static_assert(LDBL_MANT_DIG >= 64, "a long double holds the sum of two 64-bit integers exactly");

/* Flags in addition to enum set_flags. */
enum {
    BY_INT = 1 << 16,
    BY_FLOAT = 1 << 17,
    LOWER = 1 << 18,
    UPPER = 1 << 19,
    SATURATE = 1 << 20,
    ENX = 1 << 21,
};

struct increx {
    unsigned flags;
    long double by, lower, upper;
    struct slice lower_text, upper_text, time_text;
    int64_t expiry_ms; /* with SET_TIMES */
};

static const struct option_word {
    const char *word;
    unsigned flag;
    unsigned excluded; /* after one of these, the word is a syntax error */
} option_words[] = {
    {"byint", BY_INT, BY_INT | BY_FLOAT},
    {"byfloat", BY_FLOAT, BY_INT | BY_FLOAT},
    {"lbound", LOWER, LOWER},
    {"ubound", UPPER, UPPER},
    {"saturate", SATURATE, SATURATE},
    {"enx", ENX, ENX | SET_PERSIST},
    {"persist", SET_PERSIST, ENX | SET_PERSIST | SET_TIMES},
    {"ex", SET_EX, SET_PERSIST | SET_TIMES},
    {"px", SET_PX, SET_PERSIST | SET_TIMES},
    {"exat", SET_EXAT, SET_PERSIST | SET_TIMES},
    {"pxat", SET_PXAT, SET_PERSIST | SET_TIMES},
};

/* All functions that return bool return false after an error reply. */
static bool reject(struct call *c, const char *error)
{
    reply_error(c->reply, error);
    return false;
}

static bool number_parse(struct call *c, const struct increx *q, const char *name,
                         struct slice text, long double *number)
{
    int64_t integer;
    if (q->flags & BY_FLOAT) {
        if (parse_long_double(text, number))
            return true;
        reply_errorf(c->reply, "ERR %s is not a valid float", name);
    } else if (parse_i64(text, &integer)) {
        *number = (long double)integer;
        return true;
    } else {
        reply_errorf(c->reply, "ERR %s is not an integer or out of range", name);
    }
    return false;
}

static bool option_value_take(struct call *c, struct increx *q, unsigned flag, struct slice value)
{
    if (flag & (BY_INT | BY_FLOAT))
        return number_parse(c, q, "Increment", value, &q->by) &&
               (!isinf(q->by) || reject(c, "ERR BYFLOAT increment cannot be Infinity"));
    *(flag == LOWER ? &q->lower_text : flag == UPPER ? &q->upper_text : &q->time_text) = value;
    return true;
}

static bool options_parse(struct call *c, struct increx *q)
{
    for (uint32_t i = 2; i < c->argc; i++) {
        const struct option_word *w = option_words, *end = w + count_of(option_words);
        while (w < end && !slice_equal_word(c->argv[i], w->word))
            w++;
        if (w == end || q->flags & w->excluded)
            return reject(c, REPLY_SYNTAX);
        q->flags |= w->flag;
        if (w->flag & (SATURATE | ENX | SET_PERSIST))
            continue;
        if (++i == c->argc)
            return reject(c, REPLY_SYNTAX);
        if (!option_value_take(c, q, w->flag, c->argv[i]))
            return false;
    }
    return true;
}

static bool increx_parse(struct call *c, struct increx *q)
{
    *q = (struct increx){.by = 1};
    if (!options_parse(c, q))
        return false;
    q->lower = q->flags & BY_FLOAT ? -LDBL_MAX : (long double)INT64_MIN;
    q->upper = q->flags & BY_FLOAT ? LDBL_MAX : (long double)INT64_MAX;
    if ((q->flags & LOWER && !number_parse(c, q, "LBOUND", q->lower_text, &q->lower)) ||
        (q->flags & UPPER && !number_parse(c, q, "UBOUND", q->upper_text, &q->upper)))
        return false;
    if (q->lower > q->upper)
        return reject(c, "ERR LBOUND can't be greater than UBOUND");
    if (q->flags & SET_TIMES)
        return set_time_resolve(c, q->time_text, q->flags, &q->expiry_ms);
    return !(q->flags & ENX) || reject(c, "ERR ENX flag requires an expiration");
}

static bool old_value_parse(struct call *c, const struct increx *q, const struct entry *old,
                            long double *value)
{
    if (!string_check_type(c, old))
        return false;
    struct slice text = entry_big(old) ? slice_str("") : entry_string(old);
    return number_parse(c, q, "value", text, value) &&
           (!isinf(*value) || reject(c, "ERR value cannot be Infinity"));
}

static struct slice number_format(const struct increx *q, long double number,
                                  char text[LONG_DOUBLE_TEXT_SIZE])
{
    return slice_from(text, q->flags & BY_FLOAT ? format_long_double_human(text, number)
                                                : format_i64(text, (int64_t)number));
}

static void reply_outcome(struct call *c, const struct increx *q, long double value,
                          long double applied)
{
    const long double numbers[] = {value, applied};
    reply_array(c->reply, count_of(numbers));
    for (unsigned i = 0; i < count_of(numbers); i++) {
        if (q->flags & BY_FLOAT)
            reply_double_human(c->reply, numbers[i]);
        else
            reply_i64(c->reply, (int64_t)numbers[i]);
    }
}

/* Stores the value with its new TTL, and propagates it as SET, which Redis 7.0 replicas know. */
static bool value_store(struct call *c, const struct increx *q, const struct entry *old,
                        long double value)
{
    const struct key *key = &c->keys[0];
    int64_t old_ms = old ? entry_expiry_ms(old) : EXPIRY_NONE;
    bool expires = q->flags & SET_TIMES && (!(q->flags & ENX) || old_ms == EXPIRY_NONE);
    int64_t expiry_ms = expires ? q->expiry_ms : q->flags & SET_PERSIST ? EXPIRY_NONE : old_ms;
    if (expires && expiry_ms <= c->ks->now_ms && ks_is_own(c->ks)) {
        if (ks_delete(c->ks, key)) {
            call_says(c, SAY_DEL(c->worker->config->lazyfree_lazy_expire), key->name);
            call_notify_del(c, key);
        }
        return true;
    }
    char buffer[LONG_DOUBLE_TEXT_SIZE];
    struct slice text = number_format(q, value, buffer);
    enum obj_encoding encoding = !(q->flags & BY_FLOAT)   ? ENC_INT
                                 : text.len <= EMBSTR_MAX ? ENC_EMBSTR
                                                          : ENC_RAW;
    struct entry *e = ks_entry_string_as(c->ks, key, text, expiry_ms, encoding);
    if (!e)
        return reject(c, REPLY_OOM);
    ks_put(c->ks, key, e);
    call_notify(c, NOTIFY_STRING, q->flags & BY_FLOAT ? "incrbyfloat" : "incrby", key);
    if (expires || expiry_ms != old_ms)
        call_notify(c, NOTIFY_GENERIC, expires ? "expire" : "persist", key);
    if (expiry_ms == EXPIRY_NONE)
        call_says(c, SAY("SET"), key->name, text);
    else
        call_says(c, SAY("SET"), key->name, text, SAY("PXAT"), SAY_I64(expiry_ms));
    return true;
}

void cmd_increx(struct call *c)
{
    struct increx q;
    long double before = 0;
    if (!increx_parse(c, &q))
        return;
    const struct entry *old = ks_find(c->ks, &c->keys[0], KS_READ_NO_STATS);
    if (old && !old_value_parse(c, &q, old, &before))
        return;
    long double value = before + q.by;
    if (isinf(value) || value < q.lower || value > q.upper) {
        if (!(q.flags & SATURATE)) {
            reply_outcome(c, &q, before, 0);
            return;
        }
        value = value < q.lower || value == -INFINITY ? q.lower : q.upper;
    }
    long double applied = value - before;
    if (isinf(applied))
        reply_error(c->reply, "ERR applied increment would be Infinity");
    else if (!(q.flags & BY_FLOAT) && (applied < INT64_MIN || applied > INT64_MAX))
        reply_error(c->reply, "ERR applied increment would overflow");
    else if (value_store(c, &q, old, value))
        reply_outcome(c, &q, value, applied);
}
