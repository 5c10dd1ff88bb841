/* Applies one operation to the matches of a path, completely or not at all.
 *
 * In general the edits go to a draft, which shares the unchanged nodes and finally replaces the
 * document. A single edit that is atomic by itself changes the document in place. */
#pragma once
#include "json_effects.h"
#include "json_order.h"

struct json_change;

struct json_operation {
    enum json_kind kinds; /* other matches are skipped, and their result is JSON_NONE */
    enum json_order order;
    /* Edits the value of change->match, and calls json_changed() unless it leaves it alone. */
    bool (*edit)(struct json_change *change, struct json_draft *d);
    bool deletes; /* edit() gets the match's parent, and an emptied root deletes the key */
};

struct json_change {
    struct json_call *j;
    const struct key *key;
    const struct json_operation *operation;
    void *arg;
    struct json_words effect; /* logged for each edit, if it has a name */
    /* Not 0 if an edit of a tree is atomic (json_draft.h): the most bytes that it adds. */
    size_t atomic_growth;

    struct json root;            /* before the edits; invalid after the commit */
    struct json_matches matches; /* after the edits, their values are the results */
    struct json_match *edits, *match;
    size_t changed;
    bool is_definite;
};

/* Finds the matches and orders the edits. */
bool json_change_select(struct json_change *change, struct json root, const struct json_path *path);
/* For edit(): counts the edit and keeps its result, which may be JSON_NONE. An atomic edit calls it
 * before it changes the draft. */
bool json_changed(struct json_change *change, struct json result);
/* Returns true if a value of that nesting may replace the current match. May fail. */
bool json_depth_fits(const struct json_change *change, size_t depth);
/* For edit() in a command with one key, if each edit adds at least that much text. Fails at the
 * first edit if the document would become too large. */
bool json_growth_check(const struct json_change *change, size_t bytes);
/* An editor that assigns a struct json. */
bool json_assign_edit(struct json_work *w, struct json_draft *d, void *value);

/* Applies the edits to a draft of the document. */
bool json_change_draft(struct json_change *change, struct json_draft *d);
/* Applies them to the key, emits the event, propagates and settles. */
bool json_change_commit(struct json_change *change, struct aggregate *a);
/* Deletes the key, with the same consequences. */
void json_key_delete(struct json_call *j);
