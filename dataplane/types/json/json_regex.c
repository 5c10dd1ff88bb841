#include "json_regex.h"
#include "regex_backtrack.h"
#include "regex_nfa.h"

const char JSON_TOO_COMPLEX[] = "ERR path takes too many steps to evaluate";

/* An invalid pattern has neither engine. */
struct json_regex {
    struct regex_work work;
    struct json pattern;
    struct regex_tree tree;
    struct regex_nfa *nfa;
    struct regex_backtrack *backtrack;
};

static void pattern_free(struct json_regex *r)
{
    regex_nfa_free(&r->work, r->nfa);
    regex_backtrack_free(&r->work, r->backtrack);
    regex_tree_free(&r->work, &r->tree);
    r->nfa = NULL;
    r->backtrack = NULL;
}

static void regex_free(struct json_work *w, void *regex)
{
    struct json_regex *r = regex;
    pattern_free(r);
    regex_work_end(&r->work);
}

static void compile(struct json_regex *r, struct json pattern)
{
    pattern_free(r);
    r->pattern = pattern;
    if (regex_parse(&r->work, pattern, &r->tree))
        r->nfa = regex_nfa_new(&r->work, &r->tree);
    else if (!r->work.work->error)
        r->backtrack = regex_backtrack_new(&r->work, pattern);
}

bool json_regex_match(struct json_work *w, struct json_regex **cache, struct json pattern,
                      struct json subject, int64_t *steps_left)
{
    struct json_regex *r = *cache;
    if (!r) {
        r = json_scratch(w, sizeof(*r));
        if (!r || !json_at_end(w, regex_free, r))
            return false;
        *r = (struct json_regex){.work.work = w};
        *cache = r;
    }
    r->work.steps_left = steps_left;
    if (r->pattern.text != pattern.text)
        compile(r, pattern);
    if (w->error)
        return false;
    return r->nfa ? regex_nfa_match(r->nfa, subject)
                  : r->backtrack && regex_backtrack_match(r->backtrack, subject);
}
