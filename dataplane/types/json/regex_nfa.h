/* Searches a string by simulating an NFA (Thompson, "Regular Expression Search Algorithm", 1968).
 * Each character visits each state at most once. A counted repeat of one class is a single state.
 * Everything here may yield. Owner and errors: regex_work.h. */
#pragma once
#include "regex_syntax.h"

struct regex_nfa;

/* The context and the tree must outlive the automaton. After an error, it can only be freed. */
struct regex_nfa *regex_nfa_new(struct regex_work *r, const struct regex_tree *tree);
bool regex_nfa_match(struct regex_nfa *a, struct json subject);
/* a may be NULL. */
void regex_nfa_free(struct regex_work *r, struct regex_nfa *a);
