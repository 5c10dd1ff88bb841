/* Orders the matches of a write, so that no edit moves the target of a later one. The order is
 * RedisJSON's, because it decides the order of an object's members after several deletions. */
#pragma once
#include "json_call.h"

enum json_order {
    ORDER_AS_MATCHED,
    ORDER_INNER_FIRST,
    ORDER_OUTER_ONLY, /* omits matches within other matches */
};

/* Sorts the list that next_edit links, and returns its new head. Call it once for a selection. It
 * omits repeated matches where the command's rules do so, and fails if the remaining ones would
 * take more steps than a path may. May yield. */
struct json_match *json_order_apply(struct json_call *j, struct json_match *edits,
                                    enum json_order order, bool may_repeat);
