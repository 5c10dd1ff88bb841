#include "node_fitness.h"
#include <inttypes.h>
#include "check.h"

/* An import starts to evict this fraction below maxmemory (import_memory.c). */
#define IMPORT_MARGIN_PART 64
/* Copies with equal encodings differ by less than this fraction of their size. */
#define COPY_VARIATION_PART 8

#define BIT(part) (1u << (part))
#define SERVING (BIT(PART_PRIMARY) | BIT(PART_RECEIVER))
#define HOLDING (BIT(PART_REPLICA) | BIT(PART_RECEIVER_REPLICA) | SERVING)

/* A replica without an AOF is better than none, so only a node that is to serve needs one. Another
 * timeout must prevent neither a repair nor the rolling restart that changes it. A replica that
 * is in a shard with sync-replication yes already has the mode from the shard's record. */
static const struct {
    const char *name;
    unsigned parts;
    bool is_flag, must_equal;
} rules[SETTINGS] = {
    [SETTING_DATABASES] = {"cluster-databases", HOLDING, false, false},
    [SETTING_BULK_LEN] = {"proto-max-bulk-len", SERVING, false, false},
    [SETTING_SYNC_REPLICATION] = {"sync-replication", BIT(PART_REPLICA) | BIT(PART_RECEIVER), true,
                                  false},
    [SETTING_APPENDONLY] = {"appendonly", SERVING, true, false},
    [SETTING_NODE_TIMEOUT] = {"cluster-node-timeout", BIT(PART_RECEIVER), false, true},
    [SETTING_TLS_CLUSTER] = {"tls-cluster", BIT(PART_MEMBER), true, true},
};

const char *setting_name(enum setting setting)
{
    return rules[setting].name;
}

static bool is_far_above(uint64_t bytes, uint64_t usual)
{
    return bytes > usual + usual / COPY_VARIATION_PART;
}

static bool is_full(const struct node_profile *p)
{
    return p->maxmemory > 0 && !is_far_above(p->maxmemory, p->used_bytes);
}

bool profile_has_overflowed(const struct node_profile *p, const struct node_profile *source)
{
    if (p->eviction == EVICTS_NOTHING || p->maxmemory == 0)
        return false;
    bool is_like_source = !source || (is_full(source) && source->eviction >= p->eviction);
    return is_like_source ? is_far_above(p->used_bytes, p->maxmemory)
                          : p->used_bytes > p->maxmemory;
}

/* A replica's own copy is larger than its primary's if it has other encodings or another server. */
static uint64_t bytes_held(const struct candidacy *c)
{
    bool has_larger_copy = c->part == PART_PRIMARY && c->node->used_bytes > c->bytes;
    return has_larger_copy ? c->node->used_bytes : c->bytes;
}

static bool exceeds_maxmemory(const struct candidacy *c)
{
    uint64_t limit = c->node->maxmemory, model_limit = c->model->maxmemory;
    bool evicts = c->node->eviction != EVICTS_NOTHING;
    if (limit == 0)
        return false;
    /* The sizes of slots are estimates, and a migration that does not fit fails without harm. */
    if (c->part == PART_RECEIVER)
        return !c->waivers.eviction && c->bytes > limit - (evicts ? limit / IMPORT_MARGIN_PART : 0);
    /* A full cache is always about at its limit. */
    bool is_as_large =
        model_limit > 0 && limit >= model_limit && !is_far_above(bytes_held(c), c->bytes);
    return bytes_held(c) > limit && !is_as_large && !(evicts && c->waivers.eviction);
}

static enum fault setting_fault(const struct candidacy *c)
{
    if (!c->node->has_settings || !c->model->has_settings)
        return FAULT_NONE;
    for (enum setting s = 0; s < SETTINGS; s++) {
        uint64_t own = c->node->settings[s], wanted = c->model->settings[s];
        bool differs = own < wanted || (rules[s].must_equal && own != wanted);
        if (s == SETTING_SYNC_REPLICATION)
            differs = wanted == SYNC_SETTING_YES && own != wanted;
        if (differs && rules[s].parts & BIT(c->part))
            return FAULT_SETTING + s;
    }
    return FAULT_NONE;
}

enum fault fitness_fault(const struct candidacy *c)
{
    const struct node_profile *n = c->node;
    bool holds_data = c->part != PART_MEMBER;
    if (n->has_twin)
        return FAULT_TWIN;
    if (n->cannot_replicate && c->part != PART_RECEIVER)
        return FAULT_LINK;
    if (holds_data && n->machine_memory > 0 && c->bytes > n->machine_memory)
        return FAULT_MACHINE_MEMORY;
    if (holds_data && exceeds_maxmemory(c))
        return FAULT_MAXMEMORY;
    if (c->waivers.mismatch)
        return FAULT_NONE;
    if (n->has_own_library && c->part == PART_REPLICA)
        return FAULT_LIBRARY;
    if (holds_data && n->maxmemory > 0 && n->eviction > c->model->eviction && !c->waivers.eviction)
        return FAULT_POLICY;
    return setting_fault(c);
}

static void setting_explain(const struct candidacy *c, enum setting s, const char *model,
                            struct text *text)
{
    uint64_t own = c->node->settings[s], wanted = c->model->settings[s];
    static const char *const words[] = {
        [SYNC_SETTING_NO] = "no", [SYNC_SETTING_YES] = "yes", [SYNC_SETTING_AUTO] = "auto"};
    if (rules[s].is_flag && own < count_of(words) && wanted < count_of(words))
        text_printf(text, "it has %s %s, but %s has %s", rules[s].name, words[own], model,
                    words[wanted]);
    else
        text_printf(text, "it has %s %" PRIu64 ", but %s has %" PRIu64, rules[s].name, own, model,
                    wanted);
    text_printf(text, ". Configure them alike, or pass --allow-mismatch");
}

void fitness_explain(const struct candidacy *c, const char *node, const char *model,
                     struct text *text)
{
    static const char *const parts[] = {
        [PART_MEMBER] = "join the cluster of",
        [PART_REPLICA] = "be a replica of",
        [PART_PRIMARY] = "take over from",
        [PART_RECEIVER] = "receive slots from",
        [PART_RECEIVER_REPLICA] = "hold the new slots of",
    };
    static const char *const causes[FAULT_SETTING] = {
        [FAULT_TWIN] = "another running node has its ID",
        [FAULT_LINK] = "it cannot replicate",
        [FAULT_LIBRARY] = "it would lose a function library that the primary lacks. Load that "
                          "there, delete it, or pass --allow-mismatch",
        [FAULT_POLICY] = "its maxmemory-policy evicts keys that are safe now. Configure the nodes "
                         "alike, or pass --allow-eviction",
    };
    char bytes[TEXT_SIZE_ROOM], limit[TEXT_SIZE_ROOM];
    enum fault fault = fitness_fault(c);
    bool is_waivable = c->part == PART_RECEIVER || c->node->eviction != EVICTS_NOTHING;
    text_printf(text, "%s is unfit to %s %s: ", node, parts[c->part], model);
    if (fault >= FAULT_SETTING)
        setting_explain(c, (enum setting)(fault - FAULT_SETTING), model, text);
    else if (fault == FAULT_MACHINE_MEMORY)
        text_printf(text, FITNESS_SIZE_PREFIX "%s of data would exceed its machine's memory of %s",
                    text_size(bytes, c->bytes), text_size(limit, c->node->machine_memory));
    else if (fault == FAULT_MAXMEMORY)
        text_printf(text,
                    FITNESS_SIZE_PREFIX "%s of data would exceed its maxmemory of %s. Raise that%s",
                    text_size(bytes, bytes_held(c)), text_size(limit, c->node->maxmemory),
                    is_waivable ? ", or pass --allow-eviction" : "");
    else if (fault != FAULT_NONE)
        text_printf(text, "%s", causes[fault]);
}
