/* Check (50) of sim_site.h, which is one_quorum of tests/model/voters.pml on the real files. */
#include "sim_site.h"
#include "sim_sync_state.h"

bool site_is_majority(struct sim *sim, const struct sync_witnesses *list, uint32_t nodes)
{
    uint32_t count = 0;
    for (unsigned i = 0; i < sim->count; i++)
        count += nodes >> i & 1 && sync_witnesses_has(list, sim->nodes[i].id);
    return 2 * count > list->count;
}

static const struct voter_record *record_of(const struct sim_node *node)
{
    return node->disk.conf ? &node->disk.conf->voters.record : NULL;
}

/* A new node that knows no other is not part of the cluster yet, and has no slots to serve. */
static bool is_member(const struct sim_node *node)
{
    return node->disk.conf &&
           (record_of(node)->stamp != 0 || !(node->sim->sync->newcomers >> node->index & 1));
}

/* A vote counts only from a node without a newer set. Any nodes may be a majority of the implicit
 * set. */
static bool has_quorum(struct sim *sim, const struct voter_record *record, uint32_t side)
{
    for (unsigned i = 0; i < sim->count; i++)
        if (!is_member(&sim->nodes[i]) || record_of(&sim->nodes[i])->stamp > record->stamp)
            side &= ~(1u << i);
    return (record->voters.count == 0 || site_is_majority(sim, &record->voters, side)) &&
           (record->former.count == 0 || site_is_majority(sim, &record->former, side));
}

static void split_check(struct sim *sim, uint32_t side)
{
    int explicit = -1, other = -1;
    for (unsigned i = 0; i < sim->count; i++) {
        const struct voter_record *record = record_of(&sim->nodes[i]);
        bool inside = side >> i & 1;
        if (!is_member(&sim->nodes[i]) || !has_quorum(sim, record, inside ? side : ~side))
            continue;
        if (!inside)
            other = (int)i;
        else if (!voter_record_uses_implicit(record))
            explicit = (int)i;
    }
    if (explicit >= 0 && other >= 0)
        sim_fail(sim, "(50) node %d has a quorum in %#x, and node %d one in the others", explicit,
                 side, other);
}

void site_check_quorums(struct sim *sim)
{
    uint64_t stamps = 0;
    for (unsigned i = 0; i < sim->count; i++)
        stamps = stamps * 31 + (is_member(&sim->nodes[i]) ? record_of(&sim->nodes[i])->stamp : 0);
    if (stamps == sim->sync->checked_stamps || sim->sync->written_off != 0)
        return;
    sim->sync->checked_stamps = stamps;
    for (uint32_t side = 1; side + 1 < 1u << sim->count; side++)
        split_check(sim, side);
}
