/* Invalidates tracked keys of slots that have moved to other nodes. A client that has cached such a
 * key, or its absence, would otherwise never receive an invalidation for it. Keys that MIGRATE
 * moved have already been invalidated. */
#include "cluster_view.h"
#include "follow_view.h"
#include "tracking.h"

/* Returns true if this node's shard does not serve one of the hash slots in a keyspace slot. */
static bool is_elsewhere(const struct worker *w, uint16_t slot)
{
    const struct cluster_view *view = cluster_view_get(w->node->cluster);
    struct ks_database in = w->ks->databases[ks_database_of(w->ks->shared, slot)];
    for (unsigned hash_slot = slot - in.first; hash_slot < SLOTS; hash_slot += in.mask + 1u) {
        unsigned owner = cluster_view_entry(view, hash_slot) & CLUSTER_VIEW_OWNER;
        if (owner == CLUSTER_VIEW_NONE || owner != view->self_primary)
            return true;
    }
    return false;
}

void tracking_follow_view(struct worker *w)
{
    const struct cluster_view *view =
        w->node->cluster && w->id == 0 ? cluster_view_get(w->node->cluster) : NULL;
    if (view && view->version != w->view_version)
        tracking_drop_slots(w, is_elsewhere);
}
