/* The common course of the commands that change existing values and reply for each match. */
#pragma once
#include "json_change.h"
#include "json_reply.h"

struct json_update {
    struct json_change change; /* the caller sets operation and arg, and perhaps the effect */
    struct slice path;
    const char *no_match; /* the error if a legacy path has no match of the right kind; or NULL */
    enum json_format format;
    bool adds_elements;
};

/* Returns an update for "NAME key [path [argument...]]", whose effects have the same form. */
struct json_update json_update_of(struct json_call *j, const struct json_operation *operation,
                                  void *arg);
/* Changes the key, which must exist. */
bool json_update_apply(struct json_update *u);
/* The same, and replies. With no_match, a legacy path gets only the result of the last edit. */
bool json_update_run(struct json_update *u);
/* json_changed() with a length as the result. */
bool json_changed_length(struct json_change *change, size_t length);
