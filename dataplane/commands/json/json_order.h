/* Orders the matches of a write, so that no edit moves the target of a later one. The order is
 * RedisJSON's, because it decides the order of an object's members after several deletions. */
#pragma once
#include "json/json_select.h"

enum json_order {
    ORDER_AS_MATCHED,
    ORDER_INNER_FIRST,
    ORDER_OUTER_ONLY, /* omits matches within other matches */
};

/* Sorts like ORDER_INNER_FIRST, and keeps one match for each place. */
struct json_match *json_order_unique(struct json_work *w, struct json_match *edits);
/* Sorts the list that next_edit links, and returns its new head. May yield. */
struct json_match *json_order_apply(struct json_work *w, struct json_match *edits,
                                    enum json_order order);
