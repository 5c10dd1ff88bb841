/* Helpers for the tests of shard records in the default mode. Nodes 0, 1 and 2 are primaries, node
 * 3 + i follows node i % 3, and T = 1000 ms. One translation unit per test. */
#pragma once
#include "cluster_test_election.h"
#include "sync.h"

/* Runs until the condition holds, and yields the milliseconds that this took. */
#define AWAIT(limit_ms, condition)               \
    ({                                           \
        unsigned waited_ms = 0;                  \
        for (; !(condition); waited_ms++) {      \
            assert_true(waited_ms < (limit_ms)); \
            test_net_run(net, 1);                \
        }                                        \
        waited_ms;                               \
    })

/* Checks the condition in each millisecond. */
#define HOLDS(ms, condition)                                                    \
    for (unsigned held_ms = 0; held_ms < (ms); held_ms++, test_net_run(net, 1)) \
    assert_true(condition)

#define CONFIGURE(node, field, value)                                \
    do {                                                             \
        struct cluster_config changed = *test_net_config(net, node); \
        changed.field = (value);                                     \
        test_net_configure(net, node, &changed);                     \
    } while (0)

#define OK(node, ...) assert_string_equal(test_net_command(net, node, __VA_ARGS__), "+OK\r\n")

static inline struct sync_status status(unsigned i)
{
    struct sync_status s;
    cluster_sync_status(test_net_node(net, i), &s);
    return s;
}

static inline const char *id(unsigned i)
{
    return cluster_self_id(test_net_node(net, i));
}

/* Returns the size of the in-sync set that this primary has stored, or 0 without a term. */
static inline unsigned members(unsigned i)
{
    return status(i).has_term ? status(i).record->member_count : 0;
}

/* Returns true if the node would answer a write to the slot. */
static inline bool answers(unsigned i, unsigned slot)
{
    const struct cluster_view *view = test_net_running(net, i) ? test_net_view(net, i) : nullptr;
    return view && view->ok && view->primary && view->sync.refusal == SYNC_REFUSAL_NONE &&
           cluster_view_entry(view, slot) != CLUSTER_VIEW_NONE &&
           cluster_entry_is_ours(cluster_view_entry(view, slot)) &&
           (!view->sync.holds ||
            cluster_sync_lease_us(test_net_node(net, i)) > test_net_now_us(net));
}

static inline bool disk_has(unsigned i, const char *text)
{
    struct slice disk = test_net_disk_text(net, i);
    return memmem(disk.data, disk.len, text, strlen(text)) != nullptr;
}

static inline void expect_part(const char *text, const char *part)
{
    if (!text || !strstr(text, part))
        fail_msg("\"%s\" lacks \"%s\"", text ? text : "", part);
}

/* Restarts a node with all its data as release 0.6.0, or as this release. */
static inline void restart_as(unsigned i, bool epochs_only)
{
    test_net_crash(net, i);
    CONFIGURE(i, epochs_only, epochs_only);
    test_net_restart(net, i);
}
