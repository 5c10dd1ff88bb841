/* CLIENT TRACKING and related subcommands. The mechanism is in session/tracking/tracking.h. */
#include "tracking.h"
#include <stdlib.h>
#include "call_gather.h"
#include "check.h"
#include "families.h"
#include "gather.h"
#include "numbers.h"
#include "reserve.h"
#include "call_tracking.h"

/* ---- TRACKING ---- */

/* One CLIENT TRACKING call. With REDIRECT or new prefixes, all lcores are visited before it takes
 * effect: to find the redirect target, and to ensure that no write that started without knowing the
 * prefixes is still in progress. */
struct tracking_request {
    struct gather gather;
    struct tracking_state state;
    bool on;
    bool found;          /* the redirect target exists */
    const char *error;   /* argument error, or NULL; an unknown target is reported first */
    struct worker *held; /* the lcore on which the prefixes are held, or NULL */
    bool any_key;        /* no prefix was given */
    uint32_t prefix_count;
    struct slice prefixes[]; /* followed by their bytes */
};

/* Returns the number of bytes to copy of a prefix. An oversized prefix is truncated to one byte
 * over the limit, which is enough to reject it later. */
static size_t kept_len(struct slice prefix)
{
    return prefix.len <= TRACKING_PREFIX_BYTES_MAX ? prefix.len : TRACKING_PREFIX_BYTES_MAX + 1;
}

static struct tracking_request *request_new(const struct call *c)
{
    size_t bytes = 0;
    for (uint32_t i = 3; i < c->argc; i++)
        bytes += sizeof(struct slice) + kept_len(c->argv[i]);
    struct tracking_request *a = must_calloc(1, sizeof(*a) + bytes);
    return a;
}

static void request_free(struct gather *g)
{
    struct tracking_request *a = container_from(g, struct tracking_request, gather);
    for (uint32_t i = 0; a->held && i < a->prefix_count; i++)
        tracking_prefix_release(a->held, a->prefixes[i]);
    free(a);
}

static bool option_parse(struct tracking_request *a, struct slice word)
{
    static const struct {
        const char *name;
        uint8_t mode;
    } options[] = {{"bcast", TRACKING_BCAST},
                   {"optin", TRACKING_OPTIN},
                   {"optout", TRACKING_OPTOUT},
                   {"noloop", TRACKING_NOLOOP}};
    for (size_t i = 0; i < count_of(options); i++) {
        if (slice_equal_word(word, options[i].name)) {
            a->state.mode |= options[i].mode;
            return true;
        }
    }
    return false;
}

/* Returns the error text, or NULL on success. */
static const char *redirect_parse(struct tracking_request *a, struct slice id)
{
    int64_t number;
    if (a->state.redirect)
        return "ERR A client can only redirect to a single other client";
    if (!parse_i64(id, &number))
        return REPLY_NOT_INTEGER;
    if (number <= 0)
        return "ERR The client ID you want redirect to does not exist";
    a->state.redirect = (uint64_t)number;
    return NULL;
}

/* Returns the first error, in the order in which Redis checks, or NULL on success. */
static const char *arguments_parse(const struct call *c, struct tracking_request *a)
{
    for (uint32_t i = 3; i < c->argc; i++) {
        bool more = i + 1 < c->argc;
        const char *error = NULL;
        if (more && slice_equal_word(c->argv[i], "redirect"))
            error = redirect_parse(a, c->argv[++i]);
        else if (more && slice_equal_word(c->argv[i], "prefix"))
            a->prefixes[a->prefix_count++] = c->argv[++i];
        else if (!option_parse(a, c->argv[i]))
            error = REPLY_SYNTAX;
        if (error)
            return error;
    }
    a->on = slice_equal_word(c->argv[2], "on");
    return a->on || slice_equal_word(c->argv[2], "off") ? NULL : REPLY_SYNTAX;
}

/* Copies the prefixes into the request, which outlives the call's arguments. */
static void prefixes_keep(struct tracking_request *a)
{
    uint8_t *at = (uint8_t *)&a->prefixes[a->prefix_count];
    for (uint32_t i = 0; i < a->prefix_count; i++) {
        size_t len = kept_len(a->prefixes[i]);
        if (len > 0)
            memcpy(at, a->prefixes[i].data, len);
        a->prefixes[i] = slice_from(at, len);
        at += len;
    }
}

/* ---- validation ---- */

static const char *mode_refusal(const struct tracking_request *a, const struct tracking_state *now)
{
    const uint8_t opts = TRACKING_OPTIN | TRACKING_OPTOUT, mode = a->state.mode;
    if (!(mode & TRACKING_BCAST) && a->prefix_count > 0)
        return "ERR PREFIX option requires BCAST mode to be enabled";
    if (now && (now->mode ^ mode) & TRACKING_BCAST)
        return "ERR You can't switch BCAST mode on/off before disabling tracking for this client, "
               "and then re-enabling it with a different mode.";
    if (mode & TRACKING_BCAST && mode & opts)
        return "ERR OPTIN and OPTOUT are not compatible with BCAST";
    if ((mode & opts) == opts)
        return "ERR You can't specify both OPTIN mode and OPTOUT mode";
    if (now && mode & opts && now->mode & opts && (now->mode ^ mode) & opts)
        return "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, "
               "and then re-enabling it with a different mode.";
    return NULL;
}

static bool overlap(struct slice a, struct slice b)
{
    size_t len = a.len < b.len ? a.len : b.len;
    return len == 0 || memcmp(a.data, b.data, len) == 0;
}

struct overlaps {
    struct slice with;
    struct slice found; /* data is NULL if no prefix overlaps */
    uint32_t count;
};

static void overlaps_check(void *arg, struct slice prefix)
{
    struct overlaps *o = arg;
    o->count++;
    if (!o->found.data && overlap(o->with, prefix))
        o->found = prefix;
}

#define SHOWN_MAX 128

/* Returns false after an error reply. */
static bool prefix_fits(struct reply *r, const struct session *s, const struct tracking_request *a,
                        uint32_t i)
{
    struct overlaps o = {.with = a->prefixes[i]};
    const char *with = "an existing";
    tracking_prefixes(s, overlaps_check, &o);
    for (uint32_t j = i + 1; !o.found.data && j < a->prefix_count; j++) {
        with = "another provided";
        overlaps_check(&o, a->prefixes[j]);
    }
    if (!o.found.data)
        return true;
    struct slice own = a->prefixes[i];
    reply_errorf(r,
                 "ERR Prefix '%.*s' overlaps with %s prefix '%.*s'. Prefixes for a single client "
                 "must not overlap.",
                 own.len < SHOWN_MAX ? (int)own.len : SHOWN_MAX, (const char *)own.data, with,
                 o.found.len < SHOWN_MAX ? (int)o.found.len : SHOWN_MAX,
                 (const char *)o.found.data);
    return false;
}

static bool prefixes_fit(struct reply *r, const struct session *s, const struct tracking_request *a)
{
    struct overlaps all = {.count = a->prefix_count};
    if (a->any_key)
        return true;
    tracking_prefixes(s, overlaps_check, &all);
    if (a->prefix_count > 0 && all.count > TRACKING_PREFIXES_MAX) {
        reply_errorf(r, "ERR a client can have at most %d prefixes", TRACKING_PREFIXES_MAX);
        return false;
    }
    for (uint32_t i = 0; i < a->prefix_count; i++) {
        if (a->prefixes[i].len > TRACKING_PREFIX_BYTES_MAX) {
            reply_errorf(r, "ERR a prefix can have at most %d bytes", TRACKING_PREFIX_BYTES_MAX);
            return false;
        }
        if (!prefix_fits(r, s, a, i))
            return false;
    }
    return true;
}

/* ---- execution ---- */

static void turn_on(struct session *s, const struct tracking_request *a)
{
    tracking_begin(s, &a->state);
    for (uint32_t i = 0; i < a->prefix_count; i++)
        tracking_prefix_add(s, a->prefixes[i]);
}

static void request_reply(struct gather *g, struct session *s)
{
    struct tracking_request *a = container_from(g, struct tracking_request, gather);
    const char *refused = a->on ? mode_refusal(a, tracking_of(s)) : NULL;
    if (a->state.redirect && !a->found) {
        reply_error(g->to, "ERR The client ID you want redirect to does not exist");
    } else if (a->error || refused) {
        reply_error(g->to, a->error ? a->error : refused);
    } else if (!a->on) {
        tracking_end(s);
        reply_ok(g->to);
    } else if (prefixes_fit(g->to, s, a)) {
        turn_on(s, a);
        reply_ok(g->to);
    }
}

static void request_find_target(struct gather *g, struct session *s)
{
    struct tracking_request *a = container_from(g, struct tracking_request, gather);
    a->found = true;
    a->state.redirect_to = s->worker;
}

/* Registers the prefixes now, so that they are in effect while the lcores are visited. */
static void prefixes_hold(struct worker *w, struct tracking_request *a)
{
    a->any_key = a->prefix_count == 0;
    if (a->any_key)
        a->prefixes[a->prefix_count++] = slice_str("");
    for (uint32_t i = 0; i < a->prefix_count; i++)
        tracking_prefix_hold(w, a->prefixes[i]);
    a->held = w;
}

void cmd_client_tracking(struct call *c)
{
    struct tracking_request *a = request_new(c);
    a->gather =
        (struct gather){.each = request_find_target, .reply = request_reply, .free = request_free};
    a->error = arguments_parse(c, a);
    prefixes_keep(a);
    bool broadcasts = a->on && !a->error && a->state.mode & TRACKING_BCAST &&
                      a->prefix_count <= TRACKING_PREFIXES_MAX;
    if (broadcasts)
        prefixes_hold(c->worker, a);
    if (broadcasts || a->state.redirect) {
        a->gather.ids = &a->state.redirect;
        a->gather.id_count = a->state.redirect != 0;
        call_gather(c, &a->gather);
    } else {
        a->gather.to = c->reply;
        request_reply(&a->gather, c->session);
        request_free(&a->gather);
    }
    c->tracks = tracked_kind(c->session);
}

/* ---- CACHING, GETREDIR, TRACKINGINFO ---- */

void cmd_client_caching(struct call *c)
{
    struct session *s = c->session;
    const struct tracking_state *state = tracking_of(s);
    bool yes = slice_equal_word(c->argv[2], "yes");
    if (!state) {
        reply_error(c->reply,
                    "ERR CLIENT CACHING can be called only when the client is in tracking "
                    "mode with OPTIN or OPTOUT mode enabled");
    } else if (!yes && !slice_equal_word(c->argv[2], "no")) {
        reply_error(c->reply, REPLY_SYNTAX);
    } else if (!(state->mode & (yes ? TRACKING_OPTIN : TRACKING_OPTOUT))) {
        reply_errorf(c->reply,
                     "ERR CLIENT CACHING %s is only valid when tracking is enabled in %s mode.",
                     yes ? "YES" : "NO", yes ? "OPTIN" : "OPTOUT");
    } else {
        s->flags |= SESSION_CACHING;
        c->tracks = tracked_kind(s);
        reply_ok(c->reply);
    }
}

static int64_t redirect_number(const struct tracking_state *state)
{
    return state ? (int64_t)state->redirect : -1;
}

void cmd_client_getredir(struct call *c)
{
    reply_i64(c->reply, redirect_number(tracking_of(c->session)));
}

struct prefix_list {
    struct slice prefixes[2 * TRACKING_PREFIXES_MAX];
    uint32_t count;
};

static void prefix_list_add(void *arg, struct slice prefix)
{
    struct prefix_list *l = arg;
    if (l->count < count_of(l->prefixes))
        l->prefixes[l->count++] = prefix;
}

static int prefix_compare(const void *a, const void *b)
{
    const struct slice *x = a, *y = b;
    size_t len = x->len < y->len ? x->len : y->len;
    int order = len > 0 ? memcmp(x->data, y->data, len) : 0;
    return order != 0 ? order : (x->len > y->len) - (x->len < y->len);
}

static void reply_flags(struct reply *r, const struct session *s,
                        const struct tracking_state *state)
{
    const struct {
        const char *name;
        bool on;
    } flags[] = {
        {state ? "on" : "off", true},
        {"bcast", state && state->mode & TRACKING_BCAST},
        {"optin", state && state->mode & TRACKING_OPTIN},
        {"caching-yes", state && state->mode & TRACKING_OPTIN && s->flags & SESSION_CACHING},
        {"optout", state && state->mode & TRACKING_OPTOUT},
        {"caching-no", state && state->mode & TRACKING_OPTOUT && s->flags & SESSION_CACHING},
        {"noloop", state && state->mode & TRACKING_NOLOOP},
        {"broken_redirect", state && state->mode & TRACKING_BROKEN},
    };
    unsigned count = 0;
    for (size_t i = 0; i < count_of(flags); i++)
        count += flags[i].on;
    reply_set(r, count);
    for (size_t i = 0; i < count_of(flags); i++)
        if (flags[i].on)
            reply_bulk_str(r, flags[i].name);
}

void cmd_client_trackinginfo(struct call *c)
{
    const struct tracking_state *state = tracking_of(c->session);
    struct prefix_list l = {.count = 0};
    tracking_prefixes(c->session, prefix_list_add, &l);
    qsort(l.prefixes, l.count, sizeof(l.prefixes[0]), prefix_compare);
    reply_map(c->reply, 3);
    reply_bulk_str(c->reply, "flags");
    reply_flags(c->reply, c->session, state);
    reply_bulk_str(c->reply, "redirect");
    reply_i64(c->reply, redirect_number(state));
    reply_bulk_str(c->reply, "prefixes");
    reply_array(c->reply, l.count);
    for (uint32_t i = 0; i < l.count; i++)
        reply_bulk(c->reply, l.prefixes[i]);
}
