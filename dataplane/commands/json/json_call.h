/* The frame of every JSON command. Owner: the lcore of the call.
 *
 * The cost of a path is unknown in advance. A command therefore starts as a short one, and has no
 * side effect until it settles. If it exceeds the budget of a short command before that, it fails
 * internally and restarts in time slices. Errors are recorded as in json_work.h. */
#pragma once
#include "aggregate.h"
#include "json/json_document.h"
#include "json/json_parse.h"
#include "json/json_select.h"

#define JSON_NO_KEY "ERR could not perform this operation on a key that doesn't exist"
#define JSON_NO_PATH "ERR Path does not exist"
#define JSON_EXPECTED "WRONGTYPE wrong type of path value - expected "
#define JSON_TOO_DEEP "ERR recursion limit exceeded"

struct json_call {
    struct json_work work;
    struct call *call;
    size_t cost, steps;
    bool settled; /* it has changed data or begun its reply, so it can neither fail nor restart */
    size_t reply_bytes, document_bytes; /* for the limit on replies */
    int64_t balance_base_bytes; /* json_node_balance_bytes, less the nodes that it has built */

    bool logs_effects; /* see json_effects.h */
    struct json_effect *effects, *last_effect;
    size_t effect_bytes, effect_bytes_max; /* 0: no maximum */
};

/* Runs the body. If that fails, replies with the error, unless the command restarts. */
void json_call_run(struct call *c, bool (*body)(struct json_call *j));
/* Announces work that follows after settling. Returns false if the command must restart. */
bool json_call_expect(struct json_call *j, size_t cost);
/* Counts the steps of applying the operand, argv[3], to the matches. Their limit is that of a path
 * in a text as long as the document and the operand. */
bool json_call_count(struct json_call *j, size_t steps);

/* Looks a key up. *root becomes JSON_NONE if it is missing. Fails for another type. */
bool json_call_find(struct json_call *j, const struct key *key, struct aggregate *a,
                    struct json *root);
size_t json_call_size_max(const struct json_call *j);

bool json_wrong_arity(struct json_call *j);
/* Returns the argument, or the legacy root if it is omitted. */
struct slice json_arg_path(const struct json_call *j, uint32_t at);
bool json_arg_integer(struct json_call *j, uint32_t at, int64_t *value);
bool json_arg_value(struct json_call *j, uint32_t at, enum json_precision precision,
                    struct json_parsed *parsed);
/* Compiles a path, but does not fail for its syntax: that only sets path->is_invalid. */
bool json_path_try(struct json_call *j, struct slice text, struct json_path *path);
/* Makes *v a number in scratch memory. */
bool json_result_integer(struct json_call *j, int64_t integer, struct json *v);

/* Resolves an index that may count from the end, and clamps it to an array that is not empty. */
static inline int64_t json_index_clamp(int64_t index, int64_t length)
{
    index += index < 0 ? length : 0;
    return index < 0 ? 0 : index < length ? index : length - 1;
}
