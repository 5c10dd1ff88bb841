/* Encodes the requests of hot_history.h as commands, and takes their results from the replies. */
#pragma once
#include "hot_history.h"

enum hot_form {
    HOT_PLAIN, /* one step */
    HOT_MULTI,
    HOT_SCRIPT,
    HOT_MGET, /* reads of HOT_COUNTER, HOT_TWIN and HOT_OWN */
    HOT_MSET, /* a write to HOT_OWN, with a key that no check reads */
};

extern const char *const hot_kind_names[HOT_KINDS];

/* Appends a command in RESP. Spaces separate its words. */
void hot_command_append(struct text *to, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Appends the request, and returns its number of replies. Without rng, each step uses the command
 * that shows the most. Sets is_plain_read. */
unsigned hot_request_append(struct text *to, struct hot_request *r, enum hot_form form,
                            struct rng *rng);
/* Stores the results of the steps, from the request's last reply. Returns false for an error. */
bool hot_request_take(struct hot_request *r, enum hot_form form, const redisReply *reply);
