/* Gives the input to a receiver, to a sender and to the slot table. Inline commands are accepted,
 * so the seeds are plain text. Each feed must end and free its state. */
#include <stdlib.h>
#include "cluster_view.h"
#include "export.h"
#include "feed.h"
#include "persistence_worker.h"
#include "test_node.h"

#define LOOPS_MAX 100000

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
const char *__asan_default_options(void);

/* The index keeps its pointers in tagged words, which the leak sanitizer cannot read. */
const char *__asan_default_options(void)
{
    return "detect_leaks=0";
}

static struct mailbox control;

static struct test_node *fuzz_node(void);

/* The replay of the seeds does check for leaks. */
static void node_free(void)
{
    test_node_free(fuzz_node());
}

static struct test_node *fuzz_node(void)
{
    static const struct repl_view primary = {.replid = REPL_ID_NONE, .second_offset = -1};
    static struct cluster_shared cluster;
    static struct test_node *node;
    char *text;
    if (node)
        return node;
    node = test_node_new(1);
    struct cluster_view *view = cluster_view_alloc(2, 0, 0, &text);
    view->ok = view->primary = true;
    view->self_primary = CLUSTER_VIEW_SELF;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        view->slots[slot] = CLUSTER_VIEW_SELF;
    (void)cluster_view_publish(&cluster, view);
    atomic_store(&cluster.lease_until_us, UINT64_MAX);
    test_node_shared(node)->cluster = &cluster;
    (void)repl_view_publish(&test_node_shared(node)->repl, &primary);
    site_slots_set_epoch(&test_node_shared(node)->persistence->site, 1);
    test_node_config(node, "proto-max-bulk-len", "1mb");
    CHECK(mailbox_init(&control) && atexit(node_free) == 0);
    return node;
}

static void feed_finish(struct test_node *node, struct test_stream *stream, struct slice input)
{
    struct worker *w = test_worker(node, 0);
    test_stream_push(stream, input.data, input.len);
    test_stream_eof(stream);
    for (unsigned i = 0; w->exports; i++) {
        if (i == LOOPS_MAX) /* it waits for the rate limit, and the clock stands still */
            exports_stop(w);
        (void)exports_run(w, 1000);
        (void)test_lcore_run(node, 0);
    }
    CHECK(stream->closed || stream->aborted);
}

static struct stream *source_open(struct feed_job *job, struct worker *w,
                                  const struct stream_user_ops *user_ops, void *user)
{
    struct stream *stream = job->open_arg;
    stream->user_ops = user_ops;
    stream->user = user;
    user_ops->connected(stream);
    return stream;
}

static void on_ended(struct mail *mail, void *receiver)
{
}

static void receiver_try(struct test_node *node, struct slice input)
{
    struct test_stream *source = test_stream_new("10.0.0.2:6379");
    struct feed_job job = {
        .open = source_open, .open_arg = source, .control = &control, .ended.run = on_ended};
    memset(job.slots, 0xff, sizeof(job.slots));
    feed_start(test_worker(node, 0), &job);
    test_node_run(node);
    feed_finish(node, source, input);
    CHECK(mailbox_run(&control, NULL, 2) == 1 && job.error[0] != '\0');
    test_stream_free(source);
}

static void sender_try(struct test_node *node, struct slice input)
{
    struct test_client *c = test_connect(node, 0);
    TEST_SEND(c, "FLUSHALL\r\nSET b 1\r\nCLUSTER SITEFEED 2 no\r\n");
    (void)exports_run(test_worker(node, 0), 1000);
    CHECK(strcmp(test_replies(c, NULL), "+OK\r\n+OK\r\n+OK\r\n") == 0);
    feed_finish(node, c->stream, input);
    test_node_disconnect(node);
}

static void table_try(struct site_slots *table, struct slice input)
{
    struct text first = {0}, second = {0};
    site_slots_load(table, input);
    site_slots_save(table, &first);
    site_slots_load(table, slice_from(first.data, first.len));
    site_slots_save(table, &second);
    CHECK(slice_equal(slice_from(first.data, first.len), slice_from(second.data, second.len)));
    free(first.data);
    free(second.data);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct test_node *node = fuzz_node();
    table_try(&test_node_shared(node)->persistence->site, slice_from(data, size));
    receiver_try(node, slice_from(data, size));
    sender_try(node, slice_from(data, size));
    return 0;
}
