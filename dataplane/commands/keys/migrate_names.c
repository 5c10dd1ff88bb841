#include "migrate_names.h"
#include <stdlib.h>
#include <string.h>
#include "kernel_socket.h"
#include "keys_worker.h"
#include "name_lookup.h"

#define LOOKUPS_MAX 16        /* concurrent lookups across all lcores */
#define ANSWER_GRACE_US 10000 /* longer than the polling interval of a waiting command */

struct migrate_host {
    uint8_t name[HOST_NAME_MAX_LEN];
    size_t len; /* 0 if the entry is unused */
    struct name_lookup *lookup;
    uint64_t pending_us; /* last time the lookup was pending; the answer is newer */
};

struct migrate_names {
    struct migrate_host hosts[MIGRATE_NAMES_MAX];
};

static struct migrate_host *host_find(struct migrate_names *names, struct slice name)
{
    for (unsigned i = 0; i < MIGRATE_NAMES_MAX; i++) {
        struct migrate_host *h = &names->hosts[i];
        if (slice_equal(slice_from(h->name, h->len), name))
            return h;
    }
    return NULL;
}

static bool is_pending(const struct migrate_host *h)
{
    return h->lookup && !name_lookup_answer(h->lookup);
}

/* Returns the oldest entry that can be reused. Returns NULL if every entry has a lookup in flight,
 * or an answer that a waiting command may not have read yet. */
static struct migrate_host *entry_find_reusable(struct migrate_names *names, uint64_t now_us)
{
    struct migrate_host *oldest = NULL;
    for (unsigned i = 0; i < MIGRATE_NAMES_MAX; i++) {
        struct migrate_host *h = &names->hosts[i];
        if (!is_pending(h) && now_us - h->pending_us >= ANSWER_GRACE_US &&
            (!oldest || h->pending_us < oldest->pending_us))
            oldest = h;
    }
    return oldest;
}

static void host_lookup_start(struct worker *w, struct migrate_host *h, struct slice name)
{
    name_lookup_end(h->lookup);
    h->lookup = name_lookup_begin(name, config_family(w->config), LOOKUPS_MAX);
    h->pending_us = w->now_us;
    h->len = h->lookup ? name.len : 0;
    memcpy(h->name, name.data, h->len);
}

enum migrate_name migrate_name_find(struct worker *w, struct slice host, uint8_t address[16])
{
    struct migrate_names **names = &w->keys->migrate_names;
    if (!host_name_valid(host) || (!*names && !(*names = calloc(1, sizeof(**names)))))
        return MIGRATE_NAME_NONE;
    struct migrate_host *h = host_find(*names, host);
    if (h && is_pending(h)) {
        h->pending_us = w->now_us;
        return MIGRATE_NAME_PENDING;
    }
    if (!h || w->now_us - h->pending_us >= MIGRATE_NAME_LIFE_US) {
        if (h || (h = entry_find_reusable(*names, w->now_us)))
            host_lookup_start(w, h, host);
        return MIGRATE_NAME_PENDING;
    }
    const struct name_answer *answer = name_lookup_answer(h->lookup);
    if (answer->count == 0)
        return MIGRATE_NAME_NONE;
    memcpy(address, answer->addresses[0], 16);
    if (w->config->kernel_sockets)
        kernel_socket_scope_put(address, answer->scopes[0]);
    return MIGRATE_NAME_HAS;
}

void migrate_names_free(struct migrate_names *names)
{
    for (unsigned i = 0; names && i < MIGRATE_NAMES_MAX; i++)
        name_lookup_end(names->hosts[i].lookup);
    free(names);
}
