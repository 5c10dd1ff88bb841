#include "client_filter.h"
#include <stdlib.h>
#include "check.h"
#include "client_names.h"
#include "numbers.h"
#include "session.h"
#include "users.h"

enum client_type { TYPE_NORMAL, TYPE_PUBSUB, TYPE_REPLICA, TYPE_PRIMARY };

static const char *const filter_words[FILTERS] = {
    [FILTER_TYPE] = "type",         [FILTER_ID] = "id",           [FILTER_USER] = "user",
    [FILTER_ADDR] = "addr",         [FILTER_LADDR] = "laddr",     [FILTER_NAME] = "name",
    [FILTER_LIB_NAME] = "lib-name", [FILTER_LIB_VER] = "lib-ver", [FILTER_IP] = "ip",
    [FILTER_FLAGS] = "flags",       [FILTER_DB] = "db",           [FILTER_IDLE] = "idle",
    [FILTER_MAXAGE] = "maxage",     [FILTER_CAPA] = "capa",
};

static_assert(2 * FILTERS <= 32, "a bit for each term");

static struct client_term *term_use(struct client_filter *f, int by, bool negated)
{
    f->given |= UINT32_C(1) << (2 * by + negated);
    return &f->terms[by][negated];
}

void client_filter_free(struct client_filter *f)
{
    for (uint32_t left = f->given; left != 0; left &= left - 1) {
        int i = __builtin_ctz(left);
        free(f->terms[i / 2][i % 2].text);
        free(f->terms[i / 2][i % 2].ids);
    }
}

/* ---- parsing ---- */

static int shown(struct slice word)
{
    return word.len < 128 ? (int)word.len : 128;
}

static bool type_parse(struct call *c, struct slice word, int64_t *type)
{
    static const struct {
        const char *name;
        enum client_type type;
    } types[] = {{"normal", TYPE_NORMAL},   {"pubsub", TYPE_PUBSUB},  {"slave", TYPE_REPLICA},
                 {"replica", TYPE_REPLICA}, {"master", TYPE_PRIMARY}, {"primary", TYPE_PRIMARY}};
    for (size_t i = 0; i < count_of(types); i++) {
        if (slice_equal_word(word, types[i].name)) {
            *type = types[i].type;
            return true;
        }
    }
    reply_errorf(c->reply, "ERR Unknown client type '%.*s'", shown(word), (const char *)word.data);
    return false;
}

/* Copies the complete value, because client names have no length limit. A value that contains NUL
 * bytes matches no client. Returns false after an OOM reply. */
static bool text_set(struct call *c, struct client_term *t, struct slice from)
{
    free(t->text);
    t->text = malloc(from.len + 1);
    t->text_len = from.len;
    if (!t->text) {
        reply_error(c->reply, REPLY_OOM);
        return false;
    }
    memcpy(t->text, from.data, from.len);
    t->text[from.len] = '\0';
    return true;
}

bool client_filter_address(struct call *c, struct client_filter *f, struct slice address)
{
    return text_set(c, term_use(f, FILTER_ADDR, false), address);
}

static bool user_parse(struct call *c, struct slice name, struct client_term *t)
{
    if (!users_find(users_get(), name)) {
        reply_errorf(c->reply, "ERR No such user '%.*s'", shown(name), (const char *)name.data);
        return false;
    }
    return text_set(c, t, name);
}

/* Removes duplicate letters, because the list is compared with the flags of every client. */
static bool flags_parse(struct call *c, struct slice letters, struct client_term *t, bool negated)
{
    static const char known[] = "AbBcCdeiIMNOPrRStTuUx";
    char once[sizeof(known)] = {0};
    size_t count = 0;
    for (size_t i = 0; i < letters.len; i++) {
        if (letters.data[i] == '\0' || !strchr(known, letters.data[i])) {
            reply_errorf(c->reply, "ERR Unknown flags found in the %s filter: %.*s",
                         negated ? "NOT-FLAGS" : "provided", shown(letters),
                         (const char *)letters.data);
            return false;
        }
        if (!memchr(once, letters.data[i], count))
            once[count++] = (char)letters.data[i];
    }
    return text_set(c, t, slice_from(once, count));
}

/* The only capability is "r". An empty list matches every client. */
static bool capa_parse(struct call *c, struct slice letters, struct client_term *t, bool negated)
{
    for (size_t i = 0; i < letters.len; i++) {
        if (letters.data[i] != 'r') {
            reply_errorf(c->reply, "ERR Unknown capa found in the %s filter: %.*s",
                         negated ? "NOT-CAPA" : "provided", shown(letters),
                         (const char *)letters.data);
            return false;
        }
    }
    t->number = letters.len > 0;
    return true;
}

static bool time_parse(struct call *c, const char *what, struct slice word, int64_t *seconds)
{
    if (!parse_i64(word, seconds))
        reply_errorf(c->reply, "ERR %s is not an integer or out of range", what);
    else if (*seconds < 1)
        reply_errorf(c->reply, "ERR %s should be greater than 0", what);
    else
        return true;
    return false;
}

static bool db_parse(struct call *c, struct slice word, int64_t *db, const char *what)
{
    int64_t last = c->worker->config->databases - 1;
    if (!parse_i64(word, db))
        reply_errorf(c->reply, "ERR %s is not an integer or out of range", what);
    else if (*db < 0 || *db > last)
        reply_errorf(c->reply, "ERR %s number should be between 0 and %lld", what, (long long)last);
    else
        return true;
    return false;
}

/* Adds all numbers from *at on to the term's ids, and moves *at to the last one. CLIENT LIST ID
 * also accepts ids that no client can have. */
static bool ids_parse(struct call *c, uint32_t *at, struct client_term *t, bool negated)
{
    bool lists = !negated && slice_equal_word(c->argv[1], "list");
    uint32_t first = *at;
    int64_t id;
    if (!t->ids)
        t->ids = malloc((c->argc - *at) * sizeof(*t->ids)); /* also for repetitions of the filter */
    if (!t->ids) {
        reply_error(c->reply, REPLY_OOM);
        return false;
    }
    for (; *at < c->argc && parse_i64(c->argv[*at], &id) && (id > 0 || lists); ++*at)
        t->ids[t->id_count++] = (uint64_t)id;
    bool more = *at < c->argc && (*at == first || (lists && c->argc - *at < 2));
    --*at;
    if (!more)
        return true;
    reply_error(c->reply,
                lists ? "ERR Invalid client ID" : "ERR client-id should be greater than 0");
    return false;
}

/* Parses the filter's values from argv[*at] on, and moves *at to the last one. */
static bool term_parse(struct call *c, enum client_filter_by by, uint32_t *at,
                       struct client_term *t, bool negated)
{
    struct slice value = c->argv[*at];
    switch (by) {
    case FILTER_TYPE:
        return type_parse(c, value, &t->number);
    case FILTER_ID:
        return ids_parse(c, at, t, negated);
    case FILTER_USER:
        return user_parse(c, value, t);
    case FILTER_FLAGS:
        return flags_parse(c, value, t, negated);
    case FILTER_CAPA:
        return capa_parse(c, value, t, negated);
    case FILTER_DB:
        return db_parse(c, value, &t->number, negated ? "NOT-DB" : "DB");
    case FILTER_IDLE:
    case FILTER_MAXAGE:
        return time_parse(c, filter_words[by], value, &t->number);
    default:
        return text_set(c, t, value);
    }
}

static bool skip_parse(struct call *c, struct slice value, struct client_filter *f)
{
    bool yes = slice_equal_word(value, "yes");
    f->skip = yes ? c->session->id : 0;
    return yes || slice_equal_word(value, "no");
}

static bool word_parse(struct call *c, uint32_t *at, struct client_filter *f)
{
    struct slice word = c->argv[*at];
    bool negated = word.len > 4 && slice_equal_word(slice_from(word.data, 4), "not-");
    if (negated)
        word = slice_from(word.data + 4, word.len - 4);
    for (int by = 0; by < (negated ? FILTER_IDLE : FILTERS); by++) {
        if (!slice_equal_word(word, filter_words[by]))
            continue;
        ++*at;
        return term_parse(c, (enum client_filter_by)by, at, term_use(f, by, negated), negated);
    }
    if (!negated && slice_equal_word(word, "skipme") && skip_parse(c, c->argv[++*at], f))
        return true;
    reply_error(c->reply, REPLY_SYNTAX);
    return false;
}

static int id_compare(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;
    return (*x > *y) - (*x < *y);
}

static void ids_sort(struct client_term *t)
{
    uint32_t distinct = 1;
    if (t->id_count < 2)
        return;
    qsort(t->ids, t->id_count, sizeof(*t->ids), id_compare);
    for (uint32_t i = 1; i < t->id_count; i++)
        if (t->ids[i] != t->ids[distinct - 1])
            t->ids[distinct++] = t->ids[i];
    t->id_count = distinct;
}

bool client_filter_parse(struct call *c, uint32_t first, struct client_filter *f)
{
    for (uint32_t at = first; at < c->argc; at++) {
        if (at + 1 == c->argc) {
            reply_error(c->reply, REPLY_SYNTAX);
            return false;
        }
        if (!word_parse(c, &at, f))
            return false;
    }
    ids_sort(&f->terms[FILTER_ID][0]);
    ids_sort(&f->terms[FILTER_ID][1]);
    return true;
}

/* ---- matching ---- */

static int64_t type_of(const struct session *s)
{
    static const enum client_type types[CLIENT_CLASSES] = {[CLIENT_NORMAL] = TYPE_NORMAL,
                                                           [CLIENT_REPLICA] = TYPE_REPLICA,
                                                           [CLIENT_PUBSUB] = TYPE_PUBSUB};
    return s->flags & SESSION_PRIMARY ? TYPE_PRIMARY : types[session_class(s)];
}

static bool id_matches(const struct client_term *t, uint64_t id)
{
    return bsearch(&id, t->ids, t->id_count, sizeof(id), id_compare) != NULL;
}

static bool address_matches(const struct session *s, struct slice want, bool local, bool with_port)
{
    char text[STREAM_NAME_SIZE] = "";
    (local ? s->stream->ops->name_local : s->stream->ops->name_peer)(s->stream, text);
    const char *port = strrchr(text, ':');
    size_t len = with_port || !port ? strlen(text) : (size_t)(port - text);
    return slice_equal(slice_from(text, len), want);
}

static bool flags_match(const struct session *s, const char *letters)
{
    char flags[SESSION_FLAGS_TEXT_SIZE];
    session_flags_text(s, flags);
    return strspn(letters, flags) == strlen(letters);
}

static bool attr_matches(const struct session *s, enum client_attr which, struct slice want)
{
    const char *word = client_attr(s, which);
    return *word && slice_equal(slice_str(word), want);
}

static bool term_matches(enum client_filter_by by, const struct client_term *t,
                         const struct session *s)
{
    int64_t now_s = (int64_t)(s->worker->now_us / 1000000);
    struct slice text = slice_from(t->text, t->text_len);
    switch (by) {
    case FILTER_TYPE:
        return t->number == type_of(s);
    case FILTER_ID:
        return id_matches(t, s->id);
    case FILTER_USER:
        return slice_equal(session_user_name(s), text);
    case FILTER_ADDR:
    case FILTER_LADDR:
        return address_matches(s, text, by == FILTER_LADDR, true);
    case FILTER_IP:
        return address_matches(s, text, false, false);
    case FILTER_NAME:
        return attr_matches(s, CLIENT_NAME, text);
    case FILTER_LIB_NAME:
        return attr_matches(s, CLIENT_LIB_NAME, text);
    case FILTER_LIB_VER:
        return attr_matches(s, CLIENT_LIB_VERSION, text);
    case FILTER_FLAGS:
        return flags_match(s, t->text);
    case FILTER_CAPA:
        return !t->number || s->flags & SESSION_REDIRECTS;
    case FILTER_DB:
        return t->number == s->database;
    case FILTER_IDLE:
        return (int64_t)(s->worker->now_us - session_active_us(s)) / 1000000 >= t->number;
    case FILTER_MAXAGE:
        return now_s - s->created_s >= t->number;
    case FILTERS:
        break;
    }
    return false;
}

bool client_filter_matches(const struct client_filter *f, const struct session *s)
{
    if (!s->stream || s->id == f->skip)
        return false;
    for (uint32_t left = f->given; left != 0; left &= left - 1) {
        int i = __builtin_ctz(left);
        const struct client_term *t = &f->terms[i / 2][i % 2];
        if (term_matches((enum client_filter_by)(i / 2), t, s) == (i % 2 == 1))
            return false;
    }
    return true;
}
