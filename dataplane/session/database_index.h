/* An lcore's watched keys or blocked clients by database number, so that SWAPDB visits only those
 * of its two databases. An index of zeros is empty. Owner: the lcore. */
#pragma once
#include <sys/queue.h>
#include "keyspace.h"
#include "worker.h"

struct database_member {
    LIST_ENTRY(database_member) link;
};

struct database_index {
    LIST_HEAD(database_members, database_member) members[KS_DATABASES_MAX];
    /* Each database's last slot at the previous database_index_follow(); 0 before the first. */
    uint16_t last_slots[KS_DATABASES_MAX];
};

static inline void database_index_add(struct database_index *index, unsigned database,
                                      struct database_member *member)
{
    LIST_INSERT_HEAD(&index->members[database], member, link);
}

static inline void database_index_remove(struct database_member *member)
{
    LIST_REMOVE(member, link);
}

/* Calls move() for the members of each database that may have moved to other slots. Call it after
 * every such move. move() must not change the index. */
static inline void database_index_follow(struct database_index *index, struct worker *w,
                                         void (*move)(struct worker *w, struct database_member *m))
{
    for (unsigned i = 0, count = ks_databases(w->ks->shared); i < count; i++) {
        struct ks_database in = w->ks->databases[i];
        uint16_t last_slot = (uint16_t)(in.first + in.mask);
        if (index->last_slots[i] == last_slot)
            continue;
        index->last_slots[i] = last_slot;
        for (struct database_member *m = LIST_FIRST(&index->members[i]); m; m = LIST_NEXT(m, link))
            move(w, m);
    }
}
