#include "reach.h"

#define KIND(name) (1u << DO_##name)

static unsigned up, cuts[PLACES][PLACES];
static uint64_t apart_until_ns[PLACES][PLACES]; /* the last change that found them apart */

static bool is_possible(unsigned node, unsigned other, unsigned obstacles)
{
    return up >> node & 1 && up >> other & 1 &&
           !((cuts[node][other] | cuts[other][node]) & (KIND(link) | KIND(send) | obstacles));
}

static bool reaches(unsigned node, unsigned other)
{
    bool neither_dials = cuts[node][other] & cuts[other][node] & KIND(dial);
    return is_possible(node, other, KIND(bus)) && !neither_dials;
}

static void change_prepare(void)
{
    each_place (node) {
        each_in (other, ~reach_direct(node))
            apart_until_ns[node][other] = now_ns;
    }
}

void reach_set_up(unsigned node, bool is_up)
{
    change_prepare();
    up = (up & ~(1u << node)) | (unsigned)is_up << node;
}

void reach_set_cuts(unsigned from, unsigned to, unsigned kinds)
{
    change_prepare();
    cuts[from][to] = kinds;
}

unsigned reach_cuts(unsigned from, unsigned to)
{
    return cuts[from][to];
}

bool reach_has_cuts(void)
{
    unsigned kinds = 0;
    each_place (from) {
        each_place (to)
            kinds |= cuts[from][to];
    }
    return kinds != 0;
}

unsigned reach_up(void)
{
    return up;
}

unsigned reach_lasting(unsigned node, uint64_t ns)
{
    unsigned set = 0;
    each_place (other) {
        if (reaches(node, other) && now_ns - apart_until_ns[node][other] >= ns)
            set |= 1u << other;
    }
    return set;
}

unsigned reach_direct(unsigned node)
{
    return reach_lasting(node, 0);
}

unsigned reach_connected(unsigned node)
{
    unsigned set = reach_direct(node);
    for (unsigned before = 0; set != before;) {
        before = set;
        each_in (other, before)
            set |= reach_direct(other);
    }
    return set;
}

bool reach_replicates(unsigned node, unsigned other)
{
    return is_possible(node, other, KIND(client));
}
