/* INFO userstats: the limits of ACL users, and their use. */
#include "info.h"
#include "users.h"

#define ROWS_PER_STEP 16

/* Percent-encodes the bytes that parsers of INFO could misread. Distinct names stay distinct. */
static void name_write(struct text *t, struct slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.data[i];
        if (c <= ' ' || c > '~' || strchr("%:,=#", c))
            text_printf(t, "%%%02X", c);
        else
            text_append(t, (const char *)&c, 1);
    }
}

static void user_line(struct text *t, struct slice name, const struct quota *quota)
{
    static const struct {
        const char *max, *used, *hits;
    } columns[QUOTA_KINDS] = {
        [QUOTA_REQUESTS] = {"max_requests_per_second", "requests", "requests_delays"},
        [QUOTA_BYTES] = {"max_bytes_per_second", "bytes", "bytes_delays"},
        [QUOTA_CONNECTIONS] = {"max_connections", "connections", "connections_rejected"},
    };
    text_printf(t, "userstat_");
    name_write(t, name);
    for (unsigned kind = 0; kind < QUOTA_KINDS; kind++) {
        unsigned long long max = quota->limits.max[kind], used, hits;
        used = atomic_load_explicit(&quota->usage->used[kind], memory_order_relaxed);
        hits = atomic_load_explicit(&quota->usage->hits[kind], memory_order_relaxed);
        text_printf(t, "%c%s=%llu,%s=%llu,%s=%llu", kind == 0 ? ':' : ',', columns[kind].max, max,
                    columns[kind].used, used, columns[kind].hits, hits);
    }
    text_printf(t, "\r\n");
}

/* Walks by row, because a user keeps its row when the table changes between two steps. */
bool info_userstats(const struct worker *w, struct text *t, struct info_place *at)
{
    const struct users *users = users_get();
    for (unsigned i = 0; i < ROWS_PER_STEP && at->line < users->row_count; i++) {
        const struct users_row *row = &users->rows[at->line++];
        if (row->rules && row->rules->quota)
            user_line(t, row->name, row->rules->quota);
    }
    return at->line >= users->row_count;
}
