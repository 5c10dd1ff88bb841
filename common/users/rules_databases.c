/* The databases of a selector: the rules alldbs, resetdbs and db=. */
#include <stdlib.h>
#include "array_grow.h"
#include "rules_private.h"
#include "text.h"

void selector_set_all_databases(struct rules_selector *selector, bool allowed)
{
    free(selector->databases.at);
    selector->databases = (struct rules_databases){.restricted = !allowed};
}

static void database_add(struct rules_databases *databases, uint32_t number)
{
    databases->at = array_grow(databases->at, databases->count, sizeof(*databases->at));
    databases->at[databases->count++] = number;
}

struct rules_databases rules_databases_copy(const struct rules_databases *from)
{
    struct rules_databases copy = {.restricted = from->restricted};
    for (uint32_t i = 0; i < from->count; i++)
        database_add(&copy, from->at[i]);
    return copy;
}

/* Unlike parse_i64(), Valkey accepts a plus sign and leading zeros here. */
static enum rules_error number_parse(struct slice text, uint32_t *number)
{
    size_t at = text.len > 0 && (text.data[0] == '+' || text.data[0] == '-');
    uint64_t value = 0;
    if (at == text.len)
        return RULES_SYNTAX;
    for (; at < text.len; at++) {
        if (text.data[at] < '0' || text.data[at] > '9')
            return RULES_SYNTAX;
        if (value <= INT32_MAX)
            value = value * 10 + (uint64_t)(text.data[at] - '0');
    }
    *number = (uint32_t)value;
    bool negative = text.data[0] == '-' && value > 0;
    return negative || value > INT32_MAX ? RULES_DATABASE_RANGE : RULES_OK;
}

static int number_compare(const void *a, const void *b)
{
    uint32_t one = *(const uint32_t *)a, other = *(const uint32_t *)b;
    return (one > other) - (one < other);
}

enum rules_error selector_set_databases(struct rules_selector *selector, struct slice list)
{
    struct rules_databases *databases = &selector->databases;
    selector_set_all_databases(selector, false);
    for (size_t start = 0, end = 0; end <= list.len; end++) {
        if (end < list.len && list.data[end] != ',')
            continue;
        uint32_t number = 0;
        enum rules_error fault = number_parse(slice_from(list.data + start, end - start), &number);
        if (fault != RULES_OK)
            return fault;
        database_add(databases, number);
        start = end + 1;
    }
    qsort(databases->at, databases->count, sizeof(*databases->at), number_compare);
    uint32_t distinct = 1;
    for (uint32_t i = 1; i < databases->count; i++) {
        if (databases->at[i] != databases->at[distinct - 1])
            databases->at[distinct++] = databases->at[i];
    }
    databases->count = distinct;
    return RULES_OK;
}

bool selector_allows_database(const struct rules_selector *selector, uint32_t database)
{
    const struct rules_databases *databases = &selector->databases;
    if (databases->count == 0)
        return !databases->restricted;
    return bsearch(&database, databases->at, databases->count, sizeof(database), number_compare);
}

bool selector_allows_all_databases(const struct rules_selector *selector, uint32_t count)
{
    const struct rules_databases *databases = &selector->databases;
    return !databases->restricted ||
           (databases->count >= count && databases->at[count - 1] == count - 1);
}

char *rules_print_databases(const struct rules_selector *selector)
{
    struct text text = {0};
    text_append(&text, "alldbs", selector->databases.restricted ? 0 : 6);
    for (uint32_t i = 0; i < selector->databases.count; i++)
        text_printf(&text, "%s%u", i == 0 ? "db=" : ",", selector->databases.at[i]);
    return text.data;
}
