/* Sets the faults of the test network, and the state of each node's modelled data. */
#include "cluster_test_inside.h"

void test_net_pause(struct test_net *net, unsigned i, uint64_t ms)
{
    net->boxes[i].paused_until_us = net->now_us + ms * MS;
}

void test_net_partition(struct test_net *net, uint32_t side)
{
    net->side = side;
}

void test_net_loss(struct test_net *net, unsigned per_mille)
{
    net->loss_per_mille = per_mille;
}

void test_net_disk(struct test_net *net, unsigned i, uint64_t delay_ms, bool works)
{
    net->boxes[i].disk.delay_us = delay_ms * MS;
    net->boxes[i].disk.works = works;
}

void test_net_views_late(struct test_net *net, unsigned i, uint64_t ms)
{
    net->boxes[i].views_late_us = ms * MS;
}

void test_net_watch(struct test_net *net,
                    bool (*pass)(void *ctx, unsigned from, unsigned to,
                                 const struct bus_message *m),
                    void *ctx)
{
    net->pass = pass;
    net->pass_ctx = ctx;
}

void test_net_watch_actions(struct test_net *net,
                            void (*seen)(void *ctx, unsigned node,
                                         const struct cluster_action *action),
                            void *ctx)
{
    net->seen = seen;
    net->seen_ctx = ctx;
}

void test_net_replica_stop(struct test_net *net, unsigned i, bool stopped)
{
    net->boxes[i].replica_stopped = stopped;
}

void test_net_unsynced(struct test_net *net, unsigned i, bool unsynced)
{
    net->boxes[i].unsynced = unsynced;
}

void test_net_restored(struct test_net *net, unsigned i, bool restored)
{
    net->boxes[i].restored = restored;
}

void test_net_loading(struct test_net *net, unsigned i, bool loading)
{
    net->boxes[i].loading = loading;
}

void test_net_stuck(struct test_net *net, unsigned i, bool stuck)
{
    net->boxes[i].stuck = stuck;
}

void test_net_diverged(struct test_net *net, unsigned i, bool is)
{
    net->boxes[i].diverged = is;
}

void test_net_shuts_down(struct test_net *net, unsigned i, bool does)
{
    net->boxes[i].shuts_down = does;
}

void test_net_wants_resync(struct test_net *net, unsigned i, bool wants)
{
    net->boxes[i].wants_resync = wants;
}

void test_net_data_lost(struct test_net *net, unsigned i)
{
    net->boxes[i].incarnation += TEST_NET_NODES_MAX;
    net->boxes[i].copy = (struct copy_position){0};
}

void test_net_power_cut(struct test_net *net, unsigned i, uint64_t lost_bytes)
{
    struct box *box = &net->boxes[i];
    test_net_crash(net, i);
    CHECK(lost_bytes <= box->offset);
    box->incarnation += TEST_NET_NODES_MAX;
    box->offset -= lost_bytes;
    box->copy.offset = box->offset;
}

void test_net_appoint(struct test_net *net, unsigned i)
{
    net->boxes[i].appointed = true;
}

void test_net_files(struct test_net *net, unsigned i, uint64_t progress, bool touched)
{
    struct box *box = &net->boxes[i];
    box->progress = progress;
    if (!test_net_running(net, i)) {
        box->loaded_progress = progress;
        box->files_touched = touched;
    }
}

uint64_t test_net_now_us(const struct test_net *net)
{
    return net->now_us;
}

void test_net_write(struct test_net *net, unsigned i, uint64_t bytes)
{
    CHECK(!net->boxes[i].writes_paused);
    net->boxes[i].offset += bytes;
}

uint64_t test_net_offset(const struct test_net *net, unsigned i)
{
    return net->boxes[i].offset;
}

void test_net_keys(struct test_net *net, unsigned i, unsigned slot, uint64_t count)
{
    net->boxes[i].keys[slot] = count;
}
