#include "set_options.h"
#include "string_value.h"

struct set_word {
    const char *word;
    unsigned flag;
    unsigned excluded; /* with these before it the word is a syntax error */
};

#define SET_CONDITIONS (SET_NX | SET_XX | SET_MATCHES)

/* The most frequent options come first. */
static const struct set_word set_words[] = {
    {"ex", SET_EX, SET_KEEPTTL | (SET_TIMES & ~SET_EX)},
    {"px", SET_PX, SET_KEEPTTL | (SET_TIMES & ~SET_PX)},
    {"nx", SET_NX, SET_CONDITIONS & ~SET_NX},
    {"xx", SET_XX, SET_CONDITIONS & ~SET_XX},
    {"get", SET_GET, 0},
    {"keepttl", SET_KEEPTTL, SET_TIMES},
    {"exat", SET_EXAT, SET_KEEPTTL | (SET_TIMES & ~SET_EXAT)},
    {"pxat", SET_PXAT, SET_KEEPTTL | (SET_TIMES & ~SET_PXAT)},
    {"ifeq", SET_IFEQ, SET_CONDITIONS},
    {"ifne", SET_IFNE, SET_CONDITIONS},
    {"ifdeq", SET_IFDEQ, SET_CONDITIONS},
    {"ifdne", SET_IFDNE, SET_CONDITIONS},
    {NULL, 0, 0},
};

static const struct set_word getex_words[] = {
    {"persist", SET_PERSIST, SET_TIMES},
    {"ex", SET_EX, SET_PERSIST | (SET_TIMES & ~SET_EX)},
    {"px", SET_PX, SET_PERSIST | (SET_TIMES & ~SET_PX)},
    {"exat", SET_EXAT, SET_PERSIST | (SET_TIMES & ~SET_EXAT)},
    {"pxat", SET_PXAT, SET_PERSIST | (SET_TIMES & ~SET_PXAT)},
    {NULL, 0, 0},
};

bool set_options_parse(struct slice const *argv, uint32_t argc, uint32_t first,
                       enum set_syntax syntax, struct set_options *out)
{
    const struct set_word *words = syntax == SYNTAX_GETEX ? getex_words : set_words;
    unsigned unknown = syntax == SYNTAX_MSETEX ? SET_GET | SET_MATCHES : 0;
    unsigned exclusive = syntax == SYNTAX_SET_APPLIED ? ~(unsigned)SET_CONDITIONS : ~0u;
    *out = (struct set_options){0};
    for (uint32_t i = first; i < argc; i++) {
        const struct set_word *w = words;
        /* Comparing the first letter saves most of the calls. */
        char first_letter = argv[i].len > 0 ? (char)(argv[i].data[0] | ('a' - 'A')) : '\0';
        while (w->word && (w->word[0] != first_letter || !slice_equal_word(argv[i], w->word)))
            w++;
        if (!w->word || (w->flag & unknown) || (out->flags & w->excluded & exclusive))
            return false;
        out->flags |= w->flag;
        if (!(w->flag & (SET_TIMES | SET_MATCHES)))
            continue;
        if (i + 1 == argc)
            return false;
        *(w->flag & SET_TIMES ? &out->time : &out->match) = argv[++i];
    }
    return true;
}

void reply_bad_expire(struct call *c)
{
    reply_errorf(c->reply, "ERR invalid expire time in '%s' command", c->command->full_name);
}

bool set_time_resolve(struct call *c, struct slice text, unsigned flags, int64_t *expiry_ms)
{
    int64_t ms;
    if (!string_parse_i64(c, text, &ms))
        return false;
    bool seconds = flags & (SET_EX | SET_EXAT);
    bool relative = flags & (SET_EX | SET_PX);
    if (ms <= 0 || (seconds && __builtin_mul_overflow(ms, 1000, &ms)) ||
        (relative && __builtin_add_overflow(ms, ks_time_ms(c->ks), &ms))) {
        reply_bad_expire(c);
        return false;
    }
    *expiry_ms = ms;
    return true;
}
