/* A snapshot whose reader takes nothing until slow_end(). Include it after the test's definitions
 * of node, with two lcores, and of client, SAYS and OK. */
#pragma once
#include "snapshot.h"

static struct {
    struct snapshot *snapshot;
    struct byte_chain *bytes;
    struct chain_reader reader;
    bool ended, ok;
} slow;

static void on_cut(void *arg, uint64_t log_end)
{
    slow.bytes = snapshot_bytes(slow.snapshot);
    assert_true(chain_reader_open(&slow.reader, slow.bytes, 0));
}

static void on_end(void *arg, bool ok)
{
    slow.ended = true;
    slow.ok = ok;
}

static void slow_end(void)
{
    while (!slow.ended) {
        chain_reader_skip(&slow.reader, chain_reader_peek(&slow.reader).len);
        test_lcore_run(node, 0);
        test_lcore_run(node, 1);
    }
    assert_true(slow.ok);
    chain_reader_close(&slow.reader);
    test_node_run(node);
}

static void slow_begin_with(const char *limit)
{
    const struct snapshot_options options = {.on_cut = on_cut, .on_end = on_end};
    test_node_config(node, "enable-debug-command", "yes");
    test_node_config(node, "rdbcompression", "no");
    test_node_config(node, "snapshot-memory-limit", limit);
    SAYS("DEBUG POPULATE 20000 key 1000", OK);
    memset(&slow, 0, sizeof(slow));
    slow.snapshot = snapshot_start(test_worker(node, 0), &options);
    assert_non_null(slow.snapshot);
    for (int i = 0; i < 10; i++)
        test_node_run(node);
    assert_false(slow.ended);
}

static void slow_begin(void)
{
    slow_begin_with("1mb");
}
